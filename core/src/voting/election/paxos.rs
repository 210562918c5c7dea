//! A node's part in choosing the next voter set, as proposer and as acceptor.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Election;
use crate::name::NodeId;
use crate::time::Instant;
use crate::voting::fleet::Fleet;
use crate::voting::message::{Body, Sender};
use crate::voting::proposer::Attempt;
use crate::voting::round::Progress;
use crate::voting::voters::Voter;

impl Election {
    pub(super) fn on_paxos(
        &mut self,
        fleet: Fleet<'_>,
        from: NodeId,
        sender: Sender,
        body: Body,
    ) -> Option<Body> {
        if let Body::Rejected(ballot) = body {
            self.proposer.on_ballot(fleet, ballot);
            return None;
        }
        let before = self.record.clone();
        let Some(vote) = self.record.vote(&body) else {
            let mut attempt = self.proposer.take(fleet.now)?;
            attempt.round.on_answer(from, sender.intact, body);
            self.drive(fleet, attempt, false);
            return None;
        };
        if self.record != before {
            self.outbox.on_record_changed();
        }
        if self.record.accepted().is_some() {
            self.require_renewal(fleet, fleet.now);
        }
        // If the proposer dies, this node finishes the vote.
        self.proposer.on_ballot(fleet, self.record.promised());
        self.review_soon(fleet, false);
        Some(vote)
    }

    pub(super) fn require_renewal(&mut self, fleet: Fleet<'_>, since: Instant) {
        if self.has_voters() {
            self.renewal.require(since);
            self.review_soon(fleet, false);
        }
    }

    pub(super) fn review_soon(&mut self, fleet: Fleet<'_>, urgent: bool) {
        // Without a set, or once every voter was removed, any member may propose.
        let may_propose = self.tally.base().len() == 0 || self.seated_at(fleet.me()).is_some();
        if may_propose && self.non_voting.is_empty() {
            self.proposer
                .review_soon(fleet, urgent || self.renewal.is_overdue());
        }
    }

    /// Starts a vote if one is needed, can succeed, and is this node's to start.
    pub(super) fn review(&mut self, fleet: Fleet<'_>) -> Option<Attempt> {
        let (change, pending) = (self.change(fleet), self.record.accepted().is_some());
        let may_change = match self.record.set() {
            None => true,
            // The members that a lone node meets may belong to a cluster whose set is on its way.
            Some(set) if set.version.epoch == 0 => self.outcome.shared || change.renewing,
            Some(_) => self.outcome.confirmed || change.renewing,
        };
        let needed =
            self.non_voting.is_empty() && (pending || (may_change && change.wanted(0).is_some()));
        let Some(electorate) = needed.then(|| change.electorate()).flatten() else {
            self.proposer.rest();
            return None;
        };
        if let Some(set) = self.record.set().filter(|_| !pending && change.is_growth())
            && self.proposer.defers_growth(fleet, set.voters.len())
        {
            return None;
        }
        let rank = match fleet.rank(self.record.set().map(Arc::as_ref)) {
            _ if self.resigning => 0,
            // The voters ranked before this one may not know of the unfinished vote.
            rank if pending => (rank + 1).ilog2() as usize,
            rank => rank,
        };
        let is_turn = self.proposer.is_turn(fleet, rank);
        is_turn.then(|| {
            self.proposer
                .begin(fleet, self.record.promised(), self.rng.u64(..), electorate)
        })
    }

    /// Advances an attempt as far as its answers allow. `send`: its request is due.
    pub(super) fn drive(&mut self, fleet: Fleet<'_>, mut attempt: Attempt, mut send: bool) {
        let change = self.change(fleet);
        while change.is_decided(&attempt.electorate, attempt.round.answers()) {
            let random = attempt.round.ballot().nonce;
            let accepted = || {
                self.record
                    .accepted()
                    .map(|proposal| (*proposal.set).clone())
            };
            match attempt
                .round
                .advance(|| change.wanted(random).or_else(accepted))
            {
                Progress::Proposed => send = true,
                Progress::Abandoned => return,
                Progress::Chosen(set) => {
                    let told: BTreeSet<_> = set
                        .voters
                        .iter()
                        .map(Voter::id)
                        .chain(attempt.electorate)
                        .collect();
                    // The founding vote is itself fresh evidence of a quorum.
                    self.outcome.confirmed |= !self.has_voters();
                    self.adopt(fleet, set.clone(), true);
                    let told = told
                        .into_iter()
                        .filter(|&id| id != fleet.me() && fleet.may_answer(id));
                    return self.send(fleet, told, &Body::Chosen(set));
                }
            }
        }
        if send {
            let (request, targets) = attempt.requests(fleet);
            self.send(fleet, targets, &request);
        }
        self.proposer.resume(attempt);
    }
}
