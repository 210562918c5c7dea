//! Chooses a node's own addresses, and finds the addresses of its peers.
//!
//! Configured addresses are used as given. Other addresses are derived from an [`Interface`] or
//! from the host in the node name, and are derived again when the machine's addresses or routes change.

mod candidates;
mod changes;
mod choice;
mod error;
mod evidence;
mod interfaces;
mod rank;
mod resolve;
mod tracker;

pub(crate) use candidates::Candidates;
pub(crate) use changes::Changes;
pub(crate) use choice::{Choice, Policy, Source};
pub use error::AddressError;
pub(crate) use interfaces::Interfaces;
pub use interfaces::{Interface, InterfaceError};
pub use resolve::LookupError;
pub(crate) use resolve::{lookup, lookup_host, serves_both_families, serves_family};
pub(crate) use tracker::{SLOW_EVERY, Tracker};
