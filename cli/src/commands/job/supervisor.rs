//! The parent of the command of `lead` or `run`, and the owner of its deadline.
//!
//! It is this program, started again with [`ARGUMENT`], the numbers of two inherited pipes and the
//! command. Its standard streams are the command's. It ends the command before the last deadline
//! that it was given, and at once when `lead` is gone. Then it resigns, unless `lead` has already
//! resigned. The command of `run` has no deadline, and nothing to resign from.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::{OwnedFd, RawFd};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use anyhow::Context as _;
use convoke::shortage::Shortage;
use rustix::process::{Signal, getppid};
use rustix::stdio::{dup2_stderr, dup2_stdin, dup2_stdout};
use tokio::signal::unix::{self, SignalKind};
use tokio::time::timeout;

use super::link::{Link, Order, Outcome, Report, Stop};
use super::signals::Signals;
use super::system::{self, Timer};
use super::terminal::Terminal;
use crate::host::supervision::{Descendants, unblock_signals};

/// The first argument of a supervisor. It is not a command for users.
pub(crate) const ARGUMENT: &str = "supervise-leader";
/// How long the supervisor waits for `lead` to resign before resigning itself. `lead` may be frozen.
const RESIGN_WAIT: Duration = Duration::from_millis(250);

/// Supervises one run, in a process that was started with [`ARGUMENT`].
pub(crate) fn main() -> anyhow::Result<()> {
    let words = Vec::from_iter(std::env::args_os().skip(2));
    let [input, output, program, arguments @ ..] = &words[..] else {
        anyhow::bail!("{ARGUMENT} is internal: use `convoke lead`");
    };
    let supervised = crate::commands::block_on(async {
        unblock_signals()?;
        let mut link = Link::new(inherit(input, false)?, inherit(output, true)?)?;
        Ok(supervise(&mut link, Command::new(program).args(arguments)).await?)
    });
    supervised.context("cannot supervise the command")
}

/// Replaces an inherited pipe by a descriptor that the command does not inherit in turn.
fn inherit(number: &OsString, is_output: bool) -> io::Result<OwnedFd> {
    let number: RawFd = number.to_string_lossy().parse().map_err(io::Error::other)?;
    let mut options = File::options();
    let file = options
        .read(!is_output)
        .write(is_output)
        .open(format!("/dev/fd/{number}"))?;
    nix::unistd::close(number)?;
    Ok(file.into())
}

async fn supervise(link: &mut Link, command: &mut Command) -> io::Result<()> {
    // Catch signals, so that one sent to every `convoke` process does not leave the command unsupervised.
    let _signals = Signals::listen(None)?;
    let (timer, terminal) = (Timer::new()?, Terminal::open()?);
    let lead = getppid();
    let (lease, resignation, stop) = match link.receive().await {
        Some(Order::Hold {
            lease,
            resignation,
            stop,
        }) => (lease, resignation, stop),
        Some(Order::Run { grace, stop }) => {
            let plan = Plan::new(Duration::MAX, Duration::ZERO, grace, stop);
            let outcome = run(link, command, plan, timer, terminal).await;
            link.send(&Report::Finished(outcome)).await;
            return Ok(());
        }
        _ => return Ok(()),
    };
    if let Some(Order::Start { token, deadline }) = link.receive().await {
        command.env("CONVOKE_FENCING_TOKEN", token.to_string());
        let plan = Plan::new(deadline, lease, lease / 5, stop);
        let outcome = run(link, command, plan, timer, terminal).await;
        link.send(&Report::Finished(outcome)).await;
        if timeout(RESIGN_WAIT, has_resigned(link)).await == Ok(true) {
            return Ok(());
        }
    }
    let mut signals = Signals::listen(None)?;
    close_standard_streams();
    tokio::select! {
        () = resignation.deliver(lease, || getppid() == lead) => {}
        _ = signals.ending() => {}
    }
    Ok(())
}

async fn has_resigned(link: &mut Link) -> bool {
    while let Some(order) = link.receive().await {
        if matches!(order, Order::Resigned) {
            return true;
        }
    }
    false
}

