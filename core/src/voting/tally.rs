//! Which voters are on this node's side, according to the failure detector.
//!
//! A voter that is suspected, leaving or not yet known still counts for a grace period of
//! `suspicion_min`. The tally does not wait for a failure declaration, which takes a small minority
//! up to `suspicion_max` because it lacks confirmations.

use super::fleet::Fleet;
use super::voters::{Seats, Voter, VoterSet};
use crate::member::State;
use crate::time::Instant;

#[derive(Debug, Default)]
pub(super) struct Tally {
    /// The voters that no operator has removed.
    base: Seats,
    reachable: Seats,
    /// When the node took up the set.
    since: Instant,
    /// When the next grace period ends.
    expires: Option<Instant>,
}

impl Tally {
    pub(super) fn new(fleet: Fleet<'_>, set: Option<&VoterSet>) -> Self {
        let mut tally = Self {
            since: fleet.now,
            ..Self::default()
        };
        tally.recount(fleet, set);
        tally
    }

    pub(super) fn base(&self) -> Seats {
        self.base
    }

    pub(super) fn since(&self) -> Instant {
        self.since
    }

    pub(super) fn expires(&self) -> Option<Instant> {
        self.expires
    }

    pub(super) fn side(&self, fleet: Fleet<'_>, set: &VoterSet) -> Seats {
        match fleet.isolated {
            true => set.seats(|voter| voter.id() == fleet.me()),
            false => self.reachable,
        }
    }

    pub(super) fn missing(&self) -> Seats {
        self.base.without(self.reachable)
    }

    pub(super) fn recount(&mut self, fleet: Fleet<'_>, set: Option<&VoterSet>) {
        self.expires = None;
        for (seat, voter) in set.iter().flat_map(|set| &set.voters).enumerate() {
            self.count(fleet, seat, voter);
        }
    }

    pub(super) fn count(&mut self, fleet: Fleet<'_>, seat: usize, voter: &Voter) {
        let reachable = match fleet.roster.member(voter.id()) {
            Some(member) if member.is_healthy() || voter.id() == fleet.me() => true,
            Some(member) if member.standing.state == State::Failed => false,
            Some(member) => self.in_grace(fleet, member.since),
            None if fleet.is_reaped(voter.id()) => false,
            None => self.is_learning(fleet),
        };
        self.reachable.set(seat, reachable);
        self.base.set(seat, !fleet.is_removed(voter));
    }

    /// Whether the member list or the voter set may still be on its way to this node.
    pub(super) fn is_learning(&mut self, fleet: Fleet<'_>) -> bool {
        self.in_grace(
            fleet,
            if fleet.catching_up {
                fleet.now
            } else {
                self.since
            },
        )
    }

    fn in_grace(&mut self, fleet: Fleet<'_>, since: Instant) -> bool {
        let end = since + fleet.config.suspicion_min;
        if fleet.now < end {
            self.expires = Some(self.expires.map_or(end, |at| at.min(end)));
        }
        fleet.now < end
    }
}
