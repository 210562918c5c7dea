//! Seeds and join targets in every form that an operator writes, including bare host names.
//!
//! Pass a list of [`Target`]s to [`SeedList`](crate::discovery::SeedList), or find the peer for one
//! with [`Node::locate`](crate::Node::locate).

mod counting;
pub(crate) mod dials;
pub(crate) mod probes;
mod resolve;
mod rounds;
pub(crate) mod running;
pub(crate) mod table;
mod target;

#[doc(hidden)]
pub use counting::AbsentSeeds;
pub use counting::bootstrap;
pub use target::{Target, TargetError};
