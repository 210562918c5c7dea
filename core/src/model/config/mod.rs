//! The engine's timers, limits and partition policies, with presets for three kinds of network.
//!
//! Each `detector` key of the agent is a field of [`Config`], which the `convoke` crate exports as
//! `EngineConfig`. Some of those names predate the terms that the code uses:
//!
//! | Setting | Term |
//! |---|---|
//! | [`Config::awareness_max`] | Local health |
//! | [`Config::bridge`] | Temporary gossip peer |
//! | [`Config::challenges_max`] | Confirmation probe |
//! | [`Config::cut_window`] | Partition |
//! | [`Config::goodbye_fanout`] | Leave message |
//! | [`Config::verdict_quorum`] | Failure declaration. That quorum is unrelated to the cluster's |

mod fields;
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

macro_rules! declare_config {
    ($($(#[$doc:meta])+ $name:ident: $type:ty $([$least:literal, $most:literal])?,)+) => {
        /// The engine's settings.
        ///
        /// Start from [`Config::lan`], [`Config::wan`] or [`Config::local`] and override single
        /// fields, or derive the failure detector's timers from a target with
        /// [`Config::tuned`]. The defaults below are those of [`Config::lan`]. The engine does
        /// not check its settings: call [`Config::validate`].
        ///
        /// Any release may add fields, so end a struct expression or pattern with `..`:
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
            $($(#[$doc])+ pub $name: $type,)+

            /// Whether to keep contacting failed members and previously known addresses, so that
            /// the cluster merges again after a partition. If `false`, discovery does not contact
            /// failed members either, and an isolated node declares all other members failed.
            /// Default `true`.
            pub autoheal: bool,
            /// Time after which a failed or left member is reaped from the member list; `None`
            /// disables reaping. Only a side with quorum reaps failed members. Use the same value
            /// on all nodes. Default 5 min.
            #[doc(alias = "reap")]
            pub autoclean: Option<Duration>,
            /// When the node reports quorum. Default [`QuorumRule::Majority`].
            pub quorum: QuorumRule,
            /// Which side of an even split of the voters has majority quorum. Use the same value on
            /// all nodes. Default [`QuorumTie::None`].
            pub quorum_tie: QuorumTie,
            /// Whether one node is named to form the cluster, and all others are
            /// [`Bootstrap::JoinOnly`](crate::voting::Bootstrap::JoinOnly). That node then waits for silent
            /// seeds only for a time, whatever its bootstrap condition. Default `false`.
            pub has_founder: bool,
            /// How many voters the cluster is meant to have. Failed voters keep their seats down to this
            /// number, so any majority of those hosts has quorum. The lowest value among the voters applies.
            /// Default 0, for the number in the node's [`Bootstrap`](crate::voting::Bootstrap), or else three.
            pub intended_voters: u32,
            /// Which side of a partition stays up. Use the same value on all nodes. Default
            /// [`SplitBrain::Off`].
            pub split_brain: SplitBrain,
            /// How long a node must be on the losing side before [`Config::split_brain`] downs it.
            /// With such a policy it should be at least [`Config::suspicion_max`]. Default 20 s.
            pub stable_after: Duration,
        }
    };
}

crate::detector_settings!(declare_config);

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

impl QuorumRule {
    /// Whether a node has quorum by itself, so that every side of a partition has it.
    #[doc(hidden)]
    pub fn is_met_alone(self) -> bool {
        matches!(self, Self::None | Self::Static(..=1))
    }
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
    /// [`Config::quorum_tie`] decides an even split. With more than two sides, it is possible that
    /// no side has a majority.
    KeepMajority,
    /// Every side with at least this many members stays up. At most one side can qualify as long as
    /// the cluster has fewer than twice this many members.
    StaticQuorum(u32),
    /// The side with the oldest member stays up, however small it is, but an isolated node always
    /// goes down. Age is defined as for [`QuorumTie::Oldest`].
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
            has_founder: false,
            intended_voters: 0,
            split_brain: SplitBrain::Off,
            stable_after: ms(20_000),
            cut_window: ms(6000),
            join_timeout: ms(10_000),
            join_members_max: 32,
            leave_linger: ms(1000),
            members_max: 131_072,
            tombstones_max: 65_536,
            address_book_max: 4096,
            rumors_max: 131_072,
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

    /// Whether that bound leaves the detector fewer probes than in any profile.
    pub(crate) fn has_short_quorum_bound(&self) -> bool {
        self.suspicion_max < self.probe_interval.saturating_mul(8)
    }

    /// Maximum duration of a graceful leave, reached when the others' quorum depends on a slow
    /// vote. It is the greater of [`Config::suspicion_max`] and twice [`Config::leave_linger`],
    /// 12 s by default.
    pub fn leave_max(&self) -> Duration {
        self.suspicion_max.max(self.leave_linger.saturating_mul(2))
    }

    /// How long the driver should hold a datagram while it opens a connection. After this time, a probe
    /// is already trying other paths. It is 1.6 times [`Config::probe_timeout_max`], 0.8 s by default.
    #[doc(alias = "dial timeout")]
    pub const fn cold_timeout(&self) -> Duration {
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
