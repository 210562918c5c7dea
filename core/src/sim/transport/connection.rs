//! The connection model: which connections exist, and the bytes of their overhead.
//!
//! On an established QUIC connection a packet leaves at once. Otherwise a handshake comes first. It
//! costs a round trip, a few kilobytes and 0.65 ms of CPU time at each end, and is retransmitted
//! with backoff if lost. A restarted process has lost its connections, and answers packets on them
//! with a stateless reset. An acknowledgement travels with a packet that goes back within 25 ms, or
//! else in a packet of its own.
//!
//! A node that declares a peer failed closes their connection with one packet. If that packet is
//! lost, the peer keeps sending until it receives a reset. If resets are lost too, the peer's
//! packets are discarded until the idle timeout, so that the peer can receive but is not heard.
//!
//! The baselines' streams use TCP, modeled as one connection per exchange.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};
use std::time::Duration;

use crate::model::dial_policy::IDLE_MAX;
use crate::model::time::Instant;
use crate::sim::node::Life;

/// How long an acknowledgement waits for an outgoing packet to carry it.
const ACK_DELAY: Duration = Duration::from_millis(25);
/// This many unacknowledged packets cause an immediate acknowledgement.
const ACK_PACKETS: u8 = 2;
/// How long a TCP connection stays open for the reply.
const TCP_IDLE_MAX: Duration = Duration::from_secs(1);

/// The IPv4 and UDP headers.
pub(super) const UDP_BYTES: u64 = 28;
/// QUIC's overhead per datagram, as measured on the wire: flags, connection id, packet number,
/// authentication tag, frame header, and the acknowledgement that it usually carries.
pub(super) const QUIC_BYTES: u64 = 1 + 8 + 2 + 16 + 3 + 6;
/// A packet with only an acknowledgement, as measured on the wire.
const ACK_BYTES: u64 = 63;
/// A packet that closes a connection, including the reason.
pub(super) const CLOSE_BYTES: u64 = 90;
/// The padded first packet of a handshake.
pub(super) const INITIAL_BYTES: u64 = UDP_BYTES + 1200;
/// The bytes that the dialer sends in a handshake with mutual certificates, including headers, as
/// measured on the wire.
pub(super) const DIAL_BYTES: u64 = 2900;
/// The bytes that the accepting end sends in that handshake.
pub(super) const ANSWER_BYTES: u64 = 1800;
/// Stream bytes per packet.
pub(super) const SEGMENT_BYTES: u64 = 1150;
/// The IPv4 and TCP headers, with the timestamp option.
const TCP_BYTES: u64 = 52;
/// The bytes that one end sends to open and close a TCP connection.
const TCP_CONNECTION_BYTES: u64 = 60 + 52 + 2 * 52;

/// All connections of a world, keyed by the pair of node indices, lower index first.
#[derive(Debug, Default)]
pub(super) struct Connections {
    table: HashMap<u64, Connection, BuildHasherDefault<PairHasher>>,
}

#[derive(Debug)]
struct Connection {
    lives: [Life; 2],
    /// Whether each end has closed it.
    closed: [bool; 2],
    /// When its handshake completes.
    opened: Instant,
    /// When a packet last arrived, at either end.
    used: Instant,
    /// The unacknowledged packets at each end.
    owed: [Owed; 2],
}

#[derive(Clone, Copy, Debug, Default)]
struct Owed {
    packets: u8,
    due: Instant,
}

/// The state of the connection on which a packet arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arrival {
    /// The receiver has the connection.
    Known {
        /// Number of separate acknowledgement packets that the receiver sent.
        acks: u64,
    },
    /// The receiver has restarted or closed its end, and answers with a reset.
    Reset,
}

/// A deterministic hasher for pairs of node indices, and for addresses.
#[derive(Default)]
pub(in crate::sim) struct PairHasher(u64);

impl Hasher for PairHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|&byte| self.write_u64(byte.into()));
    }

    fn write_u64(&mut self, pair: u64) {
        let mixed = (self.0 ^ pair).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.0 = mixed ^ mixed >> 32;
    }
}

/// The key of a pair of nodes, and which end of it `a` is (0 or 1).
fn key(a: usize, b: usize) -> (u64, usize) {
    let pair = |low: usize, high: usize| (low as u64) << 32 | high as u64;
    if a <= b {
        (pair(a, b), 0)
    } else {
        (pair(b, a), 1)
    }
}

