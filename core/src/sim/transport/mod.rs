//! The transport model: what becomes of a packet between two processes.
//!
//! The [`Network`](super::Network) only says how long a link takes and whether it loses a packet. A process
//! sees much more than that, because a packet first needs a connection, and a stream is retransmitted.
//!
//! ```text
//!   transmit ─ warm ───────────▶ depart ── datagram ─▶ land ────┐
//!        └──── cold ─▶ dial ───────▲   └── stream ───▶ attempt ─┴─▶ Delivery
//!                       └ nobody ▶ fail                 └ lost ▶ retry
//! ```
//!
//! This file has the sender's half, and [`delivery`] the receiver's. A packet without a connection waits
//! for a [`dial`], and a datagram of an unplugged host for [`arp`].
//!
//! Port checks, crash hints and host checks bypass the connections. Each has a random generator of its own,
//! so that it does not affect the other random choices of a run.

mod arp;
mod connection;
mod delivery;
mod dial;
mod flight;
mod hint;
mod host_check;
mod port_check;
mod reset_probe;

use std::net::SocketAddr;

use super::context::Context;
use super::protocol::{Carrier, Protocol};
use super::scheduler::Scheduled;
use crate::context::output::{Class, Target};
use crate::model::dial_policy::DIAL_TIMEOUT;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::Contact;
use arp::{Arp, ArpTimeout};
pub(super) use connection::PairHasher;
use connection::{CLOSE_BYTES, Connections, datagram_bytes, stream_bytes};
pub(super) use delivery::Delivery;
use dial::Dials;
pub(super) use flight::Flight;
use hint::Hints;
use host_check::HostChecks;
use port_check::{PortCheck, PortChecks};
pub(super) use reset_probe::Timeouts;

/// The transports and kernels of all nodes.
#[derive(Debug)]
pub(super) struct Transport<P: Protocol> {
    connections: Connections,
    dials: Dials<P>,
    arp: Arp<P>,
    pub(super) port_checks: PortChecks,
    pub(super) hints: Hints,
    pub(super) host_checks: HostChecks,
}

/// Work that the transport has scheduled for itself.
#[derive(Debug)]
pub(super) enum Step<P: Protocol> {
    /// A datagram reaches its host.
    Datagram(Flight<P>),
    /// The segments of a stream reach their host, unless they are lost.
    Stream(Flight<P>),
    /// A dial's next packet or its deadline is due.
    Dial {
        from: usize,
        to: SocketAddr,
    },
    Arp(ArpTimeout),
    /// A port check reaches its host.
    PortCheck(PortCheck),
}

