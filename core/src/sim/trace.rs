//! The trace: one hash of everything that the processes of a world did.
//!
//! Times, packet sizes and event kinds are always hashed. Contents are hashed unless the world
//! skips both the codec and the checks, as the largest ones do for speed.

use std::fmt::Debug;

use xxhash_rust::xxh3::xxh3_64;

use super::protocol::{Action, Protocol};
use super::voting::Payload;
use super::watch::word;
use crate::codec;
use crate::context::output::{Class, Event, Target};
use crate::model::time::Instant;

#[derive(Clone, Copy, Debug)]
pub(super) struct Trace(u64);

impl Trace {
    pub(super) fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// The hash so far, combined with the hashes of what no action shows.
    pub(super) fn finish(self, diagnostics: impl Iterator<Item = u64>) -> u64 {
        diagnostics.fold(self.0, mix)
    }

    /// Adds the kind of an event, and the member that it is about.
    pub(super) fn add_event(&mut self, now: Instant, node: usize, event: &Event) {
        let (word, about) = word(event).map_or(("", 0), |(word, name)| (word, name.id().0));
        let word = word.bytes().fold(0, |sum, byte| sum << 7 ^ u64::from(byte));
        self.add(now, &[node as u64, 1, word, about]);
    }

    pub(super) fn add_signal(&mut self, now: Instant, node: usize) {
        self.add(now, &[node as u64, 2]);
    }

    pub(super) fn add_delivery(&mut self, now: Instant, from: usize, to: usize, bytes: u64) {
        self.add(now, &[to as u64, from as u64, bytes, 3]);
    }

    /// Adds the contents of an action. Packets, also those of voting, are added by [`Self::add_packet`].
    pub(super) fn add_action<T: Debug>(&mut self, now: Instant, node: usize, action: &Action<T>) {
        let contents = match action {
            Action::Engine(_) => return,
            Action::Transmit { .. } => 0,
            Action::Changed(id) => id.0,
            Action::Wake(at) => at.map_or(0, Instant::as_micros),
            Action::PortCheck(_) | Action::Event(_) | Action::Signal(_) => hash_debug(action),
        };
        self.add(now, &[node as u64, contents]);
    }

    /// Adds the contents of a packet as it is sent, whether or not it arrives.
    pub(super) fn add_packet<P: Protocol>(
        &mut self,
        now: Instant,
        to: &Target,
        class: Class,
        packet: &Payload<P::Packet>,
    ) {
        let recipient = match to {
            Target::Node(contact) => contact.id().0,
            Target::Address(address) => hash_debug(address),
        };
        let contents = match packet {
            Payload::Gossip(packet) => P::packet_hash(packet),
            Payload::Vote(packet) => xxh3_64(&codec::encode_vote(packet)),
        };
        self.add(now, &[recipient, class as u64, contents]);
    }

    fn add(&mut self, now: Instant, words: &[u64]) {
        let timed = self.0.rotate_left(5) ^ now.as_micros();
        self.0 = words.iter().copied().fold(timed, mix);
    }
}

pub(super) fn hash_debug(value: &impl Debug) -> u64 {
    xxh3_64(format!("{value:?}").as_bytes())
}

fn mix(hash: u64, word: u64) -> u64 {
    (hash.rotate_left(5) ^ word).wrapping_mul(0x517c_c1b7_2722_0a95)
}
