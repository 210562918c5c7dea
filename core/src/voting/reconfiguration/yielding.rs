//! Failed voters yield their seats, so that hosts can vanish one by one.
//!
//! Without this, each crash would count against quorum until autoclean. A voter that has been failed for
//! `suspicion_min` loses its seat, the longest failed first, down to three seats. The wait spares a quick
//! restart the vote, and lets failures with a common cause share one.
//!
//! - The set stays odd if a failed voter can make it so. A majority of 2k + 1 voters is no larger than one
//!   of 2k, so that seat costs nothing, and its voter can help if it returns.
//! - There is no wait if the next set tolerates as many failures: when a running member takes the seat, or
//!   when an even set gives up one.
//! - A static quorum of n members keeps 2n − 1 seats, of which n are a majority. It gains nothing from fewer.
//! - In a sample of [`VOTERS_MAX`], failed voters yield only after as many members have arrived. A sample
//!   always has members without a seat, and if they took seats during a partition, the voters would gather
//!   on one side.
//!
//! The price is that an unseated voter that returns cannot restore a lost quorum. A cluster of known size
//! therefore has a higher [floor](super::floor).
//!
//! With 12 or more voters, the vote waits for further joins, as long as that costs at most a quarter of
//! the margin. It starts at once after a wave of failures, as when 30 of 100 members fail and 20 are
//! replaced.
//!
//! A node that is overloaded, or still learning the member list, cannot trust that list and unseats
//! nobody. Yielding is also off with `autoclean = "never"`, and under `keep-oldest` and `down-all`,
//! which count missing voters.

use crate::model::config::QuorumRule;
use crate::model::member::Member;
use crate::model::name::NodeId;
use crate::model::sizes::SEATS_MIN;
use crate::model::time::Instant;
use crate::voting::fleet::Fleet;
use crate::voting::voters::{VOTERS_MAX, Voter, VoterSet};

/// Whether failed voters can lose their seats before they are reaped.
pub(in crate::voting) fn applies(fleet: Fleet<'_>, set: &VoterSet) -> bool {
    let trusts_roster = fleet.slowdown == 1 && !fleet.restarting && !fleet.is_catching_up();
    fleet.config.autoclean.is_some() && !fleet.counts_missing(set) && trusts_roster
}

/// Those of the `staying` voters of `set` that lose their seats. `working` has the running members that
/// may be in the next set.
pub(in crate::voting) fn unseated<'a, Members: Iterator<Item = &'a Member>>(
    fleet: Fleet<'_>,
    set: &VoterSet,
    staying: &[Voter],
    working: impl Fn() -> Members,
) -> Vec<NodeId> {
    let failure = |voter: &Voter| {
        let member = fleet.roster.member(voter.id())?;
        (member.is_failed() && !fleet.lags_behind(voter)).then_some((member.since, voter.id()))
    };
    let mut failed: Vec<_> = staying.iter().filter_map(failure).collect();
    failed.sort_unstable();
    let Some(&(first_failure, _)) = failed.first().filter(|_| applies(fleet, set)) else {
        return Vec::new();
    };
    if set.voters.len() == VOTERS_MAX {
        let since = successors_since(fleet, first_failure);
        let arrived = fleet.roster.arrivals().after(since);
        let successors = working().filter(|member| arrived.contains(&member.profile.id()));
        if successors.count() < failed.len() {
            return Vec::new();
        }
    }
    let is_new = |member: &&Member| {
        staying
            .binary_search_by_key(&member.profile.id(), Voter::id)
            .is_err()
    };
    let new = working().take(VOTERS_MAX).filter(is_new).count();
    // Rule: failed-voters-yield-without-successors
    let wait = fleet.config.suspicion_min;
    let overdue = failed.partition_point(|&(since, _)| fleet.now.since(since) >= wait);
    let count = surplus(staying.len(), new, overdue, seats_min(fleet.config.quorum));
    failed.into_iter().take(count).map(|(_, id)| id).collect()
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

/// How many seats a set can give up when `new` voters join the `staying` ones, of which `overdue` have been
/// failed for the whole wait. `seats_min` is odd.
fn surplus(staying: usize, new: usize, overdue: usize, seats_min: usize) -> usize {
    // Both sizes are odd: the first is rounded down, and the second up.
    let equally_tolerant = staying.saturating_sub(1) | 1;
    let without_overdue = (staying + new - overdue) | 1;
    let seats = equally_tolerant.min(without_overdue).max(seats_min);
    (staying + new).saturating_sub(seats)
}

/// The number of seats down to which failed voters yield.
fn seats_min(rule: QuorumRule) -> usize {
    match rule {
        QuorumRule::Static(members) => {
            let seats = (members as usize).saturating_mul(2).saturating_sub(1);
            seats.clamp(SEATS_MIN, VOTERS_MAX)
        }
        QuorumRule::Majority | QuorumRule::None => SEATS_MIN,
    }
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
    fn without_overdue_voters_a_set_tolerates_as_many_failures_as_before() {
        let tolerated = |seats: usize| (seats - 1) / 2;
        for staying in 1..=VOTERS_MAX {
            for new in 0..=VOTERS_MAX {
                let seats = staying + new - surplus(staying, new, 0, SEATS_MIN);
                assert!(tolerated(seats) >= tolerated(staying), "{staying} + {new}");
                assert!(seats >= SEATS_MIN.min(staying + new), "{staying} + {new}");
            }
        }
    }

    #[test]
    fn without_new_or_overdue_voters_only_an_even_set_gives_up_a_seat() {
        assert_eq!(
            [1, 2, 3, 4, 5, 6].map(|staying| surplus(staying, 0, 0, SEATS_MIN)),
            [0, 0, 0, 1, 0, 1]
        );
    }

    #[test]
    fn overdue_voters_keep_only_seats_that_cost_no_margin() {
        let majority = |seats: usize| seats / 2 + 1;
        for staying in SEATS_MIN..=VOTERS_MAX {
            for overdue in 0..staying {
                for new in 0..=VOTERS_MAX - staying {
                    let case = (staying, overdue, new);
                    let running = staying + new - overdue;
                    let unseated = surplus(staying, new, overdue, SEATS_MIN).min(overdue);
                    let seats = staying + new - unseated;
                    let needed = majority(running.max(SEATS_MIN));
                    assert_eq!(majority(seats), needed, "{case:?}");
                    assert!(seats >= SEATS_MIN, "{case:?}");
                }
            }
        }
    }

    #[test]
    fn a_static_quorum_keeps_the_largest_set_of_which_it_is_a_majority() {
        assert_eq!(
            [1, 2, 3, 4, 1000].map(|members| seats_min(QuorumRule::Static(members))),
            [3, 3, 5, 7, VOTERS_MAX]
        );
    }
}
