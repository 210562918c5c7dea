//! The address book: nodes that were reaped, or stored before a restart.
//!
//! Their addresses let a long partition heal. Their last states keep stale rumors from bringing them
//! back.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use crate::model::id_map::IdMap;
use crate::model::member::{Admission, Standing};
use crate::model::name::{NodeId, NodeName};
use crate::wire::message::Contact;

/// An entry of the address book: a previously known peer, which the node can contact after a
/// restart or a long partition. See [`Engine::known_peers`](crate::Engine::known_peers).
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct KnownPeer {
    /// The node's name.
    pub name: NodeName,
    /// Its last known gossip address.
    pub address: SocketAddr,
    /// Its last accepted state. Rumors of lower precedence are stale.
    pub standing: Standing,
    /// Whether it was reaped by a side with quorum. It is still contacted, but no longer counts
    /// towards quorum, even after a restart.
    #[serde(default)]
    pub forgotten: bool,
    /// For a failed node: whether it failed on its own and was not lost to a partition.
    #[serde(default)]
    pub crashed: bool,
}

impl KnownPeer {
    pub(crate) fn contact(&self) -> Contact {
        Contact {
            name: self.name.clone(),
            address: self.address,
        }
    }
}

/// Holds at most `max` entries and evicts the oldest.
#[derive(Clone, Debug)]
pub(super) struct AddressBook {
    entries: IdMap<KnownPeer>,
    /// Nodes that reported being in another cluster. They are not contacted again.
    elsewhere: BTreeSet<NodeId>,
    max: usize,
}

impl AddressBook {
    pub(super) fn new(max: usize) -> Self {
        Self {
            entries: IdMap::default(),
            elsewhere: BTreeSet::new(),
            max,
        }
    }

    pub(super) fn max(&self) -> usize {
        self.max
    }

    pub(super) fn reserve(&mut self, entries: usize) {
        self.max = self.max.max(entries);
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn get(&self, id: NodeId) -> Option<&KnownPeer> {
        self.entries.get(&id)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (NodeId, &KnownPeer)> + Clone {
        self.entries.iter().map(|(&id, entry)| (id, entry))
    }

    pub(super) fn is_elsewhere(&self, id: NodeId) -> bool {
        self.elsewhere.contains(&id)
    }

    /// Inserts or replaces an entry, as the newest.
    pub(super) fn put(&mut self, entry: KnownPeer) {
        let id = entry.name.id();
        self.remove(id);
        self.entries.insert(id, entry);
        if self.entries.len() > self.max
            && let Some((&oldest, _)) = self.entries.first()
        {
            self.remove(oldest);
        }
    }

    fn remove(&mut self, id: NodeId) {
        self.entries.shift_remove(&id);
        self.elsewhere.remove(&id);
    }

    /// Marks a node as being in another cluster. The entry stays, to reject stale rumors.
    pub(super) fn mark_elsewhere(&mut self, id: NodeId) {
        if let Some(entry) = self.entries.get_mut(&id) {
            entry.standing = entry.standing.max(Standing::left(entry.standing.life));
            self.elsewhere.insert(id);
        }
    }

    /// Removes the entry unless it belongs to a later admission.
    pub(super) fn remove_up_to(&mut self, id: NodeId, admission: Admission) {
        let ended = |entry: &KnownPeer| entry.standing.life.admission <= admission;
        if self.entries.get(&id).is_some_and(ended) {
            self.remove(id);
        }
    }

    pub(super) fn clear(&mut self) {
        self.entries.clear();
        self.elsewhere.clear();
    }
}
