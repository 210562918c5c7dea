//! Leader election: leases with fencing tokens, granted by the voters.
//!
//! A candidate *claims* a name from all voters, as a Paxos proposer asks for promises. A voter consents
//! if it backs no other lease on that name and the token is higher than any that it has consented to.
//! With the consent of a quorum the candidate leads, and *renews* the lease in the same way.
//!
//! Invariants:
//!
//! 1. A consent leaves the voter only after its lease and token have reached the disk (`ledger`).
//!    After a restart the voter backs each stored lease for a full term (`grantor`).
//! 2. A voter counts a term from the arrival of a request. The holder counts nine tenths of a term
//!    from just before it sent the request. It ignores consents that arrive after it has stopped
//!    leading (`campaign`).
//! 3. A voter consents only to tokens above those of all earlier voter sets. Each acceptance of a
//!    successor states the voter's highest token. Where that is unknown, the successor gives only
//!    tokens of its own range, which no earlier set can have reached.
//! 4. A voter that has accepted a successor set consents to no more claims, and its acceptance lists
//!    the leases that it backs. The successor's voters inherit the leases that a quorum listed. After
//!    its acceptance, a voter's consent to a renewal counts only if a quorum of the successor
//!    consents too (`consents`).
//! 5. After a restore from backup, tokens may have been given that no voter remembers. A voter bounds
//!    them by its clock, and consents only to higher ones (`floor`).
//!
//! Any two quorums share a voter, so 1 and 3 make tokens rise, and 1, 2 and 4 exclude two holders.
//! The failure detector only decides whom to ask. Sources: Gray and Cheriton, "Leases"; Burrows,
//! "The Chubby lock service", §2.4.

mod audience;
mod campaign;
pub(super) mod clocks;
mod consents;
mod detour;
mod floor;
mod grantor;
mod ledger;
mod message;
mod name;
mod poll;
mod status;
mod turn;
mod watch;

use std::time::Duration;

pub(super) use audience::recipients;
pub(super) use campaign::{Campaign, Circumstances};
pub(super) use consents::{Consent, Consents};
pub use floor::TOKEN_FLOOR_MAX;
pub(super) use floor::{
    DERIVED_FLOOR_MAX, Demands, SKEW_MAX, age_if_ahead, clock_floor, clock_seconds, parting_floor,
};
pub(super) use grantor::Grantor;
pub(super) use ledger::Ledger;
pub(crate) use message::{Earlier, Handover};
pub(super) use message::{Lease, LeaseMessage, Refusal, Request};
pub use name::{ElectionName, ElectionNameError};
pub use status::{Candidacy, CandidacyState, ElectionError, Elections, Leader, WaitReason};
pub(super) use watch::{Watch, Watchers};

/// The usual lease. A crashed holder is replaced after between two thirds of a lease and a full lease.
pub const LEASE_DEFAULT: Duration = Duration::from_secs(5);
/// The shortest lease.
pub const LEASE_MIN: Duration = Duration::from_secs(1);
/// The longest lease.
pub const LEASE_MAX: Duration = Duration::from_secs(60);
/// The most elections that have a leader at one time, and the most that one node campaigns in.
pub const ELECTIONS_MAX: usize = 64;
