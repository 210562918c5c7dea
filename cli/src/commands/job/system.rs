//! What a job needs from the operating system: a clock that includes suspend and that all
//! processes share, a timer on it, and a queue of the signals that are ignored.

use std::time::Duration;

use rustix::time::clock_gettime;

pub(super) use self::imp::{IgnoredSignals, Timer};

/// The time since an arbitrary start.
pub(in crate::commands) fn now() -> Duration {
    Duration::try_from(clock_gettime(imp::CLOCK)).expect("the clock is not negative")
}

impl Timer {
    /// Completes when [`now`] has reached `due`; never completes if `due` is `None`. Cancel safe.
    pub(super) async fn sleep_until(&mut self, due: Option<Duration>) {
        let due = due.unwrap_or(Duration::MAX);
        while let Some(left) = due.checked_sub(now()).filter(|left| !left.is_zero()) {
            self.sleep_at_most(left.min(imp::SLEEP_MAX)).await;
        }
    }
}

#[cfg(target_os = "linux")]
mod imp {
    use std::io;
    use std::os::fd::AsFd as _;
    use std::time::Duration;

    use nix::sys::signal::{self, SigSet};
    use nix::sys::signalfd::{SfdFlags, SignalFd};
    use rustix::process::Signal;
    use rustix::time::{
        ClockId, Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec,
        timerfd_create, timerfd_settime,
    };
    use tokio::io::AsyncReadExt as _;
    use tokio::net::unix::pipe;

    pub(super) const CLOCK: ClockId = ClockId::Boottime;
    pub(super) const SLEEP_MAX: Duration = Duration::from_secs(3600);

    /// Unlike Tokio's timers, it fires as soon as a suspended host resumes.
    pub(in crate::commands::job) struct Timer(pipe::Receiver);

    impl Timer {
        pub(in crate::commands::job) fn new() -> io::Result<Self> {
            let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
            let timer = timerfd_create(TimerfdClockId::Boottime, flags)?;
            pipe::Receiver::from_owned_fd_unchecked(timer).map(Self)
        }

        pub(super) async fn sleep_at_most(&mut self, time: Duration) {
            let once = Itimerspec {
                it_interval: Timespec::default(),
                it_value: time.try_into().expect("it is at most SLEEP_MAX"),
            };
            timerfd_settime(&self.0, TimerfdTimerFlags::empty(), &once)
                .expect("the timer is valid");
            let _ = self.0.read(&mut [0; 8]).await;
        }
    }

    /// Linux queues an ignored signal while all threads block it. Child processes inherit the block.
    pub(in crate::commands) struct IgnoredSignals {
        queue: SignalFd,
        /// A copy of the descriptor, to wait on.
        waker: pipe::Receiver,
    }

    impl IgnoredSignals {
        pub(in crate::commands::job) fn catch(signals: &[Signal]) -> io::Result<Self> {
            let signals = signals
                .iter()
                .map(|it| signal::Signal::try_from(it.as_raw()));
            let set = signals.collect::<Result<SigSet, _>>()?;
            set.thread_block()?;
            let queue = SignalFd::with_flags(&set, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)?;
            let waker =
                pipe::Receiver::from_owned_fd_unchecked(queue.as_fd().try_clone_to_owned()?)?;
            Ok(Self { queue, waker })
        }

        /// Skips those from the terminal, such as Ctrl-C, which are meant for the foreground job.
        /// `None` if the queue cannot be read. Cancel safe.
        pub(in crate::commands::job) async fn next(&self) -> Option<Signal> {
            let read = || {
                self.queue
                    .read_signal()?
                    .ok_or(io::ErrorKind::WouldBlock.into())
            };
            loop {
                self.waker.readable().await.ok()?;
                match self.waker.try_io(read) {
                    Ok(signal) if signal.ssi_code == nix::libc::SI_KERNEL => {}
                    Ok(signal) => return Signal::from_named_raw(signal.ssi_signo.cast_signed()),
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    Err(_) => return None,
                }
            }
        }
    }
}

#[cfg(not(target_os = "linux"))]
mod imp {
    use std::io;
    use std::time::Duration;

    use rustix::process::Signal;
    use rustix::time::ClockId;

    /// On macOS this clock keeps counting while the host sleeps.
    pub(super) const CLOCK: ClockId = ClockId::Monotonic;
    /// Tokio's timers do not count the host's sleep, so the clock is read this often.
    pub(super) const SLEEP_MAX: Duration = Duration::from_millis(50);

    pub(in crate::commands::job) struct Timer;

    impl Timer {
        pub(in crate::commands::job) fn new() -> io::Result<Self> {
            Ok(Self)
        }

        pub(super) async fn sleep_at_most(&mut self, time: Duration) {
            tokio::time::sleep(time).await;
        }
    }

    /// Here no signal is known to be ignored.
    pub(in crate::commands) struct IgnoredSignals;

    impl IgnoredSignals {
        pub(in crate::commands::job) fn catch(_: &[Signal]) -> io::Result<Self> {
            Ok(Self)
        }

        pub(in crate::commands::job) async fn next(&self) -> Option<Signal> {
            std::future::pending().await
        }
    }
}
