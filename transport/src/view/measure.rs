//! The options and results of [`Node::measure`](crate::Node::measure).
//!
//! A member reports how long ago each marker arrived, by its own monotonic clock. It reads that
//! clock at some moment between the request and the response. Taking the middle of the round trip
//! as that moment gives an error of at most half the round trip, whatever the clocks show and
//! however asymmetric the path is.
//!
//! Source: Cristian, "Probabilistic clock synchronization".

use std::time::Duration;

use convoke_core::{Instant, NodeName};
use thiserror::Error;

use crate::view::MemberView;

/// The maximum of [`MeasureOptions::markers`].
pub const MARKERS_MAX: u16 = 100;
/// The maximum of [`MeasureOptions::sample`].
pub const SAMPLE_MAX: u16 = 2048;
/// The maximum of [`MeasureOptions::timeout`].
pub const TIMEOUT_MAX: Duration = Duration::from_secs(600);
/// Two clocks are assumed to differ in rate by at most `1 / DRIFT_DIVISOR`, which is 100 ppm.
const DRIFT_DIVISOR: u32 = 10_000;

/// The extent of a measurement. Start from `MeasureOptions::default()`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MeasureOptions {
    /// Number of markers, sent 200 ms apart. Default 10.
    pub markers: u16,
    /// Number of members to collect times from. A larger cluster is sampled at random. Default 256.
    pub sample: u16,
    /// How long after the last marker to wait for members that have not seen every marker. Default
    /// 10 s.
    pub timeout: Duration,
}

impl Default for MeasureOptions {
    fn default() -> Self {
        Self {
            markers: 10,
            sample: 256,
            timeout: Duration::from_secs(10),
        }
    }
}

impl MeasureOptions {
    /// Checks the limits.
    ///
    /// # Errors
    /// [`MeasureError::Invalid`], if an option is zero or above its maximum.
    pub fn validate(&self) -> Result<(), MeasureError> {
        let rule = if !(1..=MARKERS_MAX).contains(&self.markers) {
            format!("markers must be from 1 to {MARKERS_MAX}")
        } else if !(1..=SAMPLE_MAX).contains(&self.sample) {
            format!("sample must be from 1 to {SAMPLE_MAX}")
        } else if self.timeout.is_zero() || self.timeout > TIMEOUT_MAX {
            format!("timeout must be above 0 and at most {TIMEOUT_MAX:?}")
        } else {
            return Ok(());
        };
        Err(MeasureError::Invalid(rule))
    }
}

/// When the members saw the markers that one node sent.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Measurement {
    /// Number of other members that were running at the start.
    pub eligible: usize,
    /// Those members, or a random sample of them, sorted by name.
    pub members: Vec<MemberTimes>,
    /// The members that had failed before the start, sorted by name.
    pub failed: Vec<NodeName>,
}

/// One member's part of a [`Measurement`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct MemberTimes {
    /// The member at the start of the measurement.
    pub member: MemberView,
    /// For each marker, when the member saw it. `None` if it did not, or did not respond.
    pub arrivals: Vec<Option<Arrival>>,
    /// Why some arrivals are `None`, for an operator.
    pub problem: Option<String>,
}

/// The time from the sending of a marker until a member saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Arrival {
    /// The estimate.
    pub after: Duration,
    /// The maximum error of the estimate: half a round trip, plus clock drift.
    pub error: Duration,
}

/// Why there is no measurement. The membership is unaffected.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MeasureError {
    /// An option is out of range.
    #[error("{0}")]
    Invalid(String),
    /// The node runs one measurement at a time.
    #[error("this node is already measuring: wait until that ends")]
    Busy,
    /// No other member is running.
    #[error("this node sees no other running member: join a cluster, or check the network")]
    Alone,
    /// The node left its cluster or joined another.
    #[error("this node changed its cluster during the measurement: measure again")]
    ClusterChanged,
    /// The node has stopped.
    #[error("the node stopped during the measurement")]
    Stopped,
}

/// One response of a member, between two readings of the local clock.
#[derive(Debug)]
pub(crate) struct Reading {
    pub(crate) asked: Instant,
    pub(crate) answered: Instant,
    /// The index of each marker, and the microseconds since it arrived.
    pub(crate) ages: Vec<(u16, u64)>,
}

impl MemberTimes {
    pub(crate) fn is_complete(&self) -> bool {
        self.arrivals.iter().all(Option::is_some)
    }

    /// Keeps the most precise estimate for each marker. `sent` has the local time at which each marker
    /// was sent.
    pub(crate) fn add(&mut self, reading: &Reading, sent: &[Instant]) {
        for &(index, age) in &reading.ages {
            let index = usize::from(index);
            if let Some((known, &sent)) = self.arrivals.get_mut(index).zip(sent.get(index)) {
                let new = reading.arrival(sent, Duration::from_micros(age));
                *known = known.filter(|it| it.error <= new.error).or(Some(new));
            }
        }
    }
}

impl Reading {
    fn arrival(&self, sent: Instant, age: Duration) -> Arrival {
        let half_trip = (self.answered - self.asked) / 2;
        Arrival {
            after: ((self.asked - sent) + half_trip).saturating_sub(age),
            error: half_trip + (self.answered - sent) / DRIFT_DIVISOR,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_true_time_is_within_the_error_on_any_path_and_with_any_drift() {
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..10_000 {
            let [after, waited, out, back] = [(); 4].map(|()| 10_f64.powf(1.0 + 6.0 * rng.f64()));
            let rate = 1.0 + (rng.f64() - 0.5) * 2.0 / f64::from(DRIFT_DIVISOR);
            let at = |micros: f64| Instant::from_micros(1_000_000 + micros as u64);
            let reading = Reading {
                asked: at(after + waited),
                answered: at(after + waited + out + back),
                ages: Vec::new(),
            };
            let age = Duration::from_micros(((waited + out) * rate) as u64);
            let arrival = reading.arrival(at(0.0), age);
            let off = (arrival.after).abs_diff(Duration::from_micros(after as u64));
            let rounding = Duration::from_micros(2);
            assert!(off <= arrival.error + rounding, "{reading:?} {arrival:?}");
        }
    }
}
