//! Whether this node wants another voter set, who votes on it, and when they have decided.

use std::collections::BTreeMap;
use std::time::Duration;

use super::removals::Removals;
use super::selection;
use super::yielding;
use crate::model::config::SplitBrain;
use crate::model::member::State;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::voting::counting::disks::Disks;
use crate::voting::counting::tally::Tally;
use crate::voting::first_set::bootstrap::Bootstrap;
use crate::voting::fleet::Fleet;
use crate::voting::lease::clocks::Clocks;
use crate::voting::paxos::record::{Basis, VoteRecord};
use crate::voting::paxos::round::{Answers, Round};
use crate::voting::voters::{Seats, VOTERS_MAX, Version, Voter, VoterSet};

/// The first vote stops waiting for silent members after this multiple of `suspicion_max`.
const SILENT_TIMEOUTS: u32 = 3;

pub(in crate::voting) struct Change<'a> {
    pub(in crate::voting) fleet: Fleet<'a>,
    pub(in crate::voting) record: &'a VoteRecord,
    pub(in crate::voting) tally: &'a Tally,
    pub(in crate::voting) bootstrap: &'a Bootstrap,
    pub(in crate::voting) disks: &'a Disks,
    pub(in crate::voting) removals: &'a Removals,
    /// The node leaves for good, or is about to join another cluster.
    pub(in crate::voting) resigning: bool,
    /// The other members that are about to join another cluster.
    pub(in crate::voting) movers: &'a BTreeMap<NodeId, Instant>,
    /// The node may propose a first set.
    pub(in crate::voting) may_found: bool,
    /// Members that keep restarting, and so never get to vote on a first set.
    pub(in crate::voting) restarting: &'a [NodeId],
    pub(in crate::voting) clocks: &'a Clocks,
    /// For how long the node has wanted a vote.
    pub(in crate::voting) waited: Duration,
    /// A vote is needed even if the voters stay the same.
    pub(in crate::voting) renewing: bool,
}

