//! The process of a handler or of `lead`'s command, and everything that it starts, as its supervisor sees them.
//!
//! On Linux the supervisor is a subreaper: a process whose parent ends becomes its child. It signals
//! only its own unreaped children and their groups, so a reused process id is never hit.

use std::fmt::Display;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command, ExitStatus};

use rustix::process::{self, Pid, Signal, WaitId, WaitIdOptions, WaitOptions};
use tokio::signal::unix::{self, SignalKind};

pub(crate) struct Descendants {
    leader: Pid,
    leader_status: Option<ExitStatus>,
    exits: unix::Signal,
    is_killed: bool,
}

impl Descendants {
    /// Starts a command that leads its own process group. Do not wait on the child.
    pub(crate) fn spawn(command: &mut Command) -> io::Result<(Self, Child)> {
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

    pub(crate) fn leader(&self) -> i32 {
        self.leader.as_raw_nonzero().get()
    }

    /// Cancel safe.
    pub(crate) async fn leader_exited(&mut self) -> ExitStatus {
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

    /// Like [`Self::ended`], but does not wait for daemons. Cancel safe.
    pub(crate) async fn ended_except_daemons(&mut self) {
        while self.reap() && (has_child(WaitId::Pgid(Some(self.leader))) || jobs().next().is_some())
        {
            if self.is_killed {
                self.kill();
            }
            self.exits.recv().await;
        }
    }

    /// The signal that has stopped the leader since the last call.
    pub(crate) fn take_stop(&self) -> Option<Signal> {
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG;
        let status = process::waitid(WaitId::Pid(self.leader), options).ok()??;
        Signal::from_named_raw(status.stopping_signal()?)
    }

    pub(crate) fn signal_group(&self, signal: Signal) {
        // Without a subreaper, the group may have members that are not children.
        if !cfg!(target_os = "linux") || has_child(WaitId::Pgid(Some(self.leader))) {
            // An error means that the group has ended, or belongs to another user.
            let _ = process::kill_process_group(self.leader, signal);
        }
    }

    /// Kills all but daemons, which have a session of their own. Those in other process groups are
    /// reached by [`Self::ended`], one generation at a time.
    pub(crate) fn kill(&mut self) {
        self.is_killed = true;
        self.signal_group(Signal::KILL);
        for id in jobs() {
            // An error means that it has ended, or belongs to another user.
            let _ = process::kill_process(id, Signal::KILL);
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

/// The children in this session.
fn jobs() -> impl Iterator<Item = Pid> {
    let table = has_child(WaitId::All).then(|| std::fs::read_dir("/proc").ok());
    let processes = table.flatten().into_iter().flatten().flatten();
    let ids = processes.filter_map(|it| Pid::from_raw(it.file_name().to_str()?.parse().ok()?));
    ids.filter(|id| has_child(WaitId::Pid(*id)) && session(id.as_raw_nonzero()) == session("self"))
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
