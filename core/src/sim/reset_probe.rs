//! Reset probes: a cheap test of whether a peer is running, before a handshake.
//!
//! ```text
//! probe ──▶ a running process: a stateless reset ─▶ handshake
//!       ──▶ no answer:         retries ─▶ timeout; a few peers still get one handshake attempt
//! ```

use std::net::SocketAddr;
use std::time::Duration;

use super::connection::UDP_BYTES;
use super::delivery::Flight;
use super::node::Process;
use super::protocol::{Carrier, Protocol};
use super::world::{Scheduled, World};
use crate::context::output::{Class, Event};
use crate::model::dial_policy::LAST_TRY_DIVISOR;
use crate::model::dial_policy::reset_probe::{ACTIVE_FOR, PROBE_BYTES, TIMES, TRIED_EVERY_MAX};
use crate::model::time::Instant;

/// A reset probe looks like a packet of an unknown connection. The answer is a stateless reset.
const PROBE_WIRE_BYTES: u64 = UDP_BYTES + PROBE_BYTES as u64;
const RESET_WIRE_BYTES: u64 = PROBE_WIRE_BYTES - 1;

impl<P: Protocol> World<P> {
    /// Whether a peer was silent recently, so that a handshake is likely to be wasted.
    pub(super) fn had_recent_timeout(&self, from: usize) -> bool {
        let process = self.nodes[from].process.as_ref();
        let unanswered = process.and_then(|process| process.unanswered);
        P::carrier() == Carrier::Quic
            && unanswered.is_some_and(|at| self.now.since(at) < ACTIVE_FOR)
    }

    /// Counts a suspicion or a failure declaration as an unanswered packet.
    pub(super) fn note_silence(&mut self, number: usize, event: &Event) {
        if matches!(
            event,
            Event::MemberSuspected(_) | Event::MemberFailed { .. }
        ) {
            self.note_unanswered(number);
        }
    }

    pub(super) fn note_unanswered(&mut self, from: usize) {
        self.nodes[from].process_mut().unanswered = Some(self.now);
    }

    /// Sends the next reset probe, or ends the dial after the last one. A few silent peers are still
    /// dialed, because some networks drop a new flow unless it begins with a handshake.
    pub(super) fn step_reset_probes(&mut self, from: usize, to: SocketAddr, probes_sent: u32) {
        let dial = self
            .dials
            .get_mut(&(from, to))
            .expect("found by the caller");
        let (now, datagram_timeout) = (self.now, dial.datagram_timeout);
        if now < dial.next {
            return;
        }
        let reliable = |flight: &Flight<P>| flight.class == Class::Reliable;
        let for_stream = dial.waiting.iter().any(reliable);
        // One round of probes fills the datagram timeout. For a stream, a second round fills the
        // rest of the dial timeout.
        let pause = match (probes_sent / TIMES, for_stream) {
            (0, _) => Some(pause(datagram_timeout, probes_sent)),
            (1, true) => Some(pause(dial.timeout - datagram_timeout, probes_sent - TIMES)),
            _ => None,
        };
        if let Some(pause) = pause {
            dial.probes_sent = Some(probes_sent + 1);
            let at = match self.send_reset_probe(from, to) {
                Some(answered) => {
                    self.begin_handshake(from, to, None);
                    answered
                }
                None => now + pause,
            };
            if let Some(dial) = self.dials.get_mut(&(from, to)) {
                dial.next = at;
            }
            return self.queue.schedule(at, Scheduled::Dial { from, to });
        }
        self.note_unanswered(from);
        let process = self.nodes[from].process_mut();
        process.silent += 1;
        if process.silent >= process.tried_every {
            process.silent = 0;
            self.begin_handshake(from, to, Some(now + datagram_timeout / LAST_TRY_DIVISOR));
            self.queue.schedule(now, Scheduled::Dial { from, to });
        } else {
            self.end_dial(from, to, "timed out");
        }
    }

    /// Records the result of a handshake with a peer that ignored the reset probes. Success means
    /// that reset probes do not work on this network, so every silent peer is dialed from then on.
    pub(super) fn note_last_try(&mut self, from: usize, answered: bool) {
        let process = self.nodes[from].process_mut();
        process.tried_every = match answered {
            true => 1,
            false => (process.tried_every * 2).min(TRIED_EVERY_MAX),
        };
    }

    fn begin_handshake(&mut self, from: usize, to: SocketAddr, last: Option<Instant>) {
        self.spend(from, self.machine.handshake);
        let dial = self
            .dials
            .get_mut(&(from, to))
            .expect("found by the caller");
        (dial.probes_sent, dial.begun, dial.last) = (None, self.now, last);
    }

    /// Sends one reset probe. Returns when its answer arrives, if it does.
    fn send_reset_probe(&mut self, from: usize, to: SocketAddr) -> Option<Instant> {
        self.spend(from, self.machine.packet);
        self.nodes[from].sent.reset_probes += 1;
        let host = self.host_at(to);
        self.through_uplink(from, host, self.now, PROBE_WIRE_BYTES)?;
        let host = host?;
        let carried = self.network.is_open(from, host)
            && !self.network.loses(from, host, &mut self.rng)
            && !self.network.loses(host, from, &mut self.rng);
        let reads = |process: &Process<P>| process.reads();
        if !carried || !self.nodes[host].process.as_ref().is_some_and(reads) {
            return None;
        }
        self.spend(host, self.machine.packet);
        self.through_uplink(host, Some(from), self.now, RESET_WIRE_BYTES)?;
        let there = self.network.delay(from, host, &mut self.rng);
        let back = self.network.delay(host, from, &mut self.rng);
        Some(self.now + there + back)
    }
}

/// The wait after probe number `probes_sent`. The waits double, and add up to `time`.
fn pause(time: Duration, probes_sent: u32) -> Duration {
    time / ((1 << TIMES) - 1) * (1 << probes_sent)
}
