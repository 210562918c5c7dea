//! A handler's process and everything that it starts, as its supervisor sees them.
//!
//! On Linux the supervisor is a subreaper: a process whose parent ends becomes its child. It signals
//! only its own unreaped children and their groups, so a reused process id is never hit.

use std::fmt::Display;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command, ExitStatus};

use rustix::process::{self, Pid, Signal, WaitId, WaitIdOptions, WaitOptions};
use tokio::signal::unix::{self, SignalKind};

pub(super) struct Descendants {
    leader: Pid,
    leader_status: Option<ExitStatus>,
    exits: unix::Signal,
    is_killed: bool,
}

impl Descendants {
    /// Starts a command that leads its own process group. Do not wait on the child.
    pub(super) fn spawn(command: &mut Command) -> io::Result<(Self, Child)> {
        adopt_orphans();
        let exits = unix::signal(SignalKind::child())?;
        let child = command.spawn()?;
        let descendants = Self {
            leader: Pid::from_child(&child),
            leader_status: None,
            exits,
            is_killed: false,
        };
        Ok((descendants, child))
    }

    pub(super) fn leader(&self) -> i32 {
        self.leader.as_raw_nonzero().get()
    }

    /// Cancel safe.
    pub(super) async fn leader_exited(&mut self) -> ExitStatus {
        loop {
            self.reap();
            if let Some(status) = self.leader_status {
                return status;
            }
            self.exits.recv().await;
        }
    }

    /// Completes when all have ended. Cancel safe.
    pub(super) async fn ended(&mut self) {
        while self.reap() {
            if self.is_killed {
                self.kill();
            }
            self.exits.recv().await;
        }
    }

    /// Kills all but daemons, which have a session of their own. Those in other process groups are
    /// reached by [`Self::ended`], one generation at a time.
    pub(super) fn kill(&mut self) {
        self.is_killed = true;
        // Errors mean that a process has ended, or belongs to another user.
        if has_child(WaitId::Pgid(Some(self.leader))) {
            let _ = process::kill_process_group(self.leader, Signal::KILL);
        }
        let processes = std::fs::read_dir("/proc").into_iter().flatten().flatten();
        let ids = processes.filter_map(|it| Pid::from_raw(it.file_name().to_str()?.parse().ok()?));
        for id in ids.filter(|id| has_child(WaitId::Pid(*id))) {
            if session(id.as_raw_nonzero()) == session("self") {
                let _ = process::kill_process(id, Signal::KILL);
            }
        }
    }

    /// Returns whether any child is still running.
    fn reap(&mut self) -> bool {
        loop {
            match process::wait(WaitOptions::NOHANG) {
                Ok(Some((id, status))) if id == self.leader => {
                    self.leader_status = Some(ExitStatus::from_raw(status.as_raw()));
                }
                Ok(Some(_)) => {}
                Ok(None) => return true,
                Err(_) => return false,
            }
        }
    }
}

fn has_child(id: WaitId<'_>) -> bool {
    let peek = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    process::waitid(id, peek).is_ok()
}

/// Rustix's `getsid` cannot express session 0, which a process inherits into a new PID namespace.
fn session(process: impl Display) -> Option<u32> {
    let stat = std::fs::read(format!("/proc/{process}/stat")).ok()?;
    let after_name = stat.rsplit(|byte| *byte == b')').next()?;
    str::from_utf8(after_name)
        .ok()?
        .split_whitespace()
        .nth(3)?
        .parse()
        .ok()
}

#[cfg(target_os = "linux")]
fn adopt_orphans() {
    // Where a sandbox refuses this, a running handler's process group is still killed.
    let _ = process::set_child_subreaper(Some(process::getpid()));
}

#[cfg(not(target_os = "linux"))]
fn adopt_orphans() {}
