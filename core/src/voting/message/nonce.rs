//! The nonce of a query, which the answer echoes.
//!
//! It is a `u64` on the wire, of which some values have a meaning.

use serde::{Deserialize, Serialize};

/// The upper half of a [`Nonce::Moving`].
const MOVING: u64 = 0xffff_fffe;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "u64", into = "u64")]
pub(in crate::voting) enum Nonce {
    /// It only tells this query from earlier ones.
    Plain(u64),
    /// The sender is about to join another cluster, and must not be seated again.
    Moving(u32),
}

impl Nonce {
    /// For a query whose answer nobody waits for.
    pub(in crate::voting) const UNUSED: Self = Self::Plain(0);

    pub(in crate::voting) fn next(self) -> Self {
        u64::from(self).wrapping_add(1).into()
    }
}

impl From<u64> for Nonce {
    fn from(number: u64) -> Self {
        if number >> 32 == MOVING {
            Self::Moving(number as u32)
        } else {
            Self::Plain(number)
        }
    }
}

impl From<Nonce> for u64 {
    fn from(nonce: Nonce) -> Self {
        match nonce {
            Nonce::Plain(number) => number,
            Nonce::Moving(round) => MOVING << 32 | Self::from(round),
        }
    }
}
