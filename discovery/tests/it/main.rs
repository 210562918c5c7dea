//! Integration tests of the discovery strategies and the watch loop.

mod dns;
#[cfg(feature = "epmd")]
mod epmd;
mod mcast;
mod watch;
