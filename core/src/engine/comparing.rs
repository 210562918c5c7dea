//! Comparing: what one node holds and another one does not.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Engine;
use super::joining::Phase;
use crate::case::What;
use crate::codec::message_bytes;
use crate::member::{Fingerprint, Member, State};
use crate::message::{Compare, Contact, Failed, Message, Rumor, Summaries};
use crate::name::NodeId;
use crate::output::Class;
use crate::reconcile;
use crate::time::Instant;
use crate::timers::Timer;

/// A packet of records is closed when it has this many bytes.
const RECORDS_BYTES: usize = 256 << 10;
/// Who lists so few knows itself and the other one.
const KNOWS_NOBODY: usize = 2;
/// How long a comparison waits for news that were not sent yet.
const FRESH_PATIENCE: Duration = Duration::from_millis(50);

impl Engine {
    /// A present member showed what it holds.
    pub(super) fn on_fingerprint(&mut self, now: Instant, peer: NodeId, theirs: Fingerprint) {
        let ours = self.fingerprint();
        self.gossip.on_fingerprint(peer, theirs, ours);
        if theirs == ours {
            self.newcomer.agree();
        }
        let at =
            self.divergence
                .on_fingerprint(peer, theirs, ours, &self.config, now, &mut self.rng);
        self.set_compare(now, at);
        self.on_joined_seen(peer);
    }

    pub(super) fn set_compare(&mut self, now: Instant, at: Option<Instant>) {
        if let Some(at) = at {
            self.timers
                .set(Timer::Compare, at + self.gossip.unrest(now));
        }
    }

    pub(super) fn on_compare_turn(&mut self, now: Instant) {
        if self.gossip.has_fresh() {
            self.timers.set(Timer::Compare, now + FRESH_PATIENCE);
        } else if let Some(peer) = self.divergence.begin(now) {
            self.compare_with(now, peer);
        }
    }

    /// Begins a comparison.
    pub(super) fn compare_with(&mut self, now: Instant, peer: NodeId) {
        self.stats.reconciliations += 1;
        let ranges = reconcile::opening(&self.roster.compared(now));
        let compare = Compare {
            cluster: self.cluster,
            ranges,
        };
        self.send(peer, Class::Reliable, vec![Message::Compare(compare)]);
    }

    pub(super) fn on_compare(&mut self, now: Instant, from: &Contact, compare: &Compare) {
        if compare.cluster != self.cluster {
            self.stats.foreign_packets += 1;
            return;
        }
        self.newcomer.hear(from.id(), now);
        let answer = reconcile::answer_compare(&self.roster.compared(now), compare);
        let mut messages = Vec::new();
        if !answer.compare.is_empty() {
            messages.push(Message::Compare(Compare {
                cluster: self.cluster,
                ranges: answer.compare,
            }));
        }
        if !answer.ranges.is_empty() {
            let summaries = Summaries {
                cluster: self.cluster,
                ranges: answer.ranges,
                items: answer.items,
            };
            messages.push(Message::Summaries(summaries));
        }
        if !messages.is_empty() {
            self.transmit(from.clone(), Class::Reliable, messages);
        }
    }

    pub(super) fn on_summaries(&mut self, now: Instant, from: &Contact, summaries: &Summaries) {
        if summaries.cluster != self.cluster {
            self.stats.foreign_packets += 1;
            return;
        }
        let mut answer = reconcile::answer_summaries(&self.roster.compared(now), summaries);
        let unshown = self.take_unshown(now, &mut answer.want, summaries);
        self.send_packets_of(from, unshown);
        if !answer.want.is_empty() {
            self.transmit(
                from.clone(),
                Class::Reliable,
                vec![Message::Want(answer.want)],
            );
        }
        if summaries.items.len() <= KNOWS_NOBODY {
            self.ration(now, &mut answer.send);
        }
        self.send_records(now, from, &answer.send);
    }

