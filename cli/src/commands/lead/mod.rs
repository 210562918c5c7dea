//! `convoke lead`: runs a command on one member at a time.
//!
//! Three processes take part. The agent holds the lease. This one campaigns and renews through it
//! (`campaign`), and passes each new deadline to a `supervisor`, which is the command's parent. Only
//! the supervisor has to be running for the command to end in time. If it dies or stops
//! acknowledging deadlines, this process ends the command instead.

mod campaign;
mod job;
mod signals;
pub(crate) mod supervisor;
mod system;
mod terminal;

use std::pin::pin;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::StreamExt as _;
use rustix::process::Signal;

use self::campaign::{Grant, Update};
use self::job::Job;
use self::signals::Signals;
use self::supervisor::{Order, Outcome};
use super::Wanted;
use crate::args::LeadArgs;
use crate::client::{Channel, Client};
use crate::exit::Status;
use crate::handlers::Descendants;
use crate::logging;

/// Delay before a campaign that follows a failed one or a term.
const RETRY_DELAY: Duration = Duration::from_millis(250);

pub(super) async fn run(args: &LeadArgs, wanted: &Wanted) -> anyhow::Result<()> {
    let client = wanted.client().await?;
    let mut signals = Signals::listen().context("cannot install signal handlers")?;
    let is_local = matches!(client.channel(), Channel::Local { .. });
    let node = is_local.then(|| client.name().to_string());
    let mut candidate = Candidate {
        args,
        // While this node restarts, another one may be the only one on the host.
        wanted: Wanted {
            node: node.clone(),
            ..wanted.clone()
        },
        client,
        was_accepted: false,
        last_reason: String::new(),
    };
    let code = loop {
        // Started in advance, so that a takeover does not wait for it.
        let mut job =
            Job::prepare(args, node.as_deref()).context("cannot start the supervisor process")?;
        let (grant, deadline) = tokio::select! {
            won = candidate.win() => won?,
            Err(error) = job.outcome() => return Err(error),
            signal = signals.ending() => break status_after(signal),
        };
        report(&format!("leading {} with token {}", args.name, grant.token));
        job.order(&Order::Start {
            token: grant.token,
            deadline,
            lease: args.lease,
        })
        .await;
        if let Some(code) = lead(args, grant, job, &mut signals).await? {
            break code;
        }
    };
    Status::result(code)
}

struct Candidate<'a> {
    args: &'a LeadArgs,
    wanted: Wanted,
    client: Client,
    /// Only the refusal of the first campaign is final, so that a service outlasts an upgrade.
    was_accepted: bool,
    last_reason: String,
}

impl Candidate<'_> {
    /// Campaigns until a grant has been renewed once. Returns it with its deadline.
    async fn win(&mut self) -> anyhow::Result<(Grant, Duration)> {
        self.last_reason.clear();
        if self.was_accepted {
            // After a handover, the candidates that were waiting go first.
            tokio::time::sleep(RETRY_DELAY).await;
        }
        loop {
            let client = self.client.clone();
            let waiting = |reason: &str| {
                self.was_accepted = true;
                report_wait(self.args, &mut self.last_reason, reason);
            };
            match campaign::win(client, self.args, waiting).await {
                Ok(won) => {
                    self.was_accepted = true;
                    return Ok(won);
                }
                Err(error) if !self.was_accepted && campaign::is_refusal(&error) => {
                    return Err(error);
                }
                Err(error) => report_wait(self.args, &mut self.last_reason, &format!("{error:#}")),
            }
            tokio::time::sleep(RETRY_DELAY).await;
            // A restarted node may have another socket or token. Otherwise the next campaign fails.
            if let Ok(client) = self.wanted.client().await {
                self.client = client;
            }
        }
    }
}

/// Keeps the lease until the command has ended, and resigns. Returns the exit code, or `None` to
/// campaign again.
async fn lead(
    args: &LeadArgs,
    grant: Grant,
    mut job: Job,
    signals: &mut Signals,
) -> anyhow::Result<Option<u8>> {
    let (resign, mut updates) = (grant.resignation(), pin!(grant.updates()));
    let (mut is_exiting, mut reason) = (false, None);
    let outcome = loop {
        tokio::select! {
            outcome = job.outcome() => break outcome,
            signal = signals.next() => {
                is_exiting |= [Signal::TERM, Signal::INT].contains(&signal);
                job.order(&Order::Signal(signal.as_raw())).await;
            }
            Some(update) = updates.next() => match update {
                Update::Deadline(deadline) => job.order(&Order::Extend(deadline)).await,
                Update::Stop(why) => {
                    job.order(&Order::Stop).await;
                    reason.get_or_insert(why);
                }
            },
        }
    };
    resign.await;
    let (code, reason) = match outcome? {
        Outcome::Exited(code) => return Ok(Some(code)),
        Outcome::NotRun { code, reason } => {
            report(&reason);
            return Ok(Some(code));
        }
        Outcome::Stopped(code) => (
            code,
            reason
                .as_deref()
                .unwrap_or("the lease was not renewed in time"),
        ),
        Outcome::Killed => (
            status_after(Signal::KILL),
            "the supervisor process did not respond",
        ),
    };
    report(&format!("no longer leading {}: {reason}", args.name));
    Ok(is_exiting.then_some(code))
}

fn report_wait(args: &LeadArgs, last: &mut String, reason: &str) {
    if last != reason {
        report(&format!("waiting to lead {}: {reason}", args.name));
        reason.clone_into(last);
    }
}

fn report_survivors(descendants: &Descendants) {
    for id in descendants.survivors() {
        report(&format!(
            "no permission to end process {id} of the command: waiting for it, and it overlaps with \
             the next leader if the lease is lost. Run `convoke lead` as that process's user or as root"
        ));
    }
}

fn report(message: &str) {
    logging::print_error(&format!("convoke: {}\n", crate::escape::line(message)));
}

/// As a shell reports a process that a signal ended.
fn status_after(signal: Signal) -> u8 {
    128 + signal.as_raw() as u8
}
