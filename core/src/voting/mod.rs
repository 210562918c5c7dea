//! Dynamic voting: the rule that gives at most one side of a partition quorum.
//!
//! Member lists diverge during a partition, so two sides can each be a majority of their own list.
//! Quorum is therefore counted against a *voter set* that is versioned, stored on disk, and
//! replaced only with the consent of a quorum of the previous set. Membership gossip never waits
//! for a vote; the voter set follows the member list.
//!
//! Invariants:
//!
//! 1. Any two quorums of one voter set share a voter (`voters`).
//! 2. A set has at most one successor, chosen by single-decree Paxos (`paxos::record`, `paxos::round`). A side
//!    that holds a quorum of a replaced set therefore holds a voter that knows of the replacement.
//! 3. A vote leaves the node only after it has reached the disk.
//! 4. A node loses quorum on the failure detector's evidence (`counting::tally`), but gains it only through
//!    a fresh round trip (`counting::confirm`).
//! 5. If a set may have been replaced without a node's knowledge, it gives that node quorum only for
//!    a bounded time (`reconfiguration::renewal`).
//! 6. A node's version never falls, and a history without quorum never displaces one with quorum.
//! 7. Only an operator's assertion can exclude a voter from the count without a vote (`counting::tally`).
//! 8. New nodes do not form a first set if they can reach a node that has a set (`state::founding`).
//!
//! An idle cluster sends no voting messages. Sources: Jajodia and Mutchler, "Dynamic Voting";
//! Lamport, "Paxos Made Simple".
//!
//! A driver opts in with [`Engine::with_voting`](crate::Engine::with_voting). The same voters grant
//! the leases of leader elections: see [`Engine::campaign`](crate::Engine::campaign).

pub(crate) mod codec;
mod counting;
mod first_set;
mod fleet;
#[cfg(test)]
mod golden;
mod lease;
mod message;
#[cfg(test)]
mod model;
mod paxos;
mod reconfiguration;
mod state;
mod status;
mod voters;

pub use first_set::bootstrap::{Bootstrap, Seed};
pub(crate) use fleet::{Fleet, Founding};
pub(crate) use lease::Handover;
pub use lease::{
    Candidacy, CandidacyState, ELECTIONS_MAX, ElectionError, ElectionName, ElectionNameError,
    Elections, LEASE_DEFAULT, LEASE_MAX, LEASE_MIN, Leader, TOKEN_FLOOR_MAX, WaitReason,
};
pub(crate) use message::Vote;
pub use message::VotePacket;
pub use paxos::record::VoteRecord;
pub use reconfiguration::removals::Removal;
pub(crate) use state::{Outcome, VotingState};
pub(crate) use status::list;
pub use status::{NoQuorum, QuorumStatus, UnsafeStop};
pub use voters::VOTERS_MAX;
