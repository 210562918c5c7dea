//! Derives the failure detector's timers from a target detection time and a pause tolerance.
//!
//! The time from a crash until every node knows of it has four parts. T is
//! [`Config::probe_timeout_min`].
//!
//! | Phase | Duration |
//! |---|---|
//! | Wait for the next probe | 1.4 × `probe_interval`, allowing for unevenly spaced probes |
//! | Direct probe, then indirect and stream probes | 2T, at least 300 ms |
//! | Suspicion | `suspicion_min`, at least the 3T of a confirmation probe |
//! | Dissemination | `gossip_interval`: half for a late refutation, half as a margin |
//!
//! A paused member is suspected after one failed probe and declared failed `suspicion_min` later
//! unless it refutes. The tolerated pause is therefore `suspicion_min`: after such a pause, the
//! refutation has as long to propagate as the failed probe took.
//!
//! T depends on the network and is never derived: lowering it makes slow nodes flap.

use std::time::Duration;

use super::{Config, PROBE_DURATION_MIN};

/// The 98th percentile of the time from a crash to the next probe, in tenths of a probe interval.
/// The median is half an interval. The wait is longer where two neighbors could not agree on an
/// evenly spaced probe slot.
const PROBE_WAIT_TENTHS: u32 = 14;
/// A safety margin for targets that are faster than the preset. The probe interval is shortened by an
/// extra fraction, which grows from 0 at the preset's detection time to this value at a target of zero.
const FAST_MARGIN: f64 = 0.35;
/// The suspicion timeout with a single reporter, as a multiple of the minimum.
const SUSPICION_MAX: u32 = 4;
/// The partition window, as a multiple of the tolerated pause.
const CUT_WINDOW: u32 = 2;
/// Derived times are rounded to multiples of this, for readability.
const STEP: Duration = Duration::from_millis(10);

/// Targets for the failure detector. A target left as `None` follows from the other settings.
///
/// Only [`Config::probe_interval`], [`Config::suspicion_min`] and the timers proportional to them
/// are derived. The probe interval never exceeds the preset's, so a generous `detect_within` has no
/// effect when `tolerate_pause` is also set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tuning {
    /// Typical time until every node knows of a silent crash, in a stable cluster with round trips
    /// below [`Config::probe_timeout_min`]. A lower value increases probe traffic and, unless
    /// `tolerate_pause` is set, reduces the pause tolerance.
    pub detect_within: Option<Duration>,
    /// Longest pause that a member survives without being declared failed. A higher value slows
    /// detection. A value below the duration of a confirmation probe is raised to that duration.
    pub tolerate_pause: Option<Duration>,
}

/// The requested targets cannot be met.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TuningError {
    /// The detection time is too short for any pause tolerance.
    #[error(
        "{detect_within:?} is too short: the minimum is {least:?} with a probe timeout of {probe_timeout_min:?}"
    )]
    TooSoon {
        /// The requested detection time.
        detect_within: Duration,
        /// The shortest possible detection time.
        least: Duration,
        /// The [`Config::probe_timeout_min`] that determines the minimum.
        probe_timeout_min: Duration,
    },
    /// Each target can be met alone, but not both together.
    #[error(
        "{detect_within:?} is too short to tolerate a pause of {tolerate_pause:?}: raise detect_within to at least {detect_within_min:?}, or lower tolerate_pause to at most {tolerate_pause_max:?}"
    )]
    Contradiction {
        /// The requested detection time.
        detect_within: Duration,
        /// The requested pause tolerance.
        tolerate_pause: Duration,
        /// The shortest detection time for the requested pause tolerance.
        detect_within_min: Duration,
        /// The longest pause tolerance for the requested detection time.
        tolerate_pause_max: Duration,
    },
}

impl Config {
    /// Adjusts the timers to meet `tuning`. Nothing changes if `tuning` is empty, or if its targets
    /// equal the preset's own [`Config::detect_within`] and [`Config::tolerate_pause`].
    ///
    /// # Errors
    /// The targets cannot be met with the configured probe timeouts.
    pub fn tuned(self, tuning: Tuning) -> Result<Self, TuningError> {
        let asked = tuning.tolerate_pause;
        let pause = asked.map(|pause| pause.max(self.confirmation_time()));
        match (tuning.detect_within, pause) {
            (None, None) => Ok(self),
            (None, Some(pause)) => {
                let interval = self.probe_interval;
                Ok(self.with(interval, pause))
            }
            (Some(within), None) => self.detecting_within(within),
            (Some(within), Some(pause)) => {
                let least = self.least_detect_within(pause);
                if within >= least {
                    let interval = self.interval_for(within, pause);
                    return Ok(self.with(interval, pause));
                }
                self.check_possible(within)?;
                Err(TuningError::Contradiction {
                    detect_within: within,
                    tolerate_pause: pause,
                    detect_within_min: least,
                    tolerate_pause_max: pause.saturating_sub(least - within),
                })
            }
        }
    }

