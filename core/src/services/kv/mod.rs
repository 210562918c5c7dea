//! Replicated key-value state: every node holds every key, and the last writer wins.
//!
//! Each write has a unique id, and a replica's version vector covers all writes that it has seen. That
//! gives two things: a peer can send exactly the missing writes, and a deleted value does not come
//! back, even from a replica that was away for a long time. `horizon` covers the oldest writes, which the
//! vector no longer lists.
//!
//! A node is the authority for the keys that it owns. If replication changes one of them, the node
//! writes its own value again. The exception is a newer value that the node wrote itself and then lost
//! from its disk: the node accepts that value.
//!
//! Source: Almeida et al., "Delta State Replicated Data Types" (causal contexts).

mod clock;
mod entry;
mod fetch;
mod horizon;
mod names;
mod pending;
mod record;
mod replica;
mod selection;
mod store;
mod sync;
mod transfer;
mod writer;

use std::sync::Arc;

pub use clock::Stamp;
pub(super) use entry::Dot;
pub use entry::{Entry, Key};
pub use record::Record;
pub(super) use replica::Replica;
pub use selection::Selection;
pub(super) use store::KvDigest;
pub use store::KvUsage;
pub(super) use sync::SyncMessage;

/// A change to the key-value state that this node can see.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KvChange {
    /// A key was written, or its owner is running again.
    Put(Arc<Entry>),
    /// A key was deleted, or its owner is no longer running.
    Deleted(Key),
    /// A value lost to a write that was made without seeing it.
    Conflict(Conflict),
}

/// Two concurrent writes to one key, for example from the two sides of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Conflict {
    /// The value that was overwritten.
    pub lost: Arc<Entry>,
    /// The write with the later timestamp. It may be a deletion.
    pub kept: Arc<Entry>,
}

impl KvChange {
    /// The key that changed.
    pub fn key(&self) -> &Key {
        match self {
            Self::Put(entry) => entry.key(),
            Self::Deleted(key) => key,
            Self::Conflict(conflict) => conflict.lost.key(),
        }
    }
}