impl Change<'_> {
    /// The set to propose, if it differs from the current one and this side is a quorum of it.
    pub(in crate::voting) fn wanted(&self, random: u64) -> Option<VoterSet> {
        let (fleet, current) = (self.fleet, self.record.set());
        let policy = fleet.config.split_brain;
        // Only the first-ranked voter applies its policy, or mixed configurations would alternate.
        let keep_oldest = match current {
            Some(set) if fleet.rank(Some(set)) > 0 => set.keep_oldest,
            _ => policy == SplitBrain::KeepOldest,
        };
        // The fencing tokens of a node that granted leases alone depend on its founding time.
        let version = match self.record.version() {
            version if version.founded.is_some() && self.record.ledger().has_tokens() => {
                version.next()
            }
            version if version.epoch > 0 => version.next(),
            version => version.found(self.clocks.median(fleet), random).next(),
        };
        let seat = |voters| VoterSet::new(version, keep_oldest, voters);
        let set = match current {
            Some(current) => selection::successor(self, current, seat),
            None => seat(selection::first(fleet)),
        };
        // A history begins with a vote, even if those who join a lone node leave its set as it is.
        let is_joined = fleet.roster.workers() > 0 && fleet.roster.present() > 1;
        let is_needed = self.renewing
            || !self.removals.is_empty()
            || (is_joined && self.record.version().epoch == 0)
            || current.is_none_or(|current| self.differs(current, &set));
        let is_viable = !set.voters.is_empty()
            && set.is_quorum(self.healthy(&set), set.all(), fleet.config.quorum_tie);
        (is_needed && is_viable).then_some(set)
    }

    /// Whether two sets have different quorums. A voter's restart changes only its age, so it
    /// matters only if age can decide a quorum.
    fn differs(&self, a: &VoterSet, b: &VoterSet) -> bool {
        a.keep_oldest != b.keep_oldest
            || match self.fleet.age_decides(a) {
                true => a.voters != b.voters,
                false => !a
                    .voters
                    .iter()
                    .map(Voter::id)
                    .eq(b.voters.iter().map(Voter::id)),
            }
    }

    /// Whether the change to `wanted` only admits new voters, and nothing else calls for a vote.
    /// A few failed voters do not, since a large fleet always has some. Nor do those that yield their
    /// seats, while waiting costs at most a quarter of the margin.
    pub(in crate::voting) fn is_growth(&self, wanted: &VoterSet) -> bool {
        let (fleet, policy) = (self.fleet, self.fleet.config.split_brain);
        let may_yield_later = self.record.set().is_some_and(|set| {
            let margins = || self.margin(set).zip(self.margin(wanted));
            fleet.roster.failed() > 0
                && yielding::applies(fleet, set)
                && margins().is_some_and(|(now, next)| now * 4 >= next * 3)
        });
        let is_sound = |voter: &Voter| match fleet.state(voter.id()) {
            _ if fleet.is_removed(voter) || self.dismisses(voter.id()) => false,
            Some(State::Alive) => !fleet.age_decides(wanted) || fleet.restarted(voter).is_none(),
            // Rule: failed-voters-do-not-hasten-votes
            Some(State::Failed) if may_yield_later => true,
            Some(State::Left | State::Failed) => wanted.seat(voter.id()).is_some(),
            _ => false,
        };
        !self.renewing
            && !self.resigning
            && self.removals.is_empty()
            && self.record.set().is_some_and(|set| {
                set.keep_oldest == (policy == SplitBrain::KeepOldest)
                    && set.voters.iter().all(is_sound)
                    && !yielding::are_successors_due(fleet, set, wanted)
                    && !set.is_near_loss(self.healthy(set), set.all())
            })
    }

    /// Whether this node wants a member voted out whatever its state.
    pub(in crate::voting) fn dismisses(&self, id: NodeId) -> bool {
        (self.resigning && (id == self.fleet.me() || self.takes_along(id)))
            || self.removals.contains(id)
    }

    /// Voters that move together are voted out together. One keeps its seat for another vote, because
    /// there may be nobody else to hold the set.
    fn takes_along(&self, id: NodeId) -> bool {
        let is_seated = |id| self.record.set().is_some_and(|set| set.seat(id).is_some());
        self.movers.contains_key(&id) && self.movers.range(..id).any(|(&other, _)| is_seated(other))
    }

    /// Whether a member is healthy and can store a vote.
    pub(in crate::voting) fn works(&self, id: NodeId) -> bool {
        self.fleet.is_healthy(id) && !self.disks.fails(id)
    }

    /// The healthy voters that are to stay.
    pub(in crate::voting) fn healthy(&self, set: &VoterSet) -> Seats {
        set.seats(|voter| self.fleet.is_healthy(voter.id()) && !self.dismisses(voter.id()))
    }

    /// How many working voters a set could lose. `None` if it already has too few.
    pub(in crate::voting) fn margin(&self, set: &VoterSet) -> Option<usize> {
        set.margin(set.seats(|voter| self.works(voter.id())), self.fleet.config)
    }

    /// The nodes that vote. `None` if too few of them can answer to decide the vote.
    pub(in crate::voting) fn electorate(&self) -> Option<Vec<NodeId>> {
        let fleet = self.fleet;
        let electorate: Vec<_> = match self.record.basis() {
            Basis::Voters(set) => set.seated(self.tally.base()).map(Voter::id).collect(),
            Basis::Members if fleet.restarting || fleet.is_catching_up() => return None,
            Basis::Members => selection::founders(fleet).iter().map(Voter::id).collect(),
            Basis::Bootstrap | Basis::Joined => {
                let counted = self.met().map(|(id, _)| id);
                let others = self.weights().filter(|&(_, weight)| weight == 0);
                let all = counted.chain(others.map(|(id, _)| id));
                all.take(VOTERS_MAX).collect()
            }
        };
        let mut possible = Answers::default();
        for &id in electorate.iter().filter(|&&id| fleet.may_answer(id)) {
            possible.insert(id, true);
        }
        self.is_decided(&electorate, &possible)
            .then_some(electorate)
    }

    /// Whether a round has the answers for its next step.
    pub(in crate::voting) fn may_advance(&self, electorate: &[NodeId], round: &Round) -> bool {
        self.is_decided(electorate, round.answers())
            && (!round.is_open() || !self.needs_promises(round.answers()))
    }

    /// Whether the round must wait for more promises. A failing disk is noticed only at a write, and
    /// a promise proves a write. So if a leaver could keep its seat, it is voted out only once enough
    /// of the remaining voters have promised.
    fn needs_promises(&self, answers: &Answers) -> bool {
        let (fleet, config) = (self.fleet, self.fleet.config);
        let Some(set) = self.record.set() else {
            return false;
        };
        let has_left = |voter: &Voter| fleet.state(voter.id()) == Some(State::Left);
        let is_optional = !self.renewing
            && self.removals.is_empty()
            && set.voters.iter().any(has_left)
            && set.serves(self.healthy(set), config);
        let can_write = |voter: &Voter| match set.seat(voter.id()) {
            Some(_) => answers.contains(voter.id()),
            None => true,
        };
        let wanted = is_optional.then(|| self.wanted(0)).flatten();
        wanted.is_some_and(|wanted| !wanted.serves(wanted.seats(can_write), config))
    }

    fn is_decided(&self, electorate: &[NodeId], answers: &Answers) -> bool {
        let tie = self.fleet.config.quorum_tie;
        let answered = electorate
            .iter()
            .filter(|&&id| answers.contains(id))
            .count();
        match self.record.basis() {
            Basis::Voters(set) => answers.are_quorum(set, self.tally.base(), tie),
            // The node came from another cluster, so any member that is silent may have a voter set.
            Basis::Joined
                if !self
                    .fleet
                    .roster
                    .by_id()
                    .all(|(id, _)| answers.contains(id)) =>
            {
                false
            }
            Basis::Members => {
                let members =
                    VoterSet::new(Version::default(), false, selection::founders(self.fleet));
                answers.are_quorum(&members, members.seats(|_| true), tie)
            }
            Basis::Bootstrap | Basis::Joined => {
                // If the electorate is at its size limit, a majority of it stands in for the nodes
                // that did not fit.
                let is_sample = electorate.len() == VOTERS_MAX && answered * 2 > VOTERS_MAX;
                let counts_all = is_sample && self.met().nth(VOTERS_MAX - 1).is_some();
                let counted = self
                    .met()
                    .filter(|&(id, _)| counts_all || answers.contains(id));
                counted.map(|(_, weight)| weight).sum::<usize>() >= self.bootstrap.needed()
                    && (is_sample || self.has_heard_all(electorate, answers))
                    && self.may_found
            }
        }
    }

    /// Whether every member that can answer has said that it knows of no cluster.
    fn has_heard_all(&self, electorate: &[NodeId], answers: &Answers) -> bool {
        let fleet = self.fleet;
        let can_answer =
            |id| fleet.may_answer(id) && !self.disks.fails(id) && !self.restarting.contains(&id);
        let is_heard = |&id: &NodeId| answers.contains(id) || !can_answer(id);
        electorate.iter().all(is_heard)
            || self.waited >= fleet.config.suspicion_max * SILENT_TIMEOUTS
    }

    /// The live members that count towards the bootstrap condition, with their weights.
    fn met(&self) -> impl Iterator<Item = (NodeId, usize)> {
        self.weights().filter(|&(_, weight)| weight > 0)
    }

    fn weights(&self) -> impl Iterator<Item = (NodeId, usize)> {
        let present = self
            .fleet
            .roster
            .by_id()
            .filter(|(_, member)| member.is_present());
        present.map(|(id, member)| (id, self.bootstrap.weight(&member.profile)))
    }
}
