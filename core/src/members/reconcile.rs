//! Anti-entropy: finds the differences between two member lists without sending either list.
//!
//! Two nodes compare hashes of ranges of node ids. They skip equal ranges, split large ranges that
//! differ, and list the members of small ones. The traffic grows with the difference and only
//! logarithmically with the size of the lists.
//!
//! ```text
//!   A ── Compare: hashes of the 16 top-level ranges ──▶ B
//!   A ◀── Compare: hashes of the subranges of large ranges that differ
//!         Summaries: all member states in small ranges that differ ── B
//!   This repeats until no large range differs. Each Summaries is then answered:
//!   A ── Records: newer on A; Want: newer on B ──▶ B ── Records ──▶ A
//! ```
//!
//! A range is a prefix of the id's bits. A node answers a range that differs in one of three ways:
//!
//! - If it has at most [`LISTED_MAX`] members in the range, it lists them.
//! - Otherwise, if the peer has at most that many, the node sends back its own hash of the range, which
//!   makes the peer list its members.
//! - Otherwise it splits the range into 16. That can happen at most 16 times.
//!
//! The functions are stateless, so either node may change or restart during an exchange. Answers
//! are bounded: the highest ranges are left out if they do not fit, and a later exchange covers
//! them. Ranges that overlap or are out of order are ignored, so an answer takes at most one pass
//! over the list.
//!
//! Source: Meyer, "Range-Based Set Reconciliation" (2023).
#![doc(alias = "anti-entropy")]

use crate::model::member::Standing;
use crate::model::name::NodeId;
use crate::wire::message::limits::{ITEMS_MAX, RANGES_MAX, RECORDS_MAX, WANT_MAX};
use crate::wire::message::{Compare, Range, RangeHash, Summaries};

/// A range with at most this many members is listed instead of split. Listing that many takes about
/// as many bytes as the 16 hashes of a split.
pub const LISTED_MAX: usize = 8;
const SPLIT_BITS: u8 = 4;

/// The result of [`answer_compare`]. All fields are empty if no range differs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CompareAnswer {
    /// The hashes to send in the next [`Compare`].
    pub compare: Vec<RangeHash>,
    /// The small ranges to send in a [`Summaries`].
    pub ranges: Vec<Range>,
    /// This node's member states in those ranges, for the same message.
    pub items: Vec<(NodeId, Standing)>,
}

/// The result of [`answer_summaries`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SummariesAnswer {
    /// Members whose state is newer on this node, or unknown to the peer. Send their records.
    pub send: Vec<NodeId>,
    /// Members whose state is newer on the peer, or unknown to this node. Request their records.
    pub want: Vec<NodeId>,
}

/// A set of member states that can be compared by range.
pub trait Facts {
    /// The number of members in a range, and the sum of their hashes.
    fn hash(&self, range: Range) -> RangeHash;

    /// The member states in a range, sorted by id, without duplicate ids.
    fn within(&self, range: Range) -> Vec<(NodeId, Standing)>;
}

/// The slice must be sorted by id, without duplicate ids.
impl Facts for [(NodeId, Standing)] {
    fn hash(&self, range: Range) -> RangeHash {
        hash(within(self, range), range)
    }

    fn within(&self, range: Range) -> Vec<(NodeId, Standing)> {
        within(self, range).to_vec()
    }
}

/// The hashes of the 16 top-level ranges, for the [`Compare`] that starts an exchange.
pub fn opening(facts: &(impl Facts + ?Sized)) -> Vec<RangeHash> {
    split(Range::ALL).map(|range| facts.hash(range)).collect()
}

/// Compares a peer's range hashes with the local `facts`, and returns what to send back.
pub fn answer_compare(facts: &(impl Facts + ?Sized), question: &Compare) -> CompareAnswer {
    let mut answer = CompareAnswer::default();
    for theirs in disjoint(&question.ranges, |hash| hash.range) {
        let mine = facts.hash(theirs.range);
        if mine != *theirs && !answer.take(facts, mine, theirs.count) {
            break;
        }
    }
    answer
}

