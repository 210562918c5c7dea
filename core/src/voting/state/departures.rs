//! How members leave the voter set: by a graceful leave, a change of cluster, or `force-leave`.

use std::time::Duration;

use super::VotingState;
use crate::member::{Life, State};
use crate::members::Roster;
use crate::name::NodeId;
use crate::voting::fleet::Fleet;
use crate::voting::leaving::Leaving;
use crate::voting::record::{Basis, Origin};
use crate::voting::renewal::Renewal;
use crate::voting::voters::Voter;

/// If more voters than this are leaving at once, each that notices stays for a possible vote. It
/// hears of concurrent leaves mainly from its neighbors, so the limit must be less than half the
/// number of neighbors.
const CONCURRENT_LEAVES_MAX: usize = 3;

impl VotingState {
    // ---- the local node ----

    /// The node has announced its leave.
    pub(crate) fn on_leaving(&mut self, fleet: Fleet<'_>) {
        self.per_cluster.leaving = Some(Leaving::new(fleet.now, self.rng.u64(..)));
    }

    /// A member has acknowledged the leave, and so starts no more votes that seat this node.
    pub(crate) fn on_leave_known(&mut self, fleet: Fleet<'_>, by: NodeId) {
        if let Some(leaving) = &mut self.per_cluster.leaving {
            leaving.ask_again(fleet.now, by);
        }
    }

    /// The node granted a join. The joiner appears in the member list a little later.
    pub(crate) fn on_granted(&mut self, fleet: Fleet<'_>) {
        self.joiner_due = fleet.now + fleet.config.leave_linger;
    }

    /// Proposes a set without this node, which is about to join another cluster.
    pub(crate) fn resign(&mut self, fleet: Fleet<'_>) {
        self.per_cluster.resigning = true;
        self.review_soon(fleet, true);
    }

    pub(crate) fn is_resigning(&self) -> bool {
        self.per_cluster.resigning
    }

    /// How long a node that is leaving or resigning should stay for the others' sake, counted from
    /// when it began.
    pub(super) fn hand_over(&self, fleet: Fleet<'_>) -> Duration {
        let (config, me) = (fleet.config, fleet.me());
        if self.per_cluster.leaving.is_none() && !self.per_cluster.resigning {
            return Duration::ZERO;
        }
        if fleet.roster.present() == usize::from(fleet.roster.is_present(me)) {
            return config.leave_linger * u32::from(fleet.now < self.joiner_due);
        }
        let has_side = self.outcome.confirmed || self.per_set.inquiry.is_some();
        let seated = self
            .record
            .set()
            .filter(|set| has_side && set.seat(me).is_some());
        let change = self.change(fleet);
        let is_needed = seated.is_some_and(|set| !set.serves(change.healthy(set), config));
        // A voter that restarted may have lost its record. It then counts only if all other voters
        // answer too.
        let is_unheard = |voter: &Voter| {
            let leaving = self.per_cluster.leaving.as_ref();
            fleet.restarted(voter).is_some() && leaving.is_some_and(|it| it.awaits(voter.id()))
        };
        let depends_on_unheard = seated.is_some_and(|set| {
            let healthy = change.healthy(set);
            !is_needed && !set.serves(healthy.without(set.seats(is_unheard)), config)
        });
        let is_due = self.record.accepted().is_some() || self.per_set.renewal != Renewal::Unneeded;
        let is_voting = (has_side && is_due)
            || depends_on_unheard
            || !self.per_cluster.removals.is_empty()
            || self
                .per_cluster
                .leaving
                .as_ref()
                .is_some_and(Leaving::sees_vote);
        let wanted = seated.and_then(|_| change.wanted(0));
        let has_left = |voter: &Voter| fleet.state(voter.id()) == Some(State::Left);
        let is_one_of_many =
            seated.is_some_and(|set| set.seats(has_left).len() > CONCURRENT_LEAVES_MAX);
        let usual = config.leave_linger.saturating_mul(2);
        match &self.per_cluster.leaving {
            _ if is_voting || (is_needed && wanted.is_some()) => config.leave_max(),
            _ if is_one_of_many || wanted.is_some_and(|set| set.seat(me).is_none()) => usual,
            Some(leaving) if !leaving.is_answered(fleet) => config.leave_linger,
            None if self.outcome.confirmed && !self.outcome.shared => usual,
            _ => Duration::ZERO,
        }
    }

    /// Whether a member that left may still be needed for a vote, and so must not be reaped yet.
    pub(crate) fn is_handing_over(&self, fleet: Fleet<'_>, id: NodeId) -> bool {
        let is_voting = self.per_cluster.leaving.is_some() || self.record.promised().round > 0;
        is_voting && self.seated_at(id).is_some() && fleet.may_answer(id)
    }

    // ---- force-leave ----

    /// Whether removing a member takes a vote.
    pub(crate) fn votes_on_removal(&self, id: NodeId) -> bool {
        self.outcome.confirmed && self.record.may_seat(id)
    }

    /// The member version at which a voter can be removed. `None` if it is already removed and this
    /// side has quorum, because the side then votes it out anyway.
    pub(crate) fn removable(&self, roster: &Roster, id: NodeId) -> Option<Life> {
        let is_done =
            |life: &Life| self.outcome.confirmed && roster.ended(id, life.admission).is_some();
        self.seated_at(id).filter(|life| !is_done(life))
    }

    /// Proposes a set without a voter. [`Self::take_removal`] returns the voter once that set is chosen.
    pub(crate) fn dismiss(&mut self, fleet: Fleet<'_>, id: NodeId, life: Life) {
        let deadline = fleet.now + fleet.config.suspicion_max;
        self.per_cluster.removals.insert(id, life, deadline);
        self.review_soon(fleet, true);
    }

    pub(crate) fn is_dismissing(&self, id: NodeId) -> bool {
        self.per_cluster.removals.contains(id)
    }

    pub(crate) fn take_removal(&mut self) -> Option<(NodeId, Life)> {
        self.per_cluster.removals.take_unseated(&self.record)
    }

    /// An operator removed a member without a vote, and so asserts that no other side has quorum.
    pub(crate) fn on_force_leave(&mut self, fleet: Fleet<'_>, id: NodeId) {
        match self.record.basis() {
            _ if self.outcome.confirmed => {}
            Basis::Bootstrap if self.record.origin() != Origin::Joined => {}
            // Fall back to counting members, because the voter set may never arrive.
            Basis::Bootstrap | Basis::Joined => {
                self.suspend(fleet, self.record.version().generation);
            }
            Basis::Voters(set) if set.seat(id).is_some() => {
                self.tally.override_base(fleet, set);
                self.per_set.proposer.abandon(fleet.now);
                self.review_soon(fleet, true);
            }
            _ => {}
        }
    }
}
