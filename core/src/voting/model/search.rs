//! Breadth-first search over the states of a [`Cluster`]. Its steps are pure, so each is computed
//! once for the part of the state that it reads.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use smallvec::SmallVec;

use super::cluster::{Answer, Cluster, History, Milestone, Status, Violation};
use super::scope::{NODES_MAX, Scope};
use super::table::{Id, Map, Table};
use crate::voting::message::Body;
use crate::voting::paxos::record::{Proposal, VoteRecord};
use crate::voting::paxos::round::Round;
use crate::voting::voters::VoterSet;

/// Bounds memory. A larger scope fails the test; a search is never cut short.
const STATES_MAX: usize = 12_000_000;

type Ids = SmallVec<Id, 10>;

#[derive(Clone, PartialEq, Eq, Hash)]
struct State {
    history: Id,
    records: [Id; NODES_MAX],
    /// Sorted and distinct.
    answers: Ids,
}

pub(super) struct Explored {
    pub(super) states: usize,
    pub(super) milestones: BTreeSet<Milestone>,
}

#[derive(Debug)]
pub(super) struct Counterexample {
    pub(super) violation: Violation,
    /// A shortest path to the violation, one state per line.
    pub(super) trace: String,
}

/// What one node can do next.
struct Moves {
    status: Status,
    /// The next history, the node's next record, and the answers it sends.
    steps: Vec<(Id, Id, Ids)>,
}

struct Search {
    nodes: usize,
    cluster: Cluster,
    histories: Table<History>,
    records: Table<VoteRecord>,
    answers: Table<Answer>,
    moves: Map<[Id; 3], Rc<Moves>>,
    outcomes: Map<([Id; 2], Ids), Rc<[Id]>>,
    advances: Map<([Id; 2], Round), Vec<Id>>,
    checked: Table<(Id, [Status; NODES_MAX])>,
}

pub(super) fn explore(scope: Scope) -> Result<Explored, Counterexample> {
    let mut search = Search::new(scope);
    let mut states = Table::new();
    states.id(search.start());
    let (mut parents, mut next, mut current): (Vec<Id>, _, Id) = (vec![0], Vec::new(), 0);
    while (current as usize) < states.len() {
        if let Err(violation) = search.expand(&states[current], &mut next) {
            let path =
                std::iter::successors(Some(current), |&id| (id > 0).then(|| parents[id as usize]));
            let mut lines: Vec<_> = path.map(|id| search.describe(&states[id])).collect();
            lines.reverse();
            return Err(Counterexample {
                violation,
                trace: lines.join("\n"),
            });
        }
        for state in next.drain(..) {
            states.id(state);
        }
        parents.resize(states.len(), current);
        assert!(states.len() <= STATES_MAX, "too many states: {scope:?}");
        current += 1;
    }
    Ok(Explored {
        states: states.len(),
        milestones: search.cluster.milestones,
    })
}

impl Search {
    fn new(scope: Scope) -> Self {
        Self {
            nodes: scope.nodes,
            cluster: Cluster::new(scope),
            histories: Table::new(),
            records: Table::new(),
            answers: Table::new(),
            moves: Map::default(),
            outcomes: Map::default(),
            advances: Map::default(),
            checked: Table::new(),
        }
    }

    fn start(&mut self) -> State {
        let (history, record) = self.cluster.start();
        State {
            history: self.histories.id(history),
            records: [self.records.id(record); NODES_MAX],
            answers: Ids::new(),
        }
    }

