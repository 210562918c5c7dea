//! The baselines' settings, named after memberlist's where it has an equivalent.

use std::time::Duration;

use super::suspicion::per_mille;

/// The settings of a baseline. Start from [`Config::lifeguard`] or [`Config::swim`] and override
/// single fields: `Config { suspicion_mult: 5, ..Config::lifeguard() }`.
///
/// The defaults are those of [`Config::lifeguard`]. "LAN" refers to memberlist's
/// `DefaultLANConfig`, and "Serf" to the default profile of its agent.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// Interval between probes by one node. Default 1 s (LAN `ProbeInterval`).
    pub probe_interval: Duration,
    /// Timeout of a direct probe, after which indirect probes start. Default 500 ms (LAN
    /// `ProbeTimeout`).
    pub probe_timeout: Duration,
    /// Whether the local health score also scales that timeout, as in Lifeguard §IV.A. memberlist
    /// scales only the whole probe, which gives the extra time to the indirect probes. Default
    /// `false`.
    pub probe_timeout_scales: bool,
    /// Number of members asked to probe a target indirectly. Default 3 (LAN `IndirectChecks`).
    pub indirect_probes: usize,
    /// Whether the target is also pinged over a stream after a direct probe times out. Default
    /// `true` (LAN `DisableTcpPings` off).
    pub stream_probes: bool,
    /// Whether a relay sends a nack when the target does not respond (Lifeguard §IV.A). Default
    /// `true`; `false` for SWIM.
    pub nacks: bool,
    /// How long a relay waits for an ack before it sends a nack and gives up. Default 500 ms,
    /// because memberlist uses the unscaled probe timeout. The Lifeguard paper uses 80% of it.
    pub nack_after: Duration,
    /// Number of local health levels. At score n a probe takes n + 1 intervals. Default 8, for
    /// scores 0 to 7 (LAN `AwarenessMaxMultiplier`); 1 for SWIM.
    pub awareness_levels: u32,
    /// Minimum suspicion timeout in probe intervals, for up to ten members. Default 4 (LAN
    /// `SuspicionMult`; Lifeguard's α, 5 in the paper's main table).
    pub suspicion_mult: u32,
    /// Maximum suspicion timeout, as a multiple of the minimum. Default 6 (LAN
    /// `SuspicionMaxTimeoutMult`; Lifeguard's β).
    pub suspicion_max_mult: u32,
    /// Whether a suspicion starts at the maximum timeout, which independent confirmations shorten
    /// (Lifeguard §IV.B). Otherwise it has the minimum timeout. Default `true`; `false` for SWIM.
    pub confirmations: bool,
    /// Whether a ping tells a suspect about the suspicion (Lifeguard §IV.C, Buddy System). Default
    /// `true`; `false` for SWIM.
    pub buddy: bool,
    /// Number of transmissions of a broadcast per decimal digit of the member count. Default 4 (LAN
    /// `RetransmitMult`).
    pub retransmit_mult: u32,
    /// Interval between dedicated gossip rounds. Default 200 ms (LAN `GossipInterval`).
    pub gossip_interval: Duration,
    /// Number of recipients in each gossip round. Default 3 (LAN `GossipNodes`).
    pub gossip_nodes: usize,
    /// How long a dead member still receives gossip, so that it can refute. After that it is reaped
    /// at the end of a pass over the probe list. Default 30 s (LAN `GossipToTheDeadTime`).
    pub gossip_to_dead: Duration,
    /// Time after which a node at another address may take a dead member's name. With `None`, such
    /// a node must wait until that member is reaped. The name of a member that left is free at
    /// once. Default `None` (LAN `DeadNodeReclaimTime` 0).
    pub dead_reclaim: Option<Duration>,
    /// Interval between full state exchanges by one node, for up to 32 members. Each doubling of
    /// the cluster adds one more interval. Default 30 s (LAN `PushPullInterval`).
    pub push_pull_interval: Duration,
    /// Maximum payload of a datagram before compression, in bytes. Default 1,400 (LAN
    /// `UDPBufferSize`).
    pub datagram_bytes_max: usize,
    /// Whether packets and state exchanges are compressed if that makes them smaller. Default
    /// `true` (LAN `EnableCompression`).
    pub compression: bool,
    /// Timeout of an exchange over a stream. Default 10 s (LAN `TCPTimeout`).
    pub stream_timeout: Duration,
    /// How long a leaving node waits for the broadcast of its leave message to finish. Default 5 s
    /// (Serf `BroadcastTimeout`).
    pub leave_timeout: Duration,
    /// Interval between attempts to reconnect to one random failed member by a full state exchange.
    /// Default `None`, as in memberlist. Serf uses 30 s (`ReconnectInterval`).
    pub reconnect: Option<Duration>,
    /// Whether a restarted process tries to join its previously known members in turn, as Serf does
    /// with its snapshot. Default `false`, as in memberlist.
    pub rejoin: bool,
}

