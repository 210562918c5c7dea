//! Reset probes: a cheap test of whether a peer is running, before a handshake.
//!
//! ```text
//! probe ──▶ a running process: a stateless reset ─▶ handshake
//!       ──▶ no answer:         retries ─▶ timeout; a few peers still get one handshake attempt
//! ```

use std::net::SocketAddr;
use std::time::Duration;

use super::carriage::Flight;
use super::connection::UDP_BYTES;
use super::node::Process;
use super::protocol::{Carrier, Protocol};
use super::world::{Happening, World};
use crate::output::{Class, Event};
use crate::time::Instant;

/// Dials start with reset probes for this long after a handshake or a probe went unanswered.
const UNEASY: Duration = Duration::from_secs(30);
/// Number of reset probes within the datagram timeout, with doubling pauses. If a stream waits, as
/// many follow in the rest of the dial timeout.
const HAILS_MAX: u32 = 3;
/// One in this many silent peers still gets a handshake attempt. The number doubles each time that
/// attempt fails.
pub(super) const TRIED_EVERY: u32 = 8;
const TRIED_EVERY_MAX: u32 = 64;
/// A handshake attempt with a silent peer lasts for the datagram timeout divided by this.
const LAST_TRY_DIVISOR: u32 = 3;
/// A reset probe looks like a packet of an unknown connection. The answer is a stateless reset.
const HAIL_BYTES: u64 = UDP_BYTES + 45;
const HAIL_ANSWER_BYTES: u64 = UDP_BYTES + 44;

impl<P: Protocol> World<P> {
    /// Whether a peer was silent recently, so that a handshake is likely to be wasted.
    pub(super) fn is_uneasy(&self, from: usize) -> bool {
        let process = self.nodes[from].process.as_ref();
        let unanswered = process.and_then(|process| process.unanswered);
        P::carrier() == Carrier::Quic && unanswered.is_some_and(|at| self.now.since(at) < UNEASY)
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

    /// Sends the next reset probe, or ends the dial after the last one. A few silent peers are
    /// still dialed, because a network may drop everything but handshakes on new flows.
    pub(super) fn hail(&mut self, from: usize, to: SocketAddr, hailed: u32) {
        let dial = self
            .dials
            .get_mut(&(from, to))
            .expect("found by the caller");
        let (now, patience) = (self.now, dial.patience);
        if now < dial.next {
            return;
        }
        let reliable = |flight: &Flight<P>| flight.class == Class::Reliable;
        let for_stream = dial.waiting.iter().any(reliable);
        let pause = match (hailed / HAILS_MAX, for_stream) {
            (0, _) => Some(pause(patience, hailed)),
            (1, true) => Some(pause(dial.timeout - patience, hailed - HAILS_MAX)),
            _ => None,
        };
        if let Some(pause) = pause {
            dial.hailed = Some(hailed + 1);
            let at = match self.try_hail(from, to) {
                Some(answered) => {
                    self.begin_after_hail(from, to, None);
                    answered
                }
                None => now + pause,
            };
            if let Some(dial) = self.dials.get_mut(&(from, to)) {
                dial.next = at;
            }
            return self.queue.schedule(at, Happening::Dial { from, to });
        }
        self.note_unanswered(from);
        let process = self.nodes[from].process_mut();
        process.silent += 1;
        if process.silent >= process.tried_every {
            process.silent = 0;
            self.begin_after_hail(from, to, Some(now + patience / LAST_TRY_DIVISOR));
            self.queue.schedule(now, Happening::Dial { from, to });
        } else {
            self.end_dial(from, to, "timed out");
        }
    }

    /// Records the result of a handshake with a silent peer. Success means that reset probes do not
    /// work on this network, so every silent peer is dialed.
    pub(super) fn note_try(&mut self, from: usize, answered: bool) {
        let process = self.nodes[from].process_mut();
        process.tried_every = match answered {
            true => 1,
            false => (process.tried_every * 2).min(TRIED_EVERY_MAX),
        };
    }

    fn begin_after_hail(&mut self, from: usize, to: SocketAddr, last: Option<Instant>) {
        self.spend(from, self.machine.handshake);
        let dial = self
            .dials
            .get_mut(&(from, to))
            .expect("found by the caller");
        (dial.hailed, dial.begun, dial.last) = (None, self.now, last);
    }

    /// Sends one reset probe. Returns when its answer arrives, if it does.
    fn try_hail(&mut self, from: usize, to: SocketAddr) -> Option<Instant> {
        self.spend(from, self.machine.packet);
        self.nodes[from].sent.hails += 1;
        self.through_uplink(from, self.now, HAIL_BYTES)?;
        let host = self.host_at(to)?;
        let carried = self.network.is_open(from, host)
            && !self.network.loses(from, host, &mut self.rng)
            && !self.network.loses(host, from, &mut self.rng);
        let reads = |process: &Process<P>| process.reads();
        if !carried || !self.nodes[host].process.as_ref().is_some_and(reads) {
            return None;
        }
        self.spend(host, self.machine.packet);
        self.through_uplink(host, self.now, HAIL_ANSWER_BYTES)?;
        let there = self.network.delay(from, host, &mut self.rng);
        let back = self.network.delay(host, from, &mut self.rng);
        Some(self.now + there + back)
    }
}

/// The wait after probe number `hailed`. The waits double, and add up to `time`.
fn pause(time: Duration, hailed: u32) -> Duration {
    time / ((1 << HAILS_MAX) - 1) * (1 << hailed)
}
