//! Members: what the local node knows about the cluster, and who its neighbors are.
//!
//! The [`Roster`] holds the accepted state of every node. The [`Rings`] derive from it whom the
//! local node probes and gossips with. [`local`] is the node's own entry, and [`reconcile`] compares two lists.
//!
//! Invariants:
//!
//! 1. Merging rumors is idempotent, commutative and associative.
//! 2. Counts, the fingerprint and the range hashes always equal the sums over the stored members.
//! 3. A stale rumor never brings back a removed or reaped member.
//! 4. Only the engine changes the roster. Components read it.

pub mod absentees;
mod address_book;
mod arrivals;
#[cfg(test)]
pub(crate) mod fixtures;
pub(crate) mod id_table;
pub(crate) mod local;
pub(crate) mod membership;
mod range_index;
pub mod reconcile;
mod rings;
mod roster;
mod table;
mod tombstones;

pub use address_book::KnownPeer;
pub(crate) use rings::{PRIMARY_OBSERVERS, Rings, distinct};
pub use rings::{observers, positions as ring_positions};
pub(crate) use roster::{Change, Roster, Transition};