    /// Checks a state, and appends its successors to `next`.
    fn expand(&mut self, state: &State, next: &mut Vec<State>) -> Result<(), Violation> {
        let mut statuses = [None; NODES_MAX];
        for (node, status) in statuses.iter_mut().enumerate().take(self.nodes) {
            let moves = self.moves(state.history, node, state.records[node]);
            *status = moves.status;
            for (history, record, sent) in &moves.steps {
                let mut after = State {
                    history: *history,
                    records: state.records,
                    answers: Ids::from(&state.answers[..]),
                };
                after.records[node] = *record;
                for answer in sent {
                    if let Err(position) = after.answers.binary_search(answer) {
                        after.answers.insert(position, *answer);
                    }
                }
                if after != *state {
                    next.push(after);
                }
            }
        }
        let checked = self.checked.len();
        if self.checked.id((state.history, statuses)) as usize == checked {
            self.cluster
                .check_sides(&self.histories[state.history].chosen, &statuses)?;
        }
        for proposer in 0..self.histories[state.history].proposers.len() {
            let (sent, others): (Ids, Ids) = state
                .answers
                .iter()
                .copied()
                .partition(|&id| self.answers[id].to == proposer);
            let histories = self.outcomes(state.history, proposer, sent)?;
            next.extend(histories.iter().map(|&history| State {
                history,
                records: state.records,
                answers: others.clone(),
            }));
        }
        Ok(())
    }

    fn moves(&mut self, history: Id, node: usize, record: Id) -> Rc<Moves> {
        let key = [history, node as Id, record];
        if let Some(moves) = self.moves.get(&key) {
            return moves.clone();
        }
        let (past, before) = (&self.histories[history], self.records[record].clone());
        let status = self.cluster.status(past, node, &before);
        let mut steps = Vec::new();
        for (after, sent) in self.cluster.deliveries(past, node, &before) {
            if after != before || !sent.is_empty() {
                let sent: Ids = sent
                    .into_iter()
                    .map(|answer| self.answers.id(answer))
                    .collect();
                steps.push((history, self.records.id(after), sent));
            }
        }
        if let Some((history, after)) = self.cluster.lose_record(past, node, &before) {
            steps.push((
                self.histories.id(history),
                self.records.id(after),
                Ids::new(),
            ));
        }
        self.moves
            .entry(key)
            .or_insert(Rc::new(Moves { status, steps }))
            .clone()
    }

    /// The histories that a proposer can bring about with the answers `sent` to it.
    fn outcomes(&mut self, history: Id, proposer: usize, sent: Ids) -> Result<Rc<[Id]>, Violation> {
        let key = ([history, proposer as Id], sent);
        if let Some(outcomes) = self.outcomes.get(&key) {
            return Ok(outcomes.clone());
        }
        let sent: Vec<_> = key.1.iter().map(|&id| &self.answers[id]).collect();
        let mut outcomes = BTreeSet::<Id>::new();
        for round in self
            .cluster
            .quorums(&self.histories[history], proposer, &sent)
        {
            let step = (key.0, round);
            if !self.advances.contains_key(&step) {
                let after = self
                    .cluster
                    .advance(&self.histories[history], proposer, &step.1)?;
                let after = after.into_iter().map(|history| self.histories.id(history));
                self.advances.insert(step.clone(), after.collect());
            }
            outcomes.extend(&self.advances[&step]);
        }
        Ok(self
            .outcomes
            .entry(key)
            .or_insert(outcomes.into_iter().collect())
            .clone())
    }

    fn describe(&self, state: &State) -> String {
        let set = |set: &Arc<VoterSet>| {
            let names: Vec<_> = set
                .voters
                .iter()
                .map(|voter| voter.name.local_part())
                .collect();
            format!("v{}({})", set.version.epoch, names.join(" "))
        };
        let history = &self.histories[state.history];
        let mut parts: Vec<_> = history
            .chosen
            .iter()
            .map(|chosen| format!("chosen {}", set(chosen)))
            .collect();
        for proposer in &history.proposers {
            if let Body::Accept(Proposal {
                ballot,
                set: proposed,
            }) = proposer.round.request()
            {
                parts.push(format!(
                    "{}.{} proposes {}",
                    ballot.round,
                    ballot.nonce,
                    set(&proposed)
                ));
            }
        }
        for (node, &id) in state.records[..self.nodes].iter().enumerate() {
            let record = &self.records[id];
            let (epoch, ballot) = (record.version().epoch, record.promised());
            let accepted = record
                .accepted()
                .map_or("-".into(), |proposal| set(&proposal.set));
            parts.push(format!(
                "n{node} v{epoch} {}.{} {accepted}",
                ballot.round, ballot.nonce
            ));
        }
        parts.join(" | ")
    }
}
