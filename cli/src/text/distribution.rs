//! A histogram of durations, with five significant digits for any number of samples.

use std::time::Duration;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The histogram's significant digits. Times are exact to the microsecond below 131 ms, and to one
/// part in 100,000 above.
const DIGITS: u8 = 5;
/// Longer samples are clamped to this, which bounds the histogram. No simulation reaches it.
const LONGEST: Duration = Duration::from_secs(365 * 24 * 3600);

/// The samples of one measured duration.
#[derive(Clone, Debug)]
pub(crate) struct Distribution {
    /// In microseconds.
    samples: Histogram<u64>,
    /// The exact maximum, because the histogram rounds up.
    max: Duration,
}

impl Default for Distribution {
    fn default() -> Self {
        let samples = Histogram::new(DIGITS).expect("five digits are within the library's bounds");
        Self {
            samples,
            max: Duration::ZERO,
        }
    }
}

/// The median, 99th percentile and maximum in milliseconds, and the number of samples. The times
/// are null without a sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Percentiles {
    pub(crate) p50: Option<f64>,
    pub(crate) p99: Option<f64>,
    pub(crate) max: Option<f64>,
    samples: u64,
}

impl Distribution {
    pub(crate) fn extend(&mut self, durations: &[Duration]) {
        for duration in durations.iter().map(|duration| *duration.min(&LONGEST)) {
            self.samples
                .record(micros(duration))
                .expect("the histogram grows up to the longest duration");
            self.max = self.max.max(duration);
        }
    }

    /// The number of samples.
    pub(crate) fn len(&self) -> u64 {
        self.samples.len()
    }

    /// The duration that this fraction of the samples does not exceed.
    pub(crate) fn quantile(&self, share: f64) -> Option<Duration> {
        let at = || Duration::from_micros(self.samples.value_at_quantile(share)).min(self.max);
        (!self.samples.is_empty()).then(at)
    }

    pub(crate) fn max(&self) -> Option<Duration> {
        (!self.samples.is_empty()).then_some(self.max)
    }

    /// The summary for the JSON report.
    pub(crate) fn percentiles(&self) -> Percentiles {
        Percentiles {
            p50: self.quantile(0.5).map(millis),
            p99: self.quantile(0.99).map(millis),
            max: self.max().map(millis),
            samples: self.len(),
        }
    }

    /// Like [`Self::percentiles`], but counts each timeout as a sample that is longer than all
    /// others. A percentile that falls on a timeout is null.
    pub(crate) fn percentiles_with(&self, timeouts: u64) -> Percentiles {
        let (finished, samples) = (self.len() as f64, self.len() + timeouts);
        let at = |share: f64| {
            let rank = (share * samples as f64).ceil();
            // Aim half a sample below the rank, so that rounding cannot select the next sample.
            let time = (rank <= finished).then(|| self.quantile((rank - 0.5) / finished));
            time.flatten().map(millis)
        };
        Percentiles {
            p50: at(0.5),
            p99: at(0.99),
            max: at(1.0),
            samples,
        }
    }

    /// The cumulative distribution: ascending durations, each with the fraction of samples that do
    /// not exceed it.
    pub(crate) fn cumulative(&self) -> impl Iterator<Item = (Duration, f64)> {
        let all = self.samples.len() as f64;
        self.samples
            .iter_recorded()
            .scan(0_u64, move |below, step| {
                *below += step.count_since_last_iteration();
                let duration = Duration::from_micros(step.value_iterated_to()).min(self.max);
                Some((duration, *below as f64 / all))
            })
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

/// Milliseconds, with microsecond precision.
pub(crate) fn millis(duration: Duration) -> f64 {
    // Dividing gives exactly 4530.125 for 4530125. Multiplying by 0.001 could add a rounding error.
    micros(duration) as f64 / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(micros: impl IntoIterator<Item = u64>) -> Distribution {
        let mut distribution = Distribution::default();
        let durations: Vec<Duration> = micros.into_iter().map(Duration::from_micros).collect();
        distribution.extend(&durations);
        distribution
    }

    #[test]
    fn without_a_sample_there_is_no_percentile() {
        let none = Distribution::default();
        let text = serde_json::to_string(&none.percentiles()).unwrap();
        assert_eq!(text, r#"{"p50":null,"p99":null,"max":null,"samples":0}"#);
        assert_eq!(none.cumulative().count(), 0);
    }

    #[test]
    fn one_sample_is_every_percentile_exactly() {
        let text = serde_json::to_string(&of([4_530_125]).percentiles()).unwrap();
        assert_eq!(
            text,
            r#"{"p50":4530.125,"p99":4530.125,"max":4530.125,"samples":1}"#
        );
    }

    #[test]
    fn percentiles_are_those_of_the_sorted_samples() {
        // The order of the samples does not matter.
        let percentiles = of((1..=1000).rev().map(|n| n * 100)).percentiles();
        let expected = Percentiles {
            p50: Some(50.0),
            p99: Some(99.0),
            max: Some(100.0),
            samples: 1000,
        };
        assert_eq!(percentiles, expected);
    }

    #[test]
    fn timeouts_rank_after_all_samples() {
        let three = of([1000, 2000, 3000]);
        assert_eq!(three.percentiles_with(0), three.percentiles());
        let with = |timeouts| {
            let all = three.percentiles_with(timeouts);
            (all.p50, all.max, all.samples)
        };
        assert_eq!(with(2), (Some(3.0), None, 5));
        assert_eq!(with(4), (None, None, 7));
        assert_eq!(of([]).percentiles_with(0), Percentiles::default());
    }

    #[test]
    fn long_durations_keep_five_digits() {
        let p50 = of([59_999_999, 60_000_001, 120_000_003])
            .quantile(0.5)
            .unwrap();
        let off = p50.abs_diff(Duration::from_micros(60_000_001));
        assert!(off < Duration::from_micros(600), "{p50:?}");
        assert_eq!(
            of([u64::MAX]).max(),
            Some(LONGEST),
            "a huge sample is clamped"
        );
    }

    #[test]
    fn the_cumulative_distribution_ends_at_one() {
        let points: Vec<(Duration, f64)> = of([1000, 1000, 3000, 9000]).cumulative().collect();
        let millis: Vec<(u128, f64)> = points.iter().map(|(d, s)| (d.as_millis(), *s)).collect();
        assert_eq!(millis, [(1, 0.5), (3, 0.75), (9, 1.0)]);
    }
}
