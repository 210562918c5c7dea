//! An index of the running members' records, so that a query does not scan the member list.
//!
//! A [`Selection`] does need a scan, whose result is kept until one of its members changes.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::sync::Arc;

use convoke::services::ZONE_TAG;
use convoke::{MemberView, Profile, View};
use convoke_core::{NodeId, NodeName};
use hickory_proto::op::{Query, ResponseCode};
use hickory_proto::rr::rdata::{NS, SOA, SRV};
use hickory_proto::rr::{Name, RData, Record, RecordType};

use super::message::Answer;
use super::names::{self, BRANCHES, Data, Key};
use super::selection::Selection;
use crate::config::dns::Dns;

/// Maximum number of records in one answer. Only the first records of a larger set are sent.
pub(super) const RECORDS_MAX: usize = 128;
/// Maximum number of cached scan results. When there is no room for another, all are discarded.
pub(super) const SELECTIONS_MAX: usize = 256;
/// The types of a member's records, in the order that a query for ANY tries them.
const TYPES: [RecordType; 3] = [RecordType::A, RecordType::AAAA, RecordType::SRV];

/// The records of one name and type, each with a reference count.
///
/// They are sorted by a hash that is random for each process. An agent thus keeps answering with
/// the same subset of a large set, which a load balancer needs, and different agents answer with
/// different subsets.
type Set = BTreeMap<(u64, Data), usize>;

pub(super) struct Zone {
    domain: Name,
    /// The local member, as the zone's name server.
    server: Name,
    ttl: u32,
    members: HashMap<NodeId, Arc<Profile>>,
    /// For each name, one set for each of [`TYPES`]. A name is removed when all its sets are empty.
    sets: BTreeMap<Key, [Set; 3]>,
    /// The value of the local member's tag `zone`.
    local_zone: Option<String>,
    /// The sets of the selections that were asked for; `None` if the name does not exist.
    selections: BTreeMap<Key, Option<[Set; 3]>>,
    has_warned_of_no_zone: bool,
    hasher: RandomState,
    queries: u64,
}

impl Zone {
    pub(super) fn new(settings: &Dns, local: &NodeName) -> Self {
        let domain = Name::from_labels(settings.domain.0.split('.').map(str::as_bytes));
        let domain = domain.expect("the domain was checked when it was parsed");
        Self {
            server: names::host(local, &domain),
            domain,
            ttl: u32::try_from(settings.ttl.as_secs()).unwrap_or(0),
            members: HashMap::new(),
            sets: BTreeMap::new(),
            local_zone: None,
            selections: BTreeMap::new(),
            has_warned_of_no_zone: false,
            hasher: RandomState::new(),
            queries: 0,
        }
    }

    /// Follows the changes since `earlier`, the view of the last call.
    pub(super) fn follow(&mut self, view: &View, earlier: Option<&View>) {
        for (id, member) in view.changed_since(earlier) {
            self.replace(id, member.map(MemberView::profile));
        }
        self.set_local_zone(view.local_zone());
    }

    /// Follows the change of one member. `now` is `None` unless it runs.
    pub(super) fn replace(&mut self, id: NodeId, now: Option<&Arc<Profile>>) {
        let known = match now {
            Some(member) => self.members.insert(id, member.clone()),
            None => self.members.remove(&id),
        };
        if known.as_ref() != now {
            known.iter().for_each(|known| self.remove(known));
            now.iter().for_each(|member| self.insert(member));
        }
    }

