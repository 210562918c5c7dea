//! Convoke's SWIM gossip membership protocol as a deterministic, sans-I/O state machine.
//!
//! Every node keeps the full member list; there is no leader. This crate implements failure
//! detection, gossip, anti-entropy and partition handling. It never opens a socket, sleeps or reads
//! a clock. Most applications should use the `convoke` crate, which runs it over QUIC.
//!
//! # Driving the engine
//!
//! The *driver* is the code that does the I/O for an [`Engine`]. It passes in packets and the
//! current time. After every input it executes each [`Output`], until the engine returns its next
//! deadline.
//!
//! Create the engine with [`Engine::with_voting`], which gives quorum to at most one side of a
//! partition once the failure detector has reacted ([`Config::quorum_overlap_max`]).
//! [`Engine::new`] does not guarantee that.
//!
//! ```
//! use convoke_core::voting::Bootstrap;
//! use convoke_core::{
//!     ClusterId, Config, Engine, Incarnation, Instance, Instant, Membership, Output, Start, codec,
//! };
//!
//! // A real driver reads its clocks and draws the random values.
//! let unix_ms = 1_782_120_000_000;
//! let now = Instant::from_unix(std::time::Duration::from_millis(unix_ms));
//! let (random, seed) = (42, 1);
//!
//! // The first start of a node. Later starts pass in the stored state instead.
//! let start = Start {
//!     name: "convoke1@127.0.0.1".parse()?,
//!     address: "127.0.0.1:4371".parse()?,
//!     rpc_port: 5371,
//!     instance: Instance::new(unix_ms, random),
//!     version: "0.4.0".into(), // The release of this crate, not of the application
//!     tags: Default::default(),
//!     cluster_name: "convoke".into(),
//!     membership: Membership::founding(ClusterId(7), Incarnation(unix_ms), false),
//!     contacts: Vec::new(),
//!     tombstones: Vec::new(),
//! };
//! # assert_eq!(start.version.release(), env!("CARGO_PKG_VERSION"));
//! let stored_votes = None;
//! let bootstrap = Bootstrap::Expect(3);
//! let mut engine = Engine::with_voting(Config::lan(), start, stored_votes, bootstrap, seed, now);
//!
//! // Run this loop, and then `assess_contact`, after every input.
//! let deadline = loop {
//!     match engine.poll_output() {
//!         Output::StoreVotes(revision) => {
//!             println!("write and fsync: {:?} {:?}", engine.membership(), engine.vote_record());
//!             engine.votes_stored(now, revision);
//!         }
//!         Output::Vote(to, packet) => {
//!             println!("send to {}: {:?}", to.address, codec::encode_vote(&packet));
//!         }
//!         Output::Timeout(at) => break at,
//!         output => println!("execute: {output:?}"),
//!     }
//! };
//! if engine.assess_contact(now) {
//!     println!("lookups of members must fail: {}", engine.is_contact_in_doubt());
//! }
//!
//! // The node has no quorum until two of the three expected nodes have met.
//! assert!(!engine.has_quorum());
//!
//! // The next input is a packet, a command such as `join`, or the deadline.
//! engine.handle_timeout(deadline.expect("a running node always has a timer pending"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Pass received bytes to [`codec::decode_vote`] and the result to [`Engine::handle_vote`]. If they
//! are not a voting packet, try [`codec::decode_marker`] and [`Engine::handle_marker`], and otherwise use
//! [`codec::decode`] and [`Engine::handle_packet`]. The driver must authenticate the sender.
//!
//! For crash hints, read [`Engine::watched`] after an [`Output::Changed`], hold a TCP connection to each
//! of those members, and call [`Engine::handle_crash_hint`].
//!
//! # Modules
//!
//! | Module | Contents |
//! |---|---|
//! | [`engine`], [`output`] | The state machine, and the packets, events and deadlines it emits |
//! | [`voting`] | Quorum by an agreed voter set, and the bootstrap of a new cluster |
//! | [`hazard`] | Conditions that break a guarantee and need an operator |
//! | [`config`] | Timers, limits and the `local`, `lan` and `wan` presets |
//! | [`name`], [`member`] | Node names, member states and the precedence of updates |
//! | [`message`], [`codec`] | Protocol messages and their wire encoding |
//! | [`marker`] | Messages that measure how fast updates spread |
//! | [`reconcile`] | Anti-entropy between two member lists |
//! | [`stats`], [`decision_log`] | Counters and the failure detector's decision log |
//! | [`time`] | The monotonic time that the driver passes in |
//! | [`services`] | Key-value state, user events, queries and key ownership, built on the member list |
//! | `sim` (feature `sim`) | Cluster simulator that runs in virtual time |
//!
//! # Terms
//!
//! | Term | Meaning |
//! |---|---|
//! | Live member | A member that is alive or suspect. The code calls it *present* |
//! | Version | A member's admission and incarnation: see [`Life`] |
//! | Seed | A node that discovery names, or any node that grants a join |
//! | Admission | A member's join epoch. A removal ends it, and a new join raises it: see [`Admission`] |
//! | Observer | One of up to ten neighbors on the hash rings that probe a member: see [`observers`] |
//! | Primary observer | One of the first four observers, which confirm a suspicion |
//! | Rumor | A gossiped update about one member: see [`message::Rumor`] |
//! | Refutation | A member's answer to a suspicion, with a higher [`Incarnation`] |
//! | Failure declaration | The decision that a suspect has failed; SWIM calls it *confirm* |
//! | Confirmation probe | An observer's own check of a suspect |
//! | Control ping | A ping to another member, which shows that this node is connected |
//! | Port check | A UDP packet that tests whether a member's port is closed, which the code calls *refused*: see [`Output::PortCheck`] |
//! | Reaping | Dropping a failed or left member from the list, which is then *forgotten*: see [`Config::autoclean`] |
//! | Worker | A member that asks not to become a voter |
//! | Tombstone | The record of a member that an operator removed |
//!
//! The settings and the JSON of released versions use some other words. [`config`] and [`decision_log`]
//! explain theirs.

