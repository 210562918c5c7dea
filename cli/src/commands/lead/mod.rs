//! `convoke lead`: runs a command on one member at a time.
//!
//! Three processes take part. The agent holds the lease. This process campaigns and renews through the
//! agent (`campaign`), and passes each new deadline to a [supervisor](job), which is the command's parent. Only
//! the supervisor has to be running for the command to end in time. If it dies or stops acknowledging
//! deadlines, this process ends the command instead. Once the command has ended, this process releases the
//! lease, or the supervisor does if this process cannot.

mod campaign;
mod candidate;

use std::pin::pin;
use std::time::Duration;

use anyhow::Context as _;
use convoke::shortage::Shortage;
use futures_util::{Stream, StreamExt as _};
use rustix::process::Signal;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use self::campaign::{Grant, Update};
use self::candidate::Candidate;
use super::job::{self, Job, Order, Outcome, Received, Signals, status_after};
use super::runtimes::reserve_thread;
use super::{Wanted, report, report_problem};
use crate::agent::checks::Reports;
use crate::args::LeadArgs;
use crate::exit::{Code, Status};
use crate::host::logging;

const NOT_RENEWED: &str = "the lease was not renewed in time";
/// Time between two attempts to start a process during a shortage.
const SHORTAGE_PAUSE: Duration = Duration::from_secs(1);

pub(super) async fn run(args: &LeadArgs, wanted: &Wanted) -> anyhow::Result<()> {
    let ignored = Signals::catch_ignored().context("cannot catch the ignored signals")?;
    logging::queue_errors()?;
    reserve_thread(&Handle::current())?;
    let mut candidate = Candidate::new(args, wanted).await?;
    let mut signals = Signals::listen(ignored).context("cannot install signal handlers")?;
    let mut has_led = false;
    let code = loop {
        // Started in advance, so that a takeover does not wait for it.
        let mut job = tokio::select! {
            job = prepare(args, candidate.local_node()) => job?,
            signal = signals.ending() => break status_after(signal),
        };
        let grant = tokio::select! {
            won = candidate.win() => match won? {
                Ok(grant) => grant,
                Err(reason) => break give_up(args, &candidate, has_led, &reason).await,
            },
            Err(error) = job.outcome() => return Err(error),
            signal = signals.ending() => break status_after(signal),
        };
        // After the first renewal, only a resignation releases the lease early. So the supervisor
        // is told how to resign before that renewal, in case this process dies.
        let resignation = candidate.resignation(&grant);
        job.order(&Order::Hold {
            lease: args.lease,
            resignation: resignation.clone(),
            stop: (&args.stop).into(),
        })
        .await;
        let deadline = tokio::select! {
            renewed = grant.renew() => match renewed {
                Ok(deadline) => deadline,
                Err(error) => {
                    report(&format!("waiting to lead {}: {error:#}", args.name));
                    continue;
                }
            },
            signal = signals.ending() => break status_after(signal),
        };
        let token = grant.token;
        report(&format!("leading {} with token {token}", args.name));
        job.order(&Order::Start { token, deadline }).await;
        has_led = true;
        let resign = resignation.send(candidate.client());
        let checks = candidate.checks();
        match lead(args, (grant, deadline), job, resign, checks, &mut signals).await? {
            AfterTerm::Exit(code) => break code,
            AfterTerm::Campaign => {}
        }
    };
    Status::result(code)
}

/// Starts the supervisor. A candidate without `--wait` waits for as long as a shortage prevents that.
async fn prepare(args: &LeadArgs, node: Option<&str>) -> anyhow::Result<Job> {
    const FAILED: &str = "cannot start the supervisor process";
    let mut is_reported = false;
    loop {
        match Job::prepare(&args.command, node, Some(args.name.as_str())) {
            Err(error) if Shortage::of(&error).is_some() && args.wait.is_none() => {
                if !is_reported {
                    report_problem(&format!("waiting to lead {}: {FAILED}: {error}", args.name));
                }
                is_reported = true;
                sleep(SHORTAGE_PAUSE).await;
            }
            prepared => return prepared.context(FAILED),
        }
    }
}

/// Returns the exit code. It is `--wait-exit-code` only if the command has never run here, and leads elsewhere.
async fn give_up(args: &LeadArgs, candidate: &Candidate<'_>, has_led: bool, reason: &str) -> u8 {
    let name = &args.name;
    if has_led {
        report_problem(&format!(
            "the command was interrupted, and is not run again: gave up leading {name}: {reason}"
        ));
        return Code::Refused as u8;
    }
    report(&format!("gave up waiting to lead {name}: {reason}"));
    let timeout = Code::Timeout as u8;
    if args.wait_exit_code == timeout || candidate.is_outrun().await {
        args.wait_exit_code
    } else {
        timeout
    }
}

