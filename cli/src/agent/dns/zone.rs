//! Answers questions about the running members.
//!
//! A member has dozens of names, and an index of all would double the agent's memory. So the first query for a
//! name scans the members, and the zone then keeps that name's [`Records`]. A member's own name needs no scan.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher as _, BuildHasherDefault, RandomState};
use std::sync::Arc;

use convoke::{MemberView, Profile, View};
use convoke_core::{IdHasher, NodeId, NodeName};
use hickory_proto::op::{Query, ResponseCode};
use hickory_proto::rr::rdata::{NS, SOA, SRV};
use hickory_proto::rr::{Name, RData, Record, RecordType};

use super::message::Answer;
use super::names::{self, BRANCHES, Data, Key};
use super::records::{Records, Rules, Set};
use super::selection::Selection;
use crate::config::dns::Dns;

/// Maximum number of names whose records are kept. When there is no room for another, all are discarded.
pub(super) const NAMES_MAX: usize = 256;

pub(super) struct Zone {
    rules: Rules,
    /// The local member, as the zone's name server.
    server: Name,
    ttl: u32,
    members: HashMap<NodeId, Arc<Profile>, BuildHasherDefault<IdHasher>>,
    /// The names that were asked for.
    kept: BTreeMap<Key, Records>,
    has_warned_of_no_zone: bool,
    queries: u64,
}

impl Zone {
    pub(super) fn new(settings: &Dns, local: &NodeName) -> Self {
        let domain = Name::from_labels(settings.domain.0.split('.').map(str::as_bytes));
        let domain = domain.expect("the domain was checked when it was parsed");
        Self {
            server: names::host(local, &domain),
            rules: Rules {
                domain,
                local_zone: None,
                hasher: RandomState::new(),
            },
            ttl: u32::try_from(settings.ttl.as_secs()).unwrap_or(0),
            members: HashMap::default(),
            kept: BTreeMap::new(),
            has_warned_of_no_zone: false,
            queries: 0,
        }
    }

    /// Follows the changes since `earlier`, the view of the last call.
    pub(super) fn follow(&mut self, view: &View, earlier: Option<&View>) {
        let changes = view.changed_since(earlier);
        // After many changes, updating every name would hold up this query for longer than a scan.
        if changes.len() * self.kept.len() > self.members.len() {
            self.kept.clear();
        }
        // Walking the members costs a quarter as much for each as looking them up.
        if changes.len() > view.size() / 4 && self.kept.is_empty() {
            let running = view.unordered_members().filter(|it| it.state.is_running());
            self.members.clear();
            (self.members).extend(running.map(|it| (it.name.id(), it.profile().clone())));
        } else {
            for (id, member) in changes {
                self.replace(id, member.map(MemberView::profile));
            }
        }
        self.set_local_zone(view.local_zone());
    }

    /// Follows the change of one member. `now` is `None` unless it runs.
    fn replace(&mut self, id: NodeId, now: Option<&Arc<Profile>>) {
        let known = match now {
            Some(member) => self.members.insert(id, member.clone()),
            None => self.members.remove(&id),
        };
        if self.kept.is_empty() || known.as_ref() == now {
            return;
        }
        self.kept.retain(|_, records| {
            known.iter().for_each(|it| records.remove(it, &self.rules));
            now.iter().for_each(|it| records.insert(it, &self.rules));
            !records.needs_scan()
        });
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

    pub(super) fn set_local_zone(&mut self, zone: Option<&str>) {
        if self.rules.local_zone.as_deref() != zone {
            self.rules.local_zone = zone.map(String::from);
            self.kept.clear();
        }
    }

    /// The key of a name, or `None` if the name is outside the zone.
    pub(super) fn key(&self, name: &Name) -> Option<Key> {
        names::key(name, &self.rules.domain)
    }

    /// The key of a member's own DNS name.
    pub(super) fn key_of(&self, member: &NodeName) -> Option<Key> {
        self.key(&names::host(member, &self.rules.domain))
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
        let own = self.own_records(key);
        if own.is_none() {
            self.keep(key);
        }
        let records = own.as_ref().or_else(|| self.kept.get(key));
        if let Some(set) = records.and_then(|it| it.of_type(wanted)) {
            self.add(set, name, &mut answer);
        }
        if answer.records.is_empty() {
            answer.authority = Some(self.record(&self.rules.domain, self.soa()));
            let plain = key.without_preference().unwrap_or_else(|| key.clone());
            let is_branch = |branch| plain.covers(&Key::new([branch].into_iter()));
            if !records.is_some_and(Records::exists) && !BRANCHES.iter().any(is_branch) {
                answer.code = ResponseCode::NXDomain;
            }
        }
        answer
    }

    /// The records of a member's own name. `None` for any other name.
    fn own_records(&self, key: &Key) -> Option<Records> {
        let ids = key.hosts();
        let mut members = ids.iter().filter_map(|id| self.members.get(id)).peekable();
        members.peek()?;
        let members = members.map(|it| &**it);
        let records = Records::scan(Selection::parse(key)?, false, members, &self.rules);
        records
            .of_type(RecordType::ANY)
            .is_some()
            .then_some(records)
    }

    /// Scans the members for a name that selects some, unless its records are kept.
    fn keep(&mut self, key: &Key) {
        if self.kept.contains_key(key) {
            return;
        }
        let plain = key.without_preference();
        if plain.is_some() && self.rules.local_zone.is_none() && !self.has_warned_of_no_zone {
            self.has_warned_of_no_zone = true;
            tracing::warn!(
                "a DNS query prefers the local zone, but this node has none, so answers cover all \
                 zones: add zone=NAME to node.tags"
            );
        }
        let Some(selection) = Selection::parse(plain.as_ref().unwrap_or(key)) else {
            return;
        };
        if self.kept.len() >= NAMES_MAX {
            self.kept.clear();
        }
        let members = self.members.values().map(|it| &**it);
        let records = Records::scan(selection, plain.is_some(), members, &self.rules);
        self.kept.insert(key.clone(), records);
    }

    fn add(&self, set: &Set, name: &Name, answer: &mut Answer) {
        answer.is_limited = set.is_limited();
        let mut hosts = Vec::new();
        for data in set.first() {
            let data = match data {
                Data::Address(ip) => RData::from(*ip),
                Data::Service(port, member, ip) => {
                    let host = names::host(member, &self.rules.domain);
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
            let first = self.rules.hasher.hash_one(self.queries) as usize % answer.records.len();
            answer.records.rotate_left(first);
        }
    }

    /// The SOA record. There are no secondary servers, so only its last field matters: the TTL of
    /// negative answers.
    fn soa(&self) -> RData {
        let (server, mailbox) = (
            self.server.clone(),
            self.rules.domain.prepend_label("hostmaster"),
        );
        let mailbox = mailbox.expect("the configuration limits the length of the domain");
        RData::SOA(SOA::new(server, mailbox, 1, 3600, 600, 86_400, self.ttl))
    }

    fn record(&self, name: &Name, data: RData) -> Record {
        Record::from_rdata(name.clone(), self.ttl, data)
    }
}
