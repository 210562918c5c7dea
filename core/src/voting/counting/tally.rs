//! Which voters are on this node's side, according to the failure detector.
//!
//! [`presence`] decides about each voter. The tally keeps the results, and the time to count again.
//!
//! A node that is fetching the member list also counts the voters that it has not heard of yet. That
//! ends twice `suspicion_min` before the quorum bound, but lasts at least `suspicion_min`.
//!
//! A removed voter counts as missing from `suspicion_min` (3 s) after its removal until it is voted
//! out. The exception is a node on which an operator ran `force-leave` without quorum. That node leaves
//! the voter out of the count, and has the remaining voters adopt the smaller set.

use std::time::Duration;

use super::presence::{self, Facts, Listing, Presence};
use crate::model::config::Config;
use crate::model::member::State;
use crate::model::sizes::SEATS_MIN;
use crate::model::time::Instant;
use crate::voting::fleet::Fleet;
use crate::voting::voters::{Seats, Voter, VoterSet};

#[derive(Debug, Default)]
pub(in crate::voting) struct Tally {
    /// The voters that count: all, unless `overridden`.
    base: Seats,
    reachable: Seats,
    /// The reachable voters that need no grace period.
    healthy: Seats,
    /// An operator ran `force-leave` on this node while it had no quorum, so removed voters are left
    /// out. A removal that arrives by gossip does not set this flag, so by itself it only makes its
    /// voter count as missing, after the grace period.
    overridden: bool,
    /// The set is so small that a voter which stops keeps its seat.
    is_at_floor: bool,
    /// See [`Self::is_spared`].
    spared: Seats,
    /// When the node adopted the set.
    since: Instant,
    /// When the node first heard that a reachable voter of the set was removed.
    first_removal: Option<Instant>,
    /// When the next grace period ends.
    expires: Option<Instant>,
}

impl Tally {
    /// The tally of the next set. An override lasts until the removed voters are out of the set.
    pub(in crate::voting) fn next(&self, fleet: Fleet<'_>, set: Option<&VoterSet>) -> Self {
        let mut voters = set.iter().flat_map(|set| &set.voters);
        let mut tally = Self {
            overridden: self.overridden && voters.any(|voter| fleet.is_removed(voter)),
            is_at_floor: set
                .is_some_and(|it| it.voters.len() == SEATS_MIN && !fleet.counts_missing(it)),
            healthy: set.map_or_default(|it| it.seats(|voter| fleet.is_healthy(voter.id()))),
            since: fleet.now,
            ..Self::default()
        };
        tally.recount(fleet, set);
        tally
    }

    pub(in crate::voting) fn base(&self) -> Seats {
        self.base
    }

    pub(in crate::voting) fn healthy(&self) -> Seats {
        self.healthy
    }

    pub(in crate::voting) fn is_overridden(&self) -> bool {
        self.overridden
    }

    pub(in crate::voting) fn override_base(&mut self, fleet: Fleet<'_>, set: &VoterSet) {
        self.overridden = true;
        self.recount(fleet, Some(set));
    }

    pub(in crate::voting) fn since(&self) -> Instant {
        self.since
    }

    pub(in crate::voting) fn expires(&self) -> Option<Instant> {
        self.expires
    }

    pub(in crate::voting) fn side(&self, fleet: Fleet<'_>, set: &VoterSet) -> Seats {
        match fleet.isolated {
            true => set.seats(|voter| voter.id() == fleet.me()),
            false => self.reachable,
        }
    }

    pub(in crate::voting) fn missing(&self) -> Seats {
        self.base.without(self.reachable)
    }

    pub(in crate::voting) fn recount(&mut self, fleet: Fleet<'_>, set: Option<&VoterSet>) {
        self.expires = None;
        for (seat, voter) in set.iter().flat_map(|set| &set.voters).enumerate() {
            self.count(fleet, seat, voter);
        }
    }

