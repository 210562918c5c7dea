//! The range hash index: all known ids in order, with a hash sum per bucket.
//!
//! Anti-entropy asks for the hashes of id ranges, often while many updates are in flight. The sums of
//! 256 buckets are therefore maintained on every change, so that no range needs a pass over all
//! members. The index takes about ten bytes per member.

use crate::model::member::Standing;
use crate::model::name::NodeId;
use crate::wire::message::Range;

/// Number of leading id bits that select a bucket.
const BUCKET_BITS: u8 = 8;
/// A full bucket grows by an eighth, which wastes less memory than doubling.
const GROWTH_DIVISOR: usize = 8;
const GROWTH_MIN: usize = 4;

#[derive(Clone, Debug)]
pub(super) struct RangeIndex {
    buckets: Vec<Bucket>,
}

#[derive(Clone, Debug, Default)]
struct Bucket {
    ids: Vec<NodeId>,
    failed: u32,
    count: u32,
    sum: u64,
}

/// What the index records about one id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Entry {
    /// Whether the id is a member or has a tombstone.
    pub(super) is_known: bool,
    pub(super) is_failed: bool,
    /// The state that anti-entropy compares, if the id takes part.
    pub(super) compared: Option<Standing>,
}

impl RangeIndex {
    pub(super) fn new() -> Self {
        let buckets = vec![Bucket::default(); 1 << BUCKET_BITS];
        Self { buckets }
    }

    /// Updates the index after the entry of `id` changed.
    pub(super) fn replace(&mut self, id: NodeId, was: Entry, is: Entry) {
        if was == is {
            return;
        }
        let bucket = &mut self.buckets[bucket_of(id)];
        bucket.failed -= u32::from(was.is_failed);
        bucket.failed += u32::from(is.is_failed);
        if let Some(fact) = was.compared {
            bucket.count -= 1;
            bucket.sum = bucket.sum.wrapping_sub(fact.digest(id));
        }
        if let Some(fact) = is.compared {
            bucket.count += 1;
            bucket.sum = bucket.sum.wrapping_add(fact.digest(id));
        }
        match (was.is_known, is.is_known) {
            (false, true) => bucket.insert(id),
            (true, false) => bucket.remove(id),
            _ => {}
        }
    }

    #[cfg(feature = "sim")]
    pub(super) fn len(&self) -> usize {
        self.buckets.iter().map(|bucket| bucket.ids.len()).sum()
    }

    /// The count and hash sum of a range, if it consists of whole buckets.
    pub(super) fn sums(&self, range: Range) -> Option<(u32, u64)> {
        let is_whole =
            range.bits <= BUCKET_BITS && range.first().0 == first_of(bucket_of(range.first()));
        let buckets = &self.buckets[bucket_of(range.first())..=bucket_of(range.last())];
        let add = |(count, sum): (u32, u64), bucket: &Bucket| {
            (count + bucket.count, sum.wrapping_add(bucket.sum))
        };
        is_whole.then(|| buckets.iter().fold((0, 0), add))
    }

    /// The known ids in a range, in order.
    pub(super) fn ids(&self, range: Range) -> impl Iterator<Item = NodeId> {
        let (first, last) = (range.first(), range.last());
        let buckets = &self.buckets[bucket_of(first)..=bucket_of(last)];
        let held = buckets
            .iter()
            .flat_map(move |bucket| bucket.between(first, last));
        held.copied()
    }

    /// Locates the `number`th failed member in id order: its bucket's ids, and its rank among the
    /// failed members of that bucket.
    pub(super) fn bucket_of_failed(&self, number: usize) -> Option<(&[NodeId], usize)> {
        let mut before = 0;
        for bucket in &self.buckets {
            let failed = bucket.failed as usize;
            if number < before + failed {
                return Some((&bucket.ids, number - before));
            }
            before += failed;
        }
        None
    }
}

impl Bucket {
    fn insert(&mut self, id: NodeId) {
        if self.ids.len() == self.ids.capacity() {
            let growth = GROWTH_MIN.max(self.ids.len() / GROWTH_DIVISOR);
            self.ids.reserve_exact(growth);
        }
        let at = self.ids.partition_point(|held| *held < id);
        self.ids.insert(at, id);
    }

    fn remove(&mut self, id: NodeId) {
        let at = self.ids.binary_search(&id);
        self.ids.remove(at.expect("a known id is in the index"));
    }

    fn between(&self, first: NodeId, last: NodeId) -> &[NodeId] {
        let start = self.ids.partition_point(|id| *id < first);
        let end = self.ids.partition_point(|id| *id <= last);
        &self.ids[start..end]
    }
}

fn bucket_of(id: NodeId) -> usize {
    (id.0 >> (64 - BUCKET_BITS)) as usize
}

fn first_of(bucket: usize) -> u64 {
    (bucket as u64) << (64 - BUCKET_BITS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::fixtures::life;

    fn shown(incarnation: u64) -> Entry {
        Entry {
            is_known: true,
            is_failed: false,
            compared: Some(Standing::alive(life(1, incarnation))),
        }
    }

    fn failed() -> Entry {
        Entry {
            is_failed: true,
            compared: None,
            ..shown(1)
        }
    }

    #[test]
    fn ids_come_in_order_and_sums_follow_every_change() {
        let mut index = RangeIndex::new();
        let ids: Vec<_> = (0..1000_u64)
            .map(|n| NodeId(n.wrapping_mul(0x9e37_79b9_7f4a_7c15)))
            .collect();
        for &id in &ids {
            index.replace(id, Entry::default(), shown(1));
        }
        assert!(index.ids(Range::ALL).is_sorted());
        assert_eq!(index.ids(Range::ALL).count(), 1000);
        let sum = |at| {
            let facts = ids
                .iter()
                .map(|id| Standing::alive(life(1, at)).digest(*id));
            facts.fold(0, u64::wrapping_add)
        };
        assert_eq!(index.sums(Range::ALL), Some((1000, sum(1))));
        for &id in &ids {
            index.replace(id, shown(1), shown(2));
        }
        assert_eq!(index.sums(Range::ALL), Some((1000, sum(2))));
        for &id in &ids {
            index.replace(id, shown(2), Entry::default());
        }
        assert_eq!(
            (index.sums(Range::ALL), index.ids(Range::ALL).count()),
            (Some((0, 0)), 0)
        );
    }

    #[test]
    fn a_range_of_partial_buckets_has_no_stored_sum() {
        let index = RangeIndex::new();
        let range = |prefix, bits| Range { prefix, bits };
        assert_eq!(index.sums(range(0x1200 << 48, 8)), Some((0, 0)));
        assert_eq!(index.sums(range(0x1230 << 48, 12)), None);
        assert_eq!(index.sums(range(1, 4)), None);
    }

    #[test]
    fn failed_members_are_found_by_rank() {
        let mut index = RangeIndex::new();
        let ids = [1, 5, 0x1234 << 48, u64::MAX].map(NodeId);
        for id in ids {
            index.replace(id, Entry::default(), failed());
        }
        index.replace(NodeId(3), Entry::default(), shown(1));
        let number = |n| {
            index
                .bucket_of_failed(n)
                .map(|(bucket, n)| (bucket.len(), n))
        };
        assert_eq!(number(0), Some((3, 0)));
        assert_eq!(number(1), Some((3, 1)));
        assert_eq!(number(2), Some((1, 0)));
        assert_eq!(number(3), Some((1, 0)));
        assert_eq!(number(4), None);
    }
}
