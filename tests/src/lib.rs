//! The harness for tests of real clusters.
//!
//! A [`Fleet`] acts as one user's machine. It has its own directory for state, configuration and
//! the secret, and its own block of loopback addresses. Every node can therefore use its default
//! ports, and tests can run in parallel. Its [`Node`]s are real `convoke start` processes, which
//! tests drive through the control socket and the `convoke` command.
//!
//! A [`Network`] connects separate hosts by a bridge that can drop or delay packets, and [`cluster`] runs
//! twelve nodes on such a network. A [`Disk`] makes a node's flushes slow, hang or fail.
//!
//! [`server`] starts the external servers, and [`discovering`] has the steps that the tests of all
//! discovery strategies share. A fixture that needs a program or a privilege calls [`require`].
//!
//! Tests wait for conditions, not for fixed times. [`eventually`] waits up to [`TIMEOUT`] for a
//! condition, and [`throughout`] asserts that a condition keeps holding.

mod api;
mod block;
pub mod cluster;
mod curl;
mod cut;
mod delay;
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
mod requirements;
pub mod server;
mod status;
mod wait;

pub use api::{Api, Feed};
pub use curl::curl;
pub use cut::{Cut, Hosts};
pub use delay::Delay;
pub use disk::Disk;
pub use fleet::{Fleet, Launch, STOCK_BUFFERS};
pub use host::Host;
pub use long::{lasting, long, rounds};
pub use network::Network;
pub use node::Node;
pub use program::{Run, artifact, run, run_within, without_package_variables};
pub use requirements::require;
pub use status::{Cluster, Down, Event, Member, Status};
pub use wait::{TIMEOUT, eventually, throughout};

// Compiles the README's program. A published crate could not include a page from outside its folder.
#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
struct Readme;
