//! Checks a peer with single UDP packets, without a QUIC handshake.
//!
//! Each check uses its own connected socket and a random payload, and trusts only a response that
//! matches that payload. No response proves nothing.

pub(crate) mod port_check;
pub(crate) mod reset_probe;
