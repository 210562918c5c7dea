//! The local node, as strategies register it.

use std::net::SocketAddr;

use convoke_core::NodeName;

/// The local node's identity, for strategies that register it. `Node::discovery_identity` in the
/// `convoke` crate returns one.
#[doc(alias = "local node")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Me {
    /// The node's name.
    pub name: NodeName,
    /// The gossip address that the node advertises.
    pub address: SocketAddr,
    /// The cluster name. Discovery does not find nodes with another cluster name, even in the same source.
    pub cluster: String,
}
