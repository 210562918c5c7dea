//! Whether this node wants another voter set, who votes on it, and when they have decided.

use super::bootstrap::Bootstrap;
use super::fleet::Fleet;
use super::record::{Basis, VoteRecord};
use super::round::Answers;
use super::selection;
use super::tally::Tally;
use super::voters::{VOTERS_MAX, Version, Voter, VoterSet};
use crate::config::SplitBrain;
use crate::member::State;
use crate::name::NodeId;

pub(super) struct Change<'a> {
    pub(super) fleet: Fleet<'a>,
    pub(super) record: &'a VoteRecord,
    pub(super) tally: &'a Tally,
    pub(super) bootstrap: &'a Bootstrap,
    /// The node is about to join another cluster.
    pub(super) resigning: bool,
    /// A vote is needed even if the voters stay the same.
    pub(super) renewing: bool,
}

impl Change<'_> {
    /// The set to propose, if it differs from the current one and this side is a quorum of it.
    pub(super) fn wanted(&self, random: u64) -> Option<VoterSet> {
        let (fleet, current) = (self.fleet, self.record.set());
        let policy = fleet.config.split_brain;
        let mut voters = selection::successors(fleet, self.record, self.tally);
        voters.retain(|voter| !self.resigning || voter.id() != fleet.me());
        // Only the first-ranked voter applies its policy, or mixed configurations would alternate.
        let keep_oldest = match current {
            Some(set) if fleet.rank(Some(set)) > 0 => set.keep_oldest,
            _ => policy == SplitBrain::KeepOldest,
        };
        let same =
            current.is_some_and(|set| set.voters == voters && set.keep_oldest == keep_oldest);
        if (same && !self.renewing) || voters.is_empty() {
            return None;
        }
        let version = self.record.version().found(fleet.now, random).next();
        let set = VoterSet::new(version, keep_oldest, voters);
        let healthy = set.seats(|voter| fleet.is_healthy(voter.id()));
        set.is_quorum(healthy, set.seats(|_| true), fleet.config.quorum_tie)
            .then_some(set)
    }

    /// Whether the current set is sound, so that a change can only admit new voters.
    pub(super) fn is_growth(&self) -> bool {
        let (fleet, policy) = (self.fleet, self.fleet.config.split_brain);
        let is_sound = |voter: &Voter| {
            fleet.state(voter.id()) == Some(State::Alive) && !fleet.is_removed(voter)
        };
        !self.renewing
            && !self.resigning
            && self.record.is_intact(fleet.me())
            && self.record.set().is_some_and(|set| {
                set.keep_oldest == (policy == SplitBrain::KeepOldest)
                    && set.voters.iter().all(is_sound)
            })
    }

    /// The nodes that vote, if enough of them may answer.
    pub(super) fn electorate(&self) -> Option<Vec<NodeId>> {
        let fleet = self.fleet;
        let electorate: Vec<_> = match self.record.basis() {
            Basis::Voters(set) => set.seated(self.tally.base()).map(Voter::id).collect(),
            Basis::Joined => return None,
            Basis::Members if fleet.restarting || fleet.catching_up => return None,
            Basis::Members => selection::founders(fleet).iter().map(Voter::id).collect(),
            Basis::Bootstrap => self.met().map(|(id, _)| id).take(VOTERS_MAX).collect(),
        };
        let mut possible = Answers::default();
        for &id in electorate.iter().filter(|&&id| fleet.may_answer(id)) {
            possible.insert(id, true);
        }
        self.is_decided(&electorate, &possible)
            .then_some(electorate)
    }

    pub(super) fn is_decided(&self, electorate: &[NodeId], answers: &Answers) -> bool {
        let tie = self.fleet.config.quorum_tie;
        let answered = electorate
            .iter()
            .filter(|&&id| answers.contains(id))
            .count();
        match self.record.basis() {
            Basis::Voters(set) => answers.are_quorum(set, self.tally.base(), tie),
            Basis::Joined => false,
            Basis::Members => {
                let members =
                    VoterSet::new(Version::default(), false, selection::founders(self.fleet));
                answers.are_quorum(&members, members.seats(|_| true), tie)
            }
            Basis::Bootstrap => {
                // A majority of a full electorate speaks for the nodes beyond it.
                let sampled = electorate.len() == VOTERS_MAX && answered * 2 > VOTERS_MAX;
                let counted = self
                    .met()
                    .filter(|&(id, _)| sampled || answers.contains(id));
                counted.map(|(_, weight)| weight).sum::<usize>() >= self.bootstrap.needed()
            }
        }
    }

    /// The live members that count towards the bootstrap condition, with their weights.
    fn met(&self) -> impl Iterator<Item = (NodeId, usize)> {
        let present = self
            .fleet
            .roster
            .by_id()
            .filter(|(_, member)| member.is_present());
        let weighted = present.map(|(id, member)| (id, self.bootstrap.weight(&member.profile)));
        weighted.filter(|&(_, weight)| weight > 0)
    }
}
