//! Timestamps that stay correct when the wall clock is set.

use std::time::{Duration, Instant, SystemTime};

/// The smallest wall clock step that is corrected. Smaller offsets are ignored, so that reading a
/// timestamp twice gives the same value.
const STEP_MIN: Duration = Duration::from_secs(2);

/// A clock whose time is the wall time when it was started, plus the monotonic time elapsed since.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clock {
    wall: SystemTime,
    started: Instant,
}

impl Clock {
    pub(super) fn start() -> Self {
        Self {
            wall: SystemTime::now(),
            started: Instant::now(),
        }
    }

    pub(super) fn now(&self) -> SystemTime {
        self.wall + self.started.elapsed()
    }

    /// Converts `time` from this clock to the wall clock. `wall` is the wall clock's current reading.
    pub(super) fn correct(&self, time: SystemTime, wall: SystemTime) -> SystemTime {
        match wall.duration_since(self.now()) {
            Ok(ahead) if ahead >= STEP_MIN => time + ahead,
            Err(behind) if behind.duration() >= STEP_MIN => time - behind.duration(),
            _ => time,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_timestamps_move_with_the_wall_clock() {
        let (clock, hour) = (Clock::start(), Duration::from_secs(3600));
        let recorded = clock.now();
        for wall in [recorded + 48 * hour, recorded - 48 * hour] {
            let age = wall.duration_since(clock.correct(recorded, wall));
            assert!(age.unwrap() < hour);
        }
    }
}