mod context;
mod detector;
pub mod engine;
mod gossip;
mod joining;
mod members;
mod model;
mod partition;
mod quorum;
#[doc(hidden)]
pub mod services;
#[cfg(feature = "sim")]
pub mod sim;
pub mod voting;
mod wire;

/// Encodes and decodes the packets of gossip, voting and measurements.
///
/// A decoder rejects the whole packet if it exceeds a limit. An encoder checks none.
pub mod codec {
    pub use crate::voting::codec::{decode_vote, encode_vote};
    pub use crate::wire::codec::*;
}

pub use context::output::{Class, Event, Membership, Output, Signal, Target, Transmit};
pub use context::stats::Stats;
pub use context::{decision_log, output, stats};
pub use engine::{Departure, DiscoveryStep, Engine, KnownPeer, SeedFault, Start};
pub use members::membership::Withdrawal;
#[doc(hidden)]
pub use members::{absentees, observers, reconcile, ring_positions};
pub use model::config::Config;
pub use model::hazard::Hazard;
pub use model::identity::Identity;
pub use model::member::{
    Admission, Fingerprint, Incarnation, Instance, Life, Member, Profile, State,
};
pub use model::name::{Host, NodeId, NodeName};
pub use model::release::Version;
#[doc(hidden)]
pub use model::seed::{OMISSIONS, OMISSIONS_MAX};
pub use model::seed::{Seed, SeedError};
pub use model::tags::MemberTags;
pub use model::time::Instant;
pub use model::uncertainty::Uncertainty;
pub use model::{config, hazard, identity, member, name, time};
#[doc(hidden)]
pub use model::{dial_policy, id_map::IdHasher, release, setting_names, sizes::ALL_TO_ALL_MAX};
pub use partition::reconnect::Redial;
#[doc(hidden)]
pub use quorum::remedy;
#[doc(inline)]
pub use wire::message::{ClusterId, Contact, Packet};
#[doc(hidden)]
pub use wire::{marker, message};
