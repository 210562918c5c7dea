//! The local node's place in its cluster.

use serde::{Deserialize, Serialize};

use crate::model::member::{Admission, Incarnation};
use crate::model::name::NodeName;
use crate::wire::message::ClusterId;

/// The local node's membership state, which must survive a restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    /// The node's cluster.
    pub cluster: ClusterId,
    /// The node's join epoch in that cluster.
    pub admission: Admission,
    /// Whether the node has ever shared that cluster with another member. `false` for a founder
    /// that is still alone.
    pub admitted: bool,
    /// The node's incarnation. A restarted process must start above every incarnation that it has
    /// announced, so store a higher value ahead of its use.
    pub incarnation: Incarnation,
    /// Whether discovery may merge this node with other nodes.
    pub discovery: bool,
    /// Whether the node left its cluster or was removed. Other nodes' discovery then does not bring
    /// it back, until it joins or is joined explicitly, or discovery is enabled on it.
    pub withdrawn: bool,
    /// How it was withdrawn. Only messages depend on this, so it may be lost.
    pub withdrawal: Option<Withdrawal>,
    /// Whether [`Config::split_brain`](crate::Config::split_brain) has downed the node. After a
    /// restart it stays down until it reaches its stored members, or learns that its side stays up.
    pub down: bool,
}

/// How a node came to be outside its cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Withdrawal {
    pub(crate) cause: WithdrawalCause,
    /// A member that was running in that cluster at the time.
    pub(crate) member: Option<NodeName>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum WithdrawalCause {
    Left,
    Removed,
    /// The process at this address has kept the name.
    NameConflict(std::net::SocketAddr),
}

impl Membership {
    /// The membership of a node without stored state. `cluster` is random, or derived from the
    /// cluster name if discovery is on.
    pub fn founding(cluster: ClusterId, incarnation: Incarnation, discovery: bool) -> Self {
        Self {
            cluster,
            admission: Admission(1),
            admitted: false,
            incarnation,
            discovery,
            withdrawn: false,
            withdrawal: None,
            down: false,
        }
    }
}
