//! The process of a handler or of `lead`'s command, and everything that it starts, as its supervisor sees them.
//! `lead` watches its own supervisor in the same way, so that it can stand in for it.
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
    /// Children that this process had before, as after `helper & exec convoke lead`.
    unrelated: Vec<Pid>,
    /// After [`Self::terminate_other_groups`], the groups that need no further SIGTERM.
    terminated: Option<Vec<Pid>>,
    is_killed: bool,
}

impl Descendants {
    /// Starts a command that leads its own process group. Do not wait on the child.
    pub(crate) fn spawn(command: &mut Command) -> io::Result<(Self, Child)> {
        adopt_orphans();
        let exits = unix::signal(SignalKind::child())?;
        let unrelated = children_in_session().collect();
        let child = command.spawn()?;
        let descendants = Self {
            leader: Pid::from_child(&child),
            leader_status: None,
            exits,
            unrelated,
            terminated: None,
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
    pub(crate) async fn ended(&mut self) {
        while self.reap() {
            if self.is_killed {
                self.kill();
            }
            self.exits.recv().await;
        }
    }

    /// Like [`Self::ended`], but does not wait for daemons. Cancel safe.
    pub(crate) async fn ended_except_daemons(&mut self) {
        while self.reap()
            && (has_child(WaitId::Pgid(Some(self.leader))) || self.jobs().next().is_some())
        {
            if self.is_killed {
                self.kill();
            } else if self.terminated.is_some() {
                self.terminate_other_groups();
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

    /// Sends one SIGTERM to each process group but the leader's. Groups that are adopted later are
    /// reached by [`Self::ended_except_daemons`].
    pub(crate) fn terminate_other_groups(&mut self) {
        let groups = Vec::from_iter(self.jobs().filter_map(group));
        let terminated = self.terminated.get_or_insert_with(|| vec![self.leader]);
        for group in groups {
            if !terminated.contains(&group) {
                terminated.push(group);
                // A stopped process would not act on it. Errors are those of `signal_group`.
                let _ = process::kill_process_group(group, Signal::TERM);
                let _ = process::kill_process_group(group, Signal::CONT);
            }
        }
    }

    /// Kills all but daemons, which have a session of their own. Those in other process groups are
    /// reached by [`Self::ended`], one generation at a time.
    pub(crate) fn kill(&mut self) {
        self.is_killed = true;
        self.signal_group(Signal::KILL);
        for id in self.jobs() {
            // An error means that it has ended, or belongs to another user.
            let _ = process::kill_process(id, Signal::KILL);
        }
    }

    fn jobs(&self) -> impl Iterator<Item = Pid> {
        children_in_session().filter(|id| !self.unrelated.contains(id))
    }

    /// Returns whether any child is still running.
    fn reap(&mut self) -> bool {
        loop {
            match process::wait(WaitOptions::NOHANG) {
                Ok(Some((id, status))) if id == self.leader => {
                    self.leader_status = Some(ExitStatus::from_raw(status.as_raw()));
                }
                Ok(Some((id, _))) => self.unrelated.retain(|it| *it != id),
                Ok(None) => return true,
                Err(_) => return false,
            }
        }
    }
}

fn children_in_session() -> impl Iterator<Item = Pid> {
    let table = has_child(WaitId::All).then(|| std::fs::read_dir("/proc").ok());
    let processes = table.flatten().into_iter().flatten().flatten();
    let ids = processes.filter_map(|it| Pid::from_raw(it.file_name().to_str()?.parse().ok()?));
    ids.filter(|id| has_child(WaitId::Pid(*id)) && session(id.as_raw_nonzero()) == session("self"))
}

fn has_child(id: WaitId<'_>) -> bool {
    let peek = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    process::waitid(id, peek).is_ok()
}

fn group(process: Pid) -> Option<Pid> {
    Pid::from_raw(stat_field(process.as_raw_nonzero(), 2)?)
}

/// Rustix's `getsid` cannot express session 0, which a process inherits into a new PID namespace.
fn session(process: impl Display) -> Option<i32> {
    stat_field(process, 3)
}

/// Counts from the field after the name.
fn stat_field(process: impl Display, index: usize) -> Option<i32> {
    let stat = std::fs::read(format!("/proc/{process}/stat")).ok()?;
    let after_name = stat.rsplit(|byte| *byte == b')').next()?;
    let mut fields = str::from_utf8(after_name).ok()?.split_whitespace();
    fields.nth(index)?.parse().ok()
}

#[cfg(target_os = "linux")]
fn adopt_orphans() {
    // Where a sandbox refuses this, a running handler's process group is still killed.
    let _ = process::set_child_subreaper(Some(process::getpid()));
}

#[cfg(not(target_os = "linux"))]
fn adopt_orphans() {}
