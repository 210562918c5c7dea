//! What probes reveal about the network: round-trip times, packet loss and working relays.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::model::config::Config;
use crate::model::name::NodeId;

/// Maximum number of peers in each table.
const PEERS_MAX: usize = 1024;
/// The inverse weight of one probe in the loss estimate.
const LOSS_WEIGHT: f64 = 32.0;
/// Loss estimate above which the network counts as lossy.
const LOSS_HIGH: f64 = 0.1;
/// Loss estimate below which the network counts as lossless. After a single loss, the estimate
/// takes 58 pings (about 90 s) to fall below it.
const LOSS_LOW: f64 = 0.005;
/// Average round-trip time above which a few more hops delay an update noticeably.
const ROUND_TRIP_FAR: Duration = Duration::from_millis(20);

#[derive(Debug, Default)]
pub(super) struct Paths {
    round_trips: BTreeMap<NodeId, RoundTrip>,
    /// For each target, the relay that last reached it.
    relays: BTreeMap<NodeId, NodeId>,
    loss: f64,
    /// The moving average of the round-trip times to all peers.
    round_trip: Duration,
}

/// A smoothed round-trip time (RFC 6298).
#[derive(Clone, Copy, Debug)]
struct RoundTrip {
    smoothed: Duration,
    variation: Duration,
    /// False if the value was only reported by the peer.
    measured: bool,
}

impl Paths {
    /// How long to wait for a direct ack.
    pub(super) fn timeout(&self, target: NodeId, config: &Config) -> Duration {
        let min = config.probe_timeout_min;
        let max = config.probe_timeout_max;
        let known = self.round_trips.get(&target);
        known.map_or(max, |rt| (rt.smoothed + rt.variation * 4).max(min).min(max))
    }

    /// The smoothed round-trip time to a member, or zero if it is unknown.
    pub(super) fn round_trip(&self, id: NodeId) -> Duration {
        let known = self.round_trips.get(&id);
        known.map_or(Duration::ZERO, |rt| rt.smoothed)
    }

    pub(super) fn on_measured(&mut self, id: NodeId, sample: Duration) {
        self.round_trip = (self.round_trip * 7 + sample) / 8;
        if let Some(rt) = self.round_trips.get_mut(&id).filter(|rt| rt.measured) {
            rt.variation = (rt.variation * 3 + rt.smoothed.abs_diff(sample)) / 4;
            rt.smoothed = (rt.smoothed * 7 + sample) / 8;
        } else {
            self.start_estimate(id, sample, true);
        }
    }

    /// Uses a peer's own estimate until there is a measurement. Zero means that the peer has no estimate.
    pub(super) fn on_reported(&mut self, id: NodeId, reported: Duration) {
        let known = self.round_trips.get(&id);
        // Rule: pings-carry-round-trip
        if reported > Duration::ZERO && known.is_none_or(|rt| !rt.measured) {
            self.start_estimate(id, reported, false);
        }
    }

    fn start_estimate(&mut self, id: NodeId, sample: Duration, measured: bool) {
        if self.round_trips.len() >= PEERS_MAX && !self.round_trips.contains_key(&id) {
            self.round_trips.pop_first();
        }
        let estimate = RoundTrip {
            smoothed: sample,
            variation: sample / 2,
            measured,
        };
        self.round_trips.insert(id, estimate);
    }

    pub(super) fn on_relayed_ack(&mut self, target: NodeId, relay: NodeId) {
        if self.relays.len() < PEERS_MAX || self.relays.contains_key(&target) {
            self.relays.insert(target, relay);
        }
    }

    pub(super) fn last_relay(&self, target: NodeId) -> Option<NodeId> {
        self.relays.get(&target).copied()
    }

    /// Adds the outcome of one direct ping to the loss estimate.
    pub(super) fn sample_loss(&mut self, lost: bool) {
        self.loss += (f64::from(u8::from(lost)) - self.loss) / LOSS_WEIGHT;
    }

    pub(super) fn is_lossy(&self) -> bool {
        self.loss > LOSS_HIGH
    }

    pub(super) fn are_short(&self) -> bool {
        self.round_trip < ROUND_TRIP_FAR
    }

    pub(super) fn are_short_and_lossless(&self) -> bool {
        // Rule: loss-restores-four-copies
        self.loss < LOSS_LOW && self.are_short()
    }

    pub(super) fn forget(&mut self, id: NodeId) {
        self.round_trips.remove(&id);
        self.relays
            .retain(|target, relay| *target != id && *relay != id);
    }

    #[cfg(feature = "sim")]
    pub(super) fn limits(&self) -> [crate::model::limit::Limit; 2] {
        [
            ("round-trip estimates", self.round_trips.len(), PEERS_MAX),
            ("known relays", self.relays.len(), PEERS_MAX),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const PEER: NodeId = NodeId(1);

    #[test]
    fn the_timeout_follows_the_round_trips_within_its_bounds() {
        let (config, mut paths) = (Config::lan(), Paths::default());
        assert_eq!(paths.timeout(PEER, &config), config.probe_timeout_max);
        paths.on_measured(PEER, MS);
        assert_eq!(paths.timeout(PEER, &config), config.probe_timeout_min);
        (0..50).for_each(|_| paths.on_measured(PEER, 300 * MS));
        let timeout = paths.timeout(PEER, &config);
        assert!(timeout > 300 * MS && timeout < 320 * MS, "{timeout:?}");
        paths.on_measured(PEER, 2000 * MS);
        assert_eq!(paths.timeout(PEER, &config), config.probe_timeout_max);
    }

    #[test]
    fn a_reported_round_trip_is_used_until_one_is_measured() {
        let (config, mut paths) = (Config::lan(), Paths::default());
        paths.on_reported(PEER, Duration::ZERO);
        assert_eq!(paths.timeout(PEER, &config), config.probe_timeout_max);
        (0..50).for_each(|_| paths.on_reported(PEER, 100 * MS));
        assert_eq!(paths.timeout(PEER, &config), 300 * MS);
        paths.on_measured(PEER, MS);
        paths.on_reported(PEER, 100 * MS);
        assert_eq!(paths.timeout(PEER, &config), config.probe_timeout_min);
    }

    #[test]
    fn the_loss_estimate_rises_and_decays() {
        let mut paths = Paths::default();
        (0..200).for_each(|n| paths.sample_loss(n % 4 == 0));
        assert!(paths.is_lossy());
        (0..200).for_each(|_| paths.sample_loss(false));
        assert!(!paths.is_lossy());
    }
}
