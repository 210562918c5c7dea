//! Request handlers. Their doc comments and annotations become the OpenAPI document.

pub(super) mod cluster;
pub(super) mod cluster_maintenance;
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
pub(super) mod safe_to_stop;
pub(super) mod tags;

use std::time::Duration;

use convoke_core::NodeName;

use crate::model::problem::Problem;
use crate::text::target::local_name;

/// How long a handler waits for another member to answer.
const RPC_TIMEOUT: Duration = Duration::from_secs(1);

type Answer<T> = Result<axum::Json<T>, Problem>;

/// The distinct names in a request, sorted.
fn distinct_names(words: &[String]) -> Result<Vec<NodeName>, Problem> {
    let names = words.iter().map(|word| local_name(word));
    let mut names: Vec<_> = names
        .collect::<Result<_, _>>()
        .map_err(Problem::malformed)?;
    names.sort_unstable();
    names.dedup();
    Ok(names)
}
