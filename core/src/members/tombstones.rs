//! Tombstones: forced removals, which no stale rumor may undo.

use crate::id_map::IdMap;
use crate::member::Admission;
use crate::name::NodeId;

/// The highest removed admission of each name. Holds at most `max` and evicts the oldest.
#[derive(Clone, Debug)]
pub(super) struct Tombstones {
    ended: IdMap<Admission>,
    max: usize,
}

impl Tombstones {
    pub(super) fn new(max: usize) -> Self {
        Self {
            ended: IdMap::default(),
            max,
        }
    }

    pub(super) fn get(&self, id: NodeId) -> Option<Admission> {
        self.ended.get(&id).copied()
    }

    /// Whether this admission was removed.
    pub(super) fn cover(&self, id: NodeId, admission: Admission) -> bool {
        self.get(id).is_some_and(|ended| admission <= ended)
    }

    /// All tombstones, oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = (NodeId, Admission)> {
        self.ended.iter().map(|(&id, &admission)| (id, admission))
    }

    /// Records a removal, as the newest. Returns the tombstone that was evicted for it, if any.
    pub(super) fn put(&mut self, id: NodeId, admission: Admission) -> Option<(NodeId, Admission)> {
        self.ended.shift_remove(&id);
        self.ended.insert(id, admission);
        if self.ended.len() > self.max {
            return self.ended.shift_remove_index(0);
        }
        None
    }

    pub(super) fn clear(&mut self) {
        self.ended.clear();
    }
}
