//! Whether this node's side has quorum: how that is counted, and how it is reported.

use std::time::Duration;

use super::VotingState;
use crate::config::Config;
use crate::members::Roster;
use crate::name::NodeId;
use crate::voting::counting::confirm::Inquiry;
use crate::voting::fleet::Fleet;
use crate::voting::paxos::record::{Basis, Origin};
use crate::voting::reconfiguration::renewal::Renewal;
use crate::voting::reconfiguration::seats;
use crate::voting::status::{NoQuorum, QuorumStatus};
use crate::voting::voters::{Seats, VOTERS_MAX, Version};

/// The quorum state of this node's side.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcome {
    /// This side holds a quorum of the voter set. No other side does.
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

    /// Whether so many voters are healthy that quorum depends on no few of them.
    pub(crate) fn is_ample(&self) -> bool {
        let set = self.record.set();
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
        let mut status = QuorumStatus {
            set: self.record.set().cloned(),
            missing: self.outcome.missing,
            unwritable: self.outcome.unwritable,
            working: self.outcome.healthy.without(self.outcome.unwritable),
            ..QuorumStatus::default()
        };
        if self.outcome.confirmed {
            let is_heir = |id| id != me && roster.is_healthy(id) && !self.disks.fails(id);
            let may_sit = seats::may_sit(roster, self.record.set().map(|set| &**set));
            let mut members = self.voter_ids().chain(roster.present_ids());
            let has_heir = roster.present() <= 1 || members.any(|id| is_heir(id) && may_sit(id));
            status.assess(config, me, has_heir);
        }
        status.awaited = match self.record.basis() {
            _ if self.outcome.majority => None,
            Basis::Members => None,
            Basis::Bootstrap if self.record.origin() != Origin::Joined => {
                Some(NoQuorum::bootstrap(&self.bootstrap, roster, awaited))
            }
            Basis::Bootstrap | Basis::Joined => Some(NoQuorum::NoVoterSet),
            Basis::Voters(_) if self.outcome.doubtful => {
                Some(NoQuorum::Unconfirmed(status.unreachable()))
            }
            Basis::Voters(_) => Some(NoQuorum::VotersUnreachable(status.unreachable())),
        };
        status
    }

    pub(super) fn count(&mut self, fleet: Fleet<'_>) {
        let (me, version) = (self.sender(fleet), self.record.version());
        let Some(set) = self.record.set() else {
            let confirmed = me.confirmed && self.tally.is_learning(fleet);
            self.outcome = Outcome {
                confirmed,
                majority: confirmed,
                version,
                ..Outcome::default()
            };
            return;
        };
        let (mut side, base, tie) = (
            self.tally.side(fleet, set),
            self.tally.base(),
            fleet.config.quorum_tie,
        );
        let looks_quorate = set.is_quorum(side, base, tie);
        let mut is_quorum = looks_quorate && self.per_set.renewal != Renewal::Expired;
        if let Some(answered) = &self.per_cluster.answered {
            side = side.and(set.seats(|voter| answered.contains(&voter.id())));
            is_quorum &= set.is_quorum(side, base, tie);
        }
        let mut confirmed = is_quorum && me.confirmed;
        if is_quorum && !confirmed {
            let inquiry = self
                .per_set
                .inquiry
                .get_or_insert_with(|| Inquiry::new(fleet.now, self.rng.u64(..).into()));
            inquiry.expire(fleet);
            inquiry.on_answer(fleet.me(), me);
            confirmed = inquiry.confirms(fleet, set, base);
        }
        if confirmed || !is_quorum {
            self.per_set.inquiry = None;
        }
        let mut unwritable = Seats::default();
        for seat in self.disks.failing().filter_map(|id| set.seat(id)) {
            unwritable.set(seat, true);
        }
        let was_doubtful = self.outcome.doubtful;
        let majority = confirmed && set.is_majority(side, base, tie);
        self.outcome = Outcome {
            confirmed,
            majority,
            doubtful: looks_quorate && !confirmed,
            shared: self.outcome.shared,
            hand_over: Duration::ZERO,
            missing: base.without(side),
            healthy: self.tally.healthy().and(side),
            unwritable,
            version,
        };
        let needs_vote = self.outcome.doubtful && !is_quorum && !was_doubtful;
        if needs_vote || (confirmed && !me.confirmed) {
            self.per_set.spread.announce(fleet.now);
            self.review_soon(fleet, false);
        }
    }
}
