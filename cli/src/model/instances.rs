//! The JSON types of services and their instances.

use std::collections::BTreeMap;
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
}

/// A port that a serving member declares with the tag `NAME_port`.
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
    /// The member's tags, without those that only its other instances have.
    pub(crate) tags: BTreeMap<String, String>,
}

impl Instance {
    pub(crate) fn of(instance: ServiceInstance<'_>) -> Self {
        let tags = instance.tags();
        Self {
            service: instance.service.to_owned(),
            node: instance.member.name.clone(),
            address: instance.member.address.ip().to_canonical(),
            port: instance.port,
            tags: tags
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect(),
        }
    }
}
