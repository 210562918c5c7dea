//! The JSON types of services and their instances.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use convoke::view::ServiceInstance;
use convoke_core::NodeName;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A service that has instances.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct ServiceSummary {
    pub(crate) service: String,
    pub(crate) instances: usize,
    /// With `all=true`: how many of them are in service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) passing: Option<usize>,
}

/// A port that a member declares with the tag `NAME_port`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Instance {
    /// The `NAME` of the tag, in lower case.
    pub(crate) service: String,
    #[schema(value_type = String)]
    pub(crate) node: NodeName,
    /// The member's IP address, without a port.
    #[schema(value_type = String)]
    pub(crate) address: IpAddr,
    pub(crate) port: u16,
    /// With `all=true`: `passing`, `check-failing`, `crashed`, `unready`, `maintenance` or `failed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) state: Option<String>,
    /// The member's tags, without those that only its other instances have.
    pub(crate) tags: BTreeMap<String, String>,
}

/// The members whose instances a node may not know now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct PendingMembers {
    /// They have restarted, and their held tags are about to return.
    #[schema(value_type = Vec<String>)]
    pub(crate) restoring: BTreeSet<NodeName>,
    /// For 15 s after this node's start: the members that it has heard of. Any other may still return.
    #[schema(value_type = Option<Vec<String>>)]
    pub(crate) heard_of: Option<BTreeSet<NodeName>>,
    /// In that time: whether a member from before the start is still missing.
    pub(crate) has_unseen: bool,
    /// With `all=true`: the members that have not said which of their instances are out of service.
    #[schema(value_type = Vec<String>)]
    pub(crate) unanswered: Vec<NodeName>,
}

impl PendingMembers {
    pub(crate) const PATH: &str = "/v1/services-pending";

    /// Whether the node has just started, and does not list this member.
    pub(crate) fn is_unheard(&self, node: &NodeName) -> bool {
        self.heard_of.as_ref().is_some_and(|it| !it.contains(node))
    }

    /// Whether the node expects any instances to return.
    pub(crate) fn expects_some(&self) -> bool {
        self.has_unseen || !self.restoring.is_empty()
    }
}

impl Instance {
    pub(crate) fn of(instance: ServiceInstance<'_>, has_state: bool) -> Self {
        let tags = instance.tags();
        Self {
            service: instance.service.to_owned(),
            node: instance.member.name.clone(),
            address: instance.member.address.ip().to_canonical(),
            port: instance.port,
            state: has_state.then(|| instance.state.as_str().into()),
            tags: tags
                .map(|(key, value)| (key.into(), value.into()))
                .collect(),
        }
    }
}
