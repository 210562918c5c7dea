//! Health checks. Each runs a probe at an interval, and derives its state from the results, with
//! flap damping.
//!
//! Each check has its own task, so a probe that hangs delays nothing else. The agent runs the
//! [`Configured`] ones, and `run` and `lead` run a [`Group`] in their own process.

mod configured;
mod damper;
mod group;
mod probe;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

pub(crate) use self::configured::Configured;
use self::damper::Damper;
pub(crate) use self::group::{Group, Reports};
use self::probe::Prober;
pub(crate) use self::probe::verify_ca_files;
use crate::config::checks::Check;
use crate::model::holds::{CheckReport, CheckState, bounded};

/// Reports after every probe, forever. A new value of `check` takes effect with an immediate probe,
/// and keeps the state. `node` is the name of the local node, for a command's environment.
async fn monitor(
    mut check: watch::Receiver<Check>,
    node: Option<String>,
    mut report: impl FnMut(CheckReport),
) {
    let (mut damper, mut prober) = (Damper::default(), Prober::new(node));
    loop {
        let (current, began) = (check.borrow_and_update().clone(), Instant::now());
        let result = prober.probe(&current).await;
        let state = damper.record(Instant::now().into_std(), result.is_ok(), &current.timing);
        let (Ok(output) | Err(output)) = result;
        report(CheckReport {
            name: current.name,
            state,
            output: bounded(&output),
        });
        tokio::select! {
            () = sleep_until(began + current.timing.interval) => {}
            Ok(()) = check.changed() => {}
        }
    }
}

/// The report before the first probe.
fn starting(check: &Check) -> CheckReport {
    CheckReport {
        name: check.name.clone(),
        state: CheckState::Starting,
        output: String::new(),
    }
}