/// Lets the reader of the command's output see EOF. If this fails, the reader waits until this
/// process exits.
fn close_standard_streams() {
    if let Ok(null) = File::options().read(true).write(true).open("/dev/null") {
        let _ = (dup2_stdin(&null), dup2_stdout(&null), dup2_stderr(&null));
    }
}

async fn run(
    link: &mut Link,
    command: &mut Command,
    plan: Plan,
    timer: Timer,
    terminal: Terminal,
) -> Outcome {
    command.process_group(0);
    // The command must not inherit its stop signal as ignored, and it inherits no handler. This fails
    // only for SIGKILL.
    drop(unix::signal(SignalKind::from_raw(plan.stop.signal)));
    let spawned = (system::now() < plan.terminate_at()).then(|| Descendants::spawn(command));
    match spawned {
        None => Outcome::Stopped(super::status_after(Signal::TERM)),
        Some(Err(error)) => Outcome::NotRun {
            code: if error.kind() == io::ErrorKind::NotFound {
                127
            } else {
                126
            },
            reason: format!("cannot run {}: {error}", command.get_program().display()),
            is_shortage: Shortage::of(&error).is_some(),
        },
        Some(Ok((descendants, _))) => {
            link.send(&Report::Started(descendants.leader())).await;
            Run {
                descendants: descendants.including_daemons(),
                plan,
                timer,
                terminal,
            }
            .finish(link)
            .await
        }
    }
}

/// Keeps acknowledging deadlines while the supervisor waits for processes that it cannot kill.
/// Otherwise `lead` would consider the supervisor frozen.
async fn acknowledge<T>(link: &mut Link) -> T {
    while let Some(order) = link.receive().await {
        if let Order::Extend(deadline) = order {
            link.send(&Report::Extended(deadline)).await;
        }
    }
    std::future::pending().await
}

/// When the command gets which signal.
struct Plan {
    deadline: Duration,
    lease: Duration,
    /// How long the processes that the command leaves behind may take to end.
    grace: Duration,
    stop: Stop,
    /// The command has been told to stop, and the next step is SIGKILL.
    is_stopping: bool,
    /// The deadline is no longer extended.
    is_final: bool,
    /// `lead` has received SIGTERM, or the stop signal itself.
    got_stop_signal: bool,
    /// `lead` has received SIGINT or SIGQUIT.
    was_interrupted: bool,
}

impl Plan {
    fn new(deadline: Duration, lease: Duration, grace: Duration, stop: Stop) -> Self {
        Self {
            deadline,
            lease,
            grace,
            stop,
            is_stopping: false,
            is_final: false,
            got_stop_signal: false,
            was_interrupted: false,
        }
    }

    /// When to send the stop signal: a quarter of the lease before the deadline. At least 0.57 of the lease
    /// remains when a renewal is due, so a renewal may be late by 0.32 of the lease.
    fn terminate_at(&self) -> Duration {
        self.deadline.saturating_sub(self.lease / 4)
    }

    /// When to send SIGKILL. The margin before the deadline leaves time for this process to be
    /// scheduled, and for the signal to take effect.
    fn kill_at(&self) -> Duration {
        self.deadline.saturating_sub(self.lease / 20)
    }
}

struct Run {
    descendants: Descendants,
    plan: Plan,
    timer: Timer,
    terminal: Terminal,
}

impl Run {
    async fn finish(mut self, link: &mut Link) -> Outcome {
        let status = self.run_command(link).await;
        // The command also counts as stopped if `lead` has killed it at the deadline.
        let was_stopped = self.plan.is_stopping || system::now() >= self.plan.deadline;
        if let Some(status) = status {
            let was_asked = was_stopped || self.plan.got_stop_signal || self.plan.was_interrupted;
            // A service manager may signal the command itself.
            let is_stop = |it: &Signal| code(status) == super::status_after(*it);
            let is_clean = status.success() || [Signal::TERM, Signal::INT].iter().any(is_stop);
            link.send(match was_asked || is_clean {
                true => &Report::Exited,
                false => &Report::Crashed,
            })
            .await;
            if status.success() && !was_asked && self.descendants.has_jobs() {
                link.send(&Report::LeftProcesses).await;
            }
            self.end_background_jobs(link).await;
        }
        self.descendants.kill();
        super::report_survivors(&self.descendants);
        tokio::select! {
            () = self.descendants.jobs_ended() => {}
            never = acknowledge(link) => never,
        }
        let code = code(self.descendants.leader_exited().await);
        match was_stopped {
            true => Outcome::Stopped(code),
            false => Outcome::Exited(code),
        }
    }

