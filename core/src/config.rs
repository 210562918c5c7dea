//! The engine's timers, limits and partition policies, with presets for three kinds of network.

mod tuning;
mod validate;

use std::time::Duration;

pub use tuning::{Tuning, TuningError};
pub use validate::ConfigError;

/// Minimum duration of a whole probe, direct and indirect, at full local health.
pub(crate) const PROBE_DURATION_MIN: Duration = ms(300);

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// The engine's settings.
///
/// Start from [`Config::lan`], [`Config::wan`] or [`Config::local`] and override single fields, or
/// derive the failure detector's timers from a target with [`Config::tuned`]. The defaults below
/// are those of [`Config::lan`]. The engine does not check its settings: call [`Config::validate`].
///
/// ```
/// use std::time::Duration;
///
/// use convoke_core::Config;
///
/// let config = Config {
///     probe_interval: Duration::from_millis(500),
///     ..Config::lan()
/// };
/// config.validate()?;
/// # Ok::<(), convoke_core::config::ConfigError>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// Approximate interval between probes involving each member. A lower value detects failures
    /// sooner and sends proportionally more packets. Default 1 s.
    pub probe_interval: Duration,
    /// Lower bound of the adaptive timeout for a direct probe. Too low a value makes slow nodes
    /// flap. Default 200 ms.
    pub probe_timeout_min: Duration,
    /// Upper bound of the adaptive timeout for a direct probe. Must be at least
    /// [`Config::probe_timeout_min`], and should not exceed [`Config::probe_interval`]. Default
    /// 500 ms.
    pub probe_timeout_max: Duration,
    /// Number of members asked to probe a target indirectly after a direct probe times out. The
    /// target's primary observers are asked first. Up to a value of 3, a prober that is not one of
    /// them may ask only two. Default 3.
    pub indirect_probes: usize,
    /// Members to probe. Default [`ProbeTargets::Observed`].
    pub probe_targets: ProbeTargets,
    /// One in this many probes goes to a random member, to detect diverging member lists. Such a
    /// probe usually needs a new connection. Default 160.
    pub random_probe_every: u32,
    /// Maximum local health score (Lifeguard). A higher value makes a degraded node slower to
    /// suspect others, so the suspicions of a minority side may outlast a partition. Default 3.
    pub awareness_max: u32,
    /// Minimum suspicion timeout: the time from suspect to failed once enough members confirm the
    /// suspicion. Default 3 s.
    pub suspicion_min: Duration,
    /// Maximum suspicion timeout: the time from suspect to failed without any confirmation. Should
    /// be at least [`Config::suspicion_min`]. Default 12 s.
    pub suspicion_max: Duration,
    /// Number of members that must suspect a node before others accept its failure without probing
    /// it themselves. Each node is monitored by up to 10 members. Default 3.
    #[doc(alias = "failure declaration quorum")]
    pub verdict_quorum: u8,
    /// Half-life of a member's flap count. Recent flaps lengthen that member's suspicion timeout.
    /// Default 60 s.
    pub flap_half_life: Duration,
    /// A node that has received nothing for this long assumes it may be isolated and stops
    /// declaring members failed. Default 1.5 s.
    pub silence_min: Duration,
    /// Time after which a node that still receives nothing resumes declaring members failed,
    /// because it may be the last one running. Should be at least [`Config::silence_min`]. Default
    /// 3 min.
    pub silence_max: Duration,
    /// A timer that fires this late counts as a local stall and postpones failure declarations.
    /// Default 50 ms.
    pub stall_min: Duration,
    /// Whether to detect a crashed process in milliseconds through idle TCP connections on the
    /// gossip port's number. The driver holds the connections, which take about nine file
    /// descriptors: see [`Engine::watched`](crate::Engine::watched). Default `true`.
    pub crash_hints: bool,

    /// Number of hash ring neighbors that receive each new update immediately. One more is used
    /// under heavy packet loss. Default 4.
    pub fanout: usize,
    /// No effect: a leave message is gossiped with [`Config::fanout`]. Kept for compatibility.
    #[doc(alias = "leave fanout")]
    pub goodbye_fanout: usize,
    /// Minimum delay for batching updates into one packet. Grows up to [`Config::gossip_interval`]
    /// under load. Default 3 ms.
    pub coalesce_min: Duration,
    /// Interval between retransmissions of an update. Default 200 ms.
    pub gossip_interval: Duration,
    /// Maximum number of retransmissions of an update after it is first sent. Each duplicate that
    /// the node receives counts as one. Default 3.
    pub retransmits_max: u8,
    /// Maximum payload of a gossip datagram, in bytes. Default 1,100, which fits QUIC's minimum
    /// packet size.
    pub datagram_bytes_max: usize,

    /// Lower and upper bound of the random delay between noticing a different member list on a peer
    /// and starting an anti-entropy sync. Default 50 ms to 250 ms.
    pub reconcile_delay: (Duration, Duration),
    /// Maximum time that changes to the local member list can postpone an anti-entropy sync.
    /// Default 3 s.
    pub reconcile_delay_max: Duration,
    /// Minimum interval between anti-entropy syncs started by this node. Default 1 s.
    pub reconcile_interval: Duration,
    /// Maximum number of concurrent confirmation probes of members that other nodes report as
    /// failed. Default 512.
    #[doc(alias = "confirmation probe")]
    pub challenges_max: usize,

    /// Whether to keep contacting failed members and previously known addresses, so that the
    /// cluster merges again after a partition. If `false`, discovery does not contact failed
    /// members either, and an isolated node declares all other members failed. Default `true`.
    pub autoheal: bool,
    /// Average interval between attempts to reconnect to failed members and previously known
    /// addresses. An idle node may delay an attempt by up to 2 s. Default 5 s.
    pub heal_interval: Duration,
    /// How long a recovered member receives all updates directly, in addition to normal gossip.
    /// During that time its failure declarations are treated as suspicions. Default 3 s.
    #[doc(alias = "temporary gossip peer")]
    pub bridge: Duration,
    /// Time after which a failed or left member is reaped from the member list; `None` disables
    /// reaping. Only a side with quorum reaps failed members. Use the same value on all nodes.
    /// Default 5 min.
    #[doc(alias = "reap")]
    pub autoclean: Option<Duration>,
    /// When the node reports quorum. Default [`QuorumRule::Majority`].
    pub quorum: QuorumRule,
    /// Which side of an even split of the voters has majority quorum. Use the same value on all
    /// nodes. Default [`QuorumTie::None`].
    pub quorum_tie: QuorumTie,
    /// Which side of a partition stays up. Use the same value on all nodes. Default
    /// [`SplitBrain::Off`].
    pub split_brain: SplitBrain,
    /// How long a node must be on the losing side before [`Config::split_brain`] downs it. With
    /// such a policy it should be at least [`Config::suspicion_max`]. Default 20 s.
    pub stable_after: Duration,
    /// Members that become unreachable within this time of each other are reported as a partition.
    /// Default 6 s.
    #[doc(alias = "partition window")]
    pub cut_window: Duration,

    /// Timeout for joining a cluster. Pauses of this process do not count towards it. Default 10 s.
    pub join_timeout: Duration,
    /// Maximum number of members in a join response; values above 1,024 act as 1,024. The joining
    /// node fetches the full member list from them, which spreads the load of a join storm. Default
    /// 32.
    pub join_members_max: usize,
    /// How long a leaving node waits for its leave messages to be acknowledged. A voter that has to
    /// be voted out waits up to twice as long, or [`Config::leave_max`] if the others' quorum
    /// depends on it. Default 1 s.
    pub leave_linger: Duration,

    /// Maximum size of the member list. Further joins are refused. Default 131,072.
    pub members_max: usize,
    /// Maximum number of tombstones (records of removed members). The oldest are dropped first.
    /// Default 65,536.
    pub tombstones_max: usize,
    /// Maximum number of previously known peer addresses kept for reconnecting. Default 4,096.
    #[doc(alias = "known peers")]
    pub address_book_max: usize,
    /// Maximum number of updates in the gossip queue. Anti-entropy delivers any that are dropped.
    /// Default 16,384.
    pub rumors_max: usize,
    /// Maximum number of concurrent indirect probes on behalf of other members. Default 256.
    pub relays_max: usize,
}

