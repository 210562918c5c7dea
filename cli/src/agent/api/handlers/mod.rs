//! Request handlers. Their doc comments and annotations become the OpenAPI document.

pub(super) mod cluster;
pub(super) mod credentials;
pub(super) mod elections;
pub(super) mod events;
mod extract;
pub(super) mod holds;
pub(super) mod instances;
mod join_notes;
mod key_listing;
pub(super) mod kv;
mod listing;
pub(super) mod maintenance;
pub(super) mod measure;
pub(super) mod members;
pub(super) mod messaging;
pub(super) mod monitoring;
pub(super) mod node;
pub(super) mod parameters;
pub(super) mod probes;
mod query;
pub(super) mod removals;
pub(super) mod tags;

use std::time::Duration;

use crate::model::problem::Problem;

/// How long a handler waits for another member to answer.
const RPC_TIMEOUT: Duration = Duration::from_secs(1);

type Answer<T> = Result<axum::Json<T>, Problem>;
