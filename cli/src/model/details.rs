//! The local node itself: its addresses, its discovery and its epmd registration.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::SystemTime;

use convoke_core::NodeName;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::rfc3339;

/// `GET /v1/node`: the local node itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Details {
    #[schema(value_type = String)]
    pub(crate) name: NodeName,
    pub(crate) version: String,
    pub(crate) pid: u32,
    #[schema(value_type = String)]
    pub(crate) data_dir: PathBuf,
    #[schema(value_type = String)]
    pub(crate) gossip: SocketAddr,
    #[schema(value_type = String)]
    pub(crate) rpc: SocketAddr,
    /// The TCP address of this API; null if that listener is off.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    pub(crate) http: Option<SocketAddr>,
    /// Whether that address serves HTTPS.
    #[serde(default)]
    pub(crate) https: bool,
    /// The file with the operator token; absent if that listener is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub(crate) http_token_file: Option<PathBuf>,
    /// The address of the DNS interface; absent if that is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub(crate) dns: Option<SocketAddr>,
    pub(crate) discovery: DiscoveryState,
    /// The epmd registration; null unless the node is in epmd mode.
    pub(crate) epmd: Option<EpmdState>,
    pub(crate) warnings: Vec<String>,
    /// The setting `kv.total_bytes_max`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kv_total_bytes_max: Option<usize>,
    /// The setting `kv.value_bytes_max`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kv_value_bytes_max: Option<usize>,
}

/// The local node's registration with the `epmd` on its host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct EpmdState {
    pub(crate) registered: bool,
    /// The address of the epmd.
    #[schema(value_type = Option<String>)]
    pub(crate) at: Option<SocketAddr>,
    /// Whether this process runs that epmd.
    pub(crate) embedded: bool,
    /// Why the node is not registered.
    pub(crate) reason: Option<String>,
}

/// The state of the local node's discovery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct DiscoveryState {
    pub(crate) strategy: String,
    /// The queried source; null with manual discovery.
    pub(crate) source: Option<String>,
    pub(crate) enabled: bool,
    /// The number of seeds in the last lookup; null before the first one, and after a failure.
    pub(crate) found: Option<usize>,
    /// Why lookups are failing.
    pub(crate) failing: Option<Trouble>,
    /// Why this node could not register with the source.
    pub(crate) unregistered: Option<Trouble>,
    /// Additional information for the operator.
    pub(crate) remark: Option<String>,
}

/// A persistent error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Trouble {
    pub(crate) reason: String,
    pub(crate) since: String,
}

impl Trouble {
    pub(crate) fn new(error: &dyn std::error::Error, since: SystemTime) -> Self {
        Self {
            reason: error.to_string(),
            since: rfc3339(since),
        }
    }
}

impl fmt::Display for EpmdState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.at {
            Some(at) if self.embedded => {
                write!(f, "registered at {at} (embedded in this node)")
            }
            Some(at) => write!(f, "registered at {at}"),
            None => f.write_str(self.reason.as_deref().unwrap_or("not registered")),
        }
    }
}

impl DiscoveryState {
    /// Whether no strategy is configured.
    pub(crate) fn is_manual(&self) -> bool {
        self.strategy == "manual"
    }

    /// The source, while its lookups fail.
    pub(crate) fn failing_source(&self) -> Option<&str> {
        (self.source.as_deref()).filter(|_| self.enabled && self.failing.is_some())
    }

    /// The first note of a lookup.
    pub(crate) fn lookup_note(strategy: impl fmt::Display, seeds: &str) -> String {
        format!("Discovery ({strategy}) found: [{seeds}]")
    }
}
