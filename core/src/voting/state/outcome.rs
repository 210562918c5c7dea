//! Whether this node's side has quorum: how that is counted, and how it is reported.

use std::time::Duration;

use super::VotingState;
use crate::members::Roster;
use crate::model::config::Config;
use crate::model::member::State;
use crate::model::name::NodeId;
use crate::voting::counting::confirm::Inquiry;
use crate::voting::counting::decision::{self, Decision, Facts};
use crate::voting::fleet::Fleet;
use crate::voting::paxos::record::{Basis, Origin};
use crate::voting::reconfiguration::renewal::Renewal;
use crate::voting::reconfiguration::seats;
use crate::voting::status::{NoQuorum, QuorumStatus};
use crate::voting::voters::{Seats, VOTERS_MAX, Version, Voter, VoterSet};

/// The quorum state of this node's side.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcome {
    /// This side holds a quorum of the voter set. Another side may still report one too, for up to
    /// [`Config::quorum_overlap_max`] after a partition.
    pub(crate) confirmed: bool,
    /// That quorum is a majority, as it always is except under `keep-oldest`.
    pub(crate) majority: bool,
    /// The member list shows a quorum that the voters have not confirmed.
    pub(crate) doubtful: bool,
    /// Another node is known to have this voter set.
    pub(crate) shared: bool,
    /// How long the node should stay, counted from when it began to leave or resign.
    pub(crate) hand_over: Duration,
    missing: Seats,
    healthy: Seats,
    unwritable: Seats,
    version: Version,
}

impl Outcome {
    /// How many voters are not on this side.
    pub(crate) fn missing(&self) -> usize {
        self.missing.len()
    }
}

impl VotingState {
    /// `None` while voting is suspended and the engine counts members.
    pub(crate) fn outcome(&self) -> Option<Outcome> {
        (!matches!(self.record.basis(), Basis::Members)).then_some(self.outcome)
    }

    /// Whether `keep-oldest` keeps this side. If the voter set has another policy, as during a change
    /// of configuration, the tally decides without confirmation by the voters.
    pub(crate) fn wins_by_age(&self) -> bool {
        let base = self.tally.base();
        match self.record.set() {
            Some(set) if !set.keep_oldest => {
                set.wins_by_age(base.without(self.outcome.missing), base)
            }
            _ => self.outcome.confirmed,
        }
    }

    /// Whether the node is new, and has heard of no voter set.
    pub(crate) fn is_forming(&self) -> bool {
        self.is_bootstrapping() && self.record.origin() != Origin::Joined
    }

    /// Whether the other voters could have a quorum without this node.
    pub(crate) fn could_others_have_quorum(&self, config: &Config, me: NodeId) -> bool {
        let Some(set) = self.record.set() else {
            // Any members may be the voters.
            return !self.is_forming();
        };
        let base = self.tally.base();
        let others = base.without(set.seats(|voter| voter.id() == me));
        others.len() > 0 && set.is_quorum(others, base, config.quorum_tie)
    }

    /// Whether so many voters are healthy that quorum depends on no few of them.
    pub(crate) fn is_ample(&self) -> bool {
        let set = self.record.set();
        // Rule: deciding-suspects-get-no-grace
        set.is_some_and(|set| !set.is_near_loss(self.tally.healthy(), self.tally.base()))
    }

    /// Whether this node has no voter set yet, or fewer than half of the seats are filled.
    /// A failure ends the latter, as it may be part of a partition.
    pub(crate) fn lacks_voters(&self, roster: &Roster) -> bool {
        let seats = (roster.present() - roster.workers()).min(VOTERS_MAX);
        self.outcome().is_some()
            && (self.record.set())
                .is_none_or(|set| set.voters.len() * 2 < seats && roster.failed() == 0)
    }

