//! Which voters are on this node's side, according to the failure detector.
//!
//! A voter that is suspected or not yet known still counts for a grace period of `suspicion_min`. The
//! tally does not wait for a failure declaration, which can take up to `suspicion_max` on a small
//! side, where few nodes confirm a suspicion. A leaving voter counts for `suspicion_max`, the longest
//! that it stays to be voted out. A removed one has the grace period too, because gossip about its
//! removal can arrive before the set without it. So does a voter that has returned, because the set
//! with it can arrive before the gossip about its return.

use std::time::Duration;

use crate::config::Config;
use crate::member::State;
use crate::time::Instant;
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
        let config = fleet.config;
        let reachable = match fleet.roster.member(voter.id()) {
            Some(member) if member.is_healthy() || voter.id() == fleet.me() => true,
            Some(member) => match member.standing.state {
                State::Failed => false,
                State::Left => self.in_grace(fleet, member.since, config.suspicion_max),
                _ => self.in_grace(fleet, member.since, config.suspicion_min),
            },
            None if fleet.is_removed(voter) && self.reachable.contains(seat) => {
                let since = *self.first_removal.get_or_insert(fleet.now);
                self.in_grace(fleet, since, config.suspicion_min)
            }
            None if fleet.is_reaped(voter.id()) || fleet.is_removed(voter) => false,
            None => self.is_learning(fleet),
        };
        let reachable = reachable || (has_returned(fleet, voter) && self.is_learning(fleet));
        self.reachable.set(seat, reachable);
        self.healthy.set(seat, fleet.is_healthy(voter.id()));
        self.base
            .set(seat, !(self.overridden && fleet.is_removed(voter)));
    }

    /// Whether the member list or the voter set may still be on its way to this node.
    pub(in crate::voting) fn is_learning(&mut self, fleet: Fleet<'_>) -> bool {
        let since = fleet.catching_up_since.map_or(self.since, |began| {
            let last_renewal = began + renewal_max(fleet.config);
            fleet.now.min(last_renewal).max(self.since)
        });
        self.in_grace(fleet, since, fleet.config.suspicion_min)
    }

    fn in_grace(&mut self, fleet: Fleet<'_>, since: Instant, grace: Duration) -> bool {
        let end = since + grace;
        if fleet.now < end {
            self.expires = Some(self.expires.map_or(end, |at| at.min(end)));
        }
        fleet.now < end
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
