//! What a node stores about voting: its voter set, its Paxos acceptor state and its leases.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::member::Incarnation;
use crate::model::name::{NodeId, NodeName};
use crate::voting::lease::{Earlier, Lease, Ledger, Refusal};
use crate::voting::message::Body;
use crate::voting::voters::{Version, VoterSet};

/// The voting state that must survive a restart. Store it atomically with the
/// [`Membership`](crate::Membership), and pass it to the next
/// [`Engine::with_voting`](crate::Engine::with_voting).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct VoteRecord {
    /// The node's incarnation when this record was created.
    since: Incarnation,
    generation: u32,
    basis: Basis,
    promised: Ballot,
    accepted: Option<Proposal>,
    #[serde(
        default = "Ledger::unknown",
        skip_serializing_if = "Ledger::is_unknown"
    )]
    ledger: Ledger,
    #[serde(default, skip_serializing_if = "Origin::is_unknown")]
    origin: Origin,
}

/// Whether a node without a voted set knows that its cluster has one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::voting) enum Origin {
    /// It has heard of no other node's set, or an earlier release wrote the record.
    #[default]
    Unknown,
    /// It has heard of a set. Earlier releases also wrote `founded`.
    #[serde(alias = "founded")]
    Joined,
}

impl Origin {
    fn is_unknown(&self) -> bool {
        *self == Self::Unknown
    }
}

/// What a node counts quorum against.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::voting) enum Basis {
    /// Nothing yet: the node is new, and waits for its bootstrap condition.
    Bootstrap,
    /// Nothing yet: the node joined a cluster, and waits for that cluster's voter set, or for every
    /// member to say that there is none.
    Joined,
    /// Its own member list, until every member can vote.
    Members,
    Voters(Arc<VoterSet>),
}

/// Orders the attempts to replace one voter set.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub(in crate::voting) struct Ballot {
    pub(in crate::voting) round: u32,
    /// Random, so that ballots differ between proposers and across restarts.
    pub(in crate::voting) nonce: u64,
}

/// A successor to the current voter set.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(in crate::voting) struct Proposal {
    pub(in crate::voting) ballot: Ballot,
    pub(in crate::voting) set: Arc<VoterSet>,
}

impl VoteRecord {
    pub(in crate::voting) fn new(since: Incarnation, basis: Basis) -> Self {
        Self {
            since,
            generation: 0,
            basis,
            promised: Ballot::default(),
            accepted: None,
            ledger: Ledger::new(),
            origin: Origin::Unknown,
        }
    }

    pub(in crate::voting) fn origin(&self) -> Origin {
        self.origin
    }

    pub(in crate::voting) fn set_origin(&mut self, origin: Origin) {
        self.origin = origin;
    }

    pub(in crate::voting) fn basis(&self) -> &Basis {
        &self.basis
    }

    pub(in crate::voting) fn since(&self) -> Incarnation {
        self.since
    }

    pub(in crate::voting) fn set(&self) -> Option<&Arc<VoterSet>> {
        match &self.basis {
            Basis::Voters(set) => Some(set),
            _ => None,
        }
    }

    /// Whether the node has a voter set, or counts members in its place.
    pub(crate) fn has_set(&self) -> bool {
        matches!(self.basis, Basis::Voters(_) | Basis::Members)
    }

    /// The bounds on the tokens that the earlier sets of this history gave.
    pub(in crate::voting) fn earlier(&self) -> Earlier {
        self.ledger.earlier(&self.version().tokens())
    }

    pub(in crate::voting) fn version(&self) -> Version {
        self.set()
            .map_or(Version::none(self.generation), |set| set.version)
    }

    pub(in crate::voting) fn promised(&self) -> Ballot {
        self.promised
    }

    pub(in crate::voting) fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    pub(in crate::voting) fn ledger_mut(&mut self) -> &mut Ledger {
        &mut self.ledger
    }

    /// Identifies the history of the voter set.
    #[cfg(feature = "sim")]
    pub(crate) fn founded(&self) -> Option<crate::Instance> {
        self.version().founded
    }

