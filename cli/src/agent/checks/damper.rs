//! Turns the results of probes into the state of a check.
//!
//! Every change of a tag is gossiped to the whole cluster, so a service that flaps must not cause
//! many changes. A fall (from passing to failing) is never delayed. The recovery after the first
//! fall is not delayed either. Later recoveries are delayed, and the delay doubles with each fall,
//! as in BGP's route flap damping (RFC 2439).

use std::time::{Duration, Instant};

use crate::config::checks::Timing;
use crate::model::holds::CheckState;

/// The least time from the second fall to the recovery.
const HOLD_DOWN_MIN: Duration = Duration::from_secs(2);
/// The longest delay. Once a check has passed for this long, its earlier falls no longer count.
const HOLD_DOWN_MAX: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Damper {
    phase: Phase,
    /// Consecutive successes.
    passes: u32,
    /// Consecutive failures. While starting, a success does not reset the count, so that a flapping
    /// check still leaves that phase.
    failures: u32,
    /// The delay that follows the next fall.
    hold_down: Duration,
}

#[derive(Clone, Copy, Debug, Default)]
enum Phase {
    #[default]
    Starting,
    Up {
        since: Instant,
    },
    Down {
        until: Instant,
    },
}

impl Damper {
    pub(super) fn record(&mut self, now: Instant, is_success: bool, timing: &Timing) -> CheckState {
        match (is_success, self.phase) {
            (true, Phase::Starting) => self.passes += 1,
            (true, _) => (self.passes, self.failures) = (self.passes.saturating_add(1), 0),
            (false, _) => (self.passes, self.failures) = (0, self.failures.saturating_add(1)),
        }
        let (passes, fails) = (
            self.passes >= timing.passes,
            self.failures >= timing.failures,
        );
        match self.phase {
            Phase::Starting if passes => self.rise(now),
            Phase::Starting if fails => self.phase = Phase::Down { until: now },
            Phase::Up { since } if fails => self.fall(now, now - since),
            Phase::Down { until } if passes && now >= until => self.rise(now),
            _ => {}
        }
        match self.phase {
            Phase::Starting => CheckState::Starting,
            Phase::Up { .. } => CheckState::Passing,
            Phase::Down { .. } if passes => CheckState::Damped,
            Phase::Down { .. } => CheckState::Failing,
        }
    }

    fn rise(&mut self, now: Instant) {
        (self.phase, self.failures) = (Phase::Up { since: now }, 0);
    }

    fn fall(&mut self, now: Instant, passed_for: Duration) {
        if passed_for >= HOLD_DOWN_MAX {
            self.hold_down = Duration::ZERO;
        }
        let until = now + self.hold_down;
        self.phase = Phase::Down { until };
        self.hold_down = (2 * self.hold_down).clamp(HOLD_DOWN_MIN, HOLD_DOWN_MAX);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use convoke_core::sim::World;
    use convoke_core::{Config, Engine};

    use super::*;

    /// A timing with which a single probe result can change the state.
    fn nervous() -> Timing {
        Timing {
            passes: 1,
            failures: 1,
            ..Timing::default()
        }
    }

    /// One probe a second, `+` for a success. Returns the first letter of each state.
    fn states(timing: &Timing, probes: &str) -> String {
        let (mut damper, start) = (Damper::default(), Instant::now());
        let state = |(second, probe)| {
            let now = start + Duration::from_secs(second);
            &damper.record(now, probe == '+', timing).as_str()[..1]
        };
        (0..).zip(probes.chars()).map(state).collect()
    }

    #[test]
    fn only_consecutive_results_change_the_state() {
        let timing = Timing::default();
        assert_eq!(states(&timing, "++--+---+-++"), "sppppppffffp");
        assert_eq!(states(&timing, "+-+-+-++"), "sssssffp");
        assert_eq!(states(&timing, "--++--"), "sssppp");
    }

    #[test]
    fn each_further_fall_doubles_the_wait_until_the_check_has_been_stable() {
        assert_eq!(states(&nervous(), "+-+-++-++++"), "pfpfdpfdddp");
        let recovered = states(&nervous(), &format!("+-+-{}-+", "+".repeat(62)));
        assert!(recovered.ends_with("ppfp"), "{recovered}");
    }

    /// 1,000 members if `TESTS_LONG` is 1, and otherwise 64.
    #[test]
    fn a_check_that_flaps_on_every_member_causes_bounded_traffic_and_no_false_failure() {
        let is_long = std::env::var_os("TESTS_LONG").is_some_and(|value| value == "1");
        let size = if is_long { 1000 } else { 64 };
        let mut world = World::<Engine>::empty(1, Config::lan());
        world.settle_cluster(size);
        world.run_for(Duration::from_secs(20));
        let (mut rng, start, began) = (fastrand::Rng::with_seed(1), Instant::now(), world.now);
        let mut members = Vec::from_iter((0..size).map(|_| (Damper::default(), false, 0)));
        let step = Duration::from_millis(100);
        for minute in 0..3 {
            let sent =
                |world: &World<Engine>| world.nodes.iter().map(|it| it.sent.bytes).sum::<u64>();
            let before = sent(&world);
            for tick in 0..600 {
                for (number, (damper, is_held, changes)) in members.iter_mut().enumerate() {
                    let now = start + step * (600 * minute + tick);
                    let passes = damper.record(now, rng.bool(), &nervous()) == CheckState::Passing;
                    if std::mem::replace(is_held, passes) != passes {
                        *changes += 1;
                        let tags =
                            BTreeMap::from_iter(passes.then(|| ("role".into(), "web".into())));
                        world
                            .tell(number, |engine, now| engine.set_tags(now, tags))
                            .unwrap();
                    }
                }
                world.run_for(step);
            }
            // Undamped, each member would change its tags 300 times a minute.
            let changes = members.iter_mut().map(|it| std::mem::take(&mut it.2)).max();
            assert!(
                changes <= Some(if minute == 0 { 14 } else { 2 }),
                "{changes:?}"
            );
            let bytes_per_second = (sent(&world) - before) / 60 / size as u64;
            let limit = 1000 + size as u64 * if minute == 0 { 30 } else { 5 };
            assert!(
                bytes_per_second <= limit,
                "{bytes_per_second} in minute {minute}"
            );
        }
        assert_eq!(world.wrong_failures(began).len(), 0);
        let agreed = world.run_until(Duration::from_secs(30), World::is_converged);
        assert!(agreed.is_some(), "{}", world.describe());
    }
}
