//! `--set model.KEY=VALUE`: the timers of the models of memberlist and SWIM.

use std::ops::RangeInclusive;
use std::time::Duration;

use convoke_core::sim::baseline::Config;

use crate::config::show_duration;

const PROBE_INTERVAL: &str = "model.probe_interval";
pub(super) const KEYS: [&str; 2] = [PROBE_INTERVAL, "model.suspicion_mult"];

const INTERVALS: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_secs(60);
const MULTIPLIERS: RangeInclusive<u32> = 1..=100;

/// The timers that were set. The others keep memberlist's defaults.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Timers {
    probe_interval: Option<Duration>,
    suspicion_mult: Option<u32>,
}

impl Timers {
    /// Sets one of the [`KEYS`].
    pub(super) fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        if key == PROBE_INTERVAL {
            self.probe_interval = Some(interval(value)?);
        } else {
            self.suspicion_mult = Some(multiplier(value)?);
        }
        Ok(())
    }

    /// The probe timeout keeps its share of the interval, which must leave time for indirect probes.
    pub(super) fn apply(self, default: &Config) -> Config {
        let probe_interval = self.probe_interval.unwrap_or(default.probe_interval);
        let scale = probe_interval.div_duration_f64(default.probe_interval);
        Config {
            probe_interval,
            probe_timeout: default.probe_timeout.mul_f64(scale),
            nack_after: default.nack_after.mul_f64(scale),
            suspicion_mult: self.suspicion_mult.unwrap_or(default.suspicion_mult),
            ..*default
        }
    }
}

fn interval(value: &str) -> Result<Duration, String> {
    let interval = super::set::read(value)?;
    if INTERVALS.contains(&interval) {
        return Ok(interval);
    }
    let [least, most] = [*INTERVALS.start(), *INTERVALS.end()].map(show_duration);
    Err(format!(
        "{value:?} is out of range: expected {least} to {most}"
    ))
}

fn multiplier(value: &str) -> Result<u32, String> {
    let (least, most) = MULTIPLIERS.into_inner();
    let number = value.parse().ok().filter(|n| MULTIPLIERS.contains(n));
    number.ok_or_else(|| format!("expected an integer, {least} to {most}, found {value:?}"))
}