    /// Returns the exit status of the command's own process, or `None` when the command must be killed.
    async fn run_command(&mut self, link: &mut Link) -> Option<ExitStatus> {
        loop {
            self.terminal.serve(&self.descendants);
            let due = match self.plan.is_stopping {
                true => self.plan.kill_at(),
                false => self.plan.terminate_at(),
            };
            tokio::select! {
                biased;
                order = link.receive() => match order? {
                    Order::Extend(deadline) if !self.plan.is_final => {
                        self.plan.deadline = self.plan.deadline.max(deadline);
                        link.send(&Report::Extended(self.plan.deadline)).await;
                    }
                    Order::Stop => self.terminate(),
                    Order::Signal(number) => self.forward(number),
                    Order::Offer(number) => {
                        if let Some(signal) = Signal::from_named_raw(number) {
                            self.descendants.signal_handlers(signal);
                        }
                    }
                    Order::Hold { .. } | Order::Start { .. } | Order::Run { .. } | Order::Extend(_) | Order::Resigned => {}
                },
                status = self.descendants.leader_exited() => return Some(status),
                () = self.timer.sleep_until(Some(due)) => {
                    if self.plan.is_stopping {
                        return None;
                    }
                    self.plan.is_final = true;
                    self.terminate();
                }
                () = self.terminal.changed() => {}
            }
        }
    }

    /// Gives the processes that the command has left behind time to end.
    async fn end_background_jobs(&mut self, link: &mut Link) {
        if std::mem::take(&mut self.plan.stop.is_mixed) {
            // So far, only the command's own process has been signalled.
            (self.plan.is_stopping, self.plan.got_stop_signal) = (false, false);
        }
        self.terminate();
        self.descendants.terminate_other_groups();
        let limit = self.plan.kill_at().min(system::now() + self.plan.grace);
        tokio::select! {
            () = self.descendants.jobs_ended() => {}
            () = self.timer.sleep_until(Some(limit)) => {}
            () = async { while link.receive::<Order>().await.is_some() {} } => {}
        }
    }

    /// Sends the stop signal unless the command has already had it. A second one would abort the
    /// cleanup of many programs.
    fn terminate(&mut self) {
        if !std::mem::replace(&mut self.plan.is_stopping, true) && !self.plan.got_stop_signal {
            self.signal_to_stop(self.plan.stop.signal);
        }
    }

    /// The signals that do not stop the command mean "reload" or "reopen the logs", and would kill a
    /// server's workers.
    fn forward(&mut self, number: i32) {
        match Signal::from_named_raw(number) {
            Some(Signal::TERM) => self.forward_stop(),
            _ if number == self.plan.stop.signal => self.forward_stop(),
            Some(Signal::INT | Signal::QUIT) => {
                self.plan.was_interrupted = true;
                self.signal_to_stop(number);
            }
            Some(signal) => {
                self.descendants.signal_server(signal);
                self.descendants.signal_leader(Signal::CONT);
            }
            None => {}
        }
    }

    /// The command gets a second stop signal only if `lead` has received two.
    fn forward_stop(&mut self) {
        if std::mem::replace(&mut self.plan.got_stop_signal, true) || !self.plan.is_stopping {
            self.signal_to_stop(self.plan.stop.signal);
        }
    }

    /// Signals the whole group, which reaches a server below a shell script. In the mixed mode, the
    /// command's own process is left to end its workers.
    fn signal_to_stop(&self, number: i32) {
        if let Some(signal) = Signal::from_named_raw(number) {
            match self.plan.stop.is_mixed {
                true => self.descendants.signal_leader(signal),
                false => self.descendants.signal_group(signal),
            }
            // A stopped process would not act on the signal.
            self.descendants.signal_group(Signal::CONT);
        }
    }
}

/// The exit code that a shell would report.
fn code(status: ExitStatus) -> u8 {
    let signalled = || 128 + status.signal().unwrap_or_default();
    status.code().unwrap_or_else(signalled) as u8
}
