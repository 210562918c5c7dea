//! A node's part in choosing the next voter set, as proposer and as acceptor.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::VotingState;
use crate::name::NodeId;
use crate::time::Instant;
use crate::voting::amendment::Amendment;
use crate::voting::fleet::Fleet;
use crate::voting::lease::Handover;
use crate::voting::message::{Body, Sender};
use crate::voting::proposer::Attempt;
use crate::voting::renewal::Renewal;
use crate::voting::round::Progress;
use crate::voting::voters::{Voter, VoterSet};

/// Caps the rank of a node that has met a rival, so that it proposes early. The nodes ranked before
/// it may not know of the rival.
const RIVAL_RANK_MAX: usize = 4;
/// Among up to this many new nodes, all but the first take the second turn, because any of them may
/// be the only founder. Among more, they would disturb each other's ballots.
const FOUNDERS_AT_ONCE_MAX: usize = 16;

impl VotingState {
    pub(super) fn on_paxos(
        &mut self,
        fleet: Fleet<'_>,
        from: NodeId,
        sender: Sender,
        body: Body,
    ) -> Option<Body> {
        if let Body::Rejected(ballot) = body {
            self.per_set.proposer.on_ballot(fleet, ballot);
            return None;
        }
        let before = self.record.clone();
        let Some(vote) = self.record.vote(&body) else {
            let mut attempt = self.per_set.proposer.take(fleet.now)?;
            attempt.round.on_answer(from, sender.intact, body);
            self.drive(fleet, attempt, false);
            return None;
        };
        if self.record != before {
            self.outbox.on_record_changed();
            self.per_set.proposer.on_progress(fleet);
        }
        if self.record.accepted().is_some() {
            self.require_renewal(fleet, fleet.now);
        }
        // If the proposer dies, this node finishes the vote.
        self.per_set
            .proposer
            .on_ballot(fleet, self.record.promised());
        self.review_soon(fleet, false);
        Some(vote)
    }

    pub(super) fn require_renewal(&mut self, fleet: Fleet<'_>, since: Instant) {
        if self.has_voters() {
            self.per_set.renewal.require(since);
            self.review_soon(fleet, false);
        }
    }

    /// Asks this side to prove its quorum by a vote, at most once per `suspicion_max`.
    pub(super) fn demand_renewal(&mut self, fleet: Fleet<'_>) {
        if fleet.now >= self.demand_after {
            self.demand_after = fleet.now + fleet.config.suspicion_max;
            self.require_renewal(fleet, fleet.now);
        }
    }

    pub(super) fn review_soon(&mut self, fleet: Fleet<'_>, urgent: bool) {
        let may_propose = !self.has_voters()
            || self.seated_at(fleet.me()).is_some()
            || self.is_commanded()
            || self.per_cluster.rival.is_some()
            || self.needs_tokens(fleet);
        if may_propose && self.per_cluster.non_voting.is_empty() {
            self.per_set
                .proposer
                .review_soon(fleet, urgent || self.per_set.renewal.is_overdue());
        }
    }

    /// Whether an operator asked this node for a change, of which no other node knows.
    fn is_commanded(&self) -> bool {
        !self.per_cluster.removals.is_empty() || self.tally.is_overridden()
    }

    /// Whether the next vote must not be delayed, because quorum or an operator's command depends on it.
    pub(super) fn is_vote_urgent(&self) -> bool {
        self.per_set.renewal != Renewal::Unneeded
            || self.per_cluster.resigning
            || self.is_commanded()
            || self.per_cluster.rival.is_some()
    }

