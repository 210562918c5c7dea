//! Grants on which the node decides once their seeds have introduced themselves.

use std::collections::BTreeMap;

use super::Grant;
use crate::message::ClusterTag;
use crate::name::NodeId;
use crate::time::Instant;

/// The latest grant of each seed, and when it arrived. Each answers a pending request, and
/// their number is limited.
#[derive(Debug, Default)]
pub(crate) struct HeldGrants(BTreeMap<NodeId, (Instant, Grant)>);

impl HeldGrants {
    pub(crate) fn insert(&mut self, since: Instant, grant: Grant) {
        let seed = grant.seed.id();
        if grant.is_explicit() || !self.get(seed).is_some_and(Grant::is_explicit) {
            self.0.insert(seed, (since, grant));
        }
    }

    pub(super) fn get(&self, seed: NodeId) -> Option<&Grant> {
        self.0.get(&seed).map(|(_, grant)| grant)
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
