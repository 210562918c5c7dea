//! Checks a peer with single UDP packets, without a QUIC handshake.
//!
//! Each packet has its own connected socket and a random payload, and only a response that matches the
//! payload is trusted. Silence is inconclusive. [`route`] explains silence that has a local cause.

pub(crate) mod port_check;
pub(crate) mod reset_probe;
pub(crate) mod route;
pub(crate) mod socket;
