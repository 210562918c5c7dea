//! The harness of whole-cluster tests.
//!
//! A [`Fleet`] is one user's machine: a folder of its own for state, configuration and secret, and
//! a block of loopback addresses of its own, so that every node has its conventional ports and
//! any number of tests run side by side. Its [`Node`]s are real `convoke start` processes, asked
//! over their control socket and through the `convoke` command, as an operator would.
//!
//! A [`Network`] is many machines: hosts of their own, joined by a bridge that cuts and loses what
//! a test tells it to, and [`cluster`] has twelve nodes on one. A [`Disk`] makes the flushes of a node slow, hang or fail.
//!
//! What discovery asks is started by [`server`]; what every strategy is put through is
//! [`discovering`].
//!
//! Nothing here sleeps for luck: [`eventually`] waits for a condition until [`TIMEOUT`], and
//! [`throughout`] watches that a condition holds for a while.

mod api;
mod block;
pub mod cluster;
mod curl;
mod cut;
pub mod discovering;
mod disk;
pub mod figures;
mod fleet;
mod host;
pub mod http;
mod long;
mod namespace;
mod network;
mod node;
mod program;
pub mod server;
mod status;
mod wait;

pub use api::{Api, Feed};
pub use curl::curl;
pub use cut::{Cut, Hosts};
pub use disk::Disk;
pub use fleet::{Fleet, Launch};
pub use host::Host;
pub use long::{lasting, long, rounds};
pub use network::Network;
pub use node::Node;
pub use program::{Run, artifact, run, run_within, without_package_variables};
pub use status::{Cluster, Down, Event, Member, Status};
pub use wait::{TIMEOUT, eventually, throughout};
