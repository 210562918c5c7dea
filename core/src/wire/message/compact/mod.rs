//! Compact forms of failure declarations and refutations.
//!
//! In a mass failure, or when a partition heals, nearly all traffic is about members that the receiver
//! already knows. A batch of such rumors therefore names each member by the first three bytes of its id
//! and carries only what changed.
//!
//! Among 5,800 members, about one pair shares a prefix, and the changed fields tell the two apart.
//! A receiver that finds no match ignores the entry and catches up by anti-entropy.

#[cfg(test)]
mod compatibility;
mod failures;
#[cfg(feature = "sim")]
pub(crate) mod intern;
mod refutations;

use serde::{Deserialize, Serialize};

use super::Range;
use crate::model::name::NodeId;

pub use failures::Short;
pub(crate) use failures::{SHORT_BYTES, version_tag};
pub use refutations::{Refutation, Refutations};

const PREFIX_BYTES: usize = 3;

/// The first bytes of a node id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdPrefix(pub [u8; PREFIX_BYTES]);

impl IdPrefix {
    pub(crate) fn of(id: NodeId) -> Self {
        let bytes = id.0.to_be_bytes();
        Self(std::array::from_fn(|n| bytes[n]))
    }

    /// The ids that start with this prefix.
    pub(crate) fn range(self) -> Range {
        let mut first = [0; size_of::<u64>()];
        first[..PREFIX_BYTES].copy_from_slice(&self.0);
        Range {
            prefix: u64::from_be_bytes(first),
            bits: 8 * PREFIX_BYTES as u8,
        }
    }

    /// A stand-in id, for a prefix that matches no member.
    pub(crate) fn unknown(self) -> NodeId {
        self.range().first()
    }
}
