//! The bounds of one exploration, and the voter sets within them.

use crate::model::config::QuorumTie;
use crate::model::member::{Admission, Incarnation, Instance, Life};
use crate::model::time::Instant;
use crate::voting::voters::{Version, Voter, VoterSet};

pub(super) const NODES_MAX: usize = 5;

/// One bit per node. Node 0 is the oldest.
pub(super) type Nodes = u8;

#[derive(Clone, Copy, Debug)]
pub(super) struct Scope {
    pub(super) nodes: usize,
    pub(super) rule: Rule,
    /// How many ballots compete for each consecutive change of the voter set.
    pub(super) ballots: &'static [u32],
    /// The sets that may be proposed. `None`: every non-empty set of nodes.
    pub(super) successors: Option<&'static [Nodes]>,
    /// The nodes that may lose their record. At most one of them does.
    pub(super) may_lose: Nodes,
    /// Whether a successor may also have a higher generation, as a stored proposal can.
    pub(super) outranks: bool,
    pub(super) defect: Option<Defect>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rule {
    Majority,
    /// The quorums of this rule include those of `Majority`, so it also covers nodes that differ in
    /// the tie rule.
    OldestBreaksTies,
    KeepOldest,
    /// Every change switches between `KeepOldest` and `OldestBreaksTies`.
    Alternating,
}

/// A deliberate departure from the rule or from its assumptions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Defect {
    PromiseOmitsProposal,
    PendingVoterConfirms,
    LostRecordCounts,
    HalfIsQuorum,
    /// A voter that is a quorum by itself may lose its record.
    QuorumLosesRecord,
    /// A voter that lost its record asks for no successor.
    LostRecordIsQuiet,
    /// The side that has the oldest node stops counting the two youngest nodes, without a vote.
    RemovalWithoutVote,
}

impl Scope {
    pub(super) fn tie(&self) -> QuorumTie {
        match self.rule {
            Rule::Majority => QuorumTie::None,
            _ => QuorumTie::Oldest,
        }
    }

    pub(super) fn everyone(&self) -> Nodes {
        (1 << self.nodes) - 1
    }

    pub(super) fn first_set(&self) -> VoterSet {
        let version = Version::default().found(Instant::from_micros(0), 0).next();
        let keep_oldest = matches!(self.rule, Rule::KeepOldest | Rule::Alternating);
        let voters = (0..self.nodes).map(|node| voter(node, false));
        VoterSet::new(version, keep_oldest, voters.collect())
    }

    /// The node that `lost` its record may be seated as its old process or as its new one.
    pub(super) fn successors_of(&self, set: &VoterSet, lost: Option<usize>) -> Vec<VoterSet> {
        let keep_oldest = set.keep_oldest != (self.rule == Rule::Alternating);
        let allowed = |nodes: &Nodes| self.successors.is_none_or(|sets| sets.contains(nodes));
        let mut sets = Vec::new();
        for nodes in (1..=self.everyone()).filter(allowed) {
            for renewed in [None, lost] {
                let next = set.version.next();
                let outranking = self.outranks.then(|| {
                    let mut raised = next;
                    raised.generation += 1;
                    raised
                });
                for version in std::iter::once(next).chain(outranking) {
                    let voters = each(nodes).map(|node| voter(node, renewed == Some(node)));
                    sets.push(VoterSet::new(version, keep_oldest, voters.collect()));
                }
            }
        }
        sets.sort_by_key(|set| set.version);
        sets.dedup();
        sets
    }
}

pub(super) fn each(nodes: Nodes) -> impl Iterator<Item = usize> {
    (0..NODES_MAX).filter(move |node| nodes >> node & 1 == 1)
}

/// A node's first process, or the younger one that started without a record.
pub(super) fn voter(node: usize, renewed: bool) -> Voter {
    let started = (node + usize::from(renewed) * NODES_MAX) as u64;
    Voter {
        name: format!("n{node}@model").parse().expect("a valid name"),
        life: Life {
            admission: Admission(0),
            incarnation: Incarnation(started),
        },
        instance: Instance::new(started, 0),
    }
}
