//! The modelled cluster: its steps and its properties, in terms of the production types.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::scope::{Defect, Nodes, Scope, each, voter};
use crate::model::name::NodeId;
use crate::voting::message::Body;
use crate::voting::paxos::record::{Ballot, Basis, VoteRecord};
use crate::voting::paxos::round::{Answers, Progress, Round};
use crate::voting::voters::VoterSet;

/// The part of a state that belongs to no node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct History {
    pub(super) chosen: Vec<Arc<VoterSet>>,
    pub(super) proposers: Vec<Proposer>,
    pub(super) lost: Option<usize>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Proposer {
    /// An index into [`History::chosen`].
    replaces: usize,
    pub(super) round: Round,
}

/// A vote in flight.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Answer {
    /// An index into [`History::proposers`].
    pub(super) to: usize,
    from: NodeId,
    intact: bool,
    body: Body,
}

/// The externally visible part of a node's vote record, if the node has a voter set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Shown {
    /// An index into [`History::chosen`].
    set: u8,
    /// The node's answer to a query: whether its record is intact. `None` if the answer confirms nothing.
    intact: Option<bool>,
    /// The node asks for no successor, so its side keeps quorum without a vote.
    quiet: bool,
}

pub(super) type Status = Option<Shown>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Violation {
    TwoSuccessors,
    TwoSidesConfirmed,
    ReplacedSetKept,
}

/// Situations that an exploration must reach for its result to mean anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Milestone {
    LastSetConfirmed,
    /// Fewer than half of all nodes were confirmed.
    MinorityConfirmed,
    BallotRejected,
    EarlierProposalResumed,
    AcceptedProposalLost,
    /// A side was confirmed only with the help of the voter that lost its record.
    ConfirmedWithLostRecord,
}

pub(super) struct Cluster {
    scope: Scope,
    ids: Vec<NodeId>,
    pub(super) milestones: BTreeSet<Milestone>,
}

impl Cluster {
    pub(super) fn new(scope: Scope) -> Self {
        let ids = (0..scope.nodes)
            .map(|node| voter(node, false).id())
            .collect();
        Self {
            scope,
            ids,
            milestones: BTreeSet::new(),
        }
    }

    /// The first history, and the record that every node starts with.
    pub(super) fn start(&self) -> (History, VoteRecord) {
        let set = Arc::new(self.scope.first_set());
        let record = VoteRecord::new(Default::default(), Basis::Voters(set.clone()));
        (self.with_chosen(History::default(), set), record)
    }

    /// Appends a set, and starts the ballots for its successor.
    fn with_chosen(&self, mut history: History, set: Arc<VoterSet>) -> History {
        let replaces = history.chosen.len();
        history.chosen.push(set);
        for number in 0..self.scope.ballots.get(replaces).copied().unwrap_or(0) {
            // The first two ballots differ in their nonce only.
            let round = Round::new(Ballot {
                round: 1 + number / 2,
                nonce: u64::from(number % 2),
            });
            history.proposers.push(Proposer { replaces, round });
        }
        history
    }

    /// The results of delivering any one `Chosen`, `Prepare` or `Accept` that was ever sent.
    pub(super) fn deliveries(
        &mut self,
        history: &History,
        node: usize,
        record: &VoteRecord,
    ) -> Vec<(VoteRecord, Vec<Answer>)> {
        let mut results = Vec::new();
        for set in &history.chosen {
            let mut record = record.clone();
            record.adopt(set.clone());
            results.push((record, Vec::new()));
        }
        for Proposer { replaces, round } in &history.proposers {
            let set = &history.chosen[*replaces];
            if set.version != record.version() || set.seat(self.ids[node]).is_none() {
                continue;
            }
            for request in [Round::new(round.ballot()).request(), round.request()] {
                let mut record = record.clone();
                let vote = record.vote(&request).expect("a request has an answer");
                let answers = self.route(history, node, &record, vote);
                results.push((record, answers));
            }
        }
        results.dedup();
        results
    }