    /// Starts a vote if one is needed, can succeed, and is this node's to start.
    pub(super) fn review(&mut self, fleet: Fleet<'_>) -> Option<Attempt> {
        let (change, pending) = (self.change(fleet), self.record.accepted().is_some());
        let may_change = self.record.set().is_none_or(|set| {
            // A lone voter waits, because the members that it meets may belong to a cluster whose
            // set is on its way.
            let waits = set.voters.len() == 1
                && !(self.outcome.shared
                    || self.is_commanded()
                    || self.per_cluster.rival.is_some());
            change.renewing || (!waits && (self.outcome.confirmed || set.version.epoch == 0))
        });
        let wanted = may_change.then(|| change.wanted(0)).flatten();
        let needed = self.per_cluster.non_voting.is_empty() && (pending || wanted.is_some());
        let Some(electorate) = needed.then(|| change.electorate()).flatten() else {
            self.per_set.proposer.rest();
            self.forget_new_voters();
            return None;
        };
        let is_growth = !pending && wanted.as_ref().is_some_and(|it| change.is_growth(it));
        if let Some(set) = self.record.set().filter(|_| is_growth)
            && self.per_set.proposer.defers_growth(fleet, set.voters.len())
        {
            return None;
        }
        let rank = match fleet.rank(self.record.set().map(Arc::as_ref)) {
            _ if self.per_cluster.resigning || self.is_commanded() || self.needs_tokens_alone() => {
                0
            }
            rank if self.per_cluster.rival.is_some() => rank.min(RIVAL_RANK_MAX),
            rank if !self.record.has_set() && fleet.roster.present() <= FOUNDERS_AT_ONCE_MAX => {
                rank.min(1)
            }
            // Take an earlier turn: the nodes ranked before this one may not know that a vote is
            // needed, or may only be allowed to join.
            rank if pending || self.is_bootstrapping() || self.needs_tokens(fleet) => {
                (rank + 1).ilog2() as usize
            }
            rank => rank,
        };
        let is_turn = self.per_set.proposer.is_turn(fleet, rank)
            && !self.awaits_new_voters(fleet, wanted.as_ref());
        is_turn.then(|| {
            self.per_set
                .proposer
                .begin(fleet, self.record.promised(), self.rng.u64(..), electorate)
        })
    }

    /// Advances an attempt as far as its answers allow. `send`: its request is due.
    pub(super) fn drive(&mut self, fleet: Fleet<'_>, mut attempt: Attempt, send: bool) {
        let (change, mut is_proposed) = (self.change(fleet), false);
        // A member that was met during the first vote may know of a cluster, so it is asked too.
        let current = (!self.record.has_set()).then(|| change.electorate());
        let send = attempt.extend(current.flatten().unwrap_or_default()) || send;
        while change.may_advance(&attempt.electorate, &attempt.round) {
            let random = attempt.round.ballot().nonce;
            let accepted = || {
                self.record
                    .accepted()
                    .map(|proposal| (*proposal.set).clone())
            };
            let wanted = || {
                let set = change.wanted(random);
                let set = set.filter(|set| !self.seats_unready(fleet, set))?;
                Some(self.with_range(fleet, set))
            };
            match attempt.round.advance(|| wanted().or_else(accepted)) {
                Progress::Proposed => is_proposed = true,
                // The next vote need not wait for this ballot to time out.
                Progress::Abandoned => return self.per_set.proposer.abandon(fleet.now),
                Progress::Chosen(set) => {
                    let told: BTreeSet<_> = set
                        .voters
                        .iter()
                        .map(Voter::id)
                        .chain(attempt.electorate)
                        .collect();
                    // The founding vote is itself fresh evidence of a quorum.
                    self.outcome.confirmed |= !self.has_voters();
                    let base = self.record.set().cloned();
                    // The leases came with the acceptances.
                    let handover = Handover::of_tokens(self.tokens_before(fleet, set.version));
                    self.adopt(fleet, set.clone(), true, Some(&handover));
                    let told = told
                        .into_iter()
                        .filter(|&id| id != fleet.me() && fleet.may_answer(id));
                    return self.send_as_proposer(fleet, told, &Body::Chosen(set), base.as_deref());
                }
            }
        }
        if is_proposed {
            self.per_set.proposer.on_progress(fleet);
        }
        if send || is_proposed {
            let (request, targets) = attempt.requests(fleet);
            let base = self.record.set().cloned();
            self.send_as_proposer(fleet, targets, &request, base.as_deref());
        }
        self.per_set.proposer.resume(attempt);
    }

    /// Sends a message about the successor of `base`, in its short form where that is understood.
    fn send_as_proposer(
        &mut self,
        fleet: Fleet<'_>,
        targets: impl IntoIterator<Item = NodeId>,
        body: &Body,
        base: Option<&VoterSet>,
    ) {
        let amendment = base.and_then(|base| Amendment::of(body, base));
        let short = amendment.map(|amendment| Body::Amended(Box::new(amendment)));
        for id in targets {
            let short = short.as_ref().filter(|_| fleet.is_since_0_1_2(id));
            self.send(fleet, [id], short.unwrap_or(body));
        }
    }
}
