//! One measured quantity: its name, unit, samples and target.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The sample of something that did not happen in time. It sorts after all others.
pub(crate) const NEVER: f64 = f64::INFINITY;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) name: String,
    /// Empty for a count.
    pub(crate) unit: String,
    pub(crate) samples: Samples,
    /// Whether the samples are a population, shown as percentiles, rather than repetitions.
    pub(crate) distribution: bool,
    pub(crate) target: Option<Target>,
}

/// A limit for the median of the samples, or for their maximum.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Target {
    Median(Limit),
    Max(Limit),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Limit {
    AtMost(f64),
    Below(f64),
    AtLeast(f64),
}

/// A sorted multiset. Its statistics are NaN while it is empty.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Samples {
    /// Each finite value, and how often it occurs.
    counts: Vec<(f64, u64)>,
    never: u64,
}

impl Record {
    pub(crate) fn new(
        name: impl Into<String>,
        unit: &str,
        samples: impl IntoIterator<Item = f64>,
    ) -> Self {
        Self {
            name: name.into(),
            unit: unit.to_owned(),
            samples: samples.into_iter().collect(),
            distribution: false,
            target: None,
        }
    }

    /// Sets a limit for the median.
    pub(crate) fn within(self, limit: Limit) -> Self {
        let target = Some(Target::Median(limit));
        Self { target, ..self }
    }

    /// `None` without a target. A record without samples misses its target.
    pub(crate) fn meets_target(&self) -> Option<bool> {
        Some(match self.target? {
            Target::Median(limit) => limit.allows(self.samples.median()),
            Target::Max(limit) => limit.allows(self.samples.quantile(1.0)),
        })
    }

    /// A value of this quantity, with its unit.
    pub(crate) fn amount(&self, value: f64) -> String {
        let decimals = match value {
            _ if value.is_nan() => return "not measured".into(),
            _ if value.is_infinite() => return "timeout".into(),
            _ if self.unit.is_empty() && value.fract() == 0.0 => 0,
            ..1.0 if self.unit == "s" => 3,
            ..10.0 => 2,
            ..100.0 => 1,
            _ => 0,
        };
        let amount = format!("{value:.decimals$} {}", self.unit);
        amount.trim_end().to_owned()
    }
}

/// The median with the range, or the percentiles of a distribution.
impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = |share| self.amount(self.samples.quantile(share));
        let [min, p50, p90, p99, max] = [0.0, 0.5, 0.9, 0.99, 1.0].map(at);
        let (count, never) = (self.samples.count(), self.samples.never);
        match self.distribution {
            true => write!(f, "p50 {p50}, p90 {p90}, p99 {p99}, max {max}")?,
            false => f.write_str(&self.amount(self.samples.median()))?,
        }
        match self.distribution {
            true if never > 0 => write!(f, " ({never} of {count})"),
            false if min != max => write!(f, " ({min} to {max})"),
            _ => Ok(()),
        }
    }
}

impl Limit {
    pub(crate) fn allows(self, value: f64) -> bool {
        match self {
            Self::AtMost(limit) => value <= limit,
            Self::Below(limit) => value < limit,
            Self::AtLeast(limit) => value >= limit && value.is_finite(),
        }
    }

    pub(crate) fn describe(self, amount: impl Fn(f64) -> String) -> String {
        match self {
            Self::AtMost(0.0) => amount(0.0),
            Self::AtMost(limit) => format!("≤ {}", amount(limit)),
            Self::Below(limit) => format!("< {}", amount(limit)),
            Self::AtLeast(limit) => format!("≥ {}", amount(limit)),
        }
    }
}

impl Samples {
    pub(crate) fn merge(&mut self, other: &Self) {
        self.never += other.never;
        for &(value, count) in &other.counts {
            self.add(value, count);
        }
    }

    /// The number of samples, including those that never happened.
    pub(crate) fn count(&self) -> u64 {
        self.counts.iter().map(|(_, count)| count).sum::<u64>() + self.never
    }

    /// The middle sample, or the mean of the two in the middle.
    pub(crate) fn median(&self) -> f64 {
        self.quantile(0.5).midpoint(self.nth(self.count() / 2 + 1))
    }

    /// The smallest sample such that at least `share` of all samples are less than or equal to it.
    pub(crate) fn quantile(&self, share: f64) -> f64 {
        self.nth((share * self.count() as f64).ceil() as u64)
    }

    /// Each finite value in ascending order, with the number of samples that do not exceed it.
    pub(crate) fn cumulative(&self) -> impl Iterator<Item = (f64, u64)> {
        self.counts.iter().scan(0, |total, &(value, count)| {
            *total += count;
            Some((value, *total))
        })
    }

    /// Ranks start at 1.
    fn nth(&self, rank: u64) -> f64 {
        match self.cumulative().find(|(_, total)| *total >= rank) {
            Some((value, _)) => value,
            None if self.never > 0 => NEVER,
            None => f64::NAN,
        }
    }

    fn add(&mut self, value: f64, count: u64) {
        match self.counts.binary_search_by(|it| it.0.total_cmp(&value)) {
            _ if !value.is_finite() => self.never += count,
            Ok(index) => self.counts[index].1 += count,
            Err(index) => self.counts.insert(index, (value, count)),
        }
    }
}

impl FromIterator<f64> for Samples {
    fn from_iter<I: IntoIterator<Item = f64>>(values: I) -> Self {
        let mut samples = Self::default();
        values.into_iter().for_each(|value| samples.add(value, 1));
        samples
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(samples: &[f64]) -> Record {
        Record::new("Time", "s", samples.iter().copied())
    }

    #[test]
    fn a_timeout_is_the_greatest_sample() {
        let text = |samples| seconds(samples).to_string();
        assert_eq!(text(&[4.0, 1.0, NEVER, 3.0]), "3.50 s (1.00 s to timeout)");
        assert_eq!(text(&[1.0, NEVER]), "timeout (1.00 s to timeout)");
        assert_eq!(text(&[0.0994, 0.0994]), "0.099 s");
        assert_eq!(text(&[]), "not measured");
    }

    #[test]
    fn merged_samples_give_the_percentiles_of_all() {
        let mut record = seconds(&Vec::from_iter((1..=99).rev().map(f64::from)));
        record.distribution = true;
        let sent = serde_json::to_string(&seconds(&[NEVER]).samples).unwrap();
        record.samples.merge(&serde_json::from_str(&sent).unwrap());
        let expected = "p50 50.0 s, p90 90.0 s, p99 99.0 s, max timeout (1 of 100)";
        assert_eq!(record.to_string(), expected);
    }

    #[test]
    fn targets_hold_up_to_their_limit() {
        let meets = |samples, limit| seconds(samples).within(limit).meets_target().unwrap();
        assert!(meets(&[1.0, 1.01, 1.0], Limit::AtMost(1.0)));
        assert!(!meets(&[1.0], Limit::Below(1.0)) && !meets(&[1.01], Limit::AtMost(1.0)));
        assert!(meets(&[1.0], Limit::AtLeast(1.0)) && !meets(&[0.9], Limit::AtLeast(1.0)));
        for limit in [Limit::AtMost(1.0), Limit::Below(1.0), Limit::AtLeast(1.0)] {
            assert!(!meets(&[], limit) && !meets(&[NEVER], limit), "{limit:?}");
        }
    }
}
