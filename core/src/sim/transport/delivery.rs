//! The arrival of a packet at its host.
//!
//! Much can change while a packet travels. The process may have ended or restarted, or another node may
//! have taken the address. The packet is delivered only if the process that it was meant for is still
//! there, and still has the connection.

use super::Step;
use super::connection::{Arrival, Connections, UDP_BYTES, ack_bytes, stream_bytes};
use super::flight::Flight;
use crate::context::output::Class;
use crate::model::time::Instant;
use crate::sim::context::Context;
use crate::sim::node::{Life, Received};
use crate::sim::protocol::{Carrier, Protocol};

/// A packet that has reached the socket of a process.
pub(in crate::sim) struct Delivery<P: Protocol> {
    pub(in crate::sim) from: usize,
    pub(in crate::sim) to: usize,
    pub(in crate::sim) bytes: u64,
    pub(in crate::sim) received: Received<P>,
}

/// Handles a datagram that has reached its destination address.
pub(super) fn land<P: Protocol>(
    cx: &mut Context<'_, P>,
    connections: &mut Connections,
    mut flight: Flight<P>,
) -> Option<Delivery<P>> {
    let to = flight.host(cx)?;
    let bytes = flight.bytes + UDP_BYTES;
    let at = through_downlink(cx, &mut flight, to, bytes)?;
    if at > cx.now {
        cx.schedule(at, Step::Datagram(flight).into());
        return None;
    }
    let node = &cx.nodes[to];
    match node.process.as_ref().map(|process| process.life) {
        None if node.refuses => flight.fail(cx, "connection refused"),
        None => {}
        Some(_) if !flight.is_for(&node.name) => flight.fail(cx, "another name answers"),
        Some(life) => {
            return arrive(cx, connections, &flight, to, life).then(|| deliver(flight, to));
        }
    }
    None
}

/// Attempts to deliver a stream packet. That needs both directions and a running receiver.
pub(super) fn attempt<P: Protocol>(
    cx: &mut Context<'_, P>,
    connections: &mut Connections,
    mut flight: Flight<P>,
) -> Option<Delivery<P>> {
    let Some(to) = flight.host(cx) else {
        flight.fail(cx, "timed out");
        return None;
    };
    let is_open = cx.network.is_open(flight.from, to);
    let lost = (0..flight.segments_left).filter(|_| cx.loses(flight.from, to));
    let lost = lost.count() as u64;
    let node = &cx.nodes[to];
    match node.process.as_ref().filter(|_| is_open) {
        None if is_open && node.refuses => flight.fail(cx, "connection refused"),
        // Without acknowledgements, the sender retransmits only one packet (RFC 9002 §6.2).
        None => flight.retry(cx, connections, 1),
        Some(_) if !flight.is_for(&node.name) => flight.fail(cx, "another name answers"),
        Some(process) if flight.to_life.is_some_and(|met| met != process.life) => {
            flight.fail(cx, "connection reset");
        }
        Some(process) => {
            let life = process.life;
            let answers = !process.is_frozen();
            // Stream data that does not fit into the receive buffer is retransmitted.
            let has_room = process.inbox.len() < cx.hardware.socket_packets_max;
            if answers && lost == 0 && has_room {
                return receive_stream(cx, connections, flight, to, life);
            }
            flight.to_life = Some(life);
            if answers && lost > 0 {
                // The acknowledgements tell the sender which segments are missing.
                flight.segments_left = lost;
                flight.retry(cx, connections, lost);
            } else {
                flight.retry(cx, connections, 1);
            }
        }
    }
    None
}

/// Passes a whole stream packet through the receiver's link.
fn receive_stream<P: Protocol>(
    cx: &mut Context<'_, P>,
    connections: &mut Connections,
    mut flight: Flight<P>,
    to: usize,
    life: Life,
) -> Option<Delivery<P>> {
    let bytes = stream_bytes(P::carrier() == Carrier::Quic, false, flight.bytes);
    match through_downlink(cx, &mut flight, to, bytes) {
        None => flight.retry(cx, connections, 1),
        Some(at) if at > cx.now => cx.schedule(at, Step::Stream(flight).into()),
        Some(_) if arrive(cx, connections, &flight, to, life) => return Some(deliver(flight, to)),
        Some(_) => flight.fail(cx, "connection reset"),
    }
    None
}

/// When a packet has passed the receiver's link, in whose queue it waits only once. Returns `None` if
/// the queue is full.
fn through_downlink<P: Protocol>(
    cx: &mut Context<'_, P>,
    flight: &mut Flight<P>,
    to: usize,
    bytes: u64,
) -> Option<Instant> {
    if flight.is_past_downlink {
        return Some(cx.now);
    }
    let at = cx.through_downlink(to, bytes)?;
    flight.is_past_downlink = true;
    Some(at)
}

/// Records an arrival, and returns whether the receiver still has the packet's connection.
fn arrive<P: Protocol>(
    cx: &mut Context<'_, P>,
    connections: &mut Connections,
    flight: &Flight<P>,
    to: usize,
    life: Life,
) -> bool {
    let sender = (flight.from, flight.from_life);
    if P::carrier() == Carrier::UdpTcp {
        if flight.class == Class::Reliable {
            connections.open(sender, (to, life), cx.now);
        }
        return true;
    }
    let is_told = !cx.network.is_cut(to, flight.from);
    match connections.arrive(sender, (to, life), is_told, cx.now) {
        Arrival::Known { acks } => {
            cx.count_sent(to, Some(flight.from), ack_bytes(acks));
            true
        }
        Arrival::Reset => false,
    }
}

fn deliver<P: Protocol>(flight: Flight<P>, to: usize) -> Delivery<P> {
    Delivery {
        from: flight.from,
        to,
        bytes: flight.bytes,
        received: Received {
            from: flight.sender,
            class: flight.class,
            packet: flight.packet,
        },
    }
}
