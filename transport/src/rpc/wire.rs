//! The messages of `convoke-rpc/1`, encoded with postcard.
//!
//! Variants may only be appended. A node answers an unknown request with [`Response::Unknown`].

use std::net::SocketAddr;

use convoke_core::{ClusterId, Fingerprint, NodeName};
use serde::{Deserialize, Serialize};

/// The longest request or response.
pub(super) const MESSAGE_BYTES_MAX: usize = 64 << 10;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Request {
    /// What do you hold?
    Fingerprint,
    /// What did you find about this member?
    Why(NodeName),
    /// The address of a named service. Since 0.1.1.
    Service(String),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Response {
    /// The request is not known.
    Unknown,
    /// The answer to [`Request::Fingerprint`].
    Fingerprint {
        cluster: ClusterId,
        fingerprint: Fingerprint,
        size: u32,
    },
    /// The answer to [`Request::Why`]: findings, each for itself in bytes.
    Why {
        cluster: ClusterId,
        findings: Vec<Vec<u8>>,
    },
    /// The answer to [`Request::Service`].
    Service {
        cluster: ClusterId,
        address: Option<SocketAddr>,
    },
}

impl Response {
    /// The cluster of the node that answered.
    pub(super) fn cluster(&self) -> Option<ClusterId> {
        match self {
            Self::Unknown => None,
            Self::Fingerprint { cluster, .. }
            | Self::Why { cluster, .. }
            | Self::Service { cluster, .. } => Some(*cluster),
        }
    }
}
