//! Lends the terminal to a command that asks for it.
//!
//! The command has its own process group, so the kernel stops it when it reads from the terminal or
//! changes its settings. The command's group then replaces the group of `lead` as the foreground
//! group. A command that never asks leaves the terminal to the rest of the pipeline.

use std::fs::File;
use std::io;
use std::time::Duration;

use nix::sys::signal::{self, SigSet};
use nix::unistd::{getpgid, getppid};
use rustix::process::{Pid, Signal};
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetpgrp, tcsetattr, tcsetpgrp};
use tokio::signal::unix::{self, SignalKind};

use crate::host::supervision::Descendants;

/// How often a command that waits for the terminal checks whether `lead` has become the foreground
/// job. A shell's `fg` sends no signal to a job that it believes to be running.
const FOREGROUND_POLL: Duration = Duration::from_millis(100);

/// Dropping it returns the terminal to `lead`, with its earlier settings.
pub(super) struct Terminal {
    /// The controlling terminal, if there is one, and the process group of `lead`.
    device: Option<(File, Pid)>,
    children: unix::Signal,
    is_wanted: bool,
    /// The command's group, and the settings before it got the terminal.
    loan: Option<(Pid, Termios)>,
}

impl Terminal {
    pub(super) fn open() -> io::Result<Self> {
        let group = getpgid(Some(getppid())).ok();
        let device = File::open("/dev/tty")
            .ok()
            .zip(group.and_then(|it| Pid::from_raw(it.as_raw())));
        if device.is_some() {
            // Under tmux, SIGTTIN and SIGTTOU are ignored. The command would inherit that, and get errors
            // instead of being stopped. So install handlers, which the command does not inherit.
            for signal in [Signal::TTIN, Signal::TTOU] {
                drop(unix::signal(SignalKind::from_raw(signal.as_raw()))?);
            }
        }
        Ok(Self {
            device,
            children: unix::signal(SignalKind::child())?,
            is_wanted: false,
            loan: None,
        })
    }

    /// Completes when the command may have been stopped, or may be continued. Cancel safe.
    pub(super) async fn changed(&mut self) {
        tokio::select! {
            _ = self.children.recv() => {}
            () = tokio::time::sleep(FOREGROUND_POLL), if self.is_wanted => {}
        }
    }

    /// Continues a command that the terminal has stopped. While `lead` is a background job, a command
    /// that needs the terminal stays stopped.
    pub(super) fn serve(&mut self, command: &Descendants) {
        let Some((device, owner)) = &self.device else {
            return;
        };
        match command.take_stop() {
            Some(Signal::TTIN | Signal::TTOU) => self.is_wanted = true,
            // Undo Ctrl-Z. Otherwise the shell would keep waiting for `lead`, which would hold the
            // lease for a stopped command.
            Some(Signal::TSTP) => command.signal_group(Signal::CONT),
            _ => {}
        }
        if self.is_wanted
            && foreground(device) == Some(*owner)
            && let (Some(group), Ok(settings)) =
                (Pid::from_raw(command.leader()), tcgetattr(device))
        {
            self.is_wanted = false;
            self.loan.get_or_insert((group, settings));
            set_foreground(device, group, None);
            command.signal_group(Signal::CONT);
        }
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        if let (Some((device, owner)), Some((group, settings))) = (&self.device, &self.loan)
            && foreground(device) == Some(*group)
        {
            set_foreground(device, *owner, Some(settings));
        }
    }
}

fn foreground(device: &File) -> Option<Pid> {
    tcgetpgrp(device).ok()
}

/// Errors mean that the terminal or the group is gone.
fn set_foreground(device: &File, group: Pid, settings: Option<&Termios>) {
    // This process is in the background, so both calls would stop it unless SIGTTOU is blocked.
    if SigSet::from(signal::Signal::SIGTTOU).thread_block().is_ok() {
        let _ = settings.map(|it| tcsetattr(device, OptionalActions::Now, it));
        let _ = tcsetpgrp(device, group);
    }
}
