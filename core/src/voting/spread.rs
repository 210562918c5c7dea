//! Anti-entropy for the voter set: a node queries each ring neighbour until both have the same
//! version, and fetches a newer set from one peer at a time.

use std::collections::BTreeSet;

use super::fleet::Fleet;
use crate::name::NodeId;
use crate::time::Instant;

#[derive(Debug, Default)]
pub(super) struct Spread {
    /// Peers known to have this node's version.
    agreed: BTreeSet<NodeId>,
    /// When to query the neighbours ahead of the periodic sweep.
    due: Option<Instant>,
    fetch_after: Instant,
}

impl Spread {
    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// The node has news for all of its neighbours.
    pub(super) fn announce(&mut self, at: Instant) {
        self.agreed.clear();
        self.due = Some(at);
    }

    pub(super) fn on_agreed(&mut self, id: NodeId) {
        self.agreed.insert(id);
    }

    pub(super) fn may_fetch(&mut self, fleet: Fleet<'_>) -> bool {
        let may = fleet.now >= self.fetch_after;
        if may {
            self.fetch_after = fleet.now + fleet.config.gossip_interval;
        }
        may
    }

    /// The neighbours to query now.
    pub(super) fn targets(&mut self, neighbours: &[NodeId]) -> Vec<NodeId> {
        self.due = None;
        self.agreed.retain(|id| neighbours.contains(id));
        neighbours
            .iter()
            .copied()
            .filter(|id| !self.agreed.contains(id))
            .collect()
    }
}
