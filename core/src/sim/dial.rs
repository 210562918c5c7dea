//! Dials: the handshakes that open connections, and the packets that wait for them.
//!
//! After a recent timeout, a dial starts with [reset probes](super::reset_probe).

use std::net::SocketAddr;
use std::time::Duration;

use super::connection::{ANSWER_BYTES, DIAL_BYTES, INITIAL_BYTES};
use super::delivery::{Flight, RETRY_MIN, address, retransmit_delay};
use super::node::Life;
use super::protocol::Protocol;
use super::world::{Scheduled, World};
use crate::context::output::{Class, Target};
use crate::model::dial_policy::{DIAL_TIMEOUT, PACKETS_MAX, RETRANSMIT_AFTER};
use crate::model::time::Instant;

/// Number of packets that carry a handshake's certificates and signatures.
const CERTIFICATE_PACKETS: usize = 3;

/// A handshake in progress.
#[derive(Debug)]
pub(super) struct Dial<P: Protocol> {
    pub(super) life: Life,
    pub(super) begun: Instant,
    /// The dial's timeout if only datagrams are waiting for it. If a stream is waiting, `timeout`
    /// applies.
    pub(super) datagram_timeout: Duration,
    pub(super) timeout: Duration,
    /// Whether it still waits for its turn to start.
    is_queued: bool,
    tries: u32,
    /// When to send the next packet.
    pub(super) next: Instant,
    /// Number of reset probes sent, or `None` once the handshake has started.
    pub(super) probes_sent: Option<u32>,
    /// The deadline of the single attempt that may follow unanswered reset probes.
    pub(super) last: Option<Instant>,
    pub(super) waiting: Vec<Flight<P>>,
}

impl<P: Protocol> Dial<P> {
    /// The dial's deadline, which is earlier if only datagrams wait.
    fn end(&self) -> Instant {
        let reliable = |flight: &Flight<P>| flight.class == Class::Reliable;
        match self.last {
            Some(end) => end,
            None if self.waiting.iter().any(reliable) => self.begun + self.timeout,
            None => self.begun + self.datagram_timeout,
        }
    }
}

impl<P: Protocol> World<P> {
    pub(super) fn wait_for_dial(&mut self, flight: Flight<P>) {
        let (from, to, life) = (flight.from, address(&flight.to), flight.from_life);
        let (now, cost) = (self.now, self.machine.handshake);
        let named = matches!(flight.to, Target::Node(_));
        let probes_first = named && self.had_recent_timeout(from);
        let is_queued = self.host.is_some();
        let process = self.nodes[from].process_mut();
        let (time, engine) = (process.clock(now), process.engine.as_engine());
        let slowdown = engine.as_ref().map_or(1, |engine| engine.dial_slowdown());
        let is_new = !self.dials.contains_key(&(from, to));
        if is_new && engine.is_some_and(|engine| !engine.admit_dial(time, &flight.to, flight.class))
        {
            return;
        }
        let datagram_timeout = P::cold_timeout(&self.config).min(DIAL_TIMEOUT) * slowdown;
        let dial = self.dials.entry((from, to)).or_insert_with(|| Dial {
            life,
            begun: now,
            datagram_timeout,
            timeout: DIAL_TIMEOUT * slowdown,
            is_queued,
            tries: 0,
            next: now,
            probes_sent: probes_first.then_some(0),
            last: None,
            waiting: Vec::new(),
        });
        let begins = dial.waiting.is_empty();
        if dial.waiting.len() < PACKETS_MAX {
            dial.waiting.push(flight);
        }
        if begins {
            if !probes_first && !is_queued {
                self.spend(from, cost);
            }
            let at = self.nodes[from].process_mut().busy_until.max(now);
            self.queue.schedule(at, Scheduled::Dial { from, to });
        }
    }

    /// Advances a dial: sends its next packet, or ends it at its deadline.
    pub(super) fn dial(&mut self, from: usize, to: SocketAddr) {
        let Some(dial) = self.dials.get_mut(&(from, to)) else {
            return;
        };
        let (life, begun, last) = (dial.life, dial.begun, dial.last);
        let process = self.nodes[from].process.as_ref();
        let Some(process) = process.filter(|process| process.life == life) else {
            self.dials.remove(&(from, to));
            return;
        };
        if process.is_frozen() {
            // Continue after the process resumes.
            let at = self.now + RETRANSMIT_AFTER;
            return self.queue.schedule(at, Scheduled::Dial { from, to });
        }
        if dial.is_queued {
            let cost = match dial.probes_sent {
                Some(_) => Duration::ZERO,
                None => self.machine.handshake,
            };
            let (has_started, at) = self.try_start_dial(from, cost);
            let dial = self.dials.get_mut(&(from, to)).expect("found above");
            (dial.is_queued, dial.begun) = (!has_started, self.now);
            return self.queue.schedule(at, Scheduled::Dial { from, to });
        }
        if let Some(probes_sent) = dial.probes_sent {
            return self.step_reset_probes(from, to, probes_sent);
        }
        let (datagrams_end, end) = (begun + dial.datagram_timeout, dial.end());
        if self.now >= end {
            if last.is_some() {
                self.note_last_try(from, false);
            }
            // Abandoning a handshake sends one more padded packet.
            self.through_uplink(from, self.host_at(to), self.now, INITIAL_BYTES);
            self.end_dial(from, to, "timed out");
        } else if self.now >= dial.next {
            self.try_dial(from, to);
        }
        let Some(dial) = self.dials.get(&(from, to)) else {
            return;
        };
        let mut at = dial.next.min(dial.last.unwrap_or(begun + dial.timeout));
        if self.now < datagrams_end {
            at = at.min(datagrams_end);
        }
        self.queue.schedule(at, Scheduled::Dial { from, to });
    }

