//! Packet delivery between processes: link queues, loss and retransmission.
//!
//! ```text
//!   transmit ─ warm ───────────▶ depart ── datagram ─▶ land ────┐
//!        └──── cold ─▶ dial ───────▲   └── stream ───▶ attempt ─┴─▶ deliver
//!                       └ nobody ▶ fail                 └ lost ▶ retry
//! ```
//!
//! A packet without a connection waits for a [dial](super::dial), and a datagram of an unplugged host
//! for [ARP](super::arp).

use std::net::SocketAddr;
use std::time::Duration;

use super::connection::{Arrival, SEGMENT_BYTES, ack_bytes, datagram_bytes, stream_bytes};
use super::connection::{CLOSE_BYTES, UDP_BYTES};
use super::node::{Life, Process, Received};
use super::protocol::{Carrier, Protocol, STREAM_TIMEOUT};
use super::voting::Payload;
use super::world::{Scheduled, World};
use crate::context::output::{Class, Event, Target};
use crate::model::dial_policy::DIAL_TIMEOUT;
use crate::model::name::NodeName;
use crate::model::time::Instant;
use crate::wire::message::Contact;

/// The first retransmission waits this long plus a round trip. The delay then doubles, up to
/// [`RETRY_MAX`] (RFC 9002 §6.2).
pub(super) const RETRY_MIN: Duration = Duration::from_millis(50);
const RETRY_MAX: Duration = Duration::from_secs(1);
/// The initial congestion window, in packets. It doubles with each round trip (RFC 9002 §7.2 and
/// §7.3.1; for TCP, RFC 6928).
const WINDOW_PACKETS: u64 = 10;

/// A packet in transit.
#[derive(Debug)]
pub(super) struct Flight<P: Protocol> {
    pub(super) from: usize,
    /// The sending process. If the node has restarted since, a delivery failure is not reported to it.
    pub(super) from_life: Life,
    sender: Contact,
    pub(super) to: Target,
    pub(super) class: Class,
    packet: Payload<P::Packet>,
    bytes: u64,
    pub(super) sent: Instant,
    tries: u32,
    /// Number of stream segments that have not arrived yet.
    left: u64,
    /// Whether it has passed the receiver's link queue.
    received: bool,
    /// The process at the other end of a stream, once it has been reached.
    to_life: Option<Life>,
}

impl<P: Protocol> World<P> {
    /// Sends a packet, after a handshake if there is no connection.
    pub(super) fn transmit(
        &mut self,
        from: usize,
        to: Target,
        class: Class,
        packet: Payload<P::Packet>,
    ) {
        let bytes = packet.bytes::<P>() as u64;
        let packet = if self.through_codec {
            packet.through_codec::<P>(&self.config, class)
        } else {
            packet
        };
        let node = &mut self.nodes[from];
        match class {
            Class::Datagram => node.sent.datagrams += 1,
            Class::Reliable => node.sent.reliable += 1,
        }
        let (sender, from_life) = (node.contact(), node.process_mut().life);
        let flight = Flight {
            from,
            from_life,
            sender,
            to,
            class,
            packet,
            bytes,
            sent: self.now,
            tries: 0,
            left: bytes.div_ceil(SEGMENT_BYTES).max(1),
            received: false,
            to_life: None,
        };
        self.spend(from, self.machine.packet);
        match self.ready(&flight) {
            None => self.wait_for_dial(flight),
            Some(at) if at > self.now => self.depart_at(at, flight),
            Some(_) => self.depart(flight),
        }
    }

    /// When the packet's connection is usable, or `None` if it needs a new one.
    fn ready(&self, flight: &Flight<P>) -> Option<Instant> {
        if P::carrier() == Carrier::UdpTcp {
            return Some(self.now);
        }
        let Target::Node(contact) = &flight.to else {
            return None;
        };
        let to = self.host_at(contact.address)?;
        self.connections
            .ready(flight.from, flight.from_life, to, self.now)
    }

    fn host_of(&self, target: &Target) -> Option<usize> {
        self.host_at(address(target))
    }

    /// The host that currently has this address. A node that moves gives up its old one.
    pub(super) fn host_at(&self, address: SocketAddr) -> Option<usize> {
        let host = self.addresses.get(&address).copied()?;
        (self.nodes[host].address == address).then_some(host)
    }

    /// When a packet that is sent now leaves the host, after the queued CPU work and the link's
    /// backlog. Returns `None` if the link's queue is full.
    fn departure(&mut self, from: usize, to: usize, bytes: u64) -> Option<Instant> {
        let process = self.nodes[from].process.as_ref();
        let ready = process.map_or(self.now, |process| process.busy_until.max(self.now));
        self.through_uplink(from, Some(to), ready, bytes)
    }

