//! The records of one name: found by a scan of the members, and then kept up to date.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;

use convoke::Profile;
use convoke::services::ZONE_TAG;
use hickory_proto::rr::{Name, RecordType};

use super::names::Data;
use super::selection::Selection;

/// Maximum number of records in one answer. Only the first records of a larger set are sent.
pub(super) const RECORDS_MAX: usize = 128;
/// Of a larger set, this many are kept, so that some can go before another scan is needed.
const KEPT_MAX: usize = RECORDS_MAX + RECORDS_MAX / 2;
/// The types of a member's records, in the order that a query for ANY tries them.
const TYPES: [RecordType; 3] = [RecordType::A, RecordType::AAAA, RecordType::SRV];

/// What decides the records of all names.
pub(super) struct Rules {
    pub(super) domain: Name,
    /// The value of the local member's tag `zone`.
    pub(super) local_zone: Option<String>,
    /// Sorts the records, randomly for each process. An agent thus keeps answering with the same subset of a large
    /// set, which a load balancer needs, and different agents answer with different subsets.
    pub(super) hasher: RandomState,
}

pub(super) struct Records {
    selection: Selection,
    prefers_local_zone: bool,
    /// The number of members that match the name, or one below it.
    members: usize,
    /// For each of [`TYPES`], the records of the preferred members, and those of the others.
    sets: [[Set; 2]; 3],
}

/// The first records of one name and type.
#[derive(Default)]
pub(super) struct Set {
    /// By hash, each with the number of times that members have it.
    records: BTreeMap<(u64, Data), usize>,
    /// Records with this hash or a higher one are left out.
    limit: Option<u64>,
}

impl Records {
    pub(super) fn scan<'a>(
        selection: Selection,
        prefers_local_zone: bool,
        members: impl Iterator<Item = &'a Profile>,
        rules: &Rules,
    ) -> Self {
        let mut records = Self {
            selection,
            prefers_local_zone,
            members: 0,
            sets: Default::default(),
        };
        members.for_each(|member| records.insert(member, rules));
        records
    }

    pub(super) fn insert(&mut self, member: &Profile, rules: &Rules) {
        self.members += usize::from(self.apply(member, rules, Set::insert));
    }

    pub(super) fn remove(&mut self, member: &Profile, rules: &Rules) {
        self.members -= usize::from(self.apply(member, rules, Set::remove));
    }

    /// Applies `change` to each of the member's records. Returns whether the member matches.
    fn apply(
        &mut self,
        member: &Profile,
        rules: &Rules,
        change: fn(&mut Set, (u64, Data)),
    ) -> bool {
        let Some(records) = self.selection.records(member, &rules.domain) else {
            return false;
        };
        let zone = (rules.local_zone.as_deref()).filter(|_| self.prefers_local_zone);
        let is_preferred = zone.is_some() && member.tags.get(ZONE_TAG) == zone;
        for data in records {
            let set = &mut self.sets[type_index(&data)][usize::from(!is_preferred)];
            change(set, (rules.hasher.hash_one(&data), data));
        }
        true
    }

    /// A name without records of its own still exists if there are names below it (RFC 8020).
    pub(super) fn exists(&self) -> bool {
        self.members > 0
    }

    /// Whether so many records have gone that some of those left out are needed.
    pub(super) fn needs_scan(&self) -> bool {
        let is_short = |set: &Set| set.limit.is_some() && !set.is_limited();
        self.sets.iter().flatten().any(is_short)
    }

    /// The set that answers a query. One is enough for ANY (RFC 8482). If the preferred members have no record
    /// of a type, those of the others are used, so a preference never empties an answer.
    pub(super) fn of_type(&self, wanted: RecordType) -> Option<&Set> {
        let sets = TYPES.iter().zip(&self.sets);
        let sets = sets.filter(|(kind, _)| [**kind, RecordType::ANY].contains(&wanted));
        sets.flat_map(|(_, sets)| sets)
            .find(|set| !set.records.is_empty())
    }
}

impl Set {
    /// The records of an answer.
    pub(super) fn first(&self) -> impl Iterator<Item = &Data> {
        self.records.keys().take(RECORDS_MAX).map(|(_, data)| data)
    }

    /// Whether there are more records than an answer holds.
    pub(super) fn is_limited(&self) -> bool {
        self.records.len() > RECORDS_MAX
    }

    fn insert(&mut self, record: (u64, Data)) {
        if self.limit.is_none_or(|limit| record.0 < limit) {
            *self.records.entry(record).or_default() += 1;
        }
        if self.records.len() > KEPT_MAX {
            self.limit = self.records.pop_last().map(|((hash, _), _)| hash);
        }
    }

    fn remove(&mut self, record: (u64, Data)) {
        if let Entry::Occupied(mut times) = self.records.entry(record) {
            *times.get_mut() -= 1;
            if *times.get() == 0 {
                times.remove();
            }
        }
    }
}

/// The index of the record's type in [`TYPES`].
fn type_index(data: &Data) -> usize {
    match data {
        Data::Address(IpAddr::V4(_)) => 0,
        Data::Address(IpAddr::V6(_)) => 1,
        Data::Service(..) => 2,
    }
}
