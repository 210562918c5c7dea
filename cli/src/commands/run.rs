//! `convoke run`: holds tags while a command runs and its checks pass.
//!
//! The command runs under the supervisor of [`lead`](super::lead), without a deadline. So the
//! command keeps running if the agent stops, but ends if this process ends. The tags are held by
//! this process's connection to the agent.

use std::collections::BTreeMap;
use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::{Fuse, FusedFuture as _, FutureExt as _};
use rustix::process::Signal;
use tokio::sync::watch;
use tokio::time::sleep;

use super::Wanted;
use super::hold::Hold;
use super::lead::{Job, Order, Outcome, Signals, Stage, report, status_after};
use crate::args::RunArgs;
use crate::checks::{Group, verify_ca_files};
use crate::config::checks::{Check, add_tags};
use crate::config::show_duration;
use crate::exit::{Code, Exit, Status};

/// Time between SIGTERM and SIGKILL for processes that outlive the command's own process, such as a
/// server that a shell script has started.
const BACKGROUND_GRACE: Duration = Duration::from_secs(10);

pub(super) async fn run(args: &RunArgs, wanted: &Wanted) -> anyhow::Result<()> {
    crate::logging::queue_errors()?;
    let mut tags = BTreeMap::new();
    add_tags(&mut tags, args.tags.clone()).map_err(|it| Exit::new(Code::Usage, it))?;
    let program = Path::new(&args.command[0]).file_name().unwrap_or_default();
    let checks = args.checks.checks(&program.to_string_lossy())?;
    verify_ca_files(&checks)?;
    let client = wanted.client().await?;
    let node = wanted.pinned_to(&client).node;
    let mut hold = Hold::new(wanted, &client, tags, args.ttl);
    hold.reserve().await?;
    let mut signals = Signals::listen().context("cannot install signal handlers")?;
    let mut job = Job::prepare(&args.command, node.as_deref(), None)
        .context("cannot start the supervisor process")?;
    let holding = hold_while_running(hold, job.stages(), checks, node);
    job.order(&Order::Run {
        grace: BACKGROUND_GRACE,
    })
    .await;
    let code = match supervise(job, holding, &mut signals, args.stop_delay).await? {
        Outcome::Exited(code) | Outcome::Stopped(code) => code,
        Outcome::Killed => status_after(Signal::KILL),
        Outcome::NotRun { code, reason } => {
            report(&reason);
            code
        }
    };
    Status::result(code)
}

/// Completes as soon as the command's own process has ended.
async fn hold_while_running(
    hold: Hold,
    mut stages: watch::Receiver<Stage>,
    checks: Vec<Check>,
    node: Option<String>,
) {
    let _ = stages.wait_for(|stage| *stage != Stage::Prepared).await;
    let checks = Group::start(checks, node.as_deref(), |it| report(&it.to_string()));
    tokio::select! {
        biased;
        _ = stages.wait_for(|stage| *stage == Stage::Ended) => {}
        () = hold.keep(checks.reports()) => {}
    }
}

/// Forwards signals until the command has ended. SIGTERM and SIGINT end `holding` first.
async fn supervise(
    mut job: Job,
    holding: impl Future<Output = ()>,
    signals: &mut Signals,
    stop_delay: Duration,
) -> anyhow::Result<Outcome> {
    let (mut holding, mut delay) = (pin!(holding.fuse()), pin!(Fuse::terminated()));
    loop {
        let signal = tokio::select! {
            outcome = job.outcome() => return outcome,
            () = &mut holding => continue,
            () = &mut delay => Signal::TERM,
            signal = signals.next() => {
                let was_holding = !holding.is_terminated();
                if [Signal::TERM, Signal::INT].contains(&signal) {
                    holding.set(Fuse::terminated());
                    delay.set(Fuse::terminated());
                }
                if signal == Signal::TERM && was_holding {
                    let time = show_duration(stop_delay);
                    report(&format!("withdrew the tags; stopping the command in {time}"));
                    delay.set(sleep(stop_delay).fuse());
                    continue;
                }
                signal
            }
        };
        job.order(&Order::Signal(signal.as_raw())).await;
    }
}