    /// When `bytes` that are queued at `ready` have passed the host's outgoing link. Returns `None`
    /// if the queue is full.
    pub(super) fn through_uplink(
        &mut self,
        from: usize,
        to: Option<usize>,
        ready: Instant,
        bytes: u64,
    ) -> Option<Instant> {
        let (bandwidth, max) = self.link_of(from);
        let node = &mut self.nodes[from];
        let through = match bandwidth {
            None => Some(ready),
            Some(bandwidth) => {
                let at = node.uplink.pass(ready.as_micros(), bytes, bandwidth, max);
                at.map(Instant::from_micros)
            }
        };
        match through {
            Some(_) => self.count_sent(from, to, bytes),
            None => node.dropped.uplink += 1,
        }
        through
    }

    /// A host's bandwidth and its queue size in bytes.
    fn link_of(&self, host: usize) -> (Option<u64>, u64) {
        let network = &self.network;
        (network.bandwidth_of(host), network.backlog_bytes_max)
    }

    /// Sends a packet on an established connection.
    pub(super) fn depart(&mut self, flight: Flight<P>) {
        let quic = P::carrier() == Carrier::Quic;
        let Some(to) = self.host_of(&flight.to) else {
            // No host has that address, so there is no reply.
            if flight.class == Class::Reliable {
                self.fail_after(&flight, DIAL_TIMEOUT, "timed out");
            }
            return;
        };
        if self.needs_arp(&flight, to) {
            return self.wait_for_arp(flight, to);
        }
        let from = flight.from;
        let acks = self.connections.leave(from, to, self.now);
        let opens = !quic && !self.connections.is_exchange_open(from, to, self.now);
        let bytes = match flight.class {
            Class::Datagram => datagram_bytes(quic, flight.bytes),
            Class::Reliable => stream_bytes(quic, opens, flight.bytes),
        };
        let departure = self.departure(from, to, bytes + acks);
        let mut delay = self.network.delay(from, to, &mut self.rng);
        if flight.class == Class::Reliable {
            let opening = if opens && !quic { 2 } else { 0 };
            delay *= 1 + opening + 2 * waits(flight.left);
        }
        match flight.class {
            Class::Reliable => match departure {
                Some(at) => self.queue.schedule(at + delay, Scheduled::Stream(flight)),
                None => self.retry(flight, 1),
            },
            Class::Datagram => {
                let Some(at) = departure else { return };
                if self.network.drops(from, to, &mut self.rng) {
                    return;
                }
                let at = at + delay;
                if self.network.repeated > 0.0 && self.rng.f64() < self.network.repeated {
                    let again = self.network.delay(from, to, &mut self.rng);
                    let copy = flight.copy();
                    self.queue.schedule(at + again, Scheduled::Datagram(copy));
                }
                self.queue.schedule(at, Scheduled::Datagram(flight));
            }
        }
    }

    /// Handles a datagram that has reached its destination address.
    pub(super) fn land(&mut self, flight: Flight<P>) {
        let Some(to) = self.host_of(&flight.to) else {
            return;
        };
        let Some(flight) = self.through_downlink(to, flight) else {
            return;
        };
        let node = &self.nodes[to];
        match &node.process {
            Some(_) if !is_recipient(&flight.to, &node.name) => {
                self.fail(&flight, "another name answers");
            }
            Some(process) => {
                let life = process.life;
                if self.arrive(&flight, to, life) {
                    self.deliver(to, flight);
                }
            }
            None if node.refuses => self.fail(&flight, "connection refused"),
            None => {}
        }
    }

    /// Returns the datagram if it passes the receiver's link at once. Otherwise it is rescheduled
    /// or dropped.
    fn through_downlink(&mut self, to: usize, flight: Flight<P>) -> Option<Flight<P>> {
        let bytes = flight.bytes + UDP_BYTES;
        match self.reception(to, &flight, bytes) {
            Some(at) if at > self.now => {
                let received = true;
                let flight = Flight { received, ..flight };
                self.queue.schedule(at, Scheduled::Datagram(flight));
                None
            }
            Some(_) => Some(flight),
            None => None,
        }
    }

    /// When an incoming packet has passed the host's link. Returns `None` if the queue is full.
    fn reception(&mut self, to: usize, flight: &Flight<P>, bytes: u64) -> Option<Instant> {
        let (Some(bandwidth), max) = self.link_of(to) else {
            return Some(self.now);
        };
        if flight.received {
            return Some(self.now);
        }
        let node = &mut self.nodes[to];
        let at = node
            .downlink
            .pass(self.now.as_micros(), bytes, bandwidth, max);
        node.dropped.downlink += u64::from(at.is_none());
        at.map(Instant::from_micros)
    }

