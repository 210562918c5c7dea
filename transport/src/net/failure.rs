//! Why a peer was not reached, or did not admit this node. This is shared with the agent, and is not part
//! of the API.
//!
//! A failure is classified where it arises. Code decides by its [`Cause`], and its words are only for people.

use std::fmt;
use std::net::SocketAddr;

use convoke_core::{Hazard, NodeName, SeedFault};

/// A failed attempt to reach or join the node at an address. Its message names the address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Where the attempt went.
    pub address: SocketAddr,
    /// The kind of failure.
    pub cause: Cause,
    /// What happened, worded to follow the address.
    pub(crate) words: String,
    /// One of the two nodes has closed their connections on purpose, so the peer runs.
    pub(crate) is_severed: bool,
}

/// The kind of a [`Failure`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Nothing answered, or the connection ended.
    Unreachable,
    /// The peer is stopping or overloaded.
    Busy,
    /// The two nodes have different secrets.
    OtherSecret,
    /// One of them rejected the other's certificate for another reason.
    Credentials,
    /// A node answered under another name than the one that was dialed.
    OtherNode {
        /// The node that answered.
        found: NodeName,
        /// The node that was dialed.
        meant: NodeName,
    },
    /// The peer has another cluster name.
    OtherClusterName,
    /// The peer refused the join for another reason.
    Refused,
    /// Another process has this node's name.
    SameName,
    /// This node itself answered.
    Myself,
}

impl Failure {
    pub(crate) fn new(address: SocketAddr, cause: Cause, words: impl Into<String>) -> Self {
        let words = words.into();
        Self {
            address,
            cause,
            words,
            is_severed: false,
        }
    }
}

impl Cause {
    /// Whether the peer runs, but has other credentials, another cluster name, or not the expected node name.
    pub fn is_mismatch(&self) -> bool {
        self.fault() == Some(SeedFault::Mismatch) || *self == Self::OtherClusterName
    }

    /// What a failed dial tells the engine about a seed. It hears the refusal of a join by itself.
    pub(crate) fn fault(&self) -> Option<SeedFault> {
        match self {
            Self::Busy => Some(SeedFault::Busy),
            Self::OtherSecret | Self::Credentials | Self::OtherNode { .. } => {
                Some(SeedFault::Mismatch)
            }
            Self::SameName => Some(SeedFault::SameName),
            Self::Myself => Some(SeedFault::NoPeer),
            Self::Unreachable | Self::OtherClusterName | Self::Refused => None,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.cause {
            Cause::SameName => Hazard::NameInUse(self.address).fmt(f),
            _ => write!(f, "{} {}", self.address, self.words),
        }
    }
}
