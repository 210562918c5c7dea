//! Services built on membership: key-value state, user events, queries and calls.
//!
//! | Service | Start with |
//! |---|---|
//! | Replicated key-value state | [`Node::kv`](crate::Node::kv) |
//! | User events | [`Node::send_event`](crate::Node::send_event), [`Node::user_events`](crate::Node::user_events) |
//! | Queries | [`Node::query`](crate::Node::query), [`Node::queries`](crate::Node::queries) |
//! | Calls | [`Node::call`](crate::Node::call), [`Node::handle_calls`](crate::Node::handle_calls) |
//!
//! The services run in their own task and use the RPC port, so they share no queue, socket or
//! congestion window with membership traffic. They open connections only when they are used.
//! All follow the node's [`Phase`]: see [`Node::ready`](crate::Node::ready) and
//! [`Node::drain`](crate::Node::drain).

mod call;
mod cluster_view;
mod conflicts;
mod copies;
mod disk;
mod error;
mod handle;
mod kv;
mod lifecycle;
mod link;
mod links;
mod listener;
mod missing;
mod need;
mod page;
mod query;
mod replaced;
mod task;
mod undialed;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub(crate) use call::fuzz as fuzz_call;
pub use call::{CALL_BYTES_MAX, CALL_TIMEOUT_MAX, Call, CallError};
#[doc(hidden)]
pub use convoke_core::services::Selection;
pub use convoke_core::services::{
    BATCH_BYTES_MAX, Conflict, Entry, Gap, KEY_BYTES_MAX, Key, KvChange, KvUsage, Lifecycle,
    NAME_BYTES_MAX, PAYLOAD_BYTES_MAX, Payload, Phase, QUERY_TIMEOUT_MAX, QuerySummary,
    QueryUpdate, Rejected, ServicesConfig, ServicesConfigError, Stamp, UserEvent, VALUE_BYTES_MAX,
    ZONE_TAG,
};
pub use error::ServiceError;
pub(crate) use handle::Handle;
pub use kv::Kv;
pub use lifecycle::{Abandoned, Unreplicated};
pub use listener::{Listener, Missed};
#[doc(hidden)]
pub use page::{Cursor, Page};
pub use query::{IncomingQuery, ObservedQuery, QueryOptions, QueryResponses};
#[doc(hidden)]
pub use replaced::ReplacedKeys;

#[doc(hidden)]
pub use crate::storage::missing_keys::MissingKeys;

/// Every critical section here leaves its value consistent, so poisoning is ignored.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