/// Compares a peer's member states with the local `facts`, and returns which records to exchange.
/// The lists are cut to [`RECORDS_MAX`] and [`WANT_MAX`].
pub fn answer_summaries(facts: &(impl Facts + ?Sized), summaries: &Summaries) -> SummariesAnswer {
    let mut listed = summaries.items.clone();
    listed.sort_unstable_by(|a, b| b.cmp(a));
    listed.dedup_by_key(|(id, _)| *id);
    listed.reverse();
    let mut answer = SummariesAnswer::default();
    for &range in disjoint(&summaries.ranges, |range| *range) {
        let (mine, theirs) = (facts.within(range), within(&listed, range));
        answer.send.extend(later(&mine, theirs));
        answer.want.extend(later(theirs, &mine));
    }
    answer.send.truncate(RECORDS_MAX);
    answer.want.truncate(WANT_MAX);
    answer
}

impl CompareAnswer {
    /// Adds the answer for one range that differs. Returns `false` once the answer is full.
    fn take(&mut self, facts: &(impl Facts + ?Sized), mine: RangeHash, theirs: u32) -> bool {
        if mine.count as usize <= LISTED_MAX || mine.range.bits == 64 {
            self.ranges.push(mine.range);
            self.items.extend(facts.within(mine.range));
        } else if theirs as usize <= LISTED_MAX {
            self.compare.push(mine);
        } else {
            self.compare
                .extend(split(mine.range).map(|part| facts.hash(part)));
        }
        self.has_room()
    }

    /// Whether the largest possible answer for one more range would still fit.
    fn has_room(&self) -> bool {
        self.compare.len() + (1 << SPLIT_BITS) <= RANGES_MAX
            && self.ranges.len() < RANGES_MAX
            && self.items.len() + LISTED_MAX <= ITEMS_MAX
    }
}

impl Range {
    /// The range of all ids.
    pub const ALL: Self = Self { prefix: 0, bits: 0 };

    /// The smallest id in the range.
    pub(crate) fn first(self) -> NodeId {
        NodeId(self.prefix)
    }

    /// The largest id in the range.
    pub(crate) fn last(self) -> NodeId {
        NodeId(self.prefix | u64::MAX.checked_shr(self.bits.into()).unwrap_or(0))
    }
}

/// Splits a range into 16 ordered parts, or fewer if fewer than four bits remain.
fn split(range: Range) -> impl Iterator<Item = Range> {
    let bits = (range.bits + SPLIT_BITS).min(64);
    let parts = 1u64 << (bits - range.bits);
    (0..parts).map(move |part| Range {
        prefix: range.prefix | part << (64 - bits),
        bits,
    })
}

/// The sorted `items` that lie in `range`.
fn within(items: &[(NodeId, Standing)], range: Range) -> &[(NodeId, Standing)] {
    let start = items.partition_point(|(id, _)| *id < range.first());
    let end = items.partition_point(|(id, _)| *id <= range.last());
    &items[start..end]
}

/// The hash of a range that contains these member states.
pub(crate) fn hash(held: &[(NodeId, Standing)], range: Range) -> RangeHash {
    let sum = held
        .iter()
        .fold(0u64, |sum, (id, fact)| sum.wrapping_add(fact.digest(*id)));
    let count = u32::try_from(held.len()).expect("fewer members than members_max");
    RangeHash { range, count, sum }
}

/// The ids whose state in `ours` is newer than in `others`, or is missing there.
fn later(
    ours: &[(NodeId, Standing)],
    others: &[(NodeId, Standing)],
) -> impl Iterator<Item = NodeId> {
    let held = move |id| -> Option<Standing> {
        let at = others.binary_search_by_key(&id, |(other, _)| *other).ok()?;
        Some(others[at].1)
    };
    let news = move |(id, fact): &&(NodeId, Standing)| held(*id).is_none_or(|other| other < *fact);
    ours.iter().filter(news).map(|(id, _)| *id)
}

/// Skips each range that overlaps or precedes an earlier one.
fn disjoint<T>(ranges: &[T], range: impl Fn(&T) -> Range) -> impl Iterator<Item = &T> {
    let mut end = None;
    ranges.iter().filter(move |candidate| {
        let range = range(candidate);
        let follows = end.is_none_or(|end| range.first() > end);
        if follows {
            end = Some(range.last());
        }
        follows
    })
}
