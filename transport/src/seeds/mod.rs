//! Seeds and join targets in every form that an operator writes, including bare host names.
//!
//! Pass a list of [`Target`]s to [`SeedList`](crate::discovery::SeedList), or find the peer for one
//! with [`Node::locate`](crate::Node::locate).

pub(crate) mod bootstrap;
pub(crate) mod dials;
pub(crate) mod probes;
mod resolve;
pub(crate) mod status;
mod target;

pub use target::{Target, TargetError};
