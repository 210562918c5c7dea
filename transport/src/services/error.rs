//! Why a request to the services failed.

use convoke_core::services::Rejected;
use convoke_core::{NodeName, Uncertainty};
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
    /// The write took effect on this node and may still spread, but no other member has confirmed it. These
    /// members were asked. Repeat the write, or it may be lost with this node.
    #[error(
        "no other member confirmed the write in time (asked: [{}]). It has taken effect on this node, and may still \
         spread: repeat it, and if this lasts, check the members' RPC ports, disks and bandwidth",
        .0.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ")
    )]
    NotReplicated(Vec<NodeName>),
    /// The node stopped while the write waited for its disk or for a second copy. The write may have reached
    /// other members, or may spread after a restart. Repeat it.
    #[error(
        "this node stopped before the write was confirmed. It may still spread: repeat it on another member, or \
         after the restart"
    )]
    Interrupted,
    /// For 15 s, the node had no quorum. Nothing has changed. To act anyway,
    /// use [`Kv::without_quorum`](super::Kv::without_quorum) or
    /// [`Node::send_event_without_quorum`](crate::Node::send_event_without_quorum).
    #[error("nothing has changed, because this node has no quorum: use a member that has quorum")]
    NoQuorum,
    /// For 15 s, the node had quorum, but was [down](crate::View::down). Nothing has changed. The overrides of
    /// [`NoQuorum`](Self::NoQuorum) apply.
    #[error(
        "nothing has changed, because {}. Use a member of the side that is up",
        Uncertainty::Down
    )]
    Down,
    /// The node is out of contact, so it cannot tell whether the owner of a node-owned key is running.
    /// [`Kv::stale`](super::Kv::stale) reads the keys of the owners that it lists.
    #[error("cannot tell which node-owned keys exist, because {0}")]
    Uncertain(Uncertainty),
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
    /// The node was removed from its cluster, so its keys are outdated, and joining again would drop a write or
    /// an event. Nothing has changed. [`Kv::stale`](super::Kv::stale) reads the old keys.
    #[error(
        "this node was removed from its cluster, so its keys are outdated, and it takes no writes or events: use a member, or first {}",
        convoke_core::remedy::Step::JOIN_A_MEMBER
    )]
    Removed,
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
}
