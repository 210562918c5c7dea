//! Maintenance of the local node.

use std::fmt;

use convoke::Node;
use convoke::elections::CandidacyState;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::rfc3339;

/// Why and since when the node is in maintenance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Maintenance {
    /// May be empty.
    pub(crate) reason: String,
    pub(crate) since: String,
}

/// The body of `POST /v1/maintenance`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MaintenanceRequest {
    pub(crate) enabled: bool,
    /// At most 256 bytes; only with `enabled`.
    #[serde(default)]
    pub(crate) reason: Option<String>,
}

/// The response of `/v1/maintenance`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct MaintenanceState {
    /// Null while the node is in service.
    pub(crate) maintenance: Option<Maintenance>,
    /// The elections that the node leads. In maintenance, their leaders are still handing over.
    pub(crate) leading: Vec<String>,
}

impl Maintenance {
    pub(crate) fn of(node: &Node) -> Option<Self> {
        node.maintenance().map(|it| Self {
            since: rfc3339(it.since),
            reason: it.reason,
        })
    }
}

impl MaintenanceState {
    pub(crate) fn of(node: &Node) -> Self {
        let elections = node.elections();
        let campaigns = elections.campaigns.iter();
        let leading = campaigns.filter(|it| matches!(it.state, CandidacyState::Leading { .. }));
        Self {
            maintenance: Maintenance::of(node),
            leading: leading.map(|it| it.name.to_string()).collect(),
        }
    }
}

impl fmt::Display for Maintenance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.reason.as_str() {
            "" => write!(f, "since {}", self.since),
            reason => write!(f, "since {}: {reason}", self.since),
        }
    }
}
