//! The connections to other nodes, and the state that their tasks share with the driver.

pub(crate) mod crash_hints;
pub mod diagnose;
pub(crate) mod quic;
pub(crate) mod rpc;
pub(crate) mod shared;