/// The members that a node probes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeTargets {
    /// Up to 10 hash ring neighbors, over existing connections.
    Observed,
    /// All members, round-robin, as in SWIM.
    All,
}

/// When a node reports quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuorumRule {
    /// More than half of the voters are reachable. Failed voters count towards the total: see
    /// [`crate::voting`].
    Majority,
    /// At least this many members are reachable, including the node itself.
    Static(u32),
    /// The node always reports quorum.
    None,
}

/// Which side of an even split has majority quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuorumTie {
    /// Neither side has quorum.
    None,
    /// The side with the oldest voter has quorum: the one whose process started first, by its own
    /// clock. A restart makes a voter the youngest; refutations and tag changes have no effect.
    Oldest,
}

/// Which side of a partition stays up. Nodes on the other sides mark themselves down
/// ([`Event::Downed`](crate::Event::Downed)).
///
/// A crashed member counts as unreachable, like one behind a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SplitBrain {
    /// All sides stay up.
    Off,
    /// The side with a majority stays up, counted as for [`QuorumRule::Majority`].
    /// [`Config::quorum_tie`] decides an even split. With more than two sides, none may have a
    /// majority.
    KeepMajority,
    /// Every side with at least this many members stays up. That is at most one side while the
    /// cluster has fewer than twice as many members.
    StaticQuorum(u32),
    /// The side with the oldest member stays up, however small it is, but an isolated node never
    /// does. Age is defined as for [`QuorumTie::Oldest`].
    KeepOldest,
    /// All sides go down.
    DownAll,
}

