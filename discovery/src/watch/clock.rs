//! Timestamps that stay correct when the wall clock is set.

use std::time::{Duration, Instant, SystemTime};

/// Smaller offsets are ignored, so that reading a timestamp twice gives the same value.
const STEP_MIN: Duration = Duration::from_secs(2);

/// The wall clock at start, advanced monotonically.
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

    /// Converts a time of this clock to a wall clock that currently reads `wall`.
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
