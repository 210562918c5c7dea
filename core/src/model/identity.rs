//! The identity of a cluster, and what packets say about it.
//!
//! New nodes with discovery derive their [`ClusterId`](crate::ClusterId) from the cluster name, so separate
//! clusters can share it. They never share the [`Identity`] that their first vote draws.

use std::fmt;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::model::member::Instance;

/// Tells a cluster from every other. Its first vote draws it, and it never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Identity(pub(crate) Instance);

/// A 32-bit digest of an [`Identity`].
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdentityTag(#[serde(with = "postcard::fixint::le")] pub u32);

/// What a join request or a grant says about the side of its sender.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Side {
    pub(crate) rank: Rank,
    pub(crate) identity: Option<IdentityTag>,
    /// When the identity was drawn, or the singleton became ready.
    pub(crate) founded: Option<Instance>,
    /// See [`Claim`](crate::message::Claim). It orders the sides that have no voter set.
    pub(crate) weight: u32,
}

/// How firmly a node belongs where it is. The order of the variants is also the wire format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Rank {
    /// It has no voter set.
    #[default]
    New,
    /// It is a cluster of one without an identity.
    Singleton,
    /// The same without discovery.
    Standalone,
    /// Its cluster has an identity, but nothing to lose yet.
    Young,
    /// Only a command moves it.
    Bound,
}

impl Identity {
    #[doc(hidden)]
    pub fn tag(self) -> IdentityTag {
        let Self(Instance(bits)) = self;
        IdentityTag((bits ^ bits >> 32) as u32)
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0.0)
    }
}

impl Side {
    /// Whether it is an unbound cluster of one that votes.
    pub(crate) fn is_singleton(self) -> bool {
        matches!(self.rank, Rank::Singleton | Rank::Standalone) && self.founded.is_some()
    }

    /// On the wire, a side has the form of an `Option` that is never `None`.
    pub(crate) fn serialize_as_some<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_some(self)
    }

    pub(crate) fn deserialize_some<'de, D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        Option::deserialize(input)?.ok_or_else(|| D::Error::missing_field("side"))
    }
}