    /// Replaces all members.
    #[cfg(test)]
    pub(super) fn update<'a>(&mut self, running: impl Iterator<Item = &'a Arc<Profile>>) {
        let mut members: HashMap<_, _> = self.members.keys().map(|&id| (id, None)).collect();
        members.extend(running.map(|it| (it.id(), Some(it))));
        for (id, member) in members {
            self.replace(id, member);
        }
    }

    /// Discards the scans that select this member.
    fn outdate_selections(&mut self, member: &Profile) {
        self.selections.retain(|key, _| {
            let plain = key.without_preference();
            let selection = Selection::parse(plain.as_ref().unwrap_or(key));
            selection.is_some_and(|it| it.records(member).is_none())
        });
    }

    pub(super) fn set_local_zone(&mut self, zone: Option<&str>) {
        if self.local_zone.as_deref() != zone {
            self.local_zone = zone.map(String::from);
            self.selections.clear();
        }
    }

    fn insert(&mut self, member: &Profile) {
        self.outdate_selections(member);
        for (key, data) in names::records(member, &self.domain) {
            let set = &mut self.sets.entry(key).or_default()[type_index(&data)];
            *set.entry((self.hasher.hash_one(&data), data)).or_default() += 1;
        }
    }

    fn remove(&mut self, member: &Profile) {
        self.outdate_selections(member);
        for (key, data) in names::records(member, &self.domain) {
            let sets = self.sets.get_mut(&key).expect("it was inserted");
            let set = &mut sets[type_index(&data)];
            if let Entry::Occupied(mut sources) = set.entry((self.hasher.hash_one(&data), data)) {
                *sources.get_mut() -= 1;
                if *sources.get() == 0 {
                    sources.remove();
                }
            }
            if sets.iter().all(Set::is_empty) {
                self.sets.remove(&key);
            }
        }
    }

    /// The key of a name, or `None` if the name is outside the zone.
    pub(super) fn key(&self, name: &Name) -> Option<Key> {
        names::key(name, &self.domain)
    }

    /// The key of a member's own DNS name.
    pub(super) fn key_of(&self, member: &NodeName) -> Option<Key> {
        self.key(&names::host(member, &self.domain))
    }

    pub(super) fn answer(&mut self, question: &Query) -> Answer {
        match self.key(question.name()) {
            Some(key) => self.answer_from(&key, question),
            None => Answer::empty(ResponseCode::Refused),
        }
    }

    /// Answers with the records of `key`. They carry the name from the question, with its letter case.
    pub(super) fn answer_from(&mut self, key: &Key, question: &Query) -> Answer {
        let (name, wanted) = (question.name(), question.query_type());
        let mut answer = Answer::empty(ResponseCode::NoError);
        if *key == Key::default() {
            let data = match wanted {
                RecordType::SOA | RecordType::ANY => Some(self.soa()),
                RecordType::NS => Some(RData::NS(NS(self.server.clone()))),
                _ => None,
            };
            answer.records.extend(data.map(|it| self.record(name, it)));
        }
        self.queries += 1;
        let plain = key.without_preference();
        let indexed = plain.as_ref().unwrap_or(key);
        let sets = match self.select(key, plain.as_ref()) {
            true => self.selections[key].as_ref(),
            false => self.sets.get(indexed),
        };
        let exists = sets.is_some() || self.exists(indexed);
        // One set is enough for ANY (RFC 8482).
        let sets = TYPES.iter().zip(sets.into_iter().flatten());
        let mut sets = sets.filter(|(kind, _)| [**kind, RecordType::ANY].contains(&wanted));
        if let Some((_, set)) = sets.find(|(_, set)| !set.is_empty()) {
            self.add(set, name, &mut answer);
        }
        if answer.records.is_empty() {
            answer.authority = Some(self.record(&self.domain, self.soa()));
            if !exists {
                answer.code = ResponseCode::NXDomain;
            }
        }
        answer
    }

    /// Returns whether the name needs a scan, because the index cannot answer for it. If so,
    /// ensures that `selections` holds the scan's result for `key`. `plain` is the name without
    /// `prefer-local-zone`, if it has that label.
    fn select(&mut self, key: &Key, plain: Option<&Key>) -> bool {
        if self.selections.contains_key(key) {
            return true;
        }
        let zone = plain.and(self.local_zone.as_ref());
        if plain.is_some() && zone.is_none() && !self.has_warned_of_no_zone {
            self.has_warned_of_no_zone = true;
            tracing::warn!(
                "a DNS query prefers the local zone, but this node has none, so answers cover all \
                 zones: add zone=NAME to node.tags"
            );
        }
        let selection = Selection::parse(plain.unwrap_or(key));
        let Some(selection) = selection.filter(|it| zone.is_some() || !it.is_indexed()) else {
            return false;
        };
        let sets = self.scan(&selection, zone);
        if self.selections.len() >= SELECTIONS_MAX {
            self.selections.clear();
        }
        self.selections.insert(key.clone(), sets);
        true
    }

    /// Collects the selected members' records, preferring those in `zone`. If `zone` has no records
    /// of a type, those of the other zones are used, so a preference never empties an answer.
    fn scan(&self, selection: &Selection<'_>, zone: Option<&String>) -> Option<[Set; 3]> {
        let (mut local, mut others): ([Set; 3], [Set; 3]) = Default::default();
        let mut exists = false;
        for member in self.members.values() {
            let Some(records) = selection.records(member) else {
                continue;
            };
            exists = true;
            let is_local = zone.is_some() && member.tags.get(ZONE_TAG) == zone;
            let sets = if is_local { &mut local } else { &mut others };
            for data in records {
                let set = &mut sets[type_index(&data)];
                set.insert((self.hasher.hash_one(&data), data), 1);
                // Keep one record more than an answer holds, so that `add` can tell that the answer
                // is limited.
                if set.len() > RECORDS_MAX + 1 {
                    set.pop_last();
                }
            }
        }
        for (local, others) in local.iter_mut().zip(others) {
            if local.is_empty() {
                *local = others;
            }
        }
        exists.then_some(local)
    }

    fn add(&self, set: &Set, name: &Name, answer: &mut Answer) {
        answer.is_limited = set.len() > RECORDS_MAX;
        let mut hosts = Vec::new();
        for (_, data) in set.keys().take(RECORDS_MAX) {
            let data = match data {
                Data::Address(ip) => RData::from(*ip),
                Data::Service(port, member, ip) => {
                    let host = names::host(member, &self.domain);
                    // A member may have several ports.
                    if !hosts.contains(&member.id()) {
                        hosts.push(member.id());
                        answer.additionals.push(self.record(&host, (*ip).into()));
                    }
                    // The weight is 1, because HAProxy sends no traffic to a target with weight 0.
                    RData::SRV(SRV::new(1, 1, *port, host))
                }
            };
            answer.records.push(self.record(name, data));
        }
        // Rotate addresses, because most clients take the first one. SRV records are not rotated,
        // because clients choose among them by themselves.
        if answer.additionals.is_empty() {
            let first = self.hasher.hash_one(self.queries) as usize % answer.records.len();
            answer.records.rotate_left(first);
        }
    }

    /// A name without records of its own still exists if there are names below it (RFC 8020).
    fn exists(&self, key: &Key) -> bool {
        let next = self.sets.range(key..).next();
        next.is_some_and(|(next, _)| key.covers(next))
            || (BRANCHES.iter()).any(|branch| key.covers(&Key::new([branch].into_iter())))
    }

    /// The SOA record. There are no secondary servers, so only its last field matters: the TTL of
    /// negative answers.
    fn soa(&self) -> RData {
        let (server, mailbox) = (self.server.clone(), self.domain.prepend_label("hostmaster"));
        let mailbox = mailbox.expect("the configuration limits the length of the domain");
        RData::SOA(SOA::new(server, mailbox, 1, 3600, 600, 86_400, self.ttl))
    }

    fn record(&self, name: &Name, data: RData) -> Record {
        Record::from_rdata(name.clone(), self.ttl, data)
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