    /// Typical time until every node knows of a silent crash: see [`Tuning::detect_within`].
    pub fn detect_within(&self) -> Duration {
        let until_declared = self.suspicion_min.max(self.confirmation_time());
        tenths(self.probe_interval, PROBE_WAIT_TENTHS)
            .saturating_add(self.fixed_time())
            .saturating_add(until_declared)
    }

    /// Longest pause that a member survives without being declared failed: see
    /// [`Tuning::tolerate_pause`].
    pub fn tolerate_pause(&self) -> Duration {
        self.suspicion_min
    }

    /// Derives the settings from `within` alone. A target faster than the preset shrinks the probe
    /// interval and the tolerated pause in proportion, and the interval further by [`FAST_MARGIN`].
    /// A slower target adds all the extra time to the tolerated pause.
    fn detecting_within(self, within: Duration) -> Result<Self, TuningError> {
        self.check_possible(within)?;
        let budget = within - self.fixed_time();
        let probe_wait = tenths(self.probe_interval, PROBE_WAIT_TENTHS);
        let both = probe_wait.saturating_add(self.suspicion_min);
        let least = self.interval_min();
        let most = budget.saturating_sub(tenths(least, PROBE_WAIT_TENTHS));
        let confirmation = self.confirmation_time();
        let pause = |pause: Duration| pause.min(most).max(confirmation);
        if budget >= both {
            let interval = self.probe_interval;
            return Ok(self.with(interval, pause(budget - probe_wait)));
        }
        let share = |part: Duration| part.as_secs_f64() / both.as_secs_f64();
        let pause = pause(floor(budget.mul_f64(share(self.suspicion_min))));
        let margin = FAST_MARGIN * (1.0 - share(budget));
        let interval = self.interval_for(within, pause).mul_f64(1.0 - margin);
        Ok(self.with(floor(interval).max(least), pause))
    }

    fn check_possible(&self, detect_within: Duration) -> Result<(), TuningError> {
        let least = self.least_detect_within(self.confirmation_time());
        if detect_within < least {
            return Err(TuningError::TooSoon {
                detect_within,
                least,
                probe_timeout_min: self.probe_timeout_min,
            });
        }
        Ok(())
    }

    fn with(self, probe_interval: Duration, suspicion_min: Duration) -> Self {
        Self {
            probe_interval,
            probe_timeout_max: self
                .probe_timeout_max
                .min(probe_interval)
                .max(self.probe_timeout_min),
            suspicion_min,
            suspicion_max: suspicion_min.saturating_mul(SUSPICION_MAX),
            cut_window: suspicion_min.saturating_mul(CUT_WINDOW),
            // Long enough for a healthy, idle node to receive a packet.
            silence_min: (suspicion_min / 2)
                .max(tenths(probe_interval, 15))
                .min(self.silence_max),
            ..self
        }
    }

    /// The longest probe interval that meets `within` with this pause, but at most the preset's.
    fn interval_for(&self, within: Duration, pause: Duration) -> Duration {
        let probe_wait = within.saturating_sub(pause.saturating_add(self.fixed_time()));
        let longest = floor(probe_wait.saturating_mul(10) / PROBE_WAIT_TENTHS);
        longest.clamp(self.interval_min(), self.probe_interval)
    }

    fn least_detect_within(&self, pause: Duration) -> Duration {
        tenths(self.interval_min(), PROBE_WAIT_TENTHS)
            .saturating_add(self.fixed_time())
            .saturating_add(pause)
    }

    /// The shortest useful probe interval. Probes that are sent faster than they time out add
    /// nothing.
    fn interval_min(&self) -> Duration {
        self.probe_timeout_min.min(self.probe_interval)
    }

    /// The part of the detection time that tuning cannot change: one failed probe, and the
    /// dissemination of the declaration.
    fn fixed_time(&self) -> Duration {
        let probe = self.probe_timeout_min.saturating_mul(2);
        probe
            .max(PROBE_DURATION_MIN)
            .saturating_add(self.gossip_interval)
    }

    /// The duration of a confirmation probe: T for the datagram, and 2T for the stream.
    fn confirmation_time(&self) -> Duration {
        self.probe_timeout_min.saturating_mul(3)
    }
}

/// Multiplies `time` by `tenths / 10`, rounding up to a millisecond.
fn tenths(time: Duration, tenths: u32) -> Duration {
    let millis = (time.saturating_mul(tenths) / 10)
        .as_micros()
        .div_ceil(1000);
    Duration::from_millis(u64::try_from(millis).unwrap_or(u64::MAX))
}

