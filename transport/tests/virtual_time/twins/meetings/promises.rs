//! The promises of the manual about meetings, and which of them an outcome breaks.

use std::time::Duration;

use convoke::engine::config::QuorumRule;

use super::{Outcome, Past, Side};
use crate::common::secs;

/// How long a side may be unready while its nodes move.
const GAP_MAX: Duration = secs(5);

const STAYS_READY: &str = "A ready side stays ready, and no side is torn apart";
const STAYS_STALE: &str = "A stale side gains a majority only from an established cluster, or when all of its voters run again";
const STAYS_REMOVED: &str = "A removed node stays out";
const KEEPS_KEYS: &str = "No key vanishes";
const REPORTS_MIXING: &str = "Keys mix only with a report of `two_histories`";
const BOUND_KEEPS_APART: &str =
    "A bound side mixes its keys only with a side that lists it and is not bound itself";
const EMPTY_JOINS: &str = "A node that has neither keys nor a vote joins a ready side";
const VOTED_STAYS: &str = "A cluster that has voted does not move to a node that has not, and a cluster of two or more without discovery does not move at all";
const UNBOUND_MERGE: &str = "Sides that list each other merge, unless one is bound or stale";
const JOINS_REBUILT: &str =
    "A host of an earlier cluster joins the one that was rebuilt at its seeds";
const EXPLAINS: &str =
    "An unready node says why, and so does a node that stays apart from its seed";

/// A side and what became of it.
#[derive(Clone, Copy)]
pub(super) struct Party<'a>(pub(super) &'a Side, pub(super) &'a Outcome);

impl Party<'_> {
    /// Whether the other side runs on a lost host of this one.
    fn is_replaced_by(self, other: Self) -> bool {
        self.0.hosts.contains(&other.0.hosts[0])
    }

    fn lists(self, other: Self) -> bool {
        self.0.lists.contains(&other.0.hosts[0]) || self.is_replaced_by(other)
    }

    pub(super) fn is_bound_against(self, other: Self) -> bool {
        let was_founded_twice = self.0.past.is_founder() && self.lists(other);
        let knows_member = self.is_replaced_by(other) || other.is_replaced_by(self);
        self.0.past.lists_own_member() && !was_founded_twice && !knows_member
    }

    pub(super) fn has_merged_with(self, other: Self) -> bool {
        let lists_all = |a: Self, b: Self| b.0.running().iter().all(|n| a.1.peers.contains(n));
        lists_all(self, other) && lists_all(other, self)
    }

    pub(super) fn has_key_of(self, other: Self) -> bool {
        self.1.other_keys.contains(other.0.key)
    }
}

