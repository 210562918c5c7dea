//! The trace: one hash of everything that the processes of a world did.
//!
//! Times, packet sizes and event kinds are always hashed. Contents are hashed unless the world
//! skips both the codec and the checks, as the largest ones do for speed.

use std::fmt::Debug;

use xxhash_rust::xxh3::xxh3_64;

use super::protocol::{Action, Protocol};
use super::voting::Payload;
use super::world::World;
use crate::codec;
use crate::context::output::{Class, Target};
use crate::model::time::Instant;

impl<P: Protocol> World<P> {
    /// A hash of everything that has happened. Equal runs have equal traces, on every 64-bit machine.
    pub fn trace(&self) -> u64 {
        let processes = self.nodes.iter().filter_map(|node| node.process.as_ref());
        let diagnostics = processes.map(|process| process.engine.diagnostics_hash());
        diagnostics.fold(self.trace, mix)
    }

    /// Adds the current time and `words` to the trace.
    pub(super) fn fold(&mut self, words: &[u64]) {
        let timed = self.trace.rotate_left(5) ^ self.now.as_micros();
        self.trace = words.iter().copied().fold(timed, mix);
    }

    /// Adds the contents of an action. Packets, also those of voting, are added by [`Self::trace_packet`].
    pub(super) fn trace_action(&mut self, node: usize, action: &Action<P::Packet>) {
        if !self.traces_contents() {
            return;
        }
        let contents = match action {
            Action::Engine(_) => return,
            Action::Transmit { .. } => 0,
            Action::Changed(id) => id.0,
            Action::Wake(at) => at.map_or(0, Instant::as_micros),
            Action::PortCheck(_) | Action::Event(_) | Action::Signal(_) => hash_debug(action),
        };
        self.fold(&[node as u64, contents]);
    }

    /// Adds a packet as it is sent, whether or not it arrives.
    pub(super) fn trace_packet(&mut self, to: &Target, class: Class, packet: &Payload<P::Packet>) {
        if !self.traces_contents() {
            return;
        }
        let recipient = match to {
            Target::Node(contact) => contact.id().0,
            Target::Address(address) => hash_debug(address),
        };
        let contents = match packet {
            Payload::Gossip(packet) => P::packet_hash(packet),
            Payload::Vote(packet) => xxh3_64(&codec::encode_vote(packet)),
        };
        self.fold(&[recipient, class as u64, contents]);
    }

    fn traces_contents(&self) -> bool {
        self.through_codec || self.checks
    }
}

pub(super) fn hash_debug(value: &impl Debug) -> u64 {
    xxh3_64(format!("{value:?}").as_bytes())
}

fn mix(hash: u64, word: u64) -> u64 {
    (hash.rotate_left(5) ^ word).wrapping_mul(0x517c_c1b7_2722_0a95)
}
