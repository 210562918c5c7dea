//! How well a node's member list represents its cluster. The `formation` module assesses this.

use crate::model::setting_names::Setting;

/// Why a node cannot tell who the members of its cluster are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Uncertainty {
    /// The node expects or remembers a cluster, and has neither reached nor formed it since it
    /// started.
    #[error("this node has not reached its cluster yet")]
    NotReached,
    /// The node has lost contact with every member, has no evidence that they have stopped, and has no
    /// quorum.
    #[error("this node has lost contact with every other member")]
    Isolated,
    /// The split-brain policy has downed the node.
    #[error(
        "this node is down: {} downed its side of a partition",
        Setting("cluster.split_brain")
    )]
    Down,
    /// The node's protocol task has stalled or ended. Only the driver reports this, never the engine.
    #[error("this node's membership engine has stalled or stopped")]
    Stalled,
    /// Few of the voters answer, and the node still lists members that it has not reached.
    #[error(
        "this node is cut off from most of its cluster, and is finding out which members it still reaches"
    )]
    CutOff,
    /// The node has no quorum. Only a request for the owners of a key fails
    /// with this, because the list of the members that the node reaches is still right.
    #[error("this node has no quorum")]
    Outvoted,
}

impl Uncertainty {
    /// The name of the variant, as in the HTTP API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::NotReached => "not_reached",
            Self::Isolated => "isolated",
            Self::Down => "down",
            Self::Stalled => "stalled",
            Self::CutOff => "cut_off",
            Self::Outvoted => "outvoted",
        }
    }
}

/// How far the voters have confirmed that the local member list reflects the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Support {
    /// The node has no voter set.
    None,
    /// The node has a voter set, and no quorum of it has answered.
    Unconfirmed,
    /// A quorum of the voters has answered, but the node has yet to hear of some voters as members.
    Partial,
    /// A quorum of the voters is on this side, or no other voter is still a member.
    Confirmed,
}
