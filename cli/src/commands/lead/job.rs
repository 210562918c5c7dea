//! One run of the command, as `lead` sees it through a [supervisor](super::supervisor).

use std::io;
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use anyhow::bail;
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Command;

use super::supervisor::{ARGUMENT, Link, Order, Outcome, Report};
use super::system::Timer;
use crate::args::LeadArgs;
use crate::handlers::this_program;

const SEND_TIMEOUT: Duration = Duration::from_millis(10);

/// Dropping it kills the command.
pub(super) struct Job {
    link: Link,
    group: Option<Pid>,
    /// Lets this process stand in for a supervisor that is frozen.
    deadline: Option<Duration>,
    timer: Timer,
}

impl Job {
    /// Starts a supervisor that waits for [`Order::Start`]. Tokio reaps it when it ends.
    pub(super) fn prepare(args: &LeadArgs, node: Option<&str>) -> io::Result<Self> {
        let ((their_input, output), (input, their_output)) = (io::pipe()?, io::pipe()?);
        fcntl_setfd(&their_input, FdFlags::empty())?;
        fcntl_setfd(&their_output, FdFlags::empty())?;
        Command::new(this_program()?)
            // `pkill -9 -f convoke` must not match it, or nothing would end the command.
            .arg0("supervisor")
            .arg(ARGUMENT)
            .args([their_input.as_raw_fd(), their_output.as_raw_fd()].map(|fd| fd.to_string()))
            .args(&args.command)
            .env("CONVOKE_ELECTION", args.name.as_str())
            .envs(node.map(|node| ("CONVOKE_NODE_NAME", node)))
            // Ctrl-Z, and signals for this process's group, must not reach it.
            .process_group(0)
            .spawn()?;
        Ok(Self {
            link: Link::new(input.into(), output.into())?,
            group: None,
            deadline: None,
            timer: Timer::new()?,
        })
    }

    pub(super) async fn order(&mut self, order: &Order) {
        if let Order::Start { deadline, .. } | Order::Extend(deadline) = order {
            self.deadline = self.deadline.max(Some(*deadline));
        }
        // The pipe of a frozen supervisor fills up. A lost order only makes the command end sooner or by SIGKILL.
        let _ = tokio::time::timeout(SEND_TIMEOUT, self.link.send(order)).await;
    }

    /// Waits until all of the command's processes have ended. Cancel safe.
    pub(super) async fn outcome(&mut self) -> anyhow::Result<Outcome> {
        loop {
            tokio::select! {
                biased;
                report = self.link.receive() => match report {
                    Some(Report::Started(leader)) => self.group = Pid::from_raw(leader),
                    Some(Report::Finished(outcome)) => return Ok(outcome),
                    None => {
                        self.kill();
                        bail!("the supervisor process ended unexpectedly, so the command was killed");
                    }
                },
                () = self.timer.sleep_until(self.deadline), if self.group.is_some() => self.kill(),
            }
        }
    }

    fn kill(&mut self) {
        if let Some(leader) = self.group.take() {
            // An error means that the group has ended.
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}
