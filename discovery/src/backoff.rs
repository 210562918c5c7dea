//! The delay between two discovery passes.
//!
//! Every delay is jittered, so that nodes that start together do not keep querying together. After
//! failures the delay doubles up to a limit, so that a service that recovers is not flooded.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

/// Delay after the first failure.
pub(crate) const RETRY_MIN: Duration = Duration::from_secs(1);
/// Maximum delay after consecutive failures.
pub(crate) const RETRY_MAX: Duration = Duration::from_secs(60);

/// A random seed that differs between nodes and between calls.
pub(crate) fn jitter_seed() -> u64 {
    RandomState::new().hash_one(0)
}

/// The interval, with a jitter of ±25%.
pub(crate) fn after_success(interval: Duration, rng: &mut fastrand::Rng) -> Duration {
    interval.mul_f64(0.75 + 0.5 * rng.f64())
}

/// The delay after `failures` consecutive failures, counted from 1. It doubles from [`RETRY_MIN`]
/// to [`RETRY_MAX`], and jitter takes off up to half.
pub(crate) fn after_failure(failures: u32, rng: &mut fastrand::Rng) -> Duration {
    after_failure_up_to(RETRY_MAX, failures, rng)
}

/// Like [`after_failure`], with another limit. A delay that has reached it is still jittered.
pub(crate) fn after_failure_up_to(
    max: Duration,
    failures: u32,
    rng: &mut fastrand::Rng,
) -> Duration {
    let doublings = failures.saturating_sub(1).min(16);
    let wait = RETRY_MIN.saturating_mul(1 << doublings).min(max);
    wait.mul_f64(0.5 + 0.5 * rng.f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_after_failures_double_to_a_minute_and_never_pass_it() {
        let mut rng = fastrand::Rng::with_seed(1);
        for failures in 0..200 {
            let full = RETRY_MIN.as_secs_f64() * 2f64.powi(failures.max(1) as i32 - 1);
            let full = full.min(RETRY_MAX.as_secs_f64());
            let wait = after_failure(failures, &mut rng).as_secs_f64();
            assert!(
                (full / 2.0..=full).contains(&wait),
                "{failures}: {wait} of {full}"
            );
        }
        assert!(after_failure(u32::MAX, &mut rng) <= RETRY_MAX);
    }

    #[test]
    fn intervals_are_jittered() {
        let wait =
            |seed| after_success(Duration::from_secs(4), &mut fastrand::Rng::with_seed(seed));
        let waits: Vec<_> = (0..8).map(wait).collect();
        assert!(
            waits.iter().all(|w| (3.0..=5.0).contains(&w.as_secs_f64())),
            "{waits:?}"
        );
        assert!(waits.windows(2).all(|pair| pair[0] != pair[1]), "{waits:?}");
    }
}
