//! What a history can find: a broken promise, or a named exception.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Finding {
    Broken(Promise),
    Excepted(Exception),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Promise {
    /// A write that was acknowledged while another member ran survives the loss of one disk, and any other lasts
    /// as long as its own disk. A refused one has no effect. A deleted key returns only by a concurrent or later
    /// write. Keys that a move replaces are in a backup.
    Writes,
    /// A listing lacks no key that all members had. A node that knows of its removal answers only stale reads. A
    /// restarted one gives no value that all running members had replaced, unless it has lacked quorum for 10 s.
    Reads,
    /// A removal that succeeded lasts until an operator undoes it, or the host's disk is erased. No other node
    /// drops out of its cluster.
    Removals,
    /// Of each identity, at most one side has quorum after the bound. Leases never overlap, and tokens rise.
    Leaders,
    /// While a node with a working disk has quorum and the keys, and reaches a healthy holder on both ports, its
    /// writes succeed. A first write that has failed blocks nobody. Planned stops and starts cost the other voters neither their readiness nor a lease.
    Availability,
    /// In a cluster of known size, a majority of the hosts that run with their disks and reach each other become
    /// ready. After a repair, all members are ready in one cluster, without a command.
    Recovery,
    /// A ready node names owners. One that is cut off vouches for no shorter list of members. Subscribers keep up
    /// with the view, and every member learns who serves.
    Lookups,
    /// A node starts, and neither panics nor hangs.
    Runs,
}

/// A promise that no node can keep. `core/docs/meetings.md` has a line for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Exception {
    /// At a first start, a listed host stays silent or does not resolve.
    SilentSeed,
    /// A quorum of the voters is gone for good. The campaign removes them.
    VotersGone,
    /// A quorum of the voters has lost its disks, or a member was removed without a vote. Until the repair, leases
    /// can then overlap, and two sides can have quorum. Until the next vote, quorum can also lapse.
    VotesLost,
    /// New nodes saw no running member, and formed a second cluster. The campaign moves its nodes.
    SecondCluster,
    /// No member has kept its data directory. The campaign forms a new cluster.
    ClusterGone,
    /// New nodes have heard of a voter set, whose last holder has then lost its disk. The campaign erases them.
    VoterSetGone,
    /// All members with the keys are away, so the others wait.
    HoldersAway,
    /// Those members have lost their disks, or their files are damaged. The campaign follows the printed remedy.
    KeysGone,
}

impl Finding {
    /// The name in the summary and in `CAMPAIGN_FIND`.
    pub(super) fn name(self) -> String {
        match self {
            Self::Broken(promise) => format!("{promise:?}"),
            Self::Excepted(exception) => format!("{exception:?}"),
        }
    }

    pub(super) fn is_broken(self) -> bool {
        matches!(self, Self::Broken(_))
    }
}

impl From<Promise> for Finding {
    fn from(promise: Promise) -> Self {
        Self::Broken(promise)
    }
}

impl From<Exception> for Finding {
    fn from(exception: Exception) -> Self {
        Self::Excepted(exception)
    }
}
