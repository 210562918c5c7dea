//! Health checks. Each runs a probe at an interval, and derives its state from the results, with
//! flap damping.
//!
//! Each check has its own task, so a probe that hangs delays nothing else. The agent runs the
//! [`Configured`] ones, and `run` and `lead` run a [`Group`] in their own process.

mod configured;
mod damper;
mod dialer;
mod group;
mod http;
mod probe;
mod trust;

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

pub(crate) use self::configured::{Configured, tags_fit};
use self::damper::Damper;
pub(crate) use self::group::{Group, Reports};
use self::probe::Prober;
pub(crate) use self::probe::verify_ca_files;
use crate::config::checks::Check;
use crate::model::holds::{CheckReport, CheckState, bounded};

/// The longest interval between the probes of a [`HeadStart`].
const HEAD_START_INTERVAL: Duration = Duration::from_millis(200);

/// Lasts while a new check has had only successes, and too few of them to pass.
///
/// A service that answers the very first probe was running before its check, as when the agent has
/// restarted. So the probes follow each other quickly, and the agent's readiness waits for them.
/// Dropping this ends that wait.
struct HeadStart {
    _waited_for: Option<watch::Receiver<()>>,
}

/// Reports after every probe, forever. A new value of `check` has the same probe. It takes effect
/// with an immediate probe, and keeps the state. `node` is the name of the local node, for a command's
/// environment.
async fn monitor(
    mut check: watch::Receiver<Check>,
    node: Option<String>,
    mut head_start: Option<HeadStart>,
    mut report: impl FnMut(CheckReport),
) {
    let (mut damper, mut prober) = (Damper::default(), Prober::new(node));
    loop {
        let (current, began) = (check.borrow_and_update().clone(), Instant::now());
        let result = prober.probe(&current).await;
        let state = damper.record(Instant::now().into_std(), result.is_ok(), &current.timing);
        let is_undecided = state == CheckState::Starting && result.is_ok();
        let probe_failed = result.is_err();
        let (Ok(output) | Err(output)) = result;
        report(CheckReport {
            name: current.name,
            state,
            output: bounded(&output),
            probe_failed,
        });
        head_start = head_start.filter(|_| is_undecided);
        let interval = match head_start {
            Some(_) => current.timing.interval.min(HEAD_START_INTERVAL),
            None => current.timing.interval,
        };
        tokio::select! {
            () = sleep_until(began + interval) => {}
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
        probe_failed: false,
    }
}
