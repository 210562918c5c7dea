//! A deterministic cluster simulator that runs in virtual time. Requires the `sim` feature.
//!
//! A [`World`] runs any number of processes of a [`Protocol`]: the [`Engine`](crate::Engine) or a
//! [`baseline`]. Its [`Network`] models delay, loss, partitions and bandwidth. Nodes can crash,
//! restart, pause and have clock drift. A [`Ledger`] counts their events. The same seed reproduces
//! a run exactly, on any 64-bit machine.
//!
//! ```
//! use std::time::Duration;
//!
//! use convoke_core::sim::{Health, World};
//!
//! // Seed 1, five nodes. Nodes are identified by their index, from 0.
//! let mut world = World::cluster(1, 5);
//! world.crash(4);
//! let elapsed = world.run_until(Duration::from_secs(60), |world| {
//!     world.all_hold(4, Health::Failed)
//! });
//! assert!(elapsed.is_some());
//! ```
//!
//! [`run`] executes a standard scenario, with the inputs and results in [`report`]. [`chaos`] runs
//! random fault schedules and checks invariants.

#[doc(hidden)]
pub mod baseline;
mod burden;
#[doc(hidden)]
pub mod chaos;
mod check;
mod context;
mod convoke;
mod cpu;
mod differences;
mod directory;
mod elections;
mod ledger;
mod network;
mod node;
#[doc(hidden)]
pub mod protocol;
mod queue;
#[doc(hidden)]
pub mod report;
mod scenario;
mod scheduler;
mod sides;
mod trace;
mod transport;
mod voting;
mod watch;
mod world;
mod zones;

pub use burden::Burden;
pub use check::{Checks, Invariant, Violation};
pub use convoke::{Fleet, Memory};
pub use cpu::{Machine, SharedHost};
pub use elections::{Backup, Term};
pub use ledger::{Ledger, Watch, WrongFailure};
pub use network::{Delay, Network};
pub use node::{Dropped, Life, Node, Process, SOCKET_PACKETS_MAX, Sent};
#[doc(inline)]
pub use protocol::{Health, Protocol};
pub use scenario::{run, run_by_side, run_operation, run_overload, run_script};
pub use voting::Disk;
pub use world::World;
