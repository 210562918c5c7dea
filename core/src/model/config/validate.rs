//! Rejects settings that would make the engine panic or spin.

use std::time::Duration;

use super::{Config, SplitBrain};

/// The shortest timer period. With less, a timer would be due at every tick of the driver's clock.
const PERIOD_MIN: Duration = Duration::from_millis(1);
/// The longest duration that the engine can multiply by its factors without overflow.
const SCALED_MAX: Duration = Duration::from_millis(u64::MAX);

/// A setting that the engine cannot run with.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field} must be {requirement}")]
pub struct ConfigError {
    field: &'static str,
    requirement: String,
}

impl ConfigError {
    /// The name of the [`Config`] field.
    pub fn field(&self) -> &'static str {
        self.field
    }
}

impl Config {
    /// Checks that the engine can run with these settings. It does not check that they suit a
    /// network: a valid configuration can still detect failures too early or too late.
    ///
    /// # Errors
    /// The first setting that would cause a panic or a busy loop.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let invalid = |field, requirement| Err(ConfigError { field, requirement });
        for (field, value, min) in self.scaled_durations() {
            if value < min {
                return invalid(field, format!("at least {min:?}, but is {value:?}"));
            }
            if value > SCALED_MAX {
                return invalid(field, format!("at most {SCALED_MAX:?}, but is {value:?}"));
            }
        }
        let (min, max) = (self.probe_timeout_min, self.probe_timeout_max);
        if min > max {
            return invalid(
                "probe_timeout_min",
                format!("at most probe_timeout_max ({max:?}), but is {min:?}"),
            );
        }
        Ok(())
    }

    /// The durations that the engine multiplies or adds up, each with its minimum. The others may
    /// be [`Duration::MAX`], which means never.
    fn scaled_durations(&self) -> impl Iterator<Item = (&'static str, Duration, Duration)> {
        let has_policy = self.split_brain != SplitBrain::Off;
        [
            ("probe_interval", self.probe_interval, PERIOD_MIN),
            ("gossip_interval", self.gossip_interval, PERIOD_MIN),
            ("heal_interval", self.heal_interval, PERIOD_MIN),
            ("suspicion_min", self.suspicion_min, PERIOD_MIN),
            ("suspicion_max", self.suspicion_max, PERIOD_MIN),
            ("probe_timeout_max", self.probe_timeout_max, Duration::ZERO),
            ("silence_min", self.silence_min, Duration::ZERO),
            ("coalesce_min", self.coalesce_min, Duration::ZERO),
            ("cut_window", self.cut_window, Duration::ZERO),
        ]
        .into_iter()
        .chain(has_policy.then_some(("stable_after", self.stable_after, Duration::ZERO)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(change: impl FnOnce(&mut Config)) -> Config {
        let mut config = Config::lan();
        change(&mut config);
        config
    }

    #[test]
    fn presets_and_harmless_extremes_are_valid() {
        for config in [
            Config::lan(),
            Config::wan(),
            Config::local(),
            changed(|c| c.suspicion_min = c.suspicion_max * 2),
            changed(|c| c.autoclean = Some(Duration::MAX)),
            changed(|c| c.stable_after = Duration::MAX),
            changed(|c| c.join_members_max = 4096),
        ] {
            assert_eq!(config.validate(), Ok(()));
        }
    }

    #[test]
    fn an_error_names_the_field() {
        for (field, config) in [
            ("probe_timeout_min", changed(|c| c.probe_timeout_min *= 3)),
            ("probe_interval", changed(|c| c.probe_interval *= 0)),
            (
                "suspicion_max",
                changed(|c| c.suspicion_max = Duration::MAX),
            ),
        ] {
            assert_eq!(config.validate().unwrap_err().field(), field);
        }
    }

    #[cfg(feature = "sim")]
    #[test]
    fn no_valid_extreme_value_makes_a_cluster_panic() {
        let durations: [fn(&mut Config) -> &mut Duration; _] = [
            |c| &mut c.probe_interval,
            |c| &mut c.probe_timeout_min,
            |c| &mut c.probe_timeout_max,
            |c| &mut c.suspicion_min,
            |c| &mut c.suspicion_max,
            |c| &mut c.flap_half_life,
            |c| &mut c.silence_min,
            |c| &mut c.silence_max,
            |c| &mut c.stall_min,
            |c| &mut c.coalesce_min,
            |c| &mut c.gossip_interval,
            |c| &mut c.reconcile_delay.0,
            |c| &mut c.reconcile_delay.1,
            |c| &mut c.reconcile_delay_max,
            |c| &mut c.reconcile_interval,
            |c| &mut c.heal_interval,
            |c| &mut c.bridge,
            |c| &mut c.stable_after,
            |c| &mut c.cut_window,
            |c| &mut c.join_timeout,
            |c| &mut c.leave_linger,
        ];
        let counts: [fn(&mut Config) -> &mut usize; _] = [
            |c| &mut c.indirect_probes,
            |c| &mut c.fanout,
            |c| &mut c.goodbye_fanout,
            |c| &mut c.challenges_max,
            |c| &mut c.join_members_max,
            |c| &mut c.members_max,
            |c| &mut c.tombstones_max,
            |c| &mut c.address_book_max,
            |c| &mut c.rumors_max,
            |c| &mut c.relays_max,
        ];
        let times = [Duration::ZERO, PERIOD_MIN, SCALED_MAX, Duration::MAX];
        let timed = durations
            .iter()
            .flat_map(|field| times.map(|time| changed(|c| *field(c) = time)));
        let counted = counts
            .iter()
            .flat_map(|field| [0, 1, usize::MAX].map(|n| changed(|c| *field(c) = n)));
        let panicking: Vec<_> = timed
            .chain(counted)
            .filter(|config| config.validate().is_ok())
            .filter(|config| std::panic::catch_unwind(|| join_crash_and_restart(config)).is_err())
            .collect();
        assert_eq!(panicking, []);
    }

    #[cfg(feature = "sim")]
    fn join_crash_and_restart(config: &Config) {
        let mut world = crate::sim::World::<crate::Engine>::empty(1, config.clone());
        world.add_many(5);
        (1..5).for_each(|joiner| world.send_join(joiner, 0));
        world.run_for(Duration::from_secs(5));
        (3..5).for_each(|node| world.crash(node));
        world.run_for(Duration::from_secs(20));
        world.start(4);
        world.run_for(Duration::from_secs(5));
    }
}
