//! Forwards the signals that a handler sends to its parent. They go to the runner: the agent or
//! monitor that runs the handler.
//!
//! A handler's parent is its supervisor, but `kill -HUP $PPID` is meant for the runner. Signals
//! from other processes are ignored. A signal that is sent to every `convoke` process must not end
//! the supervisor, which would leave the handler unsupervised. Nor must it reach the agent twice,
//! because a second SIGTERM skips the graceful leave.

use std::io;

use futures_util::future::select_all;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, getppid, getuid, kill_process, test_kill_process};
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithOrigin;
use tokio::signal::unix::{self, SignalKind};

const SIGNALS: [i32; 6] = [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2];
/// How many ancestors of a sender are examined.
const GENERATIONS_MAX: usize = 64;

/// Catches the signals of a supervisor. Dropping it passes on those that are still pending.
pub(super) struct Relay {
    /// Records the sender of each signal.
    received: SignalsInfo<WithOrigin>,
    /// These streams wake the task that reads `received`.
    arrivals: Vec<unix::Signal>,
    /// The process id of the runner, once it is known.
    pub(super) runner: Option<u32>,
}

impl Relay {
    pub(super) fn listen() -> io::Result<Self> {
        // Handlers run in the order of registration, so a signal is recorded before it wakes the task.
        let received = SignalsInfo::new(SIGNALS)?;
        let arrivals = SIGNALS.map(|number| unix::signal(SignalKind::from_raw(number)));
        Ok(Self {
            received,
            arrivals: arrivals.into_iter().collect::<io::Result<_>>()?,
            runner: None,
        })
    }

    /// Cancel safe.
    pub(super) async fn run(&mut self) -> ! {
        loop {
            select_all(self.arrivals.iter_mut().map(|it| Box::pin(it.recv()))).await;
            self.pass_on();
        }
    }

    fn pass_on(&mut self) {
        // After the runner has ended, the parent is whoever adopted this process.
        let is_runner = |parent: &Pid| u32::try_from(parent.as_raw_pid()).ok() == self.runner;
        let runner = getppid().filter(is_runner);
        for origin in self.received.pending() {
            if (origin.process).is_some_and(|sender| may_be_descendant(sender.pid, sender.uid))
                && let Some((runner, signal)) = runner.zip(Signal::from_named_raw(origin.signal))
            {
                // An error means that the runner has just ended.
                let _ = kill_process(runner, signal);
            }
        }
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.pass_on();
    }
}

/// Whether a signal's sender may be a descendant of this process. A sender that has ended counts as
/// one if it had this user, because `/bin/kill` and many handlers exit right after sending a signal. A
/// process that exists but is hidden in `/proc`, as under `ProtectProc=invisible`, has another user.
fn may_be_descendant(mut process: i32, user: u32) -> bool {
    for _ in 0..GENERATIONS_MAX {
        // PID 0 stands for the parent of process 1, or for a sender outside this PID namespace.
        if process == 0 {
            return false;
        }
        match super::descendants::parent(process) {
            Some(parent) if u32::try_from(parent) != Ok(std::process::id()) => process = parent,
            Some(_) => return true,
            None => {
                let is_hidden = |id| test_kill_process(id) == Err(Errno::PERM);
                return user == getuid().as_raw() && !Pid::from_raw(process).is_some_and(is_hidden);
            }
        }
    }
    false
}
