//! One run of the command, as `lead` or `run` sees it through a [`supervisor`].

mod link;
mod resignation;
mod signals;
pub(crate) mod supervisor;
mod system;
mod terminal;

use std::ffi::OsString;
use std::future::pending;
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;

use anyhow::bail;
use futures_util::FutureExt as _;
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::sync::watch;

use self::link::{Link, Report};
pub(super) use self::link::{Order, Outcome};
pub(super) use self::resignation::Resignation;
pub(super) use self::signals::{Received, Signals};
use self::supervisor::ARGUMENT;
use self::system::Timer;
pub(super) use self::system::now;
use super::report_problem;
use crate::host::supervision::{Descendants, this_program};

const SEND_TIMEOUT: Duration = Duration::from_millis(10);
const LEFT_PROCESSES: &str = "the command has exited, so the processes that it left in the background \
    are being stopped: run a server in the foreground, as with `nginx -g 'daemon off;'`";

/// Dropping it kills the command. If the lease has not been released yet, the supervisor releases it.
pub(super) struct Job {
    link: Link,
    /// The supervisor, and the processes that it leaves behind if it dies.
    descendants: Descendants,
    group: Option<Pid>,
    /// The last deadline that the supervisor has acknowledged. If it passes without an outcome, the
    /// supervisor is frozen.
    deadline: Option<Duration>,
    is_overdue: bool,
    /// The supervisor has ended without an outcome.
    is_standing_in: bool,
    timer: Timer,
    stage: watch::Sender<Stage>,
}

/// The state of the command's own process.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Prepared,
    Running,
    Ended,
    /// It has ended with an error, without being told to stop.
    Crashed,
}

impl Job {
    /// Starts a supervisor that waits for [`Order::Hold`] or [`Order::Run`].
    pub(super) fn prepare(
        words: &[OsString],
        node: Option<&str>,
        election: Option<&str>,
    ) -> io::Result<Self> {
        let ((their_input, output), (input, their_output)) = (io::pipe()?, io::pipe()?);
        fcntl_setfd(&their_input, FdFlags::empty())?;
        fcntl_setfd(&their_output, FdFlags::empty())?;
        let mut command = Command::new(this_program()?);
        command
            // `pkill -9 -f convoke` must not match the supervisor, or nothing would end the command.
            .arg0("supervisor")
            .arg(ARGUMENT)
            .args([their_input.as_raw_fd(), their_output.as_raw_fd()].map(|fd| fd.to_string()))
            .args(words)
            .envs(election.map(|name| ("CONVOKE_ELECTION", name)))
            .env_remove("CONVOKE_NODE_NAME")
            .envs(node.map(|node| ("CONVOKE_NODE_NAME", node)))
            // Ctrl-Z, and signals for this process's group, must not reach the supervisor.
            .process_group(0);
        let (descendants, _) = Descendants::spawn(&mut command)?;
        Ok(Self {
            link: Link::new(input.into(), output.into())?,
            descendants: descendants.including_daemons(),
            group: None,
            deadline: None,
            is_overdue: false,
            is_standing_in: false,
            timer: Timer::new()?,
            stage: watch::Sender::new(Stage::Prepared),
        })
    }

    /// Watches the command's stage, which advances only while [`Self::outcome`] is awaited.
    pub(super) fn stages(&self) -> watch::Receiver<Stage> {
        self.stage.subscribe()
    }

    pub(super) async fn order(&mut self, order: &Order) {
        match order {
            Order::Start { deadline, .. } => self.deadline = Some(*deadline),
            Order::Run { .. } => self.deadline = Some(Duration::MAX),
            _ => {}
        }
        // The send has a timeout, because the pipe fills up if the supervisor is frozen. Losing an
        // order is safe: the command only ends sooner, or by SIGKILL.
        let _ = tokio::time::timeout(SEND_TIMEOUT, self.link.send(order)).await;
    }

    /// Waits until all of the command's processes have ended, even when it returns an error. Before
    /// [`Order::Start`], it can return only an error. Cancel safe.
    pub(super) async fn outcome(&mut self) -> anyhow::Result<Outcome> {
        loop {
            tokio::select! {
                biased;
                report = self.link.receive() => match report {
                    Some(Report::Started(leader)) => {
                        self.group = Pid::from_raw(leader);
                        self.stage.send_replace(Stage::Running);
                    }
                    Some(Report::Exited) => _ = self.stage.send_replace(Stage::Ended),
                    Some(Report::Crashed) => _ = self.stage.send_replace(Stage::Crashed),
                    Some(Report::LeftProcesses) => report_problem(LEFT_PROCESSES),
                    Some(Report::Extended(deadline)) => self.deadline = Some(deadline),
                    Some(Report::Finished(outcome)) => return Ok(outcome),
                    None => break,
                },
                () = self.timer.sleep_until(self.deadline), if !self.is_overdue => {
                    self.is_overdue = true;
                    self.kill();
                }
                // Also reaps the supervisors of earlier runs, and the orphans that this process
                // inherits if it is process 1.
                () = self.descendants.ended().then(|()| pending()) => {}
            }
        }
        self.kill();
        if !std::mem::replace(&mut self.is_standing_in, true) {
            report_survivors(&self.descendants);
        }
        self.descendants.jobs_ended().await;
        match (self.is_overdue, self.deadline) {
            (true, _) => Ok(Outcome::Killed),
            (false, None) => bail!("the supervisor process ended unexpectedly"),
            (false, Some(_)) => {
                bail!("the supervisor process ended unexpectedly, so the command was killed")
            }
        }
    }

    /// Kills the command and the supervisor. Any remaining processes of the command then become
    /// children of this process.
    fn kill(&mut self) {
        self.stage.send_replace(Stage::Ended);
        self.descendants.kill();
        if let Some(leader) = self.group.take() {
            // An error means that the group has ended.
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}

fn report_survivors(descendants: &Descendants) {
    for id in descendants.survivors() {
        report_problem(&format!(
            "no permission to end process {id} of the command: waiting for it, and it overlaps with \
             the next leader if the lease is lost. Run `convoke lead` as that process's user or as root"
        ));
    }
}

/// The exit code that a shell reports for a process killed by this signal.
pub(super) fn status_after(signal: Signal) -> u8 {
    128 + signal.as_raw() as u8
}
