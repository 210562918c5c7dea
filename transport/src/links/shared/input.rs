//! The bounded queue through which other tasks reach the driver.

use std::sync::{Arc, Weak};

use convoke_core::marker::MarkerPacket;
use convoke_core::voting::VotePacket;
use convoke_core::{Class, Contact, NodeId, Packet, Target};

use crate::links::quic::link::Link;
use crate::links::shared::command::Command;
use crate::net::failure::Failure;

/// Capacity of the queue. When it is full, streams and commands wait. Datagrams bypass it and are
/// buffered by their connections.
pub(crate) const INPUTS_MAX: usize = 16_384;

#[derive(Debug)]
pub(crate) enum Input {
    /// A gossip packet.
    Packet {
        /// The name in the sender's certificate, and its source address.
        from: Contact,
        class: Class,
        packet: Packet,
    },
    /// A voting packet from this authenticated peer.
    Vote(Contact, Box<VotePacket>),
    /// A marker from this authenticated peer.
    Marker(Contact, MarkerPacket),
    /// This revision of the vote record is durable.
    VotesStored(u64),
    /// A new connection, whose datagrams the driver must read.
    Opened(Arc<Link>),
    /// A dial has ended.
    Dialed {
        target: Target,
        result: Result<Arc<Link>, Failure>,
    },
    /// A packet could not be sent, or a connection was refused or reset after its handshake.
    Unreachable { target: Target, failure: Failure },
    /// A connection was closed because one of its two nodes considers the other gone or failed.
    Severed(Weak<Link>),
    /// A port check found the port closed.
    PortClosed(Contact),
    /// A member's TCP connection was closed, and a new one was refused.
    CrashHint(Contact),
    /// Whether a suspect's host accepted a TCP connection.
    HostChecked(Contact, bool),
    /// A peer closed its connection because it has declared this node failed.
    HungUp(Contact),
    /// The application's `prepare` callback has finished or timed out.
    Prepared,
    /// The delay before closing the connections to a departed member has ended.
    LingerEnded(NodeId),
    /// A command from the application.
    Command(Command),
}
