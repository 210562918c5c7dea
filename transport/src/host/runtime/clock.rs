//! Converts between engine time, Tokio time and wall-clock time.
//!
//! Engine time starts at the wall clock's reading and advances monotonically. Setting the system
//! clock changes only the times that are displayed.

use std::time::{Duration, SystemTime};

use convoke_core::Instant;

/// Displayed times follow the system clock only if it differs from them by more than this.
const STEP_MIN: Duration = Duration::from_millis(250);

/// A node's time base.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    started: tokio::time::Instant,
    /// Engine time at `started`.
    shown: Instant,
    /// Wall-clock time of [`Instant::ORIGIN`].
    origin: SystemTime,
}

impl Clock {
    /// Starts a clock. `wall` is the wall clock's current reading.
    pub(crate) fn start(wall: SystemTime) -> Self {
        let wall = wall.duration_since(SystemTime::UNIX_EPOCH);
        Self {
            started: tokio::time::Instant::now(),
            shown: Instant::from_unix(wall.unwrap_or(Duration::ZERO)),
            origin: SystemTime::UNIX_EPOCH - (Instant::from_unix(Duration::ZERO) - Instant::ORIGIN),
        }
    }

    pub(crate) fn now(&self) -> Instant {
        self.shown + self.started.elapsed()
    }

    /// Converts engine time to Tokio time.
    pub(crate) fn timer(&self, at: Instant) -> tokio::time::Instant {
        self.started + at.since(self.shown)
    }

    /// The wall-clock time of an engine time, as of the last [`Clock::follow`].
    pub(crate) fn wall(&self, at: Instant) -> SystemTime {
        self.origin + (at - Instant::ORIGIN)
    }

    /// Follows a step of the system clock, and returns whether there was one. `before` is an engine
    /// time from shortly before `system` was read. `system` may match any time between `before` and now
    /// without counting as a step, so a stall is not mistaken for one.
    pub(crate) fn follow(&mut self, before: Instant, system: SystemTime) -> bool {
        let after = self.now();
        let expected = self.wall(before) - STEP_MIN..=self.wall(after) + STEP_MIN;
        let stepped = !expected.contains(&system);
        if stepped {
            self.origin = system - (after - Instant::ORIGIN);
        }
        stepped
    }

    /// When the clock was started, in milliseconds since 1970.
    pub(crate) fn started_ms(&self) -> u64 {
        let since = self.shown.since(Instant::from_unix(Duration::ZERO));
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    }
}

/// Detects that the host was suspended, which stops the monotonic clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Awake {
    /// An upper bound of the time spent suspended so far.
    slept: Duration,
}

impl Awake {
    pub(crate) fn now() -> Self {
        Self {
            slept: time_suspended().1,
        }
    }

    /// Whether the host has been suspended since this value was made.
    pub(crate) fn has_slept(self) -> bool {
        time_suspended().0 > self.slept
    }
}

/// A lower and an upper bound of the time that the host has spent suspended.
#[cfg(target_os = "linux")]
fn time_suspended() -> (Duration, Duration) {
    use rustix::time::{ClockId, clock_gettime};
    /// Allows for the rounding of both clocks.
    const RESOLUTION: Duration = Duration::from_millis(10);
    let [before, boot, after] = [ClockId::Monotonic, ClockId::Boottime, ClockId::Monotonic]
        .map(|clock| Duration::try_from(clock_gettime(clock)).unwrap_or_default());
    (
        boot.saturating_sub(after),
        boot.saturating_sub(before) + RESOLUTION,
    )
}

#[cfg(not(target_os = "linux"))]
fn time_suspended() -> (Duration, Duration) {
    Default::default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_step_moves_displayed_times_but_not_engine_time() {
        let mut clock = Clock::start(SystemTime::now());
        let now = clock.now();
        let wall = clock.wall(now);
        assert!(!clock.follow(now, wall + STEP_MIN));
        for system in [
            wall + Duration::from_secs(3600),
            SystemTime::UNIX_EPOCH,
            wall,
        ] {
            assert!(clock.follow(now, system));
            assert_eq!((clock.now(), clock.wall(now)), (now, system));
        }
        tokio::time::advance(10 * STEP_MIN).await;
        assert!(!clock.follow(now, wall), "a stall is not a step");
    }

    #[test]
    fn engine_time_starts_at_the_wall_clock() {
        let clock = Clock::start(SystemTime::now());
        let shown = clock.now() - Instant::from_unix(Duration::ZERO);
        let wall = SystemTime::UNIX_EPOCH.elapsed().unwrap();
        assert!(shown.abs_diff(wall) < Duration::from_secs(60));
        assert!(clock.wall(clock.now()) >= SystemTime::UNIX_EPOCH + shown);
    }
}
