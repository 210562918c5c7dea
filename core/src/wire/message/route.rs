//! Where a packet goes, and how.

use std::net::SocketAddr;

use super::Contact;

/// The recipient of a packet, or the node to join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// A node with a known name. The driver must not deliver the packet to a node with another
    /// name.
    Node(Contact),
    /// Whichever node listens at this address, over a new connection. Used for a
    /// [`JoinRequest`](crate::message::JoinRequest), or a [`Ping`](crate::message::Ping) that tests
    /// whether the address is in use.
    Address(SocketAddr),
}

impl Target {
    pub(crate) fn address(&self) -> SocketAddr {
        match self {
            Self::Node(contact) => contact.address,
            Self::Address(address) => *address,
        }
    }
}

/// How a packet is transported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Class {
    /// In one unreliable datagram, which may be lost, duplicated or delayed.
    Datagram,
    /// On a stream, which retransmits until the packet arrives or the connection is lost.
    Reliable,
}
