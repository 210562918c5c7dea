//! `convoke run`: holds tags while a command runs and its checks pass.
//!
//! The command runs under a [supervisor](super::job), without a deadline. So the
//! command keeps running if the agent stops, but ends if this process ends. The tags are held by
//! this process's connection to the agent.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context as _;
use rustix::process::Signal;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::hold::Hold;
use super::job::{Job, Order, Outcome, Received, Signals, Stage, status_after};
use super::runtimes::reserve_thread;
use super::{Wanted, is_refusal, report, report_problem, warn_of_mistaken_ports};
use crate::agent::checks::{Group, verify_ca_files};
use crate::args::RunArgs;
use crate::config::checks::{Check, add_tags};
use crate::config::show_duration;
use crate::exit::{Code, Exit, Status};
use crate::host::logging;
use crate::model::holds::{CheckReport, CheckState};

/// Time between the stop signal and SIGKILL for processes that outlive the command's own process,
/// such as a server that a shell script has started.
const BACKGROUND_GRACE: Duration = Duration::from_secs(10);
/// With `--start-without-agent`, how long the command's start waits for an agent that does not answer.
const AGENT_WAIT: Duration = Duration::from_secs(2);
/// How long a graceful stop waits for the node to withdraw the tags. It exceeds the default TTL.
const WITHDRAWAL_WAIT: Duration = Duration::from_secs(15);
/// The same after SIGINT, and after the command has ended.
const HURRIED_WITHDRAWAL_WAIT: Duration = Duration::from_secs(1);
/// The signals that withdraw the tags before the command gets them, besides `--stop-signal`.
const STOPPING: [Signal; 3] = [Signal::TERM, Signal::QUIT, Signal::INT];

pub(super) async fn run(args: &RunArgs, wanted: &Wanted) -> anyhow::Result<()> {
    let ignored = Signals::catch_ignored().context("cannot catch the ignored signals")?;
    logging::queue_errors()?;
    reserve_thread(&Handle::current())?;
    let mut tags = BTreeMap::new();
    add_tags(&mut tags, args.tags.clone()).map_err(|it| Exit::new(Code::Usage, it))?;
    warn_of_mistaken_ports(&tags);
    let checks = args.checks.checks(&args.subject())?;
    verify_ca_files(&checks)?;
    if let Some(warning) = args.checks.warning() {
        report_problem(&warning);
    }
    let mut hold = Hold::new(wanted, tags, args.ttl);
    match args.start_without_agent {
        true => reserve_if_possible(&mut hold, wanted).await?,
        false => hold.reserve().await?,
    }
    let node = hold.local_node().map(String::from);
    let mut signals = Signals::listen(ignored).context("cannot install signal handlers")?;
    let mut job = Job::prepare(&args.command, node.as_deref(), None)
        .context("cannot start the supervisor process")?;
    job.order(&Order::Run {
        grace: BACKGROUND_GRACE,
        stop: (&args.stop).into(),
    })
    .await;
    let (stages, mut stale_token) = (job.stages(), None);
    let holding = async { stale_token = hold_while_running(&mut hold, stages, checks, node).await };
    let mut command = Supervised {
        job,
        signals: &mut signals,
        stop_signal: args.stop.stop_signal,
    };
    let outcome = match command.until_stop(holding).await {
        Interruption::Ended(outcome) => outcome,
        Interruption::Signal(signal) => command.stop(signal, &mut hold, args.stop_delay).await,
        Interruption::Done if stale_token.is_some() => {
            report_problem("the node keeps refusing the token, so the command is stopped");
            let signal = args.stop.stop_signal;
            command.stop(signal, &mut hold, args.stop_delay).await
        }
        Interruption::Done => command.finish().await,
    };
    let has_crashed = *command.job.stages().borrow() == Stage::Crashed
        || matches!(outcome, Ok(Outcome::NotRun { .. }));
    withdraw(&mut hold, has_crashed).await;
    if let Some(error) = stale_token {
        return Err(error);
    }
    let code = match outcome? {
        Outcome::Exited(code) | Outcome::Stopped(code) => code,
        Outcome::Killed => status_after(Signal::KILL),
        Outcome::NotRun { code, reason, .. } => {
            report_problem(&reason);
            code
        }
    };
    Status::result(code)
}

