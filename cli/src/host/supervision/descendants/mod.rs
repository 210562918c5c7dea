//! Tracks the process that a supervisor runs (a handler, or `lead`'s command) and all its descendants.
//! `lead` tracks its own supervisor in the same way, so that it can take over if the supervisor dies.
//!
//! On Linux the supervisor is a subreaper: a descendant whose parent ends becomes the supervisor's child.
//! So all descendants have ended once the supervisor has no children. The process id and group id of a
//! child cannot be reused until it is reaped, so a signal to either id cannot hit another process.

mod process;

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, WaitOptions, kill_process, kill_process_group, wait, waitid,
};
use tokio::signal::unix::{self, SignalKind};

use self::process::Process;
pub(crate) use self::process::is_ignored;

/// Interval between repeated kills while some process cannot be killed. Such a process may keep
/// starting new ones.
const KILL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) struct Descendants {
    leader: Pid,
    leader_status: Option<ExitStatus>,
    exits: unix::Signal,
    /// Children that this process had before the command started, as after `helper & exec convoke lead`.
    unrelated: Vec<Pid>,
    /// After [`Self::terminate_other_groups`], the groups that need no further SIGTERM.
    terminated: Option<Vec<Pid>>,
    is_killed: bool,
    /// Whether processes with a session of their own are signalled and awaited like the others.
    includes_daemons: bool,
    /// The processes that the last kill had no permission to signal.
    survivors: Vec<Pid>,
}

impl Descendants {
    /// Starts a command, which must be set to lead its own process group. Do not wait on the
    /// returned child, because this type reaps it.
    pub(crate) fn spawn(command: &mut Command) -> io::Result<(Self, Child)> {
        adopt_orphans();
        let exits = unix::signal(SignalKind::child())?;
        let unrelated = children().collect();
        let child = command.spawn()?;
        let descendants = Self {
            leader: Pid::from_child(&child),
            leader_status: None,
            exits,
            unrelated,
            terminated: None,
            is_killed: false,
            includes_daemons: false,
            survivors: Vec::new(),
        };
        Ok((descendants, child))
    }