    /// Records an arrival, and returns whether the receiver still has the packet's connection.
    fn arrive(&mut self, flight: &Flight<P>, to: usize, life: Life) -> bool {
        let from = (flight.from, flight.from_life);
        if P::carrier() == Carrier::UdpTcp {
            if flight.class == Class::Reliable {
                self.connections.open(from, (to, life), self.now);
            }
            return true;
        }
        let told = !self.network.is_cut(to, flight.from);
        let ends = (from, (to, life));
        match self.connections.arrive(ends.0, ends.1, told, self.now) {
            Arrival::Known { acks } => {
                self.count_sent(to, Some(flight.from), ack_bytes(acks));
                true
            }
            Arrival::Reset => false,
        }
    }

    /// Closes the connections to a member that was declared failed, as the transport does. The next
    /// packet to that member then dials a new connection, which is not in retransmission backoff.
    pub(super) fn close_to_failed(&mut self, from: usize, event: &Event) {
        let Event::MemberFailed { member, .. } = event else {
            return;
        };
        if P::carrier() != Carrier::Quic {
            return;
        }
        let life = self.nodes[from].process_mut().life;
        for to in self.numbers_of(member.name.id()).to_vec() {
            let reads = |process: &Process<P>| process.reads();
            let told = self.nodes[to].process.as_ref().is_some_and(reads)
                && !self.network.drops(from, to, &mut self.rng);
            let Some(hears) = self.connections.close(from, life, to, told) else {
                continue;
            };
            let sent = self.through_uplink(from, Some(to), self.now, CLOSE_BYTES);
            if told && sent.is_some() {
                let delay = self.network.delay(from, to, &mut self.rng);
                let heard = Scheduled::PeerClosed {
                    node: to,
                    life: hears,
                    by: from,
                };
                self.queue.schedule(self.now + delay, heard);
            }
        }
    }

    pub(super) fn on_peer_closed(&mut self, node: usize, life: Life, by: usize) {
        let (now, by) = (self.now, self.nodes[by].contact());
        let process = self.nodes[node].running(life);
        if let Some(process) = process.filter(|process| process.reads()) {
            let time = process.clock(now);
            process.engine.handle_hung_up(time, &by);
            self.settle(node);
        }
    }

    fn is_connection_closed(&self, flight: &Flight<P>) -> bool {
        let to = self.host_of(&flight.to);
        P::carrier() == Carrier::Quic
            && to.is_some_and(|to| {
                self.connections
                    .is_closed(flight.from, flight.from_life, to)
            })
    }

    /// Attempts to deliver a stream packet. That needs both directions and a running receiver.
    pub(super) fn attempt(&mut self, mut flight: Flight<P>) {
        let Some(to) = self.host_of(&flight.to) else {
            return self.fail(&flight, "timed out");
        };
        let open = self.network.is_open(flight.from, to);
        let tried = 0..flight.left;
        let lost = tried.filter(|_| self.network.loses(flight.from, to, &mut self.rng));
        let lost = lost.count() as u64;
        let node = &self.nodes[to];
        let process = node.process.as_ref().map(|p| (p.life, p.is_frozen()));
        match process.filter(|_| open) {
            None if open && node.refuses => self.fail(&flight, "connection refused"),
            Some(_) if !is_recipient(&flight.to, &node.name) => {
                self.fail(&flight, "another name answers");
            }
            Some((life, _)) if flight.to_life.is_some_and(|met| met != life) => {
                self.fail(&flight, "connection reset");
            }
            Some((life, false)) if lost == 0 && self.has_room(to) => {
                self.receive_stream(to, life, flight);
            }
            met => {
                // Without acknowledgements, the sender retransmits only one packet (RFC 9002 §6.2).
                let answers = met.is_some_and(|(_, frozen)| !frozen);
                let again = if answers { lost.max(1) } else { 1 };
                if answers && lost > 0 {
                    flight.left = lost;
                }
                flight.to_life = flight.to_life.or(met.map(|(life, _)| life));
                self.retry(flight, again);
            }
        }
    }

    /// Passes a stream packet through the receiver's link, and delivers it.
    fn receive_stream(&mut self, to: usize, life: Life, mut flight: Flight<P>) {
        let bytes = stream_bytes(P::carrier() == Carrier::Quic, false, flight.bytes);
        match self.reception(to, &flight, bytes) {
            None => self.retry(flight, 1),
            Some(at) if at > self.now => {
                flight.received = true;
                self.queue.schedule(at, Scheduled::Stream(flight));
            }
            Some(_) if self.arrive(&flight, to, life) => self.deliver(to, flight),
            Some(_) => self.fail(&flight, "connection reset"),
        }
    }

