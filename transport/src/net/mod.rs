//! Addresses, sockets and peers: the network below the connections.

pub(crate) mod address;
pub mod failure;
pub mod faults;
pub mod network;
pub mod peer;
pub mod port_map;
pub(crate) mod reachability;
