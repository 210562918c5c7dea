//! Counters of what the engine did and refused, for metrics and for tests.

use std::time::Duration;

/// Counts since the engine was made. All only grow.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
    /// Probes begun.
    pub probes: u64,
    /// Probes that nobody answered, by any path.
    pub probes_failed: u64,
    /// Probes that failed while nobody at all was heard: counted against this node itself.
    pub probes_gated: u64,
    /// Suspicions begun.
    pub suspicions: u64,
    /// Times this node refuted an accusation.
    pub refutations: u64,
    /// Members that this node found dead by its own deadline.
    pub verdicts: u64,
    /// Members examined as a juror.
    pub trials: u64,
    /// Times that a silent member's host was asked whether anything listens at its port.
    pub knocks: u64,
    /// Times that the host answered that nothing does.
    pub refusals: u64,
    /// Crash hints that started a probe.
    pub crash_hints: u64,
    /// Packets of another cluster, dropped.
    pub foreign_packets: u64,
    /// Messages from members that are not believed (failed, left or removed), dropped.
    pub unbelieved: u64,
    /// Facts that brought nothing new.
    pub stale_rumors: u64,
    /// Rumors dropped because too many waited.
    pub rumors_dropped: u64,
    /// Comparisons begun.
    pub reconciliations: u64,
    /// Messages refused because a limit was reached (relays, members, challenges, knocks).
    pub over_limit: u64,
    /// Own pauses long enough to distrust oneself.
    pub stalls: u64,
    /// Member records sent to peers during anti-entropy.
    pub records_sent: u64,
    /// Connections that were not opened because of overload.
    pub dials_refused: u64,
    /// Times from the start of a probe to its direct ack.
    pub probe_rtt: RttHistogram,
}

/// A histogram of round-trip times with fixed buckets. Recording does not allocate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RttHistogram {
    counts: [u64; BOUNDS_MICROS.len() + 1],
    sum: Duration,
}

/// Inclusive upper bounds of the buckets. One more bucket has no bound.
const BOUNDS_MICROS: [u64; 13] = [
    250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000,
];

impl RttHistogram {
    pub(crate) fn record(&mut self, rtt: Duration) {
        let bucket = BOUNDS_MICROS.partition_point(|&bound| Duration::from_micros(bound) < rtt);
        self.counts[bucket] += 1;
        self.sum = self.sum.saturating_add(rtt);
    }

    /// Each bucket's upper bound (`None` for the last) and its own count, which is not cumulative.
    pub fn buckets(&self) -> impl Iterator<Item = (Option<Duration>, u64)> {
        let bounds = BOUNDS_MICROS.map(|bound| Some(Duration::from_micros(bound)));
        bounds.into_iter().chain([None]).zip(self.counts)
    }

    /// The number of samples.
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// The sum of all samples.
    pub fn sum(&self) -> Duration {
        self.sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_falls_into_the_first_bucket_that_covers_it() {
        let mut histogram = RttHistogram::default();
        for micros in [0, 250, 251, 9_000_000] {
            histogram.record(Duration::from_micros(micros));
        }
        let filled: Vec<_> = histogram.buckets().filter(|bucket| bucket.1 > 0).collect();
        let bound = |micros| Some(Duration::from_micros(micros));
        assert_eq!(filled, [(bound(250), 2), (bound(500), 1), (None, 1)]);
        assert_eq!(histogram.count(), 4);
        assert_eq!(histogram.sum(), Duration::from_micros(9_000_501));
    }
}
