//! Batching delays: how long a fresh rumor waits for others to share its packet.
//!
//! The delay grows under load and decays when idle. Failure declarations have their own, longer
//! delay, because the failures already took seconds to detect and rarely come alone.

use std::time::Duration;

use crate::config::Config;
use crate::message::Rumor;
use crate::time::Instant;

/// Growth of the delay per flush under load.
const GROWTH: f64 = 1.5;
/// Growth of the delay of declarations per flush, once several have come in a row.
const FAILURES_GROWTH: f64 = 2.5;
/// Idle time that halves the delay.
const HALF_LIFE: Duration = Duration::from_millis(100);
/// A flush counts as load if it follows the previous one within this many times the current delay.
const BUSY_DELAYS: u32 = 2;
/// Like `BUSY_DELAYS`, for flushes with declarations.
const FAILURES_BUSY_DELAYS: u32 = 5;
/// For this long after a flush, its declarations may still be in flight.
const FAILURES_IN_FLIGHT: Duration = Duration::from_secs(1);
/// Minimum batching delay for declarations.
const FAILURES_DELAY_MIN: Duration = Duration::from_millis(20);
/// Clusters up to this size have too few declarations for mass-failure pacing.
const SMALL_CLUSTER_MAX: usize = 256;
/// Number of declarations in a row that make a mass failure.
const MASS_FAILURE: usize = 45;
/// A flush with fewer declarations than this is sparse, as at the end of a mass failure.
const SPARSE: usize = 5;
/// Each sparse flush divides the delay of declarations by this.
const SPARSE_DIVISOR: u32 = 3;
/// Time without a declaration that ends a run of declarations. Longer than the maximum delay.
const ROW_GAP: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Pacing {
    updates: Delay,
    failures: Delay,
    failures_in_row: usize,
}

impl Pacing {
    pub(super) fn new(config: &Config, now: Instant) -> Self {
        let failures_min = config.coalesce_min.max(FAILURES_DELAY_MIN);
        Self {
            updates: Delay::new(config.coalesce_min, BUSY_DELAYS, now),
            failures: Delay::new(failures_min, FAILURES_BUSY_DELAYS, now),
            failures_in_row: 0,
        }
    }

    /// Whether a rumor is a single leave or a single crash, which is flushed at once. At most one
    /// rumor per instant qualifies.
    pub(super) fn is_immediate(&self, rumor: &Rumor, now: Instant) -> bool {
        let delay = match rumor {
            Rumor::Failed(failed) if failed.refused => &self.failures,
            _ if rumor.is_leave() => &self.updates,
            _ => return false,
        };
        delay.flushed < now && !delay.is_busy(now)
    }

    /// When to flush a new rumor: after 0.5 to 1.5 times its delay, which is at least `min`.
    pub(super) fn flush_at(
        &self,
        rumor: &Rumor,
        min: Duration,
        now: Instant,
        rng: &mut fastrand::Rng,
    ) -> Instant {
        let delay = match rumor {
            Rumor::Failed(_) => &self.failures,
            _ => &self.updates,
        };
        now + delay.at(now).max(min).mul_f64(0.5 + rng.f64())
    }

    /// When to flush what the last flush left over.
    pub(super) fn next_flush_at(&self, now: Instant, rng: &mut fastrand::Rng) -> Instant {
        now + self.updates.current.mul_f64(0.5 + rng.f64())
    }

    /// Adapts the general delay to a flush, up to `max`.
    pub(super) fn on_flush(&mut self, max: Duration, now: Instant) {
        self.updates.on_flush(GROWTH, max, now);
    }

    /// Adapts the delay of declarations to a flush that had `count` of them.
    pub(super) fn on_failures_flushed(
        &mut self,
        config: &Config,
        count: usize,
        members: usize,
        now: Instant,
    ) {
        if now.since(self.failures.flushed) > ROW_GAP {
            self.failures_in_row = 0;
        }
        if members > SMALL_CLUSTER_MAX {
            self.failures_in_row += count;
        }
        let growth = match self.failures_in_row {
            0..SPARSE => GROWTH,
            _ => FAILURES_GROWTH,
        };
        self.failures.on_flush(growth, config.gossip_interval, now);
        if count < SPARSE {
            self.failures.current = (self.failures.current / SPARSE_DIVISOR).max(self.failures.min);
        }
    }

    /// How much longer than usual member lists may differ because declarations are batched.
    pub(super) fn lag(&self, now: Instant) -> Duration {
        match now.since(self.failures.flushed) > FAILURES_IN_FLIGHT {
            true => Duration::ZERO,
            false => self.failures.current.saturating_sub(self.failures.min),
        }
    }

    /// The end of the current mass failure, unless more declarations follow.
    pub(super) fn mass_failure_until(&self) -> Option<Instant> {
        (self.failures_in_row >= MASS_FAILURE).then(|| self.failures.flushed + ROW_GAP)
    }

    pub(super) fn is_mass_failure(&self, now: Instant) -> bool {
        self.mass_failure_until().is_some_and(|until| now <= until)
    }
}

#[derive(Debug)]
struct Delay {
    min: Duration,
    busy_delays: u32,
    current: Duration,
    flushed: Instant,
}

impl Delay {
    fn new(min: Duration, busy_delays: u32, now: Instant) -> Self {
        Self {
            min,
            busy_delays,
            current: min,
            flushed: now,
        }
    }

    fn on_flush(&mut self, growth: f64, max: Duration, now: Instant) {
        self.current = match self.is_busy(now) {
            true => self.current.mul_f64(growth).min(max.max(self.min)),
            false => self.at(now),
        };
        self.flushed = now;
    }

    fn is_busy(&self, now: Instant) -> bool {
        now.since(self.flushed) < self.current * self.busy_delays
    }

    /// The delay at `now`, after decay.
    fn at(&self, now: Instant) -> Duration {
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
            now += pacing.updates.current;
            pacing.on_flush(config.gossip_interval, now);
        }
        assert_eq!(pacing.updates.at(now), config.gossip_interval);
        assert_eq!(pacing.updates.at(now + ROW_GAP), config.coalesce_min);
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
    fn many_declarations_lengthen_the_delay_and_are_a_mass_failure_in_large_clusters_only() {
        let config = Config::lan();
        for members in [256, 1000] {
            let mut pacing = Pacing::new(&config, at(0));
            (0..60).for_each(|n| pacing.on_failures_flushed(&config, 5, members, at(n * 20)));
            assert_eq!(pacing.failures.current, config.gossip_interval);
            assert_eq!(pacing.is_mass_failure(at(1200)), members > 256);
            pacing.on_failures_flushed(&config, 1, members, at(1200));
            assert!(pacing.failures.current < config.gossip_interval);
            assert!(!pacing.is_mass_failure(at(3201)));
        }
    }
}
