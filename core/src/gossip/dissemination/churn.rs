//! Batching under sustained churn, such as a rolling boot.
//!
//! Joins that arrive tens of milliseconds apart would each cost every node a packet per recipient.
//! Once flushes have followed each other for a while, profile updates are delayed so that several share a
//! packet. The delay is longer on a busy host. A single update or a short burst is not delayed.

use std::time::Duration;

use crate::model::config::Config;
use crate::model::time::Instant;

/// A pause of this many gossip intervals, beyond the delay itself, ends a run of flushes.
const GAP_INTERVALS: u32 = 3;
/// Initial length of a run, in gossip intervals, during which there is no delay.
const FREE_INTERVALS: u32 = 5;
/// The delay is the run's length beyond `FREE_INTERVALS`, divided by this.
const RUN_DIVISOR: u32 = 4;
/// Maximum delay on an idle host and on a busy one, in gossip intervals.
const IDLE_INTERVALS_MAX: u32 = 3;
const BUSY_INTERVALS_MAX: u32 = 25;
/// Within those bounds, the maximum delay is this many times the wait for the CPU.
const LATENESS_FACTOR: u32 = 200;

#[derive(Debug, Default)]
pub(super) struct Churn {
    began: Instant,
    /// When the run ends unless there is another flush.
    ends: Instant,
    delay: Duration,
}

impl Churn {
    pub(super) fn delay(&self, now: Instant) -> Duration {
        // Rule: churn-is-batched
        match now < self.ends {
            true => self.delay,
            false => Duration::ZERO,
        }
    }

    pub(super) fn on_flush(&mut self, config: &Config, lateness: Duration, now: Instant) {
        if now >= self.ends {
            self.began = now;
        }
        let interval = config.gossip_interval;
        let sustained = now.since(self.began + interval * FREE_INTERVALS);
        // Rule: busy-hosts-batch-for-longer
        let max = (lateness * LATENESS_FACTOR)
            .clamp(interval * IDLE_INTERVALS_MAX, interval * BUSY_INTERVALS_MAX);
        self.delay = (sustained / RUN_DIVISOR).min(max);
        self.ends = now + self.delay * 2 + interval * GAP_INTERVALS;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::fixture::at;

    /// The delay after flushes `gap` apart for `length`, in milliseconds.
    fn run(gap: usize, length: u64, lateness: u64) -> (Churn, u128) {
        let mut churn = Churn::default();
        for millis in (0..=length).step_by(gap) {
            churn.on_flush(&Config::lan(), Duration::from_millis(lateness), at(millis));
        }
        let delay = churn.delay(at(length)).as_millis();
        (churn, delay)
    }

    #[test]
    fn only_frequent_and_lasting_flushes_are_delayed() {
        assert_eq!(run(10, 1000, 1).1, 0);
        assert_eq!(run(1000, 60_000, 1).1, 0);
        assert_eq!(run(100, 2000, 1).1, 250);
        assert_eq!(run(100, 60_000, 1).1, 600);
    }

    #[test]
    fn a_busy_host_waits_longer() {
        assert_eq!(run(100, 60_000, 10).1, 2000);
        assert_eq!(run(100, 60_000, 200).1, 5000);
    }

    #[test]
    fn a_pause_ends_the_delay() {
        assert_eq!(run(100, 60_000, 1).0.delay(at(62_000)), Duration::ZERO);
    }
}