/// The promises that are broken for one side, whichever others it has met.
pub(super) fn broken_for(party: Party<'_>, all: &[Outcome]) -> Vec<&'static str> {
    let Party(Side { past, .. }, outcome) = party;
    let has_lost_quorum = outcome.was_ready && (!outcome.is_ready || outcome.gap > GAP_MAX);
    let has_mixed = past.has_key() && !outcome.other_keys.is_empty();
    let is_reported = all.iter().any(|it| it.hazards.contains("two_histories"));
    let is_back = outcome.has_been_ready || !outcome.peers.is_empty();
    select([
        (STAYS_READY, has_lost_quorum || outcome.is_torn),
        (STAYS_REMOVED, *past == Past::Removed && is_back),
        (KEEPS_KEYS, past.has_key() && !outcome.has_own_key),
        (REPORTS_MIXING, has_mixed && !is_reported),
        (VOTED_STAYS, *past == Past::Unlisted && outcome.has_other_id),
        (EXPLAINS, !outcome.is_explained),
    ])
}

/// The promises that are broken for one side in a meeting with exactly one other.
pub(super) fn broken_between(
    rule: QuorumRule,
    this: Party<'_>,
    other: Party<'_>,
) -> Vec<&'static str> {
    let (past, its_past, has_merged) = (this.0.past, other.0.past, this.has_merged_with(other));
    let are_welcome = past != Past::Removed && its_past != Past::Removed;
    let is_established = its_past.has_voted() && other.1.was_ready;
    let is_complete = past == Past::Half && this.is_replaced_by(other);
    let has_gained = rule == QuorumRule::Majority && past.is_stale() && this.1.has_been_ready;
    let may_gain = has_merged && (is_established || is_complete);
    let takes_keys = this.is_bound_against(other) && past.has_key() && this.has_key_of(other);
    let may_give_keys = other.lists(this) && !other.is_bound_against(this);
    let is_empty = !past.has_key() && !past.has_voted();
    let has_joined = has_merged && this.1.is_ready && this.has_key_of(other) == its_past.has_key();
    let is_free = |a: Party<'_>, b| a.lists(b) && !a.is_bound_against(b) && !a.0.past.is_stale();
    let is_rebuilt = past.is_stale() && this.is_replaced_by(other) && is_established;
    let is_explained = [this, other].iter().any(|party| {
        let hazards = &party.1.hazards;
        hazards.contains("withdrawn") || hazards.contains("foreign_seed")
    });
    select([
        (STAYS_STALE, has_gained && !may_gain),
        (BOUND_KEEPS_APART, takes_keys && !may_give_keys),
        (EMPTY_JOINS, is_empty && other.1.was_ready && !has_joined),
        (
            VOTED_STAYS,
            past.has_voted() && !its_past.has_voted() && this.1.has_other_id,
        ),
        (
            UNBOUND_MERGE,
            are_welcome && is_free(this, other) && is_free(other, this) && !has_merged,
        ),
        (
            JOINS_REBUILT,
            is_rebuilt && !(has_merged && this.1.is_ready),
        ),
        (EXPLAINS, this.lists(other) && !has_merged && !is_explained),
    ])
}

/// The promise that is broken if two bound sides have mixed their keys through a third. A founder that
/// lists both takes them for parts of its own cluster. A founder is also not bound against the cluster
/// that one of its seeds has entered.
pub(super) fn broken_across(
    this: Party<'_>,
    other: Party<'_>,
    third: Party<'_>,
) -> Vec<&'static str> {
    let is_bound = |a: Party<'_>, b| {
        let follows_seed = a.0.past.is_founder() && a.lists(third) && third.has_merged_with(b);
        a.is_bound_against(b) && !follows_seed
    };
    let are_bound = is_bound(this, other) && is_bound(other, this);
    let has_mixed = this.0.past.has_key() && this.has_key_of(other);
    let are_spanned = third.0.past.is_founder() && third.lists(this) && third.lists(other);
    select([(BOUND_KEEPS_APART, are_bound && has_mixed && !are_spanned)])
}

fn select<const N: usize>(promises: [(&'static str, bool); N]) -> Vec<&'static str> {
    let broken = promises.into_iter().filter(|&(_, is_broken)| is_broken);
    broken.map(|(promise, _)| promise).collect()
}

#[test]
fn the_manual_lists_exactly_these_promises() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../core/docs/meetings.md");
    let page = std::fs::read_to_string(page).unwrap();
    let (_, section) = page.split_once("## Promises\n").unwrap();
    let section = section.split("\n## ").next().unwrap();
    let items = section
        .lines()
        .filter_map(|line| line.strip_prefix("- ")?.strip_suffix('.'));
    let checked = [
        STAYS_READY,
        STAYS_STALE,
        STAYS_REMOVED,
        KEEPS_KEYS,
        REPORTS_MIXING,
        BOUND_KEEPS_APART,
        EMPTY_JOINS,
        VOTED_STAYS,
        UNBOUND_MERGE,
        JOINS_REBUILT,
        EXPLAINS,
    ];
    assert_eq!(Vec::from_iter(items), checked);
}
