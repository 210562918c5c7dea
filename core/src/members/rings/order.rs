//! The members sorted by their position on each ring.

use super::{REACH, RINGS, distinct, interleave, position};
use crate::model::name::NodeId;

/// Every node that has been a member since the order was built. Callers filter out absent members.
#[derive(Debug)]
pub(super) struct Order {
    rings: [Vec<NodeId>; RINGS],
}

impl Order {
    pub(super) fn of(members: &[NodeId]) -> Self {
        let ordered = |ring| {
            let mut ids = members.to_vec();
            ids.sort_by_cached_key(|&id| position(id, ring));
            ids
        };
        Self {
            rings: std::array::from_fn(ordered),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.rings[0].len()
    }

    /// Adds a member unless it is there already.
    pub(super) fn add(&mut self, id: NodeId) {
        for (ring, ids) in self.rings.iter_mut().enumerate() {
            let own = position(id, ring);
            let at = ids.partition_point(|&other| position(other, ring) < own);
            if ids.get(at) == Some(&id) {
                // A member is on all rings or on none.
                return;
            }
            ids.insert(at, id);
        }
    }

    /// The same result as [`super::observers`] over the members that pass `fits`.
    pub(super) fn observers(&self, subject: NodeId, fits: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        let fits = |id: &NodeId| *id != subject && fits(*id);
        let rings = self.rings.iter().enumerate().rev();
        distinct(rings.flat_map(|(ring, ids)| {
            let own = position(subject, ring);
            let next = ids.partition_point(|&id| position(id, ring) <= own);
            let (before, after) = ids.split_at(next);
            let ahead = after.iter().chain(before).copied().filter(&fits);
            let behind = before.iter().rev().chain(after.iter().rev()).copied();
            let behind = behind.filter(&fits);
            interleave(ahead.take(REACH[ring]), behind.take(REACH[ring])).collect::<Vec<_>>()
        }))
    }
}
