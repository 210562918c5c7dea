//! The phases of a node's life, and what it reports in each.

use std::fmt;
use std::time::Duration;

use strum::VariantArray;

use crate::model::uncertainty::Uncertainty;

/// A node's phase. A node returns from `Ready` to an earlier phase when it moves to another
/// cluster, or learns of keys that it cannot fetch within 10 s.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, VariantArray)]
#[non_exhaustive]
pub enum Phase {
    /// The node has not reached its cluster or had quorum yet, so it cannot tell whether the cluster
    /// has keys.
    #[default]
    Starting,
    /// The node is fetching the cluster's keys, or waits for a member that has them.
    Synchronizing,
    /// The node holds the cluster's keys. It stays in this phase if it loses quorum.
    Ready,
    /// The node refuses new work, and finishes what it has accepted.
    Draining,
    /// The node has stopped.
    Stopped,
}

/// A node's phase and the state of its keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lifecycle {
    /// The phase.
    pub phase: Phase,
    /// Why the node cannot tell who its cluster's members are, or `None` if it can tell. Only the
    /// driver knows the reason, so [`Services::lifecycle`](super::Services::lifecycle) leaves it
    /// `None`.
    pub uncertainty: Option<Uncertainty>,
    /// Whether the node has obtained the cluster's keys, so that a missing key can be taken not to
    /// exist.
    pub is_synchronized: bool,
    /// Keys that the fetch in progress has received.
    pub keys_received: usize,
    /// Their size in bytes.
    pub bytes_received: usize,
    /// While synchronizing, the number of keys that the cluster holds, once a member has stated it.
    pub keys_expected: Option<usize>,
    /// For how long the node's keys have not matched those of any member, in whole seconds. `None`
    /// until that has lasted 30 sync intervals.
    pub out_of_sync: Option<Duration>,
}

/// The work that a node has accepted and not finished.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outstanding {
    /// Writes of this process that no other member is known to have.
    pub writes: u64,
    /// Events of this process that no other member is known to have.
    pub events: u64,
    /// Queries that this node is asking or answering.
    pub queries: usize,
    /// Whether this node knows of user events from any sender. Expired events count too, because the
    /// node can still tell a peer that it missed them.
    pub holds_events: bool,
    /// Whether a member that keeps running has confirmed the current handoff.
    pub is_replicated: bool,
    /// Whether this node has keys, and no member, running or stopping, has confirmed the current
    /// handoff. False also if the cluster that the node has left confirmed them, and none was written since.
    pub is_only_copy: bool,
    /// Whether this node may hold a write that no other member has ever stored.
    pub owes_writes: bool,
    /// Whether the current handoff still has members to ask.
    pub is_handing_off: bool,
}

impl Phase {
    /// Every phase, in order.
    pub const ALL: &[Self] = Self::VARIANTS;

    /// The name in lower case, as in the HTTP API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Synchronizing => "synchronizing",
            Self::Ready => "ready",
            Self::Draining => "draining",
            Self::Stopped => "stopped",
        }
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}
