//! One Paxos ballot, from the proposer's side.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::record::{Ballot, Proposal};
use crate::model::config::QuorumTie;
use crate::model::name::NodeId;
use crate::voting::message::Body;
use crate::voting::voters::{Seats, VoterSet};

/// The nodes that answered a request, and whether each one's record is intact.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::voting) struct Answers(BTreeMap<NodeId, bool>);

impl Answers {
    pub(in crate::voting) fn insert(&mut self, id: NodeId, intact: bool) {
        self.0.insert(id, intact);
    }

    pub(in crate::voting) fn contains(&self, id: NodeId) -> bool {
        self.0.contains_key(&id)
    }

    /// A voter that lost its record may have forgotten a vote. It counts only if every voter
    /// answered, because the answers then include any other voter that cast the same vote.
    pub(in crate::voting) fn are_quorum(
        &self,
        set: &VoterSet,
        base: Seats,
        tie: QuorumTie,
    ) -> bool {
        let intact = set.seats(|voter| self.0.get(&voter.id()) == Some(&true));
        set.is_quorum(intact, base, tie) || set.seated(base).all(|voter| self.contains(voter.id()))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::voting) struct Round {
    ballot: Ballot,
    phase: Phase,
    answers: Answers,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Phase {
    /// Collecting promises, and the highest proposal that came with one.
    Prepare(Option<Proposal>),
    Accept(Arc<VoterSet>),
}

/// What follows when a quorum has answered.
pub(in crate::voting) enum Progress {
    /// Phase 2 began: send the new request.
    Proposed,
    Chosen(Arc<VoterSet>),
    /// There is nothing to propose.
    Abandoned,
}

impl Round {
    pub(in crate::voting) fn new(ballot: Ballot) -> Self {
        Self {
            ballot,
            phase: Phase::Prepare(None),
            answers: Answers::default(),
        }
    }

    pub(in crate::voting) fn ballot(&self) -> Ballot {
        self.ballot
    }

    /// Whether the proposer is still free to choose a set, as far as it knows.
    pub(in crate::voting) fn is_open(&self) -> bool {
        self.phase == Phase::Prepare(None)
    }

    /// Who has answered the current request.
    pub(in crate::voting) fn answers(&self) -> &Answers {
        &self.answers
    }

    pub(in crate::voting) fn request(&self) -> Body {
        match &self.phase {
            Phase::Prepare(_) => Body::Prepare(self.ballot),
            Phase::Accept(set) => Body::Accept(Proposal {
                ballot: self.ballot,
                set: set.clone(),
            }),
        }
    }

    /// Counts an answer to the current request, and ignores any other.
    pub(in crate::voting) fn on_answer(&mut self, from: NodeId, intact: bool, answer: Body) {
        match (&mut self.phase, answer) {
            (Phase::Prepare(highest), Body::Promise(ballot, accepted)) if ballot == self.ballot => {
                *highest = highest
                    .take()
                    .into_iter()
                    .chain(accepted)
                    .max_by_key(|p| p.ballot);
            }
            (Phase::Accept(_), Body::Accepted(ballot)) if ballot == self.ballot => {}
            _ => return,
        }
        self.answers.insert(from, intact);
    }

    /// Call once a quorum has answered. An earlier proposal may have been chosen, so it takes
    /// precedence over `wanted`.
    pub(in crate::voting) fn advance(
        &mut self,
        wanted: impl FnOnce() -> Option<VoterSet>,
    ) -> Progress {
        let earlier = match &mut self.phase {
            Phase::Accept(set) => return Progress::Chosen(set.clone()),
            Phase::Prepare(highest) => highest.take().map(|proposal| proposal.set),
        };
        let Some(set) = earlier.or_else(|| wanted().map(Arc::new)) else {
            return Progress::Abandoned;
        };
        self.phase = Phase::Accept(set);
        self.answers = Answers::default();
        Progress::Proposed
    }
}