/// Fails only for a mistake in the arguments, or if an agent answers with a refusal. Any other failure
/// repeats once the command runs, and is reported then. That includes a missing token file, because
/// the agent creates it at its first start.
async fn reserve_if_possible(hold: &mut Hold, wanted: &Wanted) -> anyhow::Result<()> {
    let token_file = wanted.remote.token_file.as_deref();
    if token_file.is_some_and(|file| matches!(file.try_exists(), Ok(false))) {
        return Ok(());
    }
    let is_usage = |exit: &Exit| exit.code == Code::Usage;
    let is_answer = |exit: &Exit| exit.code == Code::Refused;
    match timeout(AGENT_WAIT, hold.reserve()).await {
        Ok(Err(error)) if error.downcast_ref().is_some_and(is_usage) => Err(error),
        Ok(Err(error)) if error.downcast_ref().is_some_and(is_answer) && is_refusal(&error) => {
            Err(error)
        }
        _ => Ok(()),
    }
}

/// Completes when the command's own process has ended and the tags are withdrawn, or with the error of
/// a token that the node keeps refusing.
async fn hold_while_running(
    hold: &mut Hold,
    mut stages: watch::Receiver<Stage>,
    checks: Vec<Check>,
    node: Option<String>,
) -> Option<anyhow::Error> {
    let _ = stages.wait_for(|stage| *stage != Stage::Prepared).await;
    let checks = Group::start(checks, node.as_deref(), report_check);
    tokio::select! {
        biased;
        _ = stages.wait_for(|stage| matches!(stage, Stage::Ended | Stage::Crashed)) => {}
        stale = hold.keep(checks.reports()) => return Some(stale),
    }
    drop(checks);
    let has_crashed = *stages.borrow() == Stage::Crashed;
    withdraw(hold, has_crashed).await;
    None
}

fn report_check(check: &CheckReport) {
    match check.state {
        CheckState::Starting | CheckState::Passing => report(&check.to_string()),
        _ => report_problem(&check.to_string()),
    }
}

/// Withdraws the tags of a command that has ended.
async fn withdraw(hold: &mut Hold, has_crashed: bool) {
    let withdrawn = async {
        if has_crashed {
            hold.report_crash().await;
        }
        hold.end().await;
    };
    let _ = timeout(HURRIED_WITHDRAWAL_WAIT, withdrawn).await;
}

/// The running command, and the signals for it.
struct Supervised<'a> {
    job: Job,
    signals: &'a mut Signals,
    stop_signal: Signal,
}

/// What has ended a wait.
enum Interruption {
    Ended(anyhow::Result<Outcome>),
    /// A signal to stop, which the command has not been sent.
    Signal(Signal),
    Done,
}

impl Supervised<'_> {
    /// Runs `work` until the command ends or is to be stopped. Forwards the other signals.
    async fn until_stop(&mut self, work: impl Future<Output = ()>) -> Interruption {
        tokio::pin!(work);
        loop {
            let received = tokio::select! {
                outcome = self.job.outcome() => return Interruption::Ended(outcome),
                () = &mut work => return Interruption::Done,
                received = self.signals.next() => received,
            };
            if let Received::Handled(signal) = received
                && (STOPPING.contains(&signal) || signal == self.stop_signal)
            {
                return Interruption::Signal(signal);
            }
            self.job.order(&received.order()).await;
        }
    }

    /// Withdraws the tags, gives clients time to notice, and sends the signal. A second signal ends
    /// the wait, and is sent instead.
    async fn stop(
        &mut self,
        signal: Signal,
        hold: &mut Hold,
        delay: Duration,
    ) -> anyhow::Result<Outcome> {
        let prepare = async {
            if signal == Signal::INT {
                return drop(timeout(HURRIED_WITHDRAWAL_WAIT, hold.end()).await);
            }
            let (tell, done): (fn(&str), _) = match timeout(WITHDRAWAL_WAIT, hold.end()).await {
                Ok(()) => (report, "withdrew the tags"),
                Err(_) => (
                    report_problem,
                    "the node has not confirmed that the tags are withdrawn",
                ),
            };
            let time = show_duration(delay);
            tell(&format!("{done}; stopping the command in {time}"));
            sleep(delay).await;
        };
        let signal = match self.until_stop(prepare).await {
            Interruption::Ended(outcome) => return outcome,
            Interruption::Signal(second) => second,
            Interruption::Done => signal,
        };
        self.job.order(&Order::Signal(signal.as_raw())).await;
        self.finish().await
    }

    /// Forwards all signals until the command has ended.
    async fn finish(&mut self) -> anyhow::Result<Outcome> {
        loop {
            tokio::select! {
                outcome = self.job.outcome() => return outcome,
                received = self.signals.next() => self.job.order(&received.order()).await,
            }
        }
    }
}