    /// Whether the process's receive buffer has room. Stream data that does not fit is
    /// retransmitted.
    fn has_room(&self, number: usize) -> bool {
        let process = self.nodes[number].process.as_ref();
        process.is_some_and(|process| process.inbox.len() < self.socket_packets_max)
    }

    /// Retransmits `packets` segments of a stream after a backoff, unless the stream has failed.
    fn retry(&mut self, mut flight: Flight<P>, packets: u64) {
        if self.now.since(flight.sent) >= STREAM_TIMEOUT {
            return self.fail(&flight, "timed out");
        }
        if self.is_connection_closed(&flight) {
            return self.fail(&flight, "connection closed");
        }
        let host = self.host_of(&flight.to);
        let round_trip = host.map_or(Duration::ZERO, |to| self.round_trip(flight.from, to));
        let wait = retransmit_delay(round_trip, flight.tries);
        flight.tries += 1;
        let bytes = packets * datagram_bytes(true, flight.bytes.min(SEGMENT_BYTES));
        // A full queue is ignored here, because the next attempt is scheduled in any case.
        self.through_uplink(flight.from, host, self.now, bytes);
        self.queue
            .schedule(self.now + wait, Scheduled::Stream(flight));
    }

    pub(super) fn round_trip(&mut self, from: usize, to: usize) -> Duration {
        let there = self.network.delay(from, to, &mut self.rng);
        there + self.network.delay(to, from, &mut self.rng)
    }

    fn deliver(&mut self, to: usize, flight: Flight<P>) {
        self.fold(&[to as u64, flight.from as u64, flight.bytes, 3]);
        let Flight {
            sender,
            class,
            packet,
            ..
        } = flight;
        let received = Received {
            from: sender,
            class,
            packet,
        };
        self.receive(to, received);
    }

    /// Reports a delivery failure to the sender, after the return delay.
    pub(super) fn fail(&mut self, flight: &Flight<P>, cause: &'static str) {
        let back = match self.host_of(&flight.to) {
            Some(to) => self.network.delay(to, flight.from, &mut self.rng),
            None => Duration::ZERO,
        };
        self.fail_after(flight, back, cause);
    }

    fn fail_after(&mut self, flight: &Flight<P>, wait: Duration, cause: &'static str) {
        let (node, life, to) = (flight.from, flight.from_life, flight.to.clone());
        let what = Scheduled::Unreachable {
            node,
            life,
            to,
            cause,
        };
        self.queue.schedule(self.now + wait, what);
    }

    /// Sends a packet at `done`, when its connection's handshake completes.
    pub(super) fn depart_at(&mut self, done: Instant, flight: Flight<P>) {
        let Some(to) = self.host_of(&flight.to) else {
            return;
        };
        let from = flight.from;
        let delay = self.network.delay(from, to, &mut self.rng);
        let bytes = match flight.class {
            Class::Datagram => datagram_bytes(true, flight.bytes),
            Class::Reliable => stream_bytes(true, false, flight.bytes),
        };
        let through = self.through_uplink(from, Some(to), done, bytes);
        match flight.class {
            Class::Datagram => {
                let Some(at) = through else { return };
                if !self.network.drops(from, to, &mut self.rng) {
                    self.queue.schedule(at + delay, Scheduled::Datagram(flight));
                }
            }
            Class::Reliable => {
                let at = through.unwrap_or(done + RETRY_MIN);
                let waits = 2 * waits(flight.left);
                self.queue
                    .schedule(at + delay * (1 + waits), Scheduled::Stream(flight));
            }
        }
    }
}

impl<P: Protocol> Flight<P> {
    fn copy(&self) -> Self {
        Self {
            sender: self.sender.clone(),
            to: self.to.clone(),
            packet: self.packet.clone(),
            ..*self
        }
    }
}

pub(super) fn address(target: &Target) -> SocketAddr {
    match target {
        Target::Node(contact) => contact.address,
        Target::Address(address) => *address,
    }
}

/// Whether the node `name` is an intended recipient for `target`.
fn is_recipient(target: &Target, name: &NodeName) -> bool {
    match target {
        Target::Node(contact) => contact.name == *name,
        Target::Address(_) => true,
    }
}

/// The retransmission delay after `tries` earlier retransmissions.
pub(super) fn retransmit_delay(round_trip: Duration, tries: u32) -> Duration {
    ((RETRY_MIN + round_trip) * (1 << tries.min(10))).min(RETRY_MAX.max(round_trip * 2))
}

/// Number of round trips that slow start adds before a stream's last packet leaves.
fn waits(packets: u64) -> u32 {
    (packets.div_ceil(WINDOW_PACKETS) + 1)
        .next_power_of_two()
        .ilog2()
        .saturating_sub(1)
}