    /// Extends all signals to daemons, which have a session of their own, as after `setsid` or `su -c`.
    pub(crate) fn including_daemons(mut self) -> Self {
        self.includes_daemons = true;
        self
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

    /// Completes when all descendants have ended. Cancel safe.
    pub(crate) async fn ended(&mut self) {
        while self.reap() {
            if self.is_killed {
                self.kill();
            }
            self.exits.recv().await;
        }
    }

    /// Like [`Self::ended`], but waits only for those that [`Self::kill`] applies to. Cancel safe.
    pub(crate) async fn jobs_ended(&mut self) {
        while self.reap() && self.has_jobs() {
            if self.is_killed {
                self.kill();
            } else if self.terminated.is_some() {
                self.terminate_other_groups();
            }
            tokio::select! {
                _ = self.exits.recv() => {}
                () = tokio::time::sleep(KILL_INTERVAL), if !self.survivors.is_empty() => {}
            }
        }
    }

    /// The signal that has stopped the leader since the last call.
    pub(crate) fn take_stop(&self) -> Option<Signal> {
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG;
        let status = waitid(WaitId::Pid(self.leader), options).ok()??;
        Signal::from_named_raw(status.stopping_signal()?)
    }

    pub(crate) fn signal_leader(&self, signal: Signal) {
        // The id cannot be reused until the leader is reaped.
        if self.leader_status.is_none() {
            // An error means that it belongs to another user.
            let _ = kill_process(self.leader, signal);
        }
    }

    /// Signals the command's own process. If that ignores the signal, as a script does with
    /// `trap '' HUP`, signals the nearest processes of its group that catch it, but not their workers.
    pub(crate) fn signal_server(&self, signal: Signal) {
        self.signal_leader(signal);
        let leader = Process::read(self.leader);
        if leader.is_some_and(|it| it.ignores(signal)) {
            self.signal_below(signal, Process::ignores);
        }
    }

    /// Like [`Self::signal_server`], but spares the command's own process if the signal would end it.
    pub(crate) fn signal_handlers(&self, signal: Signal) {
        match Process::read(self.leader) {
            Some(it) if it.catches(signal) || it.ignores(signal) => self.signal_server(signal),
            _ => self.signal_below(signal, |it, signal| !it.catches(signal)),
        }
    }

    /// Signals the processes of the leader's group that catch the signal, and have only wrappers above them.
    fn signal_below(&self, signal: Signal, is_wrapper: fn(Process, Signal) -> bool) {
        if self.leader_status.is_some() {
            return;
        }
        let mut wrappers = vec![self.leader()];
        for process in process::below(&[self.leader]) {
            if process.group != self.leader() || !wrappers.contains(&process.parent) {
                continue;
            }
            if is_wrapper(process, signal) {
                wrappers.push(process.id.as_raw_pid());
            } else if process.catches(signal) {
                // An error means that it has ended, or belongs to another user.
                let _ = process.signal(signal);
            }
        }
    }

    pub(crate) fn signal_group(&self, signal: Signal) {
        // On Linux, signal the group only while a child is in it, so that its id cannot have been reused.
        // Other systems have no subreaper, so the group may be in use without containing a child.
        if !cfg!(target_os = "linux") || has_child(WaitId::Pgid(Some(self.leader))) {
            // An error means that the group has ended, or belongs to another user.
            let _ = kill_process_group(self.leader, signal);
        }
    }

    /// Sends one SIGTERM to each process group but the leader's. Groups that are adopted later are
    /// reached by [`Self::jobs_ended`].
    pub(crate) fn terminate_other_groups(&mut self) {
        let group = |id| Pid::from_raw(Process::read(id)?.group);
        let groups = Vec::from_iter(self.jobs().filter_map(group));
        let terminated = self.terminated.get_or_insert_with(|| vec![self.leader]);
        for group in groups {
            if !terminated.contains(&group) {
                terminated.push(group);
                // Also send SIGCONT, because a stopped process would not act on SIGTERM. Errors are
                // ignored for the same reasons as in `signal_group`.
                let _ = kill_process_group(group, Signal::TERM);
                let _ = kill_process_group(group, Signal::CONT);
            }
        }
    }

    /// Kills all descendants. Daemons are spared unless they are [included](Self::including_daemons). Await
    /// [`Self::ended`] or [`Self::jobs_ended`] to also kill the processes that are adopted later.
    pub(crate) fn kill(&mut self) {
        self.is_killed = true;
        self.signal_group(Signal::KILL);
        let jobs = Vec::from_iter(self.jobs());
        // Also kill the deeper descendants directly. They are not adopted while their parent lives,
        // and it may be slow to exit or belong to another user.
        let below = self.includes_daemons.then(|| process::below(&jobs));
        let jobs = jobs.iter().map(|id| (*id, kill_process(*id, Signal::KILL)));
        let below = below
            .into_iter()
            .flatten()
            .map(|it| (it.id, it.signal(Signal::KILL)));
        self.survivors = (jobs.chain(below))
            .filter_map(|(id, result)| (result == Err(Errno::PERM)).then_some(id))
            .filter(|id| Process::read(id).is_some_and(|it| !it.is_zombie))
            .collect();
    }

    /// The processes that the last [`Self::kill`] had no permission to signal.
    pub(crate) fn survivors(&self) -> &[Pid] {
        &self.survivors
    }

    /// Whether a process remains that [`Self::kill`] applies to.
    pub(crate) fn has_jobs(&self) -> bool {
        // With daemons included and no unrelated children, every child is a job, even one that
        // `/proc` hides.
        (self.includes_daemons && self.unrelated.is_empty() && has_child(WaitId::All))
            || has_child(WaitId::Pgid(Some(self.leader)))
            || self.jobs().next().is_some()
    }

    fn jobs(&self) -> impl Iterator<Item = Pid> {
        let session = |process: Option<Process>| process.map(|it| it.session);
        let is_daemon = move |id| session(Process::read(id)) != session(Process::read("self"));
        children().filter(move |id| {
            !self.unrelated.contains(id) && (self.includes_daemons || !is_daemon(*id))
        })
    }

    /// Reaps the children that have ended. Returns whether any child is still running.
    fn reap(&mut self) -> bool {
        loop {
            match wait(WaitOptions::NOHANG) {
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

fn children() -> impl Iterator<Item = Pid> {
    let ids = has_child(WaitId::All).then(process::ids);
    (ids.into_iter().flatten()).filter(|id| has_child(WaitId::Pid(*id)))
}

/// The parent of a process that still exists.
pub(super) fn parent(process: i32) -> Option<i32> {
    Process::read(process).map(|it| it.parent)
}

fn has_child(id: WaitId<'_>) -> bool {
    let peek = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    waitid(id, peek).is_ok()
}

#[cfg(target_os = "linux")]
fn adopt_orphans() {
    // Where a sandbox refuses this, a running handler's process group is still killed.
    let _ = rustix::process::set_child_subreaper(Some(rustix::process::getpid()));
}

#[cfg(not(target_os = "linux"))]
fn adopt_orphans() {}