    /// Drops what the node has stored about leases, to show that elections depend on it.
    #[cfg(feature = "sim")]
    pub(crate) fn erase_ledger(&mut self) {
        self.ledger = Ledger::new();
    }

    /// A successor that may have been chosen without this node hearing of it.
    pub(in crate::voting) fn accepted(&self) -> Option<&Proposal> {
        self.accepted.as_ref()
    }

    /// Whether this record holds every vote that `me` has cast in its seat. False after the node
    /// lost its data directory, until it is voted in again.
    pub(in crate::voting) fn is_intact(&self, me: NodeId) -> bool {
        let voter = self.set().and_then(|set| set.voter(me));
        voter.is_none_or(|voter| voter.life.incarnation >= self.since)
    }

    /// Whether `me` may have voted for a successor that has already been chosen. If so, the node asks
    /// for a vote to settle that. Otherwise it may restart without a new vote.
    pub(in crate::voting) fn needs_successor(&self, me: NodeId) -> bool {
        self.accepted.is_some() || !self.is_intact(me)
    }

    /// Whether a member is in the set, or in a successor that may have been chosen.
    pub(in crate::voting) fn may_seat(&self, id: NodeId) -> bool {
        let accepted = self.accepted.as_ref().map(|proposal| &proposal.set);
        let mut sets = self.set().into_iter().chain(accepted);
        sets.any(|set| set.seat(id).is_some())
    }

    /// Whether the node has taken part in a vote, has a voted set, or has granted a lease alone.
    pub(crate) fn has_voted(&self) -> bool {
        self.promised().round > 0 || self.version().epoch > 0 || self.ledger.has_tokens()
    }

    /// Answers a `Prepare` or an `Accept` for this record's version. `None` for other messages.
    pub(in crate::voting) fn vote(&mut self, request: &Body) -> Option<Body> {
        let (Body::Prepare(ballot) | Body::Accept(Proposal { ballot, .. })) = *request else {
            return None;
        };
        if ballot < self.promised {
            return Some(Body::Rejected(self.promised));
        }
        self.promised = ballot;
        if let Body::Accept(proposal) = request {
            self.accepted = Some(proposal.clone());
            return Some(Body::Accepted(ballot));
        }
        Some(Body::Promise(ballot, self.accepted.clone()))
    }

    /// Decides on a claim or a renewal made under this record's version: see [`Ledger::consent`].
    /// While a successor is accepted, a consent is provisional.
    pub(in crate::voting) fn consent(
        &mut self,
        lease: &Lease,
        floor: u64,
    ) -> Result<bool, Refusal> {
        match self.accepted {
            Some(_) if !lease.granted => Err(Refusal::Replaced),
            _ => self.ledger.consent(lease, self.version().tokens(), floor),
        }
    }

    /// The ledger that `me` starts with in its next cluster. `floor` bounds the tokens of this one.
    pub(in crate::voting) fn ledger_to_move(&self, me: &NodeName, floor: u64) -> Ledger {
        let mut ledger = self.ledger.held_by(me);
        if self.ledger.is_used() {
            ledger.raise_floor(floor);
        }
        ledger
    }

    /// Moves to a chosen set. False if it is not newer.
    pub(in crate::voting) fn adopt(&mut self, set: Arc<VoterSet>) -> bool {
        let newer = set.version > self.version();
        if newer {
            (self.generation, self.basis) = (set.version.generation, Basis::Voters(set));
            (self.promised, self.accepted) = Default::default();
            self.ledger.forget_tokens();
        }
        newer
    }

    /// Falls back to counting members. Sets of earlier generations are never adopted again.
    pub(in crate::voting) fn suspend(&mut self, generation: u32) {
        if self.ledger.is_used() {
            self.ledger.raise_floor(self.version().tokens().end);
        }
        if Version::none(generation) != self.version() {
            (self.promised, self.accepted) = Default::default();
        }
        (self.generation, self.basis) = (generation, Basis::Members);
    }
}
