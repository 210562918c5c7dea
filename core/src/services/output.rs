//! What the services ask their driver to do, and why they refuse a request.

use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;

use super::confirmation::WriteId;
use super::kv::{KvChange, Record};
use super::query::{Query, QueryId, QueryUpdate};
use super::user_event::{Gap, UserEvent};
use super::wire::Message;
use crate::model::name::NodeId;

/// One result of an input to [`Services`](super::Services).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Output {
    /// Send a message to a member. It may be dropped.
    Send(NodeId, Message),
    /// The visible key-value state changed.
    Kv(KvChange),
    /// This node now has everything that one peer's key-value state held.
    Synced,
    /// Replicated data was refused, because it would exceed
    /// [`kv_bytes_hard_max`](super::ServicesConfig::kv_bytes_hard_max).
    Overflow,
    /// Deliver a user event.
    Event(Arc<UserEvent>),
    /// Some user events can no longer be delivered.
    Gap(Gap),
    /// Answer a query with [`Services::reply`](super::Services::reply).
    Query(Query),
    /// A query that this node sent made progress.
    Progress(QueryId, QueryUpdate),
    /// A peer is waiting for this node to store its key-value state.
    Store,
    /// A peer has stored this write, or this node's disk is enough.
    #[doc(hidden)]
    Confirmed(WriteId),
    /// None of these peers has confirmed this write in time. It may still spread.
    #[doc(hidden)]
    Unconfirmed(WriteId, Vec<NodeId>),
    /// These values were dropped, because this node was away for so long that the cluster cannot tell
    /// whether it has deleted them. Keep a backup before you store the next record.
    SetAside(Record),
}

/// Why a request was refused. Nothing was changed or sent.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Rejected {
    /// A key or name is empty, is too long or contains a control character.
    #[error("invalid {what}: use 1 to {limit} bytes of text without control characters")]
    InvalidName {
        /// The kind of name, such as `key`.
        what: &'static str,
        /// The longest valid name in bytes.
        limit: usize,
    },
    /// A value or payload exceeds its limit.
    #[error("the {what} is too large: {bytes} bytes, and the limit is {limit}")]
    TooLarge {
        /// The kind of data, such as `event payload`.
        what: &'static str,
        /// Its size in bytes.
        bytes: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The write would take the key-value state over its limit.
    #[error(
        "the key-value state is full: this write would take it to {bytes} bytes, and the limit is {limit}; delete keys or raise the limit"
    )]
    Full {
        /// The size after the write, in bytes.
        bytes: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The key belongs to another node.
    #[error("the key belongs to another node: change it on that node")]
    NotOwner,
    /// The timeout is zero or too long.
    #[error("invalid timeout: use more than zero and at most {} s", limit.as_secs())]
    InvalidTimeout {
        /// The longest valid timeout.
        limit: Duration,
    },
    /// This node has too many requests in progress, or has used its budget for user events.
    #[error("this node has too many requests in progress: retry in {retry_after:?}")]
    Busy {
        /// The delay after which a retry is likely to succeed.
        retry_after: Duration,
    },
    /// This node is stopping.
    #[error("this node is stopping: retry on another member, or after it has restarted")]
    Draining,
}