    /// Offers a vote to every proposer of its version, and keeps it for those that would count it.
    fn route(
        &mut self,
        history: &History,
        node: usize,
        record: &VoteRecord,
        mut body: Body,
    ) -> Vec<Answer> {
        self.note(Milestone::BallotRejected, matches!(body, Body::Rejected(_)));
        if let (Body::Promise(_, accepted), true) =
            (&mut body, self.has(Defect::PromiseOmitsProposal))
        {
            *accepted = None;
        }
        let (from, intact) = (self.ids[node], self.is_intact(node, record));
        let counts = |proposer: &Proposer| {
            // Skip a proposer whose set is already chosen, because it can change nothing more.
            let successor = history.chosen.get(proposer.replaces + 1);
            if matches!(proposer.round.request(), Body::Accept(proposal) if Some(&proposal.set) == successor)
            {
                return false;
            }
            let mut round = proposer.round.clone();
            round.on_answer(from, intact, body.clone());
            history.chosen[proposer.replaces].version == record.version() && round != proposer.round
        };
        (0..history.proposers.len())
            .filter(|&to| counts(&history.proposers[to]))
            .map(|to| Answer {
                to,
                from,
                intact,
                body: body.clone(),
            })
            .collect()
    }

    /// The states of a proposer's round after it receives each subset of `sent` that is a quorum.
    pub(super) fn quorums(
        &self,
        history: &History,
        proposer: usize,
        sent: &[&Answer],
    ) -> Vec<Round> {
        let Proposer { replaces, round } = &history.proposers[proposer];
        let receive = |subset: u32| {
            let mut round = round.clone();
            let received = (0..sent.len()).filter(|index| subset >> index & 1 == 1);
            // Each answer is delivered twice.
            for answer in received.flat_map(|index| [sent[index]; 2]) {
                round.on_answer(answer.from, answer.intact, answer.body.clone());
            }
            round
        };
        (0..1 << sent.len())
            .map(receive)
            .filter(|round| self.is_quorum(&history.chosen[*replaces], round.answers()))
            .collect()
    }

    /// The histories that follow when a proposer acts on a quorum of answers.
    pub(super) fn advance(
        &mut self,
        history: &History,
        proposer: usize,
        round: &Round,
    ) -> Result<Vec<History>, Violation> {
        let replaces = history.proposers[proposer].replaces;
        let with_round = |round| {
            let mut history = history.clone();
            history.proposers[proposer].round = round;
            history
        };
        let mut resumed = round.clone();
        match resumed.advance(|| None) {
            Progress::Chosen(set) => match history.chosen.get(replaces + 1) {
                None => Ok(vec![self.with_chosen(history.clone(), set)]),
                Some(chosen) if *chosen == set => Ok(Vec::new()),
                Some(_) => Err(Violation::TwoSuccessors),
            },
            progress => {
                self.note(
                    Milestone::EarlierProposalResumed,
                    matches!(progress, Progress::Proposed),
                );
                let wanted = self
                    .scope
                    .successors_of(&history.chosen[replaces], history.lost);
                let propose = |set| {
                    let mut round = round.clone();
                    round.advance(|| Some(set));
                    round
                };
                let mut rounds: Vec<_> = wanted.into_iter().map(propose).collect();
                rounds.dedup();
                Ok(rounds.into_iter().map(with_round).collect())
            }
        }
    }

    /// Restarts a node without its record, if the scope allows it. Its votes stay in flight.
    pub(super) fn lose_record(
        &mut self,
        history: &History,
        node: usize,
        record: &VoteRecord,
    ) -> Option<(History, VoteRecord)> {
        if history.lost.is_some() || self.scope.may_lose >> node & 1 == 0 {
            return None;
        }
        let mut alone = Answers::default();
        alone.insert(self.ids[node], true);
        let is_quorum = history.chosen.iter().any(|set| self.is_quorum(set, &alone));
        if is_quorum && !self.has(Defect::QuorumLosesRecord) {
            return None;
        }
        self.note(Milestone::AcceptedProposalLost, record.accepted().is_some());
        let history = History {
            lost: Some(node),
            ..history.clone()
        };
        Some((
            history,
            VoteRecord::new(voter(node, true).life.incarnation, Basis::Joined),
        ))
    }