    /// `awaited`: why a new node abstains from the first vote, if it does.
    pub(crate) fn status(
        &self,
        config: &Config,
        roster: &Roster,
        me: NodeId,
        awaited: Option<NoQuorum>,
    ) -> QuorumStatus {
        let set = self.record.set().filter(|_| self.tally.is_overridden());
        let mut status = QuorumStatus {
            removed: set.map_or_else(Seats::default, |set| set.all().without(self.tally.base())),
            set: self.record.set().cloned(),
            missing: self.outcome.missing,
            unwritable: self.outcome.unwritable,
            working: self.outcome.healthy.without(self.outcome.unwritable),
            ..QuorumStatus::default()
        };
        if self.outcome.confirmed {
            let is_successor = |id| id != me && roster.is_healthy(id) && !self.disks.fails(id);
            let may_sit = seats::may_sit(roster, self.record.set().map(|set| &**set));
            let mut members = self.voter_ids().chain(roster.present_ids());
            let has_successor =
                roster.present() <= 1 || members.any(|id| is_successor(id) && may_sit(id));
            let has_stopped = |id| {
                roster
                    .member(id)
                    .is_some_and(|it| it.standing.state == State::Left)
            };
            let is_gone = |voter: &Voter| has_stopped(voter.id()) || roster.is_reaped(voter.id());
            let gone = self.record.set().map_or_default(|set| set.seats(is_gone));
            status.assess(config, me, has_successor, gone);
        }
        status.awaited = match self.record.basis() {
            _ if self.outcome.majority => None,
            Basis::Members => None,
            Basis::Bootstrap if self.record.origin() != Origin::Joined => {
                Some(NoQuorum::bootstrap(&self.bootstrap, roster, awaited))
            }
            Basis::Bootstrap | Basis::Joined => Some(NoQuorum::NoVoterSet),
            Basis::Voters(_) if self.outcome.doubtful => {
                Some(NoQuorum::Unconfirmed(status.missing()))
            }
            Basis::Voters(_) => Some(NoQuorum::VotersUnreachable(status.missing())),
        };
        status
    }

    /// Updates the outcome from the [`decision`], and starts the inquiry or the vote that it calls for.
    pub(super) fn count(&mut self, fleet: Fleet<'_>) {
        let before = self.outcome;
        let Some(set) = self.record.set().cloned() else {
            return self.count_without_set(fleet);
        };
        let facts = self.facts(fleet, &set);
        let decision = match decision::decide(&facts) {
            Decision::Unconfirmed if self.inquire(fleet, &facts) => Decision::Held,
            decision => decision,
        };
        if decision != Decision::Unconfirmed {
            self.per_set.inquiry = None;
        }
        self.outcome = self.describe(&facts, decision);
        let is_news = match decision {
            // The neighbors may be waiting for a confirmed node, and changes of the set for a quorum.
            Decision::Held => !before.confirmed,
            // A vote would settle the doubt.
            Decision::Contradicted => !before.doubtful,
            Decision::TooFewVoters | Decision::Unconfirmed => false,
        };
        if is_news {
            self.per_set.spread.announce(fleet.now);
            self.review_soon(fleet, false);
        }
    }

    /// A joiner borrows the quorum of the member that admitted it, while the voter set may be on its way.
    fn count_without_set(&mut self, fleet: Fleet<'_>) {
        let confirmed = self.outcome.confirmed && self.tally.is_learning(fleet);
        self.outcome = Outcome {
            confirmed,
            majority: confirmed,
            version: self.record.version(),
            ..Outcome::default()
        };
    }

    fn facts<'a>(&self, fleet: Fleet<'_>, set: &'a VoterSet) -> Facts<'a> {
        let listed = self.tally.side(fleet, set);
        let answered = self
            .answered()
            .map(|ids| set.seats(|voter| ids.contains(&voter.id())));
        Facts {
            set,
            tie: fleet.config.quorum_tie,
            base: self.tally.base(),
            listed,
            side: listed.and(answered.unwrap_or(listed)),
            is_expired: self.per_set.renewal == Renewal::Expired,
            was_held: self.outcome.confirmed,
        }
    }

    /// Starts or continues the inquiry. Returns whether its answers confirm the quorum.
    fn inquire(&mut self, fleet: Fleet<'_>, facts: &Facts<'_>) -> bool {
        let own_answer = self.sender(fleet);
        let start = || Inquiry::new(fleet.now, self.rng.u64(..).into());
        let inquiry = self.per_set.inquiry.get_or_insert_with(start);
        inquiry.expire(fleet);
        inquiry.on_answer(fleet.me(), own_answer);
        inquiry.confirms(fleet, facts.set, facts.base)
    }

    fn describe(&self, facts: &Facts<'_>, decision: Decision) -> Outcome {
        let mut unwritable = Seats::default();
        for seat in self.disks.failing().filter_map(|id| facts.set.seat(id)) {
            unwritable.set(seat, true);
        }
        let confirmed = decision == Decision::Held;
        Outcome {
            confirmed,
            majority: confirmed && facts.set.is_majority(facts.side, facts.base, facts.tie),
            doubtful: matches!(decision, Decision::Contradicted | Decision::Unconfirmed),
            shared: self.outcome.shared,
            hand_over: Duration::ZERO,
            missing: facts.base.without(facts.side),
            healthy: self.tally.healthy().and(facts.side),
            unwritable,
            version: self.record.version(),
        }
    }
}