    /// Takes out of what is wanted whom the peer holds alive, or not yet dead, and this node has
    /// forgotten since: the peer slept meanwhile, and nobody else would tell it.
    fn take_unshown(&self, now: Instant, want: &mut Vec<NodeId>, theirs: &Summaries) -> Vec<Rumor> {
        let theirs: BTreeMap<_, _> = theirs.items.iter().copied().collect();
        let mut unshown = Vec::new();
        want.retain(|&id| {
            let held = theirs.get(&id);
            let later = held.and_then(|&standing| self.roster.unshown(id, standing, now));
            let kept = later.is_none();
            unshown.extend(later);
            kept
        });
        unshown
    }

    pub(super) fn on_want(&mut self, now: Instant, from: &Contact, ids: &[NodeId]) {
        self.send_records(now, from, ids);
    }

    fn send_records(&mut self, now: Instant, to: &Contact, ids: &[NodeId]) {
        let records = ids.iter().filter_map(|&id| self.roster.rumor(id, now));
        let records: Vec<_> = records.collect();
        self.send_packets_of(to, records);
    }

    /// Sends records in packets that keep well below the largest.
    fn send_packets_of(&mut self, to: &Contact, records: Vec<Rumor>) {
        self.stats.records_sent += records.len() as u64;
        let (mut packet, mut bytes) = (Vec::new(), 0);
        for record in records {
            bytes += message_bytes(&Message::Rumor(record.clone()));
            packet.push(record);
            if bytes >= RECORDS_BYTES {
                let full = std::mem::take(&mut packet);
                self.transmit(to.clone(), Class::Reliable, vec![Message::Records(full)]);
                bytes = 0;
            }
        }
        if !packet.is_empty() {
            self.transmit(to.clone(), Class::Reliable, vec![Message::Records(packet)]);
        }
    }

    /// What a comparison brought. That somebody present is held as failed elsewhere is believed
    /// only of those whom this node accuses itself; the others are asked.
    pub(super) fn on_records(&mut self, now: Instant, from: &Contact, records: &[Rumor]) {
        self.newcomer.hear(from.id(), now);
        let forward = !matches!(self.phase, Phase::CatchingUp(_));
        let cluster = self.cluster;
        for record in records {
            if record.id() == self.me {
                self.on_rumor_about_me(now, from, record);
                if self.cluster != cluster {
                    // Its stay here is over: the others of these are no members of where it goes.
                    return;
                }
            } else {
                self.on_record(now, from, record, forward);
            }
        }
        self.challenge_next(now);
    }

    /// Somebody's whole fact about another member. Where that one is present here and failed there,
    /// it is this node's own verdict, or a question, and travels as such.
    pub(super) fn on_record(
        &mut self,
        now: Instant,
        from: &Contact,
        record: &Rumor,
        forward: bool,
    ) {
        let (id, standing) = (record.id(), record.standing());
        let newer = |member: &Member| member.is_present() && standing > member.standing;
        let in_doubt = standing.state == State::Failed && self.roster.member(id).is_some_and(newer);
        if !in_doubt {
            self.accept(now, record, Some(from.id()), forward);
            return;
        }
        let verdict = Failed {
            id,
            life: standing.life,
            by: from.id(),
            accusers: self.config.verdict_quorum,
            doubtful: self.is_doubtful(now),
            refused: says_refused(record),
            heard: false,
        };
        if self.awaits_objection(id, standing.life) {
            self.gossip.on_heard_again(record, Some(from.id()));
        } else if self.accuses(id) {
            let accusers = self.suspicions[&id].accusers().len();
            let believed = What::Believed {
                by: None,
                via: Some(from.name.clone()),
                accusers: 0,
                refused: says_refused(record),
            };
            self.note(now, id, standing.life, believed);
            let mine = Failed {
                by: self.me,
                accusers: u8::try_from(accusers).unwrap_or(u8::MAX),
                ..verdict
            };
            self.accept(now, &Rumor::Failed(mine), Some(from.id()), forward);
        } else if self.gossip.is_crowded(now) && !self.may_be_apart(now, from.id()) {
            // One of many that die, whose verdict was missed: to ask each of the dead would cost a dial in vain.
            self.wait_for_objection(now, from.id(), &verdict);
        } else {
            self.challenge(id, standing.life, verdict.refused);
        }
    }
}

/// Whether a fact about an absent member says that its host refused.
pub(super) fn says_refused(record: &Rumor) -> bool {
    matches!(record, Rumor::Absent { refused: true, .. })
}
