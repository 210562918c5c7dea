//! The members that are not running but may come back. A secret rotation would lock them out.
//!
//! Autoclean drops them from the member list, so each node keeps a record of its own. Records merge
//! by union. An entry ends only when the member runs again or a tombstone covers its admission.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::SystemTime;

use convoke_core::{Admission, Incarnation, Life, NodeId, NodeName, Redial};
use serde::{Deserialize, Serialize};

/// Maximum number of reaped members in a node's record.
pub(crate) const RECORDED_MAX: usize = 4096;

/// A member that autoclean has reaped, from [`Node::reaped_members`](crate::Node::reaped_members).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReapedMember {
    /// The member's name.
    pub name: NodeName,
    /// Its last gossip address.
    pub address: SocketAddr,
    /// Its last incarnation.
    pub incarnation: Incarnation,
    /// When it was reaped, to the second.
    pub at: SystemTime,
    /// How often this node still dials it.
    pub redial: Redial,
}

/// A member that is not running. Stored and sent by RPC.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Absentee {
    pub(crate) name: NodeName,
    pub(crate) admission: Admission,
    /// The last time that the member is known to have been in any node's member list, in seconds
    /// since 1970.
    pub(crate) listed: u64,
}

impl Absentee {
    /// A member that is known to have been listed when its process started.
    pub(crate) fn of(name: NodeName, life: Life) -> Self {
        Self {
            name,
            admission: life.admission,
            // An incarnation begins as the start time in milliseconds.
            listed: life.incarnation.0 / 1000,
        }
    }
}

/// A set of absent members, in id order. Stored and sent by RPC.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Absentees {
    #[serde(with = "list")]
    members: BTreeMap<NodeId, Absentee>,
    /// Set if a full record dropped members. The value is the fingerprint of the secret that those
    /// members may hold, and has no meaning once that secret is retired.
    pub(crate) overflow: Option<String>,
}

impl Absentees {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Absentee> {
        self.members.values()
    }

    pub(crate) fn len(&self) -> usize {
        self.members.len()
    }

    /// The names, sorted.
    pub(crate) fn names(&self) -> Vec<NodeName> {
        let mut names: Vec<_> = self.iter().map(|it| it.name.clone()).collect();
        names.sort();
        names
    }

    pub(crate) fn get(&self, id: NodeId) -> Option<&Absentee> {
        self.members.get(&id)
    }

    pub(crate) fn insert(&mut self, new: Absentee) {
        let (admission, listed) = (new.admission, new.listed);
        let entry = self.members.entry(new.name.id()).or_insert(new);
        entry.admission = entry.admission.max(admission);
        entry.listed = entry.listed.max(listed);
    }

    pub(crate) fn merge(&mut self, other: Self) {
        other.members.into_values().for_each(|it| self.insert(it));
        self.overflow = other.overflow.or(self.overflow.take());
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(NodeId) -> bool) {
        self.members.retain(|id, _| keep(*id));
    }

    /// Returns whether the member had an entry.
    pub(crate) fn remove(&mut self, id: NodeId) -> bool {
        self.members.remove(&id).is_some()
    }

    /// Drops the entries that these tombstones cover. Returns whether there were any.
    pub(crate) fn apply_removals(&mut self, tombstones: &[(NodeId, Admission)]) -> bool {
        let before = self.members.len();
        for &(id, removed) in tombstones {
            if self.get(id).is_some_and(|it| it.admission <= removed) {
                self.remove(id);
            }
        }
        self.members.len() < before
    }

    /// Keeps the [`RECORDED_MAX`] members that were listed last. Returns how many it dropped.
    pub(crate) fn trim(&mut self) -> usize {
        let surplus = self.members.len().saturating_sub(RECORDED_MAX);
        if surplus > 0 {
            let mut by_age: Vec<_> = self.iter().map(|it| (it.listed, it.name.id())).collect();
            by_age.sort_unstable();
            for (_, id) in &by_age[..surplus] {
                self.members.remove(id);
            }
        }
        surplus
    }

    /// A hash that is equal for sets with the same members and the same admission for each.
    pub(crate) fn digest(&self) -> u64 {
        let term = |it: &Absentee| {
            let odd = 2 * u64::from(it.admission.0) + 1;
            it.name.id().0.wrapping_mul(odd)
        };
        self.iter().map(term).fold(0, u64::wrapping_add)
    }
}

mod list {
    use std::collections::BTreeMap;

    use convoke_core::NodeId;
    use serde::{Deserialize, Deserializer, Serializer};

    use super::Absentee;

    type Members = BTreeMap<NodeId, Absentee>;

    pub(super) fn serialize<S: Serializer>(members: &Members, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(members.values())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Members, D::Error> {
        let list = Vec::<Absentee>::deserialize(from)?;
        Ok(list.into_iter().map(|it| (it.name.id(), it)).collect())
    }
}