fn floor(time: Duration) -> Duration {
    let excess = time.as_nanos() % STEP.as_nanos();
    time - Duration::from_nanos(u64::try_from(excess).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::ms;
    use super::*;

    fn both(detect_within: u64, tolerate_pause: u64) -> Tuning {
        Tuning {
            detect_within: Some(ms(detect_within)),
            tolerate_pause: Some(ms(tolerate_pause)),
        }
    }

    fn within(detect_within: u64) -> Tuning {
        Tuning {
            detect_within: Some(ms(detect_within)),
            ..Tuning::default()
        }
    }

    fn pause(tolerate_pause: u64) -> Tuning {
        Tuning {
            tolerate_pause: Some(ms(tolerate_pause)),
            ..Tuning::default()
        }
    }

    #[test]
    fn tuning_a_preset_to_its_own_targets_reproduces_it() {
        let presets = [
            (Config::lan(), both(5000, 3000)),
            (Config::wan(), both(12_300, 8000)),
            (Config::local(), both(3800, 2000)),
        ];
        for (preset, knobs) in presets {
            assert_eq!(Some(preset.detect_within()), knobs.detect_within);
            assert_eq!(Some(preset.tolerate_pause()), knobs.tolerate_pause);
            let within = Tuning {
                tolerate_pause: None,
                ..knobs
            };
            let pause = Tuning {
                detect_within: None,
                ..knobs
            };
            for tuning in [knobs, within, pause, Tuning::default()] {
                assert_eq!(preset.clone().tuned(tuning), Ok(preset.clone()));
            }
        }
    }

    #[test]
    fn every_preset_meets_feasible_targets() {
        for preset in [Config::lan(), Config::wan(), Config::local()] {
            for detect_within in (500..40_000).step_by(70) {
                for tolerate_pause in (0..20_000).step_by(330) {
                    for tuning in [
                        both(detect_within, tolerate_pause),
                        within(detect_within),
                        pause(tolerate_pause),
                    ] {
                        keeps(&preset, tuning);
                    }
                }
            }
        }
    }

    fn keeps(preset: &Config, tuning: Tuning) {
        let Ok(tuned) = preset.clone().tuned(tuning) else {
            return;
        };
        let (within, pause) = (tuned.detect_within(), tuned.tolerate_pause());
        assert!(
            tuning.detect_within.is_none_or(|asked| within <= asked),
            "{tuning:?}"
        );
        assert!(
            tuning.tolerate_pause.is_none_or(|asked| pause >= asked),
            "{tuning:?}"
        );
        assert!(tuned.probe_timeout_min <= tuned.probe_timeout_max);
        assert!(tuned.probe_timeout_max <= tuned.probe_interval);
        assert!(tuned.probe_interval <= preset.probe_interval);
        assert!(
            tuned.suspicion_min >= tuned.confirmation_time()
                && tuned.silence_min <= tuned.silence_max
        );
    }

    #[test]
    fn an_error_names_the_possible_range() {
        let error = Config::lan().tuned(both(3000, 3000)).unwrap_err();
        let (detect_within_min, tolerate_pause_max) = (ms(3880), ms(2120));
        let expected = TuningError::Contradiction {
            detect_within: ms(3000),
            tolerate_pause: ms(3000),
            detect_within_min,
            tolerate_pause_max,
        };
        assert_eq!(error, expected);
        for possible in [both(3880, 3000), both(3000, 2120)] {
            assert!(Config::lan().tuned(possible).is_ok());
        }
        for impossible in [both(3879, 3000), both(3000, 2121)] {
            assert!(Config::lan().tuned(impossible).is_err());
        }
    }

    #[test]
    fn no_pause_tolerance_allows_a_target_below_the_minimum() {
        let presets = [
            (Config::lan(), 1480),
            (Config::wan(), 3700),
            (Config::local(), 840),
        ];
        for (preset, least) in presets {
            let error = preset.clone().tuned(both(least - 1, 0)).unwrap_err();
            assert_matches!(error, TuningError::TooSoon { least: l, .. } if l == ms(least));
            assert_eq!(preset.clone().tuned(within(least - 1)), Err(error));
            assert!(preset.clone().tuned(within(least)).is_ok());
            assert!(preset.tuned(both(least, 0)).is_ok());
        }
    }

    #[test]
    fn a_single_target_changes_only_the_settings_that_it_must() {
        let fast = Config::lan().tuned(within(2500)).unwrap();
        assert_eq!(
            (fast.probe_interval, fast.suspicion_min),
            (ms(340), ms(1290))
        );
        assert_eq!(
            (fast.probe_timeout_min, fast.probe_timeout_max),
            (ms(200), ms(340))
        );
        let slow = Config::lan().tuned(within(20_000)).unwrap();
        assert_eq!(
            (slow.probe_interval, slow.suspicion_min),
            (ms(1000), ms(18_000))
        );
        let tolerant = Config::lan().tuned(pause(10_000)).unwrap();
        assert_eq!(tolerant.probe_interval, ms(1000));
        assert_eq!(tolerant.detect_within(), ms(12_000));
        let very_tolerant = Config::lan().tuned(pause(900_000)).unwrap();
        assert_eq!(very_tolerant.silence_min, very_tolerant.silence_max);
    }

    #[test]
    fn no_number_is_too_large() {
        for tuning in [
            Tuning {
                detect_within: Some(Duration::MAX),
                tolerate_pause: None,
            },
            Tuning {
                detect_within: None,
                tolerate_pause: Some(Duration::MAX),
            },
            Tuning {
                detect_within: Some(Duration::MAX),
                tolerate_pause: Some(Duration::MAX),
            },
        ] {
            let _ = Config::lan().tuned(tuning);
        }
    }
}
