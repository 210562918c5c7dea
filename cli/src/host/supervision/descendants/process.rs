//! The process table, as `/proc` shows it. Without `/proc` it is empty.

use std::collections::HashMap;
use std::fmt::Display;

use procfs_core::FromRead as _;
use procfs_core::process::Stat;
use rustix::io::Result;
use rustix::process::{self, Pid, Signal};

/// One entry. Ids are 0 if they belong to an outer PID namespace.
#[derive(Clone, Copy)]
pub(super) struct Process {
    pub(super) id: Pid,
    pub(super) is_zombie: bool,
    pub(super) parent: i32,
    pub(super) group: i32,
    pub(super) session: i32,
    /// The signals that it ignores and that it catches. Bit 0 is signal 1.
    ignored: u64,
    caught: u64,
    /// Distinguishes processes that had the same id.
    start_ticks: u64,
}

impl Process {
    /// `id` is a number or `self`.
    pub(super) fn read(id: impl Display) -> Option<Self> {
        let stat = Stat::from_file(format!("/proc/{id}/stat")).ok()?;
        Some(Self {
            id: Pid::from_raw(stat.pid)?,
            is_zombie: stat.state == 'Z',
            parent: stat.ppid,
            group: stat.pgrp,
            session: stat.session,
            ignored: stat.sigignore,
            caught: stat.sigcatch,
            start_ticks: stat.starttime,
        })
    }

    pub(super) fn ignores(self, signal: Signal) -> bool {
        self.ignored & (1 << (signal.as_raw() - 1)) != 0
    }

    pub(super) fn catches(self, signal: Signal) -> bool {
        self.caught & (1 << (signal.as_raw() - 1)) != 0
    }

    /// Sends a signal, unless the id now belongs to another process. Reuse is possible because the
    /// process may not be our child, so its parent can reap it at any time.
    pub(super) fn signal(self, signal: Signal) -> Result<()> {
        signal_if(self.id, signal, || {
            Self::read(self.id).is_some_and(|now| now.start_ticks == self.start_ticks)
        })
    }
}

/// Whether this process ignores the signal, as it does `SIGHUP` under `nohup`. False without `/proc`.
pub(crate) fn is_ignored(signal: Signal) -> bool {
    Process::read("self").is_some_and(|own| own.ignores(signal))
}

pub(super) fn ids() -> impl Iterator<Item = Pid> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|it| Pid::from_raw(it.file_name().to_str()?.parse().ok()?))
}

/// The descendants of `roots`, parents first.
pub(super) fn below(roots: &[Pid]) -> Vec<Process> {
    // Give up if `/proc` belongs to another PID namespace, because its ids would be wrong here.
    if roots.is_empty() || Process::read("self").is_none_or(|it| it.id != process::getpid()) {
        return Vec::new();
    }
    let mut children = HashMap::<i32, Vec<Process>>::new();
    for process in ids().filter_map(Process::read) {
        children.entry(process.parent).or_default().push(process);
    }
    let (mut parents, mut found) = (roots.to_vec(), Vec::new());
    while let Some(parent) = parents.pop() {
        for child in children.remove(&parent.as_raw_pid()).unwrap_or_default() {
            parents.push(child.id);
            found.push(child);
        }
    }
    found
}

/// Signals through a pidfd, which keeps referring to the process that `is_same` checked even if its
/// id is reused. Falls back to the id on Linux before 5.3, which has no pidfds.
#[cfg(target_os = "linux")]
fn signal_if(id: Pid, signal: Signal, is_same: impl FnOnce() -> bool) -> Result<()> {
    match process::pidfd_open(id, process::PidfdFlags::empty()) {
        _ if !is_same() => Ok(()),
        Ok(pidfd) => process::pidfd_send_signal(pidfd, signal),
        Err(_) => process::kill_process(id, signal),
    }
}

#[cfg(not(target_os = "linux"))]
fn signal_if(id: Pid, signal: Signal, is_same: impl FnOnce() -> bool) -> Result<()> {
    match is_same() {
        true => process::kill_process(id, signal),
        false => Ok(()),
    }
}