    /// Makes one handshake attempt. It needs both directions and a running peer.
    fn try_dial(&mut self, from: usize, to: SocketAddr) {
        let now = self.now;
        let dial = self
            .dials
            .get_mut(&(from, to))
            .expect("found by the caller");
        let (life, tries) = (dial.life, dial.tries);
        dial.next = now + RETRANSMIT_AFTER * (1 << tries.min(4));
        dial.tries += 1;
        if tries > 0 {
            self.note_unanswered(from);
        }
        // The first attempt is one padded packet, and each retransmission is two.
        let packets = if tries == 0 { 1 } else { 2 };
        let host = self.host_at(to);
        let leaves = self.through_uplink(from, host, now, INITIAL_BYTES * packets);
        self.nodes[from].sent.dials += 1;
        let host = host.filter(|_| leaves.is_some());
        let reached = host.filter(|&host| {
            let lost = |world: &mut Self, a, b| world.network.loses(a, b, &mut world.rng);
            self.network.is_open(from, host)
                && !(0..packets).all(|_| lost(self, from, host))
                && !lost(self, host, from)
        });
        let node = reached.map(|host| (host, &self.nodes[host]));
        match node.map(|(host, node)| (host, node.refuses, node.process.as_ref())) {
            Some((host, _, Some(process))) if process.reads() => {
                let there = process.life;
                self.complete_handshake(from, life, host, there, to);
            }
            Some((_, true, None)) => self.end_dial(from, to, "connection refused"),
            _ => {}
        }
    }

    /// Completes a handshake. The queued packets leave after a round trip and both ends' CPU work.
    fn complete_handshake(
        &mut self,
        from: usize,
        life: Life,
        host: usize,
        there: Life,
        to: SocketAddr,
    ) {
        let mut dial = self.dials.remove(&(from, to)).expect("found by the caller");
        let rest = self.through_uplink(from, Some(host), self.now, DIAL_BYTES - INITIAL_BYTES);
        let answer = self.through_uplink(host, Some(from), self.now, ANSWER_BYTES);
        self.nodes[host].sent.handshakes += 1;
        self.nodes[from].sent.handshakes += 1;
        self.spend(host, self.machine.handshake);
        let process = self.nodes[host].process.as_ref();
        let free = process.map_or(self.now, |process| process.busy_until.max(self.now));
        // A packet that a full queue dropped has been retransmitted by this time.
        let late = self.now + RETRY_MIN;
        let answered = free.max(rest.unwrap_or(late)).max(answer.unwrap_or(late));
        let round_trip = self.round_trip(from, host);
        let done = answered + round_trip + self.certificates_lost(from, host, round_trip);
        if done >= dial.end() {
            // The dial times out first, so the peer's work is wasted.
            dial.next = dial.begun + dial.timeout;
            self.dials.insert((from, to), dial);
            return;
        }
        if dial.last.is_some() {
            self.note_last_try(from, true);
        }
        self.connections.open((from, life), (host, there), done);
        for flight in dial.waiting {
            self.depart_at(done, flight);
        }
    }

    /// The extra time that a handshake takes to retransmit lost certificate packets.
    fn certificates_lost(&mut self, from: usize, to: usize, round_trip: Duration) -> Duration {
        let (mut left, mut tries, mut time) = (CERTIFICATE_PACKETS, 0, Duration::ZERO);
        while time < DIAL_TIMEOUT {
            left = (0..left)
                .filter(|_| self.network.loses(from, to, &mut self.rng))
                .count();
            if left == 0 {
                break;
            }
            time += retransmit_delay(round_trip, tries);
            tries += 1;
        }
        time
    }

    pub(super) fn end_dial(&mut self, from: usize, to: SocketAddr, cause: &'static str) {
        let dial = self.dials.remove(&(from, to));
        for flight in dial.into_iter().flat_map(|dial| dial.waiting) {
            self.fail(&flight, cause);
        }
    }
}