    pub(in crate::voting) fn count(&mut self, fleet: Fleet<'_>, seat: usize, voter: &Voter) {
        self.spared.set(seat, self.is_spared(fleet, seat, voter));
        let facts = Facts {
            listing: self.listing(fleet, seat, voter),
            has_returned: has_returned(fleet, voter),
            learning_until: self.learning_until(fleet),
        };
        if let Listing::Removed(since) = facts.listing {
            self.first_removal = Some(since);
        }
        let presence = presence::decide(&facts, fleet.config, fleet.now);
        if let Presence::Until(end) = presence {
            self.expire_by(end);
        }
        self.reachable.set(seat, presence != Presence::Missing);
        self.healthy.set(seat, fleet.is_healthy(voter.id()));
        self.base
            .set(seat, !(self.overridden && fleet.is_removed(voter)));
    }

    fn listing(&self, fleet: Fleet<'_>, seat: usize, voter: &Voter) -> Listing {
        match fleet.roster.member(voter.id()) {
            Some(member) if member.is_healthy() || voter.id() == fleet.me() => Listing::Healthy,
            Some(member) if member.is_failed() => Listing::Gone,
            Some(_) if self.spared.contains(seat) => Listing::Gone,
            Some(member) if member.standing.state == State::Left => Listing::Left(member.since),
            Some(member) => Listing::Suspect(member.since),
            // A removal must not make a missing voter count again. All removals from one set share a
            // grace period.
            None if fleet.is_removed(voter) && self.reachable.contains(seat) => {
                Listing::Removed(self.first_removal.unwrap_or(fleet.now))
            }
            None if fleet.is_reaped(voter.id()) || fleet.is_removed(voter) => Listing::Gone,
            None => Listing::Unknown,
        }
    }

    /// Whether a voter has left while the two others were healthy. It keeps its seat without a vote, and so
    /// exits at once. It must not stand in for another that crashes next.
    fn is_spared(&self, fleet: Fleet<'_>, seat: usize, voter: &Voter) -> bool {
        let mut others = self.healthy;
        others.set(seat, false);
        self.is_at_floor
            && fleet.state(voter.id()) == Some(State::Left)
            && (others.len() == SEATS_MIN - 1 || self.spared.contains(seat))
    }

    /// Whether the member list or the voter set may still be on its way to this node. If so, the tally
    /// expires when that time is over.
    pub(in crate::voting) fn is_learning(&mut self, fleet: Fleet<'_>) -> bool {
        let end = self.learning_until(fleet);
        if fleet.now < end {
            self.expire_by(end);
        }
        fleet.now < end
    }

    fn learning_until(&self, fleet: Fleet<'_>) -> Instant {
        let since = fleet.catching_up_since.map_or(self.since, |began| {
            // Rule: learning-ends-within-the-bound
            let last_renewal = began + renewal_max(fleet.config);
            fleet.now.min(last_renewal).max(self.since)
        });
        since + fleet.config.suspicion_min
    }

    fn expire_by(&mut self, end: Instant) {
        self.expires = Some(self.expires.map_or(end, |at| at.min(end)));
    }
}

/// For how long a catch-up renews the grace period of unknown voters. The member that admitted this node
/// may be cut off, and need twice `suspicion_min` to notice that. The last grace period must still end
/// within the quorum bound.
fn renewal_max(config: &Config) -> Duration {
    (config.quorum_overlap_max()).saturating_sub(config.suspicion_min * 3)
}

/// Whether a voter was voted in after the departure or failure that this node last heard of.
fn has_returned(fleet: Fleet<'_>, voter: &Voter) -> bool {
    !fleet.restarting && !fleet.is_removed(voter) && fleet.lags_behind(voter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_profile_counts_unknown_voters_for_a_whole_catch_up() {
        for config in [Config::local(), Config::lan(), Config::wan()] {
            assert!(renewal_max(&config) >= config.join_timeout);
        }
    }
}
