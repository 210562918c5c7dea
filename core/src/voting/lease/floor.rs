//! How new tokens stay above those of a history that was lost.
//!
//! A node cannot tell a restart from a restore from backup. After a restore, its voter set may have
//! given tokens that the node does not remember. Token ranges count seconds, so the clock bounds
//! the tokens that a lost history can have reached. A voter therefore gives no token below a
//! *floor* that it reads from its clock when it starts. If the floor lies above the start of the range,
//! a candidate that is refused for this reason starts a vote that raises the range.
//!
//! The candidate raises the range only far enough to exceed the floors of some quorum. One correct
//! clock in that quorum is enough to exceed the lost history's tokens. A voter whose clock is ahead
//! affects the range only if no quorum answers without that voter.
//!
//! It asks for a higher floor if a second node's clock has passed that too, which saves later votes. If
//! only one clock supports the floor, and a healthy voter has not answered, it first retries for
//! `suspicion_min`.
//!
//! A voter's clock floor is its clock in seconds, times a million, plus any lead with which its stored
//! set's tokens began. A node that adopts such a set late learns the set's age when it regains quorum.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::voting::paxos::record::VoteRecord;
use crate::voting::voters::{CLOCK_SECONDS_MAX, TOKENS_PER_SET};

/// The highest floor that an operator can set. Between it and 2⁵³ there is room for the tokens of a
/// billion voter sets.
pub const TOKEN_FLOOR_MAX: u64 = 8_000_000_000_000_000;
/// The highest floor that can be derived from a clock or accepted from another node.
pub(in crate::voting) const DERIVED_FLOOR_MAX: u64 = 8_500_000_000_000_000;
/// A voter set that seems older than this, in seconds, was dated by a clock that had not been set.
const AGE_MAX: u64 = 20 * 365 * 24 * 3600;
/// Tokens that are more than this many seconds ahead of the clock were raised.
const AHEAD_MIN: u64 = 10;
/// How far a floor from a right clock may be ahead of another right clock.
pub(in crate::voting) const SKEW_MAX: Duration = Duration::from_secs(2);

/// The clock in seconds, unless it is certainly wrong.
pub(in crate::voting) fn clock_seconds(now: Instant) -> Option<u64> {
    Some(now.as_micros() / 1_000_000).filter(|&seconds| seconds <= CLOCK_SECONDS_MAX)
}

/// A bound on the tokens that the history of `record` can have given until `now`.
pub(in crate::voting) fn clock_floor(record: &VoteRecord, now: Instant) -> u64 {
    // The tokens may be ahead of the clock, as after an operator has raised them.
    let age = record.set().and_then(|_| age(record, now)).unwrap_or(0);
    let by_age = (record.earlier().last / TOKENS_PER_SET + age).saturating_mul(TOKENS_PER_SET);
    let by_clock = clock_seconds(now).unwrap_or(0) * TOKENS_PER_SET;
    by_clock.max(by_age.min(DERIVED_FLOOR_MAX))
}

/// The same for voters that this node parts from, and that may have given tokens a moment ago. It is
/// at most a second ahead of the clock or of the known tokens, wherever votes have put the range.
pub(in crate::voting) fn parting_floor(record: &VoteRecord, now: Instant) -> u64 {
    let in_range = record.version().tokens().start;
    let highest = record.ledger().highest_token().unwrap_or(in_range);
    let known = highest.max(record.earlier().last) / TOKENS_PER_SET;
    let next_second = known.max(clock_seconds(now).unwrap_or(0)) + 1;
    clock_floor(record, now).max(next_second.saturating_mul(TOKENS_PER_SET))
}

/// The age of the voter set in seconds, if its tokens began ahead of the clock. Nodes must agree on
/// that age, or a node that adopted the set late would derive a lower floor than the others.
pub(in crate::voting) fn age_if_ahead(record: &VoteRecord, now: Instant) -> Option<u64> {
    let first = record.earlier().last / TOKENS_PER_SET;
    age(record, now).filter(|_| record.ledger().dated() < first.checked_sub(AHEAD_MIN))
}

fn age(record: &VoteRecord, now: Instant) -> Option<u64> {
    let age = clock_seconds(now)?.checked_sub(record.ledger().dated()?);
    age.filter(|&age| age <= AGE_MAX)
}

/// The floors with which voters have refused a claim.
#[derive(Debug, Default)]
pub(in crate::voting) struct Demands(BTreeMap<NodeId, u64>);

impl Demands {
    pub(in crate::voting) fn insert(&mut self, voter: NodeId, floor: u64) {
        self.0.insert(voter, floor);
    }

    pub(in crate::voting) fn contains(&self, voter: NodeId) -> bool {
        self.0.contains_key(&voter)
    }

    /// The lowest floor that satisfies a quorum. `is_quorum` is passed a predicate that holds for the
    /// voters whose demands a given floor meets.
    pub(in crate::voting) fn lowest(
        &self,
        is_quorum: impl Fn(&dyn Fn(NodeId) -> bool) -> bool,
    ) -> Option<u64> {
        let mut floors: Vec<_> = self.0.values().copied().collect();
        floors.sort_unstable();
        let too_low = floors.partition_point(|&floor| {
            !is_quorum(&|voter| self.0.get(&voter).is_some_and(|&it| it <= floor))
        });
        floors.get(too_low).copied()
    }

    /// The highest floor that a second clock has passed: the local clock for another voter's floor,
    /// and `peer`, the latest clock of another member, for the local floor. Raising the range that far
    /// saves later votes.
    pub(in crate::voting) fn corroborated(
        &self,
        me: NodeId,
        now: Instant,
        peer: Option<Instant>,
    ) -> u64 {
        let passed = self.0.iter().filter(|&(&voter, &floor)| {
            let clock = if voter == me { peer } else { Some(now) };
            clock.is_some_and(|it| floor <= (it + SKEW_MAX).as_micros().min(DERIVED_FLOOR_MAX))
        });
        passed.map(|(_, &floor)| floor).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_floor_of_a_quorum_leaves_out_one_wrong_clock() {
        let is_majority =
            |met: &dyn Fn(NodeId) -> bool| (0..3).filter(|&n| met(NodeId(n))).count() > 1;
        for (floors, expected) in [
            (&[100, 101, 9000][..], Some(101)),
            (&[0, 100, 101], Some(100)),
            (&[100, 9000], Some(9000)),
            (&[100], None),
        ] {
            let demands = Demands((0..).map(NodeId).zip(floors.iter().copied()).collect());
            assert_eq!(demands.lowest(is_majority), expected, "{floors:?}");
        }
    }
}