/// What this process does once it no longer leads.
enum AfterTerm {
    /// The command has ended by itself or could not run, or a signal has told this process to stop.
    Exit(u8),
    /// The command was interrupted, and runs again in the next term.
    Campaign,
}

/// Keeps the lease until the command has ended, and resigns.
async fn lead(
    args: &LeadArgs,
    (grant, mut deadline): (Grant, Duration),
    mut job: Job,
    resign: impl Future<Output = bool>,
    mut checks: Reports,
    signals: &mut Signals,
) -> anyhow::Result<AfterTerm> {
    let mut updates = pin!(grant.updates());
    let began = Instant::now();
    let mut is_exiting = false;
    let mut is_healthy = true;
    // Of several reasons to stop the command, the first is reported.
    let mut reason = None;
    let outcome = loop {
        tokio::select! {
            outcome = job.outcome() => break outcome,
            received = signals.next() => {
                let stopping = [Signal::TERM, Signal::INT, args.stop.stop_signal];
                is_exiting |= stopping.map(Received::Handled).contains(&received);
                job.order(&received.order()).await;
            }
            failing = checks.failure(), if is_healthy => {
                is_healthy = false;
                job.order(&Order::Stop).await;
                reason.get_or_insert(failing.to_string());
            }
            Some(update) = updates.next() => match update {
                // A command that hangs and ignores SIGTERM must not keep the lease.
                Update::Deadline(_) if !is_healthy => {}
                Update::Deadline(later) => {
                    deadline = later;
                    job.order(&Order::Extend(deadline)).await;
                }
                Update::Stop(why) => {
                    job.order(&Order::Stop).await;
                    reason.get_or_insert(why);
                }
            },
        }
    };
    if job::now() >= deadline {
        reason.get_or_insert(NOT_RENEWED.into());
    }
    let rest = args
        .min_term
        .map(|term| term.saturating_sub(began.elapsed()));
    if let (Some(rest), Ok(Outcome::Exited(0)), None, false) = (rest, &outcome, &reason, is_exiting)
    {
        // The supervisor must not release the lease. If this process dies, the lease expires.
        job.order(&Order::Resigned).await;
        stay_leader(args, rest, updates, signals).await;
    }
    if resign.await {
        job.order(&Order::Resigned).await;
    }
    let outcome = outcome?;
    let has_run = !matches!(outcome, Outcome::NotRun { .. });
    let (code, reason) = match outcome {
        Outcome::Exited(code) => return Ok(AfterTerm::Exit(code)),
        // The lease is released, so a candidate on another host can run the command meanwhile.
        Outcome::NotRun {
            code,
            reason,
            is_shortage,
        } if is_shortage && args.wait.is_none() => {
            sleep(SHORTAGE_PAUSE).await;
            (code, reason)
        }
        Outcome::NotRun { code, reason, .. } => {
            report_problem(&reason);
            return Ok(AfterTerm::Exit(code));
        }
        Outcome::Stopped(code) => (code, reason.unwrap_or(NOT_RENEWED.into())),
        // On a busy host, a supervisor that kills the command in time may still report it late.
        Outcome::Killed => {
            let cause = reason.map(|it| it + ", and ").unwrap_or_default();
            let reason = cause + "the supervisor process did not respond";
            (status_after(Signal::KILL), reason)
        }
    };
    let message = format!("no longer leading {}: {reason}", args.name);
    if is_exiting {
        report(&message);
        Ok(AfterTerm::Exit(code))
    } else if has_run && args.min_term.is_some() {
        report_problem(&format!(
            "{message}. The job was interrupted, and with --min-term it is not run again"
        ));
        Ok(AfterTerm::Exit(Code::Refused as u8))
    } else {
        report_problem(&message);
        Ok(AfterTerm::Campaign)
    }
}

/// Renews the lease for the `rest` of `--min-term`, unless a signal or the node ends the term sooner.
async fn stay_leader(
    args: &LeadArgs,
    rest: Duration,
    mut updates: impl Stream<Item = Update> + Unpin,
    signals: &mut Signals,
) {
    let lost = async {
        loop {
            match updates.next().await {
                Some(Update::Deadline(_)) => {}
                Some(Update::Stop(reason)) => return reason,
                None => return NOT_RENEWED.into(),
            }
        }
    };
    tokio::select! {
        () = sleep(rest) => {}
        _ = signals.ending() => {}
        reason = lost => report_problem(&format!(
            "the command has succeeded, but the term of {} has ended early, so a later host may run it again: {reason}",
            args.name
        )),
    }
}