impl Config {
    /// memberlist at its LAN defaults: SWIM with all of Lifeguard.
    pub fn lifeguard() -> Self {
        Self {
            probe_interval: Duration::from_secs(1),
            probe_timeout: Duration::from_millis(500),
            probe_timeout_scales: false,
            indirect_probes: 3,
            stream_probes: true,
            nacks: true,
            nack_after: Duration::from_millis(500),
            awareness_levels: 8,
            suspicion_mult: 4,
            suspicion_max_mult: 6,
            confirmations: true,
            buddy: true,
            retransmit_mult: 4,
            gossip_interval: Duration::from_millis(200),
            gossip_nodes: 3,
            gossip_to_dead: Duration::from_secs(30),
            dead_reclaim: None,
            push_pull_interval: Duration::from_secs(30),
            datagram_bytes_max: 1400,
            compression: true,
            stream_timeout: Duration::from_secs(10),
            leave_timeout: Duration::from_secs(5),
            reconnect: None,
            rejoin: false,
        }
    }

    /// SWIM with suspicion but without Lifeguard, at the same intervals and with the same
    /// dissemination. This is the first row of the tables in the Lifeguard paper.
    pub fn swim() -> Self {
        Self {
            nacks: false,
            awareness_levels: 1,
            confirmations: false,
            buddy: false,
            ..Self::lifeguard()
        }
    }

    /// Applies memberlist's settings for nodes across regions (`DefaultWANConfig`).
    #[must_use]
    pub fn with_wan(self) -> Self {
        Self {
            probe_interval: Duration::from_secs(5),
            probe_timeout: Duration::from_secs(3),
            nack_after: Duration::from_secs(3),
            suspicion_mult: 6,
            gossip_interval: Duration::from_millis(500),
            gossip_nodes: 4,
            gossip_to_dead: Duration::from_secs(60),
            push_pull_interval: Duration::from_secs(60),
            stream_timeout: Duration::from_secs(30),
            ..self
        }
    }

    /// Enables Serf's recovery features: [`Config::reconnect`] and [`Config::rejoin`].
    #[must_use]
    pub fn with_serf(self) -> Self {
        Self {
            reconnect: Some(Duration::from_secs(30)),
            rejoin: true,
            ..self
        }
    }

    /// The shortest suspicion timeout in a cluster of this size.
    pub fn suspicion_min(&self, members: usize) -> Duration {
        self.probe_interval * (self.suspicion_mult * per_mille(members)) / 1000
    }

    /// Number of transmissions of a broadcast in a cluster of this size.
    pub(super) fn transmits_max(&self, members: usize) -> u32 {
        let mut digits = 0;
        let mut reach = 1usize;
        while reach < members.saturating_add(1) {
            reach = reach.saturating_mul(10);
            digits += 1;
        }
        self.retransmit_mult * digits
    }

    /// The interval between full state exchanges in a cluster of this size.
    pub(super) fn push_pull_pause(&self, members: usize) -> Duration {
        let mut factor = 1;
        let mut reach = PUSH_PULL_MEMBERS;
        while reach < members {
            reach = reach.saturating_mul(2);
            factor += 1;
        }
        self.push_pull_interval * factor
    }
}

/// The largest cluster that uses the unscaled push/pull interval.
const PUSH_PULL_MEMBERS: usize = 32;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broadcast_is_sent_four_times_per_digit_of_the_cluster_size() {
        let config = Config::lifeguard();
        let times = [1, 9, 10, 99, 100, 128, 999, 1000, 10_000].map(|n| config.transmits_max(n));
        assert_eq!(times, [4, 4, 8, 8, 12, 12, 12, 16, 20]);
    }

    #[test]
    fn full_exchanges_get_rarer_by_one_interval_for_each_doubling() {
        let config = Config::lifeguard();
        let secs =
            [1, 32, 33, 64, 65, 100, 1000, 10_000].map(|n| config.push_pull_pause(n).as_secs());
        assert_eq!(secs, [30, 30, 60, 60, 90, 90, 180, 300]);
    }
}
