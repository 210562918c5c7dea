//! Dissemination: piggybacked broadcasts, gossip rounds and full state exchanges.
//!
//! Piggybacking is from SWIM §4.1. memberlist adds dedicated gossip for speed, and full state
//! exchanges (push/pull) to repair what gossip missed.

use std::sync::Arc;

use crate::context::output::{Class, Target};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::Contact;

use super::Baseline;
use super::members::State;
use super::message::{COMPOUND_BYTES, COMPOUND_PART_BYTES, Claim, List, Message, Record};
use super::probing::next_tick;
use super::timers::Timer;

impl Baseline {
    /// Queues a broadcast about a member.
    pub(super) fn broadcast(&mut self, now: Instant, about: NodeId, message: Message) {
        self.broadcasts.push(about, message);
        self.schedule_gossip(now);
    }

    /// Schedules the next gossip round. Idle rounds are skipped, but the others keep their phase.
    fn schedule_gossip(&mut self, now: Instant) {
        if !self.timers.is_set(Timer::Gossip) {
            let next = next_tick(self.gossip_phase, self.config.gossip_interval, now);
            self.timers.set(Timer::Gossip, next);
        }
    }

    pub(super) fn on_gossip_due(&mut self, now: Instant) {
        if self.broadcasts.len() == 0 {
            return;
        }
        self.schedule_gossip(now);
        let nodes = self.block_gossip_loop(self.config.gossip_nodes);
        self.gossip(now, nodes);
    }

    /// Sends queued broadcasts to `nodes` random members.
    pub(super) fn gossip(&mut self, now: Instant, nodes: usize) {
        let me = self.own_slot();
        let dead_before = now.before(self.config.gossip_to_dead);
        let hears = |slot, entry: super::members::Entry| {
            slot != me
                && match entry.state {
                    State::Alive | State::Suspect => true,
                    State::Dead => !entry.is_older_than(dead_before),
                    State::Left | State::Unknown => false,
                }
        };
        for slot in self.members.pick(nodes, &mut self.rng, hears) {
            let room = self.config.datagram_bytes_max - COMPOUND_BYTES;
            let messages = self.take_broadcasts(room);
            if messages.is_empty() {
                return;
            }
            let to = Target::Node(self.contact(slot));
            self.send(to, Class::Datagram, messages);
        }
    }

    /// Sends a message, and piggybacks as many broadcasts as fit.
    pub(super) fn send_with_broadcasts(&mut self, to: Contact, message: Message) {
        let used = COMPOUND_BYTES + COMPOUND_PART_BYTES + message.bytes();
        let room = self.config.datagram_bytes_max.saturating_sub(used);
        let mut messages = vec![message];
        messages.extend(self.take_broadcasts(room));
        self.send(Target::Node(to), Class::Datagram, messages);
    }

    fn take_broadcasts(&mut self, room: usize) -> Vec<Message> {
        if self.broadcasts.len() == 0 {
            return Vec::new();
        }
        let transmits_max = self.config.transmits_max(self.members.len());
        self.broadcasts.take(transmits_max, room)
    }

    pub(super) fn schedule_push_pull(&mut self, now: Instant) {
        let pause = self.config.push_pull_pause(self.members.len());
        self.timers.set(Timer::PushPull, now + pause);
    }

    /// Starts a full state exchange with a random alive member.
    pub(super) fn on_push_pull_due(&mut self, now: Instant) {
        self.schedule_push_pull(now);
        let me = self.own_slot();
        let lives = |slot, entry: super::members::Entry| slot != me && entry.state == State::Alive;
        let picked = self.members.pick(1, &mut self.rng, lives);
        for slot in picked {
            self.push(Target::Node(self.contact(slot)), false);
        }
    }

    /// Sends the full member list.
    pub(super) fn push(&mut self, to: Target, answer: bool) {
        let record = |(slot, entry): (_, super::members::Entry)| {
            let profile = self.members.profile(slot).clone();
            Record {
                id: profile.id(),
                profile,
                incarnation: entry.incarnation,
                state: entry.state,
            }
        };
        let records = self.members.iter().map(record).collect();
        let list = Arc::new(List::new(records));
        self.send(
            to,
            Class::Reliable,
            vec![Message::PushPull { list, answer }],
        );
    }

    /// Merges a peer's member list, and replies unless that list is itself a reply.
    pub(super) fn on_push_pull(&mut self, now: Instant, from: &Contact, list: &List, answer: bool) {
        if !answer {
            self.push(Target::Node(from.clone()), true);
        }
        for record in &list.records {
            self.merge(now, record);
        }
        if answer {
            self.on_joined(from);
        }
    }

    /// Applies a record like the equivalent message, except that a dead member is only suspected,
    /// so that it can refute.
    fn merge(&mut self, now: Instant, record: &Record) {
        let claim = |by| Claim {
            node: record.profile.name.clone(),
            incarnation: record.incarnation,
            by,
        };
        match record.state {
            State::Alive => self.on_alive(now, record.id, &record.profile, record.incarnation),
            State::Left => self.on_dead(now, &claim(record.profile.name.clone())),
            State::Suspect | State::Dead => {
                self.on_suspect(now, &claim(self.contact.name.clone()));
            }
            State::Unknown => {}
        }
    }
}
