//! Grants on which the node decides once their seeds have introduced themselves.

use std::collections::BTreeMap;

use super::Grant;
use crate::message::ClusterTag;
use crate::name::NodeId;
use crate::time::Instant;

/// The latest grant of each seed, and when it arrived. Each answers a pending request of discovery, and
/// their number is limited.
#[derive(Debug, Default)]
pub(crate) struct HeldGrants(BTreeMap<NodeId, (Instant, Grant)>);

impl HeldGrants {
    pub(crate) fn insert(&mut self, since: Instant, grant: Grant) {
        self.0.insert(grant.seed.id(), (since, grant));
    }

    /// Takes the seed's grant, unless the seed has moved out of that cluster since.
    pub(crate) fn take(&mut self, seed: NodeId, cluster: ClusterTag) -> Option<Grant> {
        let (_, grant) = self.0.remove(&seed)?;
        (grant.message.cluster.tag() == cluster).then_some(grant)
    }

    pub(crate) fn take_all(&mut self) -> Vec<(Instant, Grant)> {
        std::mem::take(&mut self.0).into_values().collect()
    }
}