impl Config {
    /// The preset for one data center, with round trips of up to a few milliseconds. A silent crash
    /// is typically known to all nodes within 5 s, and a pause of 3 s is tolerated.
    pub const fn lan() -> Self {
        Self {
            probe_interval: ms(1000),
            probe_timeout_min: ms(200),
            probe_timeout_max: ms(500),
            indirect_probes: 3,
            probe_targets: ProbeTargets::Observed,
            random_probe_every: 160,
            awareness_max: 3,
            suspicion_min: ms(3000),
            suspicion_max: ms(12_000),
            verdict_quorum: 3,
            flap_half_life: ms(60_000),
            silence_min: ms(1500),
            silence_max: ms(180_000),
            stall_min: ms(50),
            crash_hints: true,
            fanout: 4,
            goodbye_fanout: 2,
            coalesce_min: ms(3),
            gossip_interval: ms(200),
            retransmits_max: 3,
            datagram_bytes_max: 1100,
            reconcile_delay: (ms(50), ms(250)),
            reconcile_delay_max: ms(3000),
            reconcile_interval: ms(1000),
            challenges_max: 512,
            autoheal: true,
            heal_interval: ms(5000),
            bridge: ms(3000),
            autoclean: Some(ms(300_000)),
            quorum: QuorumRule::Majority,
            quorum_tie: QuorumTie::None,
            split_brain: SplitBrain::Off,
            stable_after: ms(20_000),
            cut_window: ms(6000),
            join_timeout: ms(10_000),
            join_members_max: 32,
            leave_linger: ms(1000),
            members_max: 131_072,
            tombstones_max: 65_536,
            address_book_max: 4096,
            rumors_max: 16_384,
            relays_max: 256,
        }
    }

    /// The preset for nodes across regions, with round trips of up to a few hundred milliseconds. A
    /// silent crash is typically known to all nodes within 12.3 s, and a pause of 8 s is tolerated.
    pub const fn wan() -> Self {
        Self {
            probe_interval: ms(2000),
            probe_timeout_min: ms(500),
            probe_timeout_max: ms(2000),
            suspicion_min: ms(8000),
            suspicion_max: ms(32_000),
            silence_min: ms(4000),
            goodbye_fanout: 4,
            coalesce_min: ms(10),
            gossip_interval: ms(500),
            reconcile_delay: (ms(200), ms(1000)),
            cut_window: ms(16_000),
            ..Self::lan()
        }
    }

    /// The preset for nodes on one machine. A silent crash is typically known to all nodes within
    /// 3.8 s, and a pause of 2 s is tolerated.
    pub const fn local() -> Self {
        Self {
            probe_timeout_min: ms(100),
            probe_timeout_max: ms(300),
            suspicion_min: ms(2000),
            suspicion_max: ms(8000),
            coalesce_min: ms(1),
            gossip_interval: ms(100),
            cut_window: ms(4000),
            ..Self::lan()
        }
    }
}

impl Config {
    /// Maximum time for which two sides of a new partition may both have quorum, while the losing
    /// side detects the partition. It is twice [`Config::suspicion_max`], 24 s by default. A
    /// split-brain policy downs the losing side [`Config::stable_after`] later.
    pub const fn quorum_overlap_max(&self) -> Duration {
        self.suspicion_max.saturating_mul(2)
    }

    /// Maximum duration of a graceful leave, reached when the others' quorum depends on a slow
    /// vote. It is the greater of [`Config::suspicion_max`] and twice [`Config::leave_linger`],
    /// 12 s by default.
    pub fn leave_max(&self) -> Duration {
        self.suspicion_max.max(self.leave_linger.saturating_mul(2))
    }

    /// How long the driver should hold a datagram while it opens a connection. By then a probe has
    /// moved on to other paths. It is 1.6 times [`Config::probe_timeout_max`], 0.8 s by default.
    #[doc(alias = "dial timeout")]
    pub const fn cold_patience(&self) -> Duration {
        self.probe_timeout_max
            .saturating_mul(8)
            .checked_div(5)
            .expect("5 is not 0")
    }
}

impl Default for Config {
    fn default() -> Self {
        Self::lan()
    }
}
