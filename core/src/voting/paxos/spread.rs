//! Anti-entropy for the voter set: a node queries each ring neighbour until both have the same
//! version, and fetches a newer set from one peer at a time.

use std::collections::BTreeSet;

use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::voting::fleet::Fleet;

/// Number of neighbors that are queried even though the proposer has sent them the new set. Each
/// follows this node on a different ring, so a voter that the proposer cannot reach still hears from
/// two other nodes.
const CHECKED: usize = 2;

#[derive(Debug, Default)]
pub(in crate::voting) struct Spread {
    /// Peers known to have this node's version.
    agreed: BTreeSet<NodeId>,
    /// Peers to which the proposer has also sent this version.
    told: Vec<NodeId>,
    /// When to query the neighbours ahead of the periodic sweep.
    due: Option<Instant>,
    fetch_after: Instant,
}

impl Spread {
    pub(in crate::voting) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Schedules a query to all neighbours, because this node's voting state has changed.
    pub(in crate::voting) fn announce(&mut self, at: Instant) {
        self.agreed.clear();
        self.told.clear();
        self.due = Some(at);
    }

    pub(in crate::voting) fn on_agreed(&mut self, id: NodeId) {
        self.agreed.insert(id);
    }

    pub(in crate::voting) fn on_told(&mut self, ids: impl Iterator<Item = NodeId>) {
        self.told = ids.collect();
    }

    pub(in crate::voting) fn may_fetch(&mut self, fleet: Fleet<'_>) -> bool {
        let may = fleet.now >= self.fetch_after;
        if may {
            self.fetch_after = fleet.now + fleet.config.gossip_interval;
        }
        may
    }

    /// The neighbours to query now.
    pub(in crate::voting) fn targets(&mut self, neighbours: &[NodeId]) -> Vec<NodeId> {
        self.due = None;
        self.agreed.retain(|id| neighbours.contains(id));
        let unchecked = neighbours.get(CHECKED..).unwrap_or_default();
        let told = std::mem::take(&mut self.told).into_iter();
        self.agreed.extend(told.filter(|id| unchecked.contains(id)));
        neighbours
            .iter()
            .copied()
            .filter(|id| !self.agreed.contains(id))
            .collect()
    }
}
