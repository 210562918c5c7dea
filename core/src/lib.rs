//! Convoke's SWIM gossip membership protocol as a deterministic, sans-I/O state machine.
//!
//! Every node keeps the full member list; there is no leader. This crate implements failure
//! detection, gossip, anti-entropy and partition handling. It never opens a socket, sleeps or reads
//! a clock. Most applications should use the `convoke` crate, which runs it over QUIC.
//!
//! A driver passes packets and the current time to the [`Engine`], then executes each [`Output`]
//! until the engine returns its next deadline:
//!
//! ```
//! use convoke_core::{ClusterId, Config, Engine, Incarnation, Instance, Instant, Membership, Output, Start};
//!
//! let start = Start {
//!     name: "convoke1@127.0.0.1".parse()?,
//!     address: "127.0.0.1:4371".parse()?,
//!     rpc_port: 5371,
//!     instance: Instance::new(1_782_120_000_000, 42),
//!     version: "0.1.1".into(),
//!     tags: Default::default(),
//!     cluster_name: "convoke".into(),
//!     membership: Membership::founding(ClusterId(7), Incarnation(1_782_120_000_000), false),
//!     contacts: Vec::new(),
//!     tombstones: Vec::new(),
//! };
//! let mut engine = Engine::new(Config::lan(), start, 1, Instant::ORIGIN);
//! let wake_at = loop {
//!     match engine.poll_output() {
//!         Output::Timeout(at) => break at,
//!         output => println!("output: {output:?}"),
//!     }
//! };
//! engine.handle_timeout(wake_at.expect("a running node always has a timer pending"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! | Module | Contents |
//! |---|---|
//! | [`engine`], [`output`] | The state machine, and the packets, events and deadlines it emits |
//! | [`config`] | Timers, limits and the `local`, `lan` and `wan` presets |
//! | [`name`], [`member`] | Node names, member states and the precedence of updates |
//! | [`message`], [`codec`] | Protocol messages and their wire encoding |
//! | [`reconcile`] | Anti-entropy between two member lists |
//! | [`stats`], [`case`] | Counters and the failure detector's decision log |
//! | [`services`] | Key-value state, user events, queries and key ownership, built on the member list |
//! | `sim` (feature `sim`) | Cluster simulator that runs in virtual time |

mod anti_entropy;
pub mod case;
pub mod codec;
#[cfg(test)]
mod compatibility;
pub mod config;
mod context;
mod detector;
mod dissemination;
pub mod engine;
mod id_map;
mod lifecycle;
#[cfg(feature = "sim")]
mod limit;
mod local;
pub mod member;
mod members;
pub mod message;
pub mod name;
pub mod output;
mod overload;
mod partition;
mod quorum;
pub mod reconcile;
mod reconnect;
pub mod services;
#[cfg(feature = "sim")]
pub mod sim;
pub mod stats;
pub mod time;
pub mod voting;

pub use config::Config;
pub use engine::{Acquaintance, Departure, Engine, Start};
pub use id_map::IdHasher;
pub use member::{Admission, Fingerprint, Incarnation, Instance, Life, Member, Profile, State};
pub use members::observers;
pub use message::{ClusterId, Contact, Packet};
pub use name::{Host, NodeId, NodeName};
pub use output::{Class, Event, Membership, Output, Signal, Target, Transmit};
pub use stats::Stats;
pub use time::Instant;
