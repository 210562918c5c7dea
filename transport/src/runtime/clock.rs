//! Converts between engine time, Tokio time and wall-clock time.
//!
//! Engine time starts at the wall clock's reading and advances monotonically.

use std::time::{Duration, SystemTime};

use convoke_core::Instant;

/// How far the engine's origin lies before 1970: where the wall clock begins there at each start of the
/// machine, what others tell of happened earlier, and has a moment too.
const PAST: Duration = Duration::from_secs(100 * 24 * 3600);

/// Moments as the engine sees them, as tokio sees them, and as people see them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    started: tokio::time::Instant,
    /// What it showed then.
    shown: Instant,
}

impl Clock {
    pub(crate) fn start() -> Self {
        let wall = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        Self {
            started: tokio::time::Instant::now(),
            shown: Instant::ORIGIN + PAST + wall.unwrap_or(Duration::ZERO),
        }
    }

    pub(crate) fn now(&self) -> Instant {
        self.shown + self.started.elapsed()
    }

    /// The moment for tokio's timers.
    pub(crate) fn timer(&self, at: Instant) -> tokio::time::Instant {
        self.started + at.since(self.shown)
    }

    /// The moment on the wall clock, as far as that has run evenly since the start.
    pub(crate) fn wall(&self, at: Instant) -> SystemTime {
        SystemTime::UNIX_EPOCH - PAST + (at - Instant::ORIGIN)
    }

    /// The start in milliseconds since 1970.
    pub(crate) fn started_ms(&self) -> u64 {
        let since = self.shown.since(Instant::ORIGIN + PAST);
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_nodes_of_a_machine_count_from_one_moment() {
        let clock = Clock::start();
        let shown = clock.now() - (Instant::ORIGIN + PAST);
        let wall = SystemTime::UNIX_EPOCH.elapsed().unwrap();
        assert!(shown.abs_diff(wall) < Duration::from_secs(60));
        assert!(clock.wall(clock.now()) >= SystemTime::UNIX_EPOCH + shown);
    }
}
