//! Why a request to the services failed.

use convoke_core::services::Rejected;
use thiserror::Error;

/// Why a read, a write, an event, a query or a change of tags failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ServiceError {
    /// The request is invalid or exceeds a limit. Nothing has changed.
    #[error(transparent)]
    Rejected(#[from] Rejected),
    /// The write took effect and is being replicated, but is not on this node's disk. The node keeps
    /// trying to store a key. Repeat a change of [maintenance](crate::Node::enable_maintenance) yourself.
    #[error("the write took effect, but may not survive a restart: {0}")]
    NotDurable(String),
    /// A tag's key is empty or contains `=`. Nothing has changed.
    #[error("invalid tag: the key must not be empty or contain '='")]
    InvalidTag,
    /// A [`HeldTags`](crate::HeldTags) has reserved this key. Nothing has changed.
    #[error("the tag {} is held by a process or a check: end that holder, or use another key", crate::host::excerpt::quoted(.0))]
    TagHeld(String),
    /// This key cannot be held, because the node has it as a plain tag. Nothing has changed.
    #[error("the tag {} is already set on this node, and would outlast its holder: delete it, or use another key", crate::host::excerpt::quoted(.0))]
    TagSet(String),
    /// The data directory cannot be written. Nothing has changed.
    #[error("{0}")]
    Storage(String),
    /// The node did not obtain the cluster's keys within 15 s. Nothing has changed.
    #[error("this node does not have the cluster's keys yet: retry when it is ready")]
    Synchronizing,
    /// The node was removed from its cluster, and joining again would drop the write or the event. Nothing has changed.
    #[error(
        "this node was removed from its cluster, and would lose the write or the event when it joins again: use a member, or first {}",
        convoke_core::remedy::Step::JOIN_A_MEMBER
    )]
    Removed,
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
}
