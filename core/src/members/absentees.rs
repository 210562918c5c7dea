//! Lists of members that are not running but may come back, as nodes store and exchange them.
//!
//! Lists merge by union. An entry ends only when the member runs again or a tombstone covers its admission.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::model::member::{Admission, Life};
use crate::model::name::{NodeId, NodeName};
use crate::model::time::Instant;

/// Maximum number of reaped members that a node records.
pub const RECORDED_MAX: usize = 4096;

/// A member that is not running.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Absentee {
    /// Its name.
    pub name: NodeName,
    /// Its last admission.
    pub admission: Admission,
    /// The last time that it is known to have been in any node's member list. Encoded in seconds since 1970.
    #[serde(serialize_with = "to_seconds", deserialize_with = "from_seconds")]
    pub listed: Instant,
}

impl Absentee {
    /// A member that is known to have been listed when its process started.
    pub(crate) fn of(name: NodeName, life: Life) -> Self {
        Self {
            name,
            admission: life.admission,
            // An incarnation begins as the start time in milliseconds.
            listed: Instant::from_unix(Duration::from_secs(life.incarnation.0 / 1000)),
        }
    }
}

/// A set of absent members, in id order. Encoded as a sequence.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Absentees(BTreeMap<NodeId, Absentee>);

impl Absentees {
    /// The members, in id order.
    pub fn iter(&self) -> impl Iterator<Item = &Absentee> {
        self.0.values()
    }

    /// The number of members.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// The names, sorted.
    pub fn names(&self) -> Vec<NodeName> {
        let mut names: Vec<_> = self.iter().map(|it| it.name.clone()).collect();
        names.sort();
        names
    }

    /// The entry of a member.
    pub fn get(&self, id: NodeId) -> Option<&Absentee> {
        self.0.get(&id)
    }

    /// Keeps the members that `keep` accepts.
    pub fn retain(&mut self, mut keep: impl FnMut(NodeId) -> bool) {
        self.0.retain(|id, _| keep(*id));
    }

    /// Adds the other list. Of two entries for one member, the later admission and time remain.
    pub fn merge(&mut self, other: Self) {
        other.0.into_values().for_each(|it| self.insert(it));
    }

    /// A hash that is equal for sets with the same members and the same admission for each.
    pub fn digest(&self) -> u64 {
        let term = |it: &Absentee| {
            let odd = 2 * u64::from(it.admission.0) + 1;
            it.name.id().0.wrapping_mul(odd)
        };
        self.iter().map(term).fold(0, u64::wrapping_add)
    }

    pub(crate) fn insert(&mut self, new: Absentee) {
        let admission = new.admission;
        let listed = new.listed;
        let entry = self.0.entry(new.name.id()).or_insert(new);
        entry.admission = entry.admission.max(admission);
        entry.listed = entry.listed.max(listed);
    }

    /// Returns whether the member had an entry.
    pub(crate) fn remove(&mut self, id: NodeId) -> bool {
        self.0.remove(&id).is_some()
    }

    /// Drops the entries that these tombstones cover. Returns whether there were any.
    pub(crate) fn apply_removals(
        &mut self,
        tombstones: impl Iterator<Item = (NodeId, Admission)>,
    ) -> bool {
        let before = self.count();
        for (id, removed) in tombstones {
            if self.get(id).is_some_and(|it| it.admission <= removed) {
                self.remove(id);
            }
        }
        self.count() < before
    }

    /// Keeps the [`RECORDED_MAX`] members that were listed last. Returns whether it dropped any.
    pub(crate) fn trim(&mut self) -> bool {
        let surplus = self.count().saturating_sub(RECORDED_MAX);
        if surplus > 0 {
            // The order is that of the encoded times, so that every node keeps the same members.
            let age = |it: &Absentee| (seconds(it.listed), it.name.id());
            let mut by_age: Vec<_> = self.iter().map(age).collect();
            by_age.sort_unstable();
            for (_, id) in &by_age[..surplus] {
                self.remove(*id);
            }
        }
        surplus > 0
    }
}

impl FromIterator<Absentee> for Absentees {
    fn from_iter<I: IntoIterator<Item = Absentee>>(members: I) -> Self {
        Self(members.into_iter().map(|it| (it.name.id(), it)).collect())
    }
}

impl Serialize for Absentees {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(self.0.values())
    }
}

impl<'de> Deserialize<'de> for Absentees {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Ok(Vec::deserialize(from)?.into_iter().collect())
    }
}

/// The whole seconds since 1970.
pub fn seconds(at: Instant) -> u64 {
    at.since(Instant::from_unix(Duration::ZERO)).as_secs()
}

fn to_seconds<S: Serializer>(at: &Instant, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_u64(seconds(*at))
}

fn from_seconds<'de, D: Deserializer<'de>>(from: D) -> Result<Instant, D::Error> {
    // A later time would saturate within a second, and so change when it is encoded again.
    let listed = u64::deserialize(from)?.min(seconds(Instant::NEVER));
    Ok(Instant::from_unix(Duration::from_secs(listed)))
}
