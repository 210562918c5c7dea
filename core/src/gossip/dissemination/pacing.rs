//! Batching delays: how long a fresh rumor waits for others to share its packet.
//!
//! The delay grows under load and decays when idle. A long run of failure declarations is a mass
//! failure.

use std::time::Duration;

use crate::model::config::Config;
use crate::model::sizes::UNPACED_FAILURES_MAX;
use crate::model::time::Instant;
use crate::wire::message::Rumor;

/// Growth of the delay per flush under load.
const GROWTH: f64 = 1.5;
/// Idle time that halves the delay.
const HALF_LIFE: Duration = Duration::from_millis(100);
/// A flush counts as load if it follows the previous one within this many times the current delay.
const BUSY_DELAYS: u32 = 2;
/// Number of declarations in a row that make a mass failure.
const MASS_FAILURE: usize = 45;
/// Time without a declaration that ends a run of declarations. Longer than the maximum delay.
const ROW_GAP: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Pacing {
    min: Duration,
    current: Duration,
    flushed: Instant,
    failures_in_row: usize,
    failures_flushed: Instant,
}

impl Pacing {
    pub(super) fn new(config: &Config, now: Instant) -> Self {
        Self {
            min: config.coalesce_min,
            current: config.coalesce_min,
            flushed: now,
            failures_in_row: 0,
            failures_flushed: now,
        }
    }

    /// Whether a rumor is a single leave or a single crash, which is flushed at once. At most one
    /// rumor per instant qualifies.
    pub(super) fn is_immediate(&self, rumor: &Rumor, now: Instant) -> bool {
        let is_crash = matches!(rumor, Rumor::Failed(failed) if failed.refused);
        // Rule: leaves-are-not-batched
        (is_crash || rumor.is_leave()) && self.flushed < now && !self.is_busy(now)
    }

    /// When to flush a new rumor: after 0.5 to 1.5 times the delay, which is at least `min`.
    pub(super) fn flush_at(&self, min: Duration, now: Instant, rng: &mut fastrand::Rng) -> Instant {
        now + self.delay(now).max(min).mul_f64(0.5 + rng.f64())
    }

    /// When to flush what the last flush left over. That flush was full, so a longer wait would save no packet.
    pub(super) fn next_flush_at(&self, now: Instant, rng: &mut fastrand::Rng) -> Instant {
        now + self.min.mul_f64(0.5 + rng.f64())
    }

    /// Adapts the delay to a flush, up to `max`.
    pub(super) fn on_flush(&mut self, max: Duration, now: Instant) {
        self.current = match self.is_busy(now) {
            // Rule: batching-delay-grows
            true => self.current.mul_f64(GROWTH).min(max.max(self.min)),
            false => self.delay(now),
        };
        self.flushed = now;
    }

    /// Records a flush with `count` declarations.
    pub(super) fn on_failures_flushed(&mut self, count: usize, members: usize, now: Instant) {
        if now.since(self.failures_flushed) > ROW_GAP {
            self.failures_in_row = 0;
        }
        if members > UNPACED_FAILURES_MAX {
            self.failures_in_row += count;
        }
        self.failures_flushed = now;
    }

    /// The end of the current mass failure, unless more declarations follow.
    pub(super) fn mass_failure_until(&self) -> Option<Instant> {
        (self.failures_in_row >= MASS_FAILURE).then(|| self.failures_flushed + ROW_GAP)
    }

    fn is_busy(&self, now: Instant) -> bool {
        now.since(self.flushed) < self.current * BUSY_DELAYS
    }

    /// The delay at `now`, after decay.
    fn delay(&self, now: Instant) -> Duration {
        if self.is_busy(now) {
            return self.current;
        }
        let halvings = now.since(self.flushed).as_micros() / HALF_LIFE.as_micros();
        let halvings = i32::try_from(halvings.min(16)).expect("at most 16");
        self.current.mul_f64(0.5_f64.powi(halvings)).max(self.min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::fixture::{at, id, life, profile};

    fn left() -> Rumor {
        let (id, life) = (id(1), life());
        Rumor::Left { id, life }
    }

    #[test]
    fn the_delay_grows_under_load_and_decays_when_idle() {
        let (config, mut now) = (Config::lan(), at(0));
        let mut pacing = Pacing::new(&config, now);
        for _ in 0..40 {
            now += pacing.current;
            pacing.on_flush(config.gossip_interval, now);
        }
        assert_eq!(pacing.delay(now), config.gossip_interval);
        assert_eq!(pacing.delay(now + ROW_GAP), config.coalesce_min);
    }

    #[test]
    fn one_leave_per_instant_is_immediate_even_without_a_batching_delay() {
        for coalesce_min in [Config::lan().coalesce_min, Duration::ZERO] {
            let config = Config {
                coalesce_min,
                ..Config::lan()
            };
            let mut pacing = Pacing::new(&config, at(0));
            assert!(!pacing.is_immediate(&Rumor::Alive(profile(1)), at(900)));
            assert!(pacing.is_immediate(&left(), at(900)));
            pacing.on_flush(config.gossip_interval, at(900));
            assert!(!pacing.is_immediate(&left(), at(900)));
            assert!(pacing.is_immediate(&left(), at(999)));
        }
    }

    #[test]
    fn many_declarations_in_a_row_are_a_mass_failure_in_large_clusters_only() {
        for (members, until) in [(256, None), (1000, Some(at(3180)))] {
            let mut pacing = Pacing::new(&Config::lan(), at(0));
            (0..60).for_each(|n| pacing.on_failures_flushed(5, members, at(n * 20)));
            assert_eq!(pacing.mass_failure_until(), until);
            pacing.on_failures_flushed(1, members, at(3181));
            assert_eq!(pacing.mass_failure_until(), None);
        }
    }
}