    pub(super) fn status(&self, history: &History, node: usize, record: &VoteRecord) -> Status {
        let set = history
            .chosen
            .iter()
            .position(|set| set.version == record.version())?;
        let counts = record.accepted().is_none() || self.has(Defect::PendingVoterConfirms);
        let is_excused = self.has(Defect::LostRecordIsQuiet) && record.accepted().is_none();
        Some(Shown {
            set: set as u8,
            intact: counts.then(|| self.is_intact(node, record)),
            quiet: is_excused || !record.needs_successor(self.ids[node]),
        })
    }

    /// Tries every pair of disjoint sides.
    pub(super) fn check_sides(
        &mut self,
        chosen: &[Arc<VoterSet>],
        statuses: &[Status],
    ) -> Result<(), Violation> {
        let mut confirmed: Vec<Nodes> = Vec::new();
        for (index, set) in chosen.iter().enumerate() {
            let shown = |node: usize| statuses[node].filter(|it| usize::from(it.set) == index);
            let intact = |node: usize| shown(node)?.intact;
            let is_quiet = |node: &usize| shown(*node).is_some_and(|it| it.quiet);
            let quiet: Vec<_> = (0..self.scope.nodes).filter(is_quiet).collect();
            let quiet = set.seats(|voter| quiet.iter().any(|&node| self.ids[node] == voter.id()));
            if index + 1 < chosen.len() && set.is_quorum(quiet, set.all(), self.scope.tie()) {
                return Err(Violation::ReplacedSetKept);
            }
            let agrees = |side: &Nodes| each(*side).all(|node| intact(node).is_some());
            for side in (1..=self.scope.everyone()).filter(agrees) {
                let mut answers = Answers::default();
                each(side)
                    .for_each(|node| answers.insert(self.ids[node], intact(node) == Some(true)));
                if !self.is_quorum(set, &answers) {
                    continue;
                }
                if confirmed.iter().any(|other| other & side == 0) {
                    return Err(Violation::TwoSidesConfirmed);
                }
                confirmed.push(side);
                // Sides are tried in ascending order, so the subsets of this side are already listed.
                let needs_lost = each(side).any(|node| {
                    intact(node) == Some(false) && !confirmed.contains(&(side ^ (1 << node)))
                });
                self.note(Milestone::ConfirmedWithLostRecord, needs_lost);
                self.note(
                    Milestone::LastSetConfirmed,
                    index == self.scope.ballots.len(),
                );
                self.note(
                    Milestone::MinorityConfirmed,
                    each(side).count() * 2 < self.scope.nodes,
                );
            }
        }
        Ok(())
    }

    fn is_quorum(&self, set: &VoterSet, answers: &Answers) -> bool {
        if self.has(Defect::HalfIsQuorum) {
            return set.seats(|voter| answers.contains(voter.id())).len() * 2 >= set.voters.len();
        }
        let has_removed = self.has(Defect::RemovalWithoutVote) && answers.contains(self.ids[0]);
        let removed = &self.ids[self.ids.len() - 2..];
        let base = set.seats(|voter| !(has_removed && removed.contains(&voter.id())));
        answers.are_quorum(set, base, self.scope.tie())
    }

    fn is_intact(&self, node: usize, record: &VoteRecord) -> bool {
        record.is_intact(self.ids[node]) || self.has(Defect::LostRecordCounts)
    }

    fn has(&self, defect: Defect) -> bool {
        self.scope.defect == Some(defect)
    }

    fn note(&mut self, milestone: Milestone, reached: bool) {
        self.milestones.extend(reached.then_some(milestone));
    }
}