impl Connections {
    /// When a process can send on its connection to a host: now, or when the handshake completes.
    /// Returns `None` if it has no connection.
    pub(super) fn ready(
        &self,
        from: usize,
        life: Life,
        to: usize,
        now: Instant,
    ) -> Option<Instant> {
        let (key, end) = key(from, to);
        let held = self.table.get(&key);
        held.filter(|c| c.lives[end] == life && !c.closed[end])
            .filter(|c| now.since(c.used) < IDLE_MAX)
            .map(|c| c.opened.max(now))
    }

    /// Closes the end at `from`. If `told`, the peer learns of it, and its end closes too. Returns the
    /// process at the other end, if the connection was open.
    pub(super) fn close(&mut self, from: usize, life: Life, to: usize, told: bool) -> Option<Life> {
        let (key, end) = key(from, to);
        let held = self.table.get_mut(&key);
        let connection = held.filter(|c| c.lives[end] == life && !c.closed[end])?;
        connection.closed[end] = true;
        let other = connection.lives[1 - end];
        if told {
            self.table.remove(&key);
        }
        Some(other)
    }

    /// Whether a process has no open connection to a host.
    pub(super) fn is_closed(&self, from: usize, life: Life, to: usize) -> bool {
        let (key, end) = key(from, to);
        let held = self.table.get(&key);
        held.is_none_or(|c| c.lives[end] != life || c.closed[end])
    }

    /// Records a connection whose handshake completes at `now`.
    pub(super) fn open(&mut self, a: (usize, Life), b: (usize, Life), now: Instant) {
        let (key, end) = key(a.0, b.0);
        let mut lives = [a.1, b.1];
        if end == 1 {
            lives.swap(0, 1);
        }
        let owed = Default::default();
        self.table.insert(
            key,
            Connection {
                lives,
                closed: [false; 2],
                opened: now,
                used: now,
                owed,
            },
        );
    }

    /// Records an outgoing packet, which carries the pending acknowledgement. If the
    /// acknowledgement was due earlier, it was sent in a separate packet, and that packet's size is
    /// returned.
    pub(super) fn leave(&mut self, from: usize, to: usize, now: Instant) -> u64 {
        let (key, end) = key(from, to);
        let Some(connection) = self.table.get_mut(&key) else {
            return 0;
        };
        let owed = std::mem::take(&mut connection.owed[end]);
        ACK_BYTES * u64::from(owed.packets > 0 && owed.due <= now)
    }

    /// Records an incoming packet. `told` is whether a reset would reach the sender.
    pub(super) fn arrive(
        &mut self,
        from: (usize, Life),
        to: (usize, Life),
        told: bool,
        now: Instant,
    ) -> Arrival {
        let (key, sender) = key(from.0, to.0);
        let Some(connection) = self.table.get_mut(&key) else {
            return Arrival::Reset;
        };
        if connection.lives[sender] != from.1 {
            // The sending process has ended, but the receiver still has its connection.
            return Arrival::Known { acks: 0 };
        }
        if connection.lives[1 - sender] != to.1 || connection.closed[1 - sender] {
            if told {
                self.table.remove(&key);
            }
            return Arrival::Reset;
        }
        connection.used = connection.used.max(now);
        let owed = &mut connection.owed[1 - sender];
        let mut acks = 0;
        if owed.packets > 0 && owed.due <= now {
            *owed = Owed::default();
            acks += 1;
        }
        if owed.packets == 0 {
            owed.due = now + ACK_DELAY;
        }
        owed.packets += 1;
        if owed.packets >= ACK_PACKETS {
            *owed = Owed::default();
            acks += 1;
        }
        Arrival::Known { acks }
    }

    /// Whether two hosts have an open TCP exchange, so that a reply needs no new connection.
    pub(super) fn is_exchange_open(&self, from: usize, to: usize, now: Instant) -> bool {
        let (key, _) = key(from, to);
        self.table
            .get(&key)
            .is_some_and(|c| now.since(c.used) < TCP_IDLE_MAX)
    }
}

/// The size on the wire of `acks` acknowledgement packets.
pub(super) fn ack_bytes(acks: u64) -> u64 {
    acks * ACK_BYTES
}

