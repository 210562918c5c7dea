//! The engine's counters, for metrics and tests.

use std::time::Duration;

/// Monotonic counters since the engine was created.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
    /// Probes started.
    pub probes: u64,
    /// Probes that got no ack on any path.
    pub probes_failed: u64,
    /// Unanswered probes that raised no suspicion, because this node may have been isolated or was
    /// overloaded.
    pub probes_gated: u64,
    /// Times that this node marked a member as suspect.
    pub suspicions: u64,
    /// Times that this node refuted a suspicion or another outdated claim about itself.
    pub refutations: u64,
    /// Times that this process learned that another member had listed it as failed.
    pub declared_failed: u64,
    /// Members that this node declared failed at the end of a suspicion.
    pub failure_declarations: u64,
    /// Confirmation probes started.
    pub confirmation_probes: u64,
    /// Port checks started.
    pub port_checks: u64,
    /// Port checks that found the port closed.
    pub refusals: u64,
    /// Crash hints that started a probe.
    pub crash_hints: u64,
    /// Packets dropped because they belong to another cluster.
    pub foreign_packets: u64,
    /// Messages dropped as untrusted: for example those from failed, left or removed members, and
    /// those with an implausible version.
    pub ignored_messages: u64,
    /// Updates received that were duplicates, outdated or about an unknown member.
    pub stale_rumors: u64,
    /// Updates dropped because the gossip queue was full.
    pub rumors_dropped: u64,
    /// Anti-entropy syncs started.
    pub reconciliations: u64,
    /// Operations skipped because of a limit on members, indirect probes, confirmation probes, port
    /// checks or name conflict checks.
    pub over_limit: u64,
    /// Local stalls: timers that fired at least [`Config::stall_min`](crate::Config::stall_min)
    /// late.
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
