//! Failed voters yield their seats to running members.
//!
//! Without this, each crash would count against quorum until autoclean, although its host has long been
//! replaced. Failed voters lose their seats, the longest failed first:
//!
//! 1. One for each running member that gains a seat, beyond the third seat. A new host that was seated
//!    shortly before the failure was declared counts too, so a prompt successor is as good as a late one.
//! 2. One more if the set is even. Each majority of 2k voters contains a majority of any 2k − 1 of them, so
//!    that costs no majority. A static quorum counts members and gains nothing from a smaller set, so there
//!    this waits until a member has arrived.
//! 3. In a sample of [`VOTERS_MAX`], only after as many members have arrived. A sample always has members
//!    without a seat, and if they took seats during a partition, the voters would gather on one side.
//!
//! The price is that an unseated voter that returns cannot restore a lost quorum. No node can tell a
//! successor from a host that is added just before a failure, so that price applies to both.
//!
//! "Shortly before" means up to `suspicion_max`. In a sample, new members count from that long before
//! the first failure. Not every arrival is a successor, though. A member that has restarted, or returns
//! after it was reaped, is no new host. Nor is one that only brings the set up to `cluster.expect`, or
//! else to the number of static seeds. Only a minority can be replaced at once, so a set that has just
//! grown by half or more is taken to be scaling out.
//!
//! With 12 or more voters, the vote waits for further joins, as long as that costs at most a quarter of
//! the margin. It starts at once after a wave of failures, as when 30 of 100 members fail and 20 are
//! replaced.
//!
//! A node that is overloaded, or still learning the member list, cannot trust that list and unseats
//! nobody. Yielding is also off with `autoclean = "never"`, and under `keep-oldest` and `down-all`,
//! which count missing voters.

use super::change::Change;
use crate::config::{QuorumRule, SplitBrain};
use crate::member::Member;
use crate::name::NodeId;
use crate::sizes::SEATS_MIN;
use crate::time::Instant;
use crate::voting::fleet::Fleet;
use crate::voting::voters::{VOTERS_MAX, Voter, VoterSet};

/// Whether failed voters can lose their seats before they are reaped.
pub(in crate::voting) fn applies(fleet: Fleet<'_>, set: &VoterSet) -> bool {
    let policy = fleet.config.split_brain;
    let counts_missing =
        set.keep_oldest || matches!(policy, SplitBrain::KeepOldest | SplitBrain::DownAll);
    let trusts_roster = fleet.slowdown == 1 && !fleet.restarting && !fleet.is_catching_up();
    fleet.config.autoclean.is_some() && !counts_missing && trusts_roster
}

/// Those of the `staying` voters of `set` that lose their seats. `working` has the running members that
/// may be in the next set.
pub(in crate::voting) fn unseated<'a, Members: Iterator<Item = &'a Member>>(
    change: &Change<'_>,
    set: &VoterSet,
    staying: &[Voter],
    working: impl Fn() -> Members,
) -> Vec<NodeId> {
    let fleet = change.fleet;
    let failure = |voter: &Voter| {
        let member = fleet.roster.member(voter.id())?;
        (member.is_failed() && !fleet.lags_behind(voter)).then_some((member.since, voter.id()))
    };
    let mut failed: Vec<_> = staying.iter().filter_map(failure).collect();
    failed.sort_unstable();
    let Some(&(first_failure, _)) = failed.first().filter(|_| applies(fleet, set)) else {
        return Vec::new();
    };
    let since = successors_since(fleet, first_failure);
    let arrivals = || {
        let arrived = fleet.roster.arrivals().after(since);
        working().filter(move |member| arrived.contains(&member.profile.id()))
    };
    if set.voters.len() == VOTERS_MAX && arrivals().count() < failed.len() {
        return Vec::new();
    }
    let is_new = |member: &&Member| {
        staying
            .binary_search_by_key(&member.profile.id(), Voter::id)
            .is_err()
    };
    let new = working().take(VOTERS_MAX).filter(is_new).count();
    let failed = failed.into_iter().map(|(_, id)| id);
    let early = early_successors(change, staying, since);
    let mut count = surplus(staying.len() - early, new + early);
    let is_static = matches!(fleet.config.quorum, QuorumRule::Static(_));
    if is_static && arrivals().count() == 0 {
        count = count.min(new);
    }
    failed.take(count).collect()
}

/// How many of the `staying` voters have arrived `since` that time, and have yet to displace a failed one.
fn early_successors(change: &Change<'_>, staying: &[Voter], since: Instant) -> usize {
    let fleet = change.fleet;
    // A fixed host that returns succeeds nobody.
    let strangers = fleet.roster.arrivals().strangers_after(since);
    // Rule: early-successors-count
    let is_successor =
        |voter: &&Voter| strangers.contains(&voter.id()) && fleet.is_healthy(voter.id());
    let seated = staying.iter().filter(is_successor).count();
    // Nor does one that is late at the first start, and only completes the bootstrap condition.
    let unplanned = staying.len().saturating_sub(change.bootstrap.planned());
    // The set has not grown by those to which a voter has already yielded.
    let grown = change.growth.since(since, staying.len());
    // Only a minority can be replaced at once. Faster growth is a first start or a scale-out.
    let is_replacement = grown * 2 < staying.len() - grown;
    if is_replacement {
        seated.min(unplanned).min(grown)
    } else {
        0
    }
}

/// Whether a fifth of the members have failed, and `wanted` gives over an eighth of its seats to new voters.
/// That vote must not wait for more joins. The survivors of a wave hold all seats until then, so the next wave
/// would take more than its share of the voters.
pub(in crate::voting) fn are_successors_due(
    fleet: Fleet<'_>,
    set: &VoterSet,
    wanted: &VoterSet,
) -> bool {
    let new = || wanted.seats(|voter| set.seat(voter.id()).is_none());
    fleet.roster.failed() * 4 >= fleet.roster.present()
        && applies(fleet, set)
        && new().len() * 8 > wanted.voters.len()
}

/// How many seats a set can give up when `new` voters join the `staying` ones.
fn surplus(staying: usize, new: usize) -> usize {
    let odd_seats = (staying.max(SEATS_MIN) - 1) | 1;
    (staying + new).saturating_sub(odd_seats)
}

/// The time after which a member that arrives may be a successor: shortly before a `failure` was declared.
/// That excludes the members that this node found when it started.
fn successors_since(fleet: Fleet<'_>, failure: Instant) -> Instant {
    let (config, local) = (fleet.config, fleet.roster.member(fleet.me()));
    let settled = local.map_or(fleet.now, |local| local.since) + config.suspicion_min;
    settled.max(failure.before(config.suspicion_max))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_tolerates_as_many_failures_after_it_has_given_up_seats() {
        let tolerated = |seats: usize| (seats - 1) / 2;
        for staying in 1..=VOTERS_MAX {
            for new in 0..=VOTERS_MAX {
                let seats = staying + new - surplus(staying, new);
                assert!(tolerated(seats) >= tolerated(staying), "{staying} + {new}");
                assert!(seats >= SEATS_MIN.min(staying + new), "{staying} + {new}");
            }
        }
    }

    #[test]
    fn without_new_voters_only_an_even_set_gives_up_a_seat() {
        assert_eq!(
            [1, 2, 3, 4, 5, 6].map(|staying| surplus(staying, 0)),
            [0, 0, 0, 1, 0, 1]
        );
    }
}
