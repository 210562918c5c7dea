//! Maintenance of the local node, and of other members.

use std::collections::BTreeSet;
use std::fmt;

use convoke::elections::ElectionName;
use convoke::ports::declared;
use convoke::{Node, NodeName};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::problem::Problem;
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

/// The body of `POST /v1/cluster/maintenance`. It needs either `nodes` or `tags`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct MembersMaintenanceRequest {
    pub(crate) enabled: bool,
    /// At most 256 bytes; only with `enabled`.
    #[serde(default)]
    pub(crate) reason: Option<String>,
    /// The names of the members.
    #[serde(default)]
    pub(crate) nodes: Vec<String>,
    /// Each as `KEY=VALUE`. Selects the members that have all of them, in any state.
    #[serde(default)]
    pub(crate) tags: Vec<String>,
}

/// The result for one member. It has either `state` or `problem`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct MaintenanceOutcome {
    #[schema(value_type = String)]
    pub(crate) node: NodeName,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) state: Option<MaintenanceState>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) problem: Option<Problem>,
}

/// The response of `/v1/maintenance`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct MaintenanceState {
    /// Null while the node is in service.
    pub(crate) maintenance: Option<Maintenance>,
    /// The elections that the node leads, or whose work may still run there. In maintenance, their
    /// leaders are still handing over.
    pub(crate) leading: Vec<String>,
    /// The tags, as `KEY=VALUE`, that this request has withdrawn and that no member in service has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) last_tags: Vec<String>,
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
    /// `working` are the elections whose clients have neither resigned nor run out of time. The
    /// voters also know of the leases from before a restart of the node.
    pub(crate) fn of(node: &Node, working: &[ElectionName]) -> Self {
        let elections = node.elections();
        let own = (elections.leaders.iter()).filter(|it| it.holder == *node.name());
        let leading = BTreeSet::from_iter(own.map(|it| &it.name).chain(working));
        Self {
            maintenance: Maintenance::of(node),
            leading: leading.iter().map(ToString::to_string).collect(),
            last_tags: Vec::new(),
        }
    }
}

/// The node's held tags that no other running member has. Any port of a service stands in for another.
pub(crate) fn last_tags(node: &Node) -> Vec<String> {
    let view = node.view();
    let others =
        (view.unordered_members()).filter(|it| it.state.is_running() && it.name != *node.name());
    let mut tags = node.held_tags();
    let mut theirs = others.flat_map(|it| it.tags());
    while !tags.is_empty()
        && let Some((key, value)) = theirs.next()
    {
        let service = declared(key, value).map(|it| it.0);
        tags.retain(|own_key, own| match declared(own_key, own) {
            Some((name, _)) => !service.is_some_and(|it| it.eq_ignore_ascii_case(name)),
            None => (own_key.as_str(), own.as_str()) != (key, value),
        });
    }
    Vec::from_iter(tags.iter().map(|(key, value)| format!("{key}={value}")))
}

impl fmt::Display for Maintenance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.reason.as_str() {
            "" => write!(f, "since {}", self.since),
            reason => write!(f, "since {}: {reason}", self.since),
        }
    }
}
