//! What nodes send each other.
//!
//! [`message`] and [`marker`] define the packets, and [`codec`] their bytes. The tests in `compatibility` pin
//! those bytes to the last release. Votes share the framing, but belong to [`voting`](crate::voting).

pub(crate) mod codec;
#[cfg(test)]
mod compatibility;
pub mod marker;
pub mod message;
