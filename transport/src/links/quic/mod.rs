//! Gossip connections: dialing, accepting, pooling, sending and receiving.
//!
//! Every packet is attributed to the name in its connection's certificate. Sending never blocks,
//! and every queue is bounded. Nothing here calls the engine: results reach the driver as
//! [`Input`](crate::links::shared::input::Input)s.

pub(crate) mod accept;
pub(crate) mod attempt;
pub(crate) mod checker;
mod config;
pub(crate) mod datagrams;
pub(crate) mod dial;
pub(crate) mod drain;
pub(crate) mod errors;
pub(crate) mod gate;
pub(crate) mod hello;
pub(crate) mod link;
mod liveness;
pub(crate) mod peers;
pub(crate) mod pool;

use std::net::{IpAddr, SocketAddr};

use convoke_core::Target;

pub(crate) fn address_of(target: &Target) -> SocketAddr {
    match target {
        Target::Node(contact) => contact.address,
        Target::Address(address) => *address,
    }
}

/// Maps an IPv4 address into IPv6 if the sending socket is IPv6.
pub(crate) fn as_family_of(socket: SocketAddr, address: SocketAddr) -> SocketAddr {
    match (socket, address.ip()) {
        (SocketAddr::V6(_), IpAddr::V4(v4)) => {
            SocketAddr::new(v4.to_ipv6_mapped().into(), address.port())
        }
        _ => address,
    }
}

/// Converts an IPv4-mapped address back to IPv4.
pub(crate) fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}