/// The size on the wire of a datagram with this payload.
pub(super) fn datagram_bytes(quic: bool, payload: u64) -> u64 {
    UDP_BYTES + if quic { QUIC_BYTES } else { 0 } + payload
}

/// The bytes sent for a reliable message with this payload. `opens` adds the cost of a new TCP
/// connection.
pub(super) fn stream_bytes(quic: bool, opens: bool, payload: u64) -> u64 {
    let segments = payload.div_ceil(SEGMENT_BYTES).max(1);
    let opening = if opens { TCP_CONNECTION_BYTES } else { 0 };
    if quic {
        payload + segments * (UDP_BYTES + QUIC_BYTES + 5)
    } else {
        payload + segments * TCP_BYTES + opening
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::ORIGIN + Duration::from_millis(millis)
    }

    fn opened() -> Connections {
        let mut connections = Connections::default();
        connections.open((4, Life(1)), (2, Life(7)), at(0));
        connections
    }

    #[test]
    fn a_connection_serves_the_processes_that_opened_it_until_it_is_idle() {
        let mut connections = Connections::default();
        connections.open((4, Life(1)), (2, Life(7)), at(5));
        assert_eq!(connections.ready(4, Life(1), 2, at(1)), Some(at(5)));
        assert_eq!(connections.ready(2, Life(7), 4, at(10)), Some(at(10)));
        assert_eq!(connections.ready(4, Life(2), 2, at(10)), None);
        assert_eq!(connections.ready(4, Life(1), 3, at(10)), None);
        connections.arrive((4, Life(1)), (2, Life(7)), true, at(20_000));
        assert!(connections.ready(2, Life(7), 4, at(49_000)).is_some());
        assert_eq!(connections.ready(2, Life(7), 4, at(50_000)), None);
    }

    #[test]
    fn an_end_that_restarted_resets_the_connection() {
        let mut connections = opened();
        let arrival = connections.arrive((4, Life(1)), (2, Life(8)), true, at(10));
        assert_eq!(arrival, Arrival::Reset);
        assert_eq!(connections.ready(4, Life(1), 2, at(11)), None);
    }

    #[test]
    fn the_peer_of_a_closed_end_keeps_the_connection_until_it_is_told_or_reset() {
        let mut connections = opened();
        assert_eq!(connections.close(4, Life(1), 2, false), Some(Life(7)));
        assert_eq!(
            connections.close(4, Life(1), 2, false),
            None,
            "it is closed"
        );
        assert!(connections.is_closed(4, Life(1), 2));
        assert_eq!(connections.ready(4, Life(1), 2, at(1)), None);
        assert!(
            connections.ready(2, Life(7), 4, at(1)).is_some(),
            "the peer was not told"
        );
        let arrive = |connections: &mut Connections, told| {
            connections.arrive((2, Life(7)), (4, Life(1)), told, at(10))
        };
        assert_eq!(arrive(&mut connections, false), Arrival::Reset);
        assert!(connections.ready(2, Life(7), 4, at(11)).is_some());
        assert_eq!(arrive(&mut connections, true), Arrival::Reset);
        assert_eq!(connections.ready(2, Life(7), 4, at(12)), None);
        let mut connections = opened();
        assert_eq!(connections.close(4, Life(1), 2, true), Some(Life(7)));
        assert_eq!(connections.ready(2, Life(7), 4, at(1)), None);
    }

    #[test]
    fn acknowledgements_are_piggybacked_or_sent_separately() {
        let mut connections = opened();
        let arrive = |connections: &mut Connections, ms| {
            connections.arrive((4, Life(1)), (2, Life(7)), true, at(ms))
        };
        assert_eq!(arrive(&mut connections, 0), Arrival::Known { acks: 0 });
        assert_eq!(connections.leave(2, 4, at(10)), 0, "the ack is piggybacked");
        arrive(&mut connections, 100);
        assert_eq!(
            connections.leave(2, 4, at(200)),
            ACK_BYTES,
            "the ack was already sent separately"
        );
        arrive(&mut connections, 300);
        assert_eq!(arrive(&mut connections, 301), Arrival::Known { acks: 1 });
        arrive(&mut connections, 400);
        assert_eq!(arrive(&mut connections, 500), Arrival::Known { acks: 1 });
    }
}