/// What a transport reports to its process, other than packets.
#[derive(Debug)]
pub(super) enum Notice {
    /// A packet could not be delivered.
    Unreachable { to: Target, cause: &'static str },
    /// The node with this index closed their connection.
    PeerClosed(usize),
    /// A port check was answered by an ICMP port unreachable.
    Refused(Contact),
    /// A member's TCP connection closed, and could not be opened again.
    CrashHint {
        at: Contact,
        /// Whether the process ended. Otherwise a middlebox closed the connection and refused the
        /// reconnection.
        is_genuine: bool,
    },
    /// A host check has ended.
    HostCheck { at: Contact, answered: bool },
}

impl<P: Protocol> Transport<P> {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            connections: Connections::default(),
            dials: Dials::new(),
            arp: Arp::new(),
            port_checks: PortChecks::new(seed.rotate_left(32)),
            hints: Hints::new(!seed.rotate_left(16)),
            host_checks: HostChecks::new(seed.rotate_left(48)),
        }
    }

    /// Sends a packet, after a handshake if there is no connection.
    pub(super) fn transmit(&mut self, cx: &mut Context<'_, P>, flight: Flight<P>) {
        let sent = &mut cx.nodes[flight.from].sent;
        match flight.class {
            Class::Datagram => sent.datagrams += 1,
            Class::Reliable => sent.reliable += 1,
        }
        cx.spend_packet(flight.from);
        match self.ready(cx, &flight) {
            None => self.dials.hold(cx, flight),
            Some(at) if at > cx.now => flight.depart_after_handshake(cx, at),
            Some(_) => self.depart(cx, flight),
        }
    }

    /// Does scheduled work. Returns the packet that has reached a process as a result, if any.
    pub(super) fn step(&mut self, cx: &mut Context<'_, P>, step: Step<P>) -> Option<Delivery<P>> {
        match step {
            Step::Datagram(flight) => return delivery::land(cx, &mut self.connections, flight),
            Step::Stream(flight) => return delivery::attempt(cx, &mut self.connections, flight),
            Step::Dial { from, to } => self.dials.advance(cx, &mut self.connections, from, to),
            Step::Arp(timeout) => {
                if let Some((from, to)) = self.arp.on_timeout(cx, timeout) {
                    self.release_held(cx, from, to);
                    // The request also tells the peer the sender's address.
                    self.release_held(cx, to, from);
                }
            }
            Step::PortCheck(check) => self.port_checks.answer(cx, check),
        }
        None
    }

    /// Closes a process's connections to a member that it has declared failed. The next packet to that
    /// member then dials a new connection, which is not in retransmission backoff.
    pub(super) fn close(&mut self, cx: &mut Context<'_, P>, from: usize, failed: NodeId) {
        if P::carrier() != Carrier::Quic {
            return;
        }
        let life = cx.process(from).life;
        for &to in cx.directory.numbers_of(failed) {
            let is_told = cx.reads(to) && !cx.drops(from, to);
            let Some(peer) = self.connections.close(from, life, to, is_told) else {
                continue;
            };
            let sent = cx.through_uplink(from, Some(to), cx.now, CLOSE_BYTES);
            if is_told && sent.is_some() {
                let delay = cx.delay(from, to);
                cx.notify(delay, to, peer, Notice::PeerClosed(from));
            }
        }
    }

    /// Drops the packets that wait in a process which has ended.
    pub(super) fn on_process_ended(&mut self, node: usize) {
        self.dials.abandon(node);
    }

    /// Drops the packets that wait in the kernel of a host which has stopped.
    pub(super) fn on_host_stopped(&mut self, node: usize) {
        self.arp.abandon(node);
    }

    /// When the packet's connection is usable, or `None` if it needs a new one.
    fn ready(&self, cx: &Context<'_, P>, flight: &Flight<P>) -> Option<Instant> {
        if P::carrier() == Carrier::UdpTcp {
            return Some(cx.now);
        }
        // Connections are found by name, so a packet to a bare address always dials.
        let Target::Node(contact) = &flight.to else {
            return None;
        };
        let to = cx.host_at(contact.address)?;
        self.connections
            .ready(flight.from, flight.from_life, to, cx.now)
    }

    /// Sends a packet on an established connection.
    fn depart(&mut self, cx: &mut Context<'_, P>, flight: Flight<P>) {
        let Some(to) = flight.host(cx) else {
            // No host has that address, so there is no reply.
            if flight.class == Class::Reliable {
                flight.fail_after(cx, DIAL_TIMEOUT, "timed out");
            }
            return;
        };
        if self.arp.is_needed(cx.network, &flight, to) {
            return self.arp.hold(cx, flight, to);
        }
        let from = flight.from;
        let is_quic = P::carrier() == Carrier::Quic;
        let acks = self.connections.leave(from, to, cx.now);
        let opens = !is_quic && !self.connections.is_exchange_open(from, to, cx.now);
        let bytes = match flight.class {
            Class::Datagram => datagram_bytes(is_quic, flight.bytes),
            Class::Reliable => stream_bytes(is_quic, opens, flight.bytes),
        };
        let departure = cx.through_uplink(from, Some(to), cx.idle_at(from), bytes + acks);
        let delay = cx.delay(from, to);
        match (flight.class, departure) {
            // The link's queue is full.
            (Class::Datagram, None) => {}
            (Class::Reliable, None) => flight.retry(cx, &self.connections, 1),
            (Class::Datagram, Some(at)) => send_datagram(cx, flight, to, at + delay),
            (Class::Reliable, Some(at)) => {
                // A new TCP connection takes one more round trip.
                let round_trips = u32::from(opens) + flight.slow_start_round_trips();
                let arrival = at + delay * (1 + 2 * round_trips);
                cx.schedule(arrival, Step::Stream(flight).into());
            }
        }
    }

    /// Sends the datagrams that have waited for an ARP reply.
    fn release_held(&mut self, cx: &mut Context<'_, P>, from: usize, to: usize) {
        for flight in self.arp.release(from, to) {
            self.depart(cx, flight);
        }
    }
}

impl<P: Protocol> From<Step<P>> for Scheduled<P> {
    fn from(step: Step<P>) -> Self {
        Self::Transport(step)
    }
}

/// Schedules a datagram's arrival, unless the network loses it. The network may also duplicate it.
fn send_datagram<P: Protocol>(cx: &mut Context<'_, P>, flight: Flight<P>, to: usize, at: Instant) {
    if cx.drops(flight.from, to) {
        return;
    }
    if cx.network.repeated > 0.0 && cx.rng.f64() < cx.network.repeated {
        let again = at + cx.delay(flight.from, to);
        cx.schedule(again, Step::Datagram(flight.duplicate()).into());
    }
    cx.schedule(at, Step::Datagram(flight).into());
}
