//! A map by [`NodeId`] for the tables that every rumor visits.
//!
//! In a storm, such a table is rarely in the processor's cache, so a lookup costs as much as the cache
//! lines that it reads. This one reads a slot of four bytes and then the entry. It hashes only the
//! [`IdPrefix`], so the member of a compact rumor is found in the same way.
//!
//! The entries keep the order of their insertion, except that the last takes the place of a removed one.
//! The index uses linear probing, and a removal shifts the following slots back.

use std::hint::black_box;

use crate::model::name::NodeId;
use crate::wire::message::IdPrefix;

const SLOTS_MIN: usize = 8;
/// Full entries grow by an eighth, which wastes less memory than doubling.
const GROWTH_DIVISOR: usize = 8;
const GROWTH_MIN: usize = 4;
const EMPTY: u32 = 0;

#[derive(Clone, Debug)]
pub(crate) struct IdTable<T> {
    entries: Vec<(NodeId, T)>,
    /// A power of two of slots, at most three quarters of them in use. A slot's low bits are an entry's
    /// position plus one. Its other bits are those of the hash that do not select the slot.
    slots: Vec<u32>,
}

impl<T> Default for IdTable<T> {
    fn default() -> Self {
        Self {
            entries: Vec::new(),
            slots: vec![EMPTY; SLOTS_MIN],
        }
    }
}

impl<T> IdTable<T> {
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn entries(&self) -> &[(NodeId, T)] {
        &self.entries
    }

    pub(crate) fn position(&self, id: NodeId) -> Option<usize> {
        let mut candidates = self.candidates(IdPrefix::of(id));
        candidates.find(|&position| self.entries[position].0 == id)
    }

    pub(crate) fn get(&self, id: NodeId) -> Option<&T> {
        Some(&self.entries[self.position(id)?].1)
    }

    pub(crate) fn get_mut(&mut self, id: NodeId) -> Option<&mut T> {
        let position = self.position(id)?;
        Some(&mut self.entries[position].1)
    }

    /// The entries whose ids start with `prefix`, in no particular order.
    pub(crate) fn with_prefix(&self, prefix: IdPrefix) -> impl Iterator<Item = (NodeId, &T)> {
        let entries = self
            .candidates(prefix)
            .map(|position| &self.entries[position]);
        entries.filter_map(move |(id, value)| (IdPrefix::of(*id) == prefix).then_some((*id, value)))
    }

    /// Brings these entries into the processor's cache. The reads of a pass do not depend on each other,
    /// so their cache misses overlap, whereas each later lookup would wait for its own.
    pub(crate) fn preload(&self, prefixes: &[IdPrefix]) {
        for &prefix in prefixes {
            black_box(self.slots[self.home(prefix).0]);
        }
        for position in prefixes
            .iter()
            .filter_map(|&prefix| self.candidates(prefix).next())
        {
            // An entry may end in the cache line in which the next one begins.
            for (id, _) in self.entries[position..].iter().take(2) {
                black_box(*id);
            }
        }
    }

    /// Appends an entry whose id is not in the table.
    pub(crate) fn push(&mut self, id: NodeId, value: T) {
        if self.len() == self.entries.capacity() {
            let growth = GROWTH_MIN.max(self.len() / GROWTH_DIVISOR);
            self.entries.reserve_exact(growth);
        }
        self.entries.push((id, value));
        if self.len() * 4 > self.slots.len() * 3 {
            self.reindex();
        } else {
            self.index(self.len() - 1);
        }
    }

    /// Removes an entry, and returns the position that it had.
    pub(crate) fn swap_remove(&mut self, id: NodeId) -> Option<(usize, T)> {
        let position = self.position(id)?;
        self.unindex(position);
        let last = self.len() - 1;
        if position != last {
            let slot = self.slot_of(last);
            self.slots[slot] -= (last - position) as u32;
        }
        Some((position, self.entries.swap_remove(position).1))
    }

    /// Removes the entries that `keep` rejects, and frees the memory of a table that is mostly unused.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&mut T) -> bool) {
        let before = self.len();
        self.entries.retain_mut(|(_, value)| keep(value));
        self.entries.shrink_to(GROWTH_MIN.max(self.len()) * 4);
        if self.len() < before {
            self.reindex();
        }
    }

    /// The slot at which the search for a prefix begins, and the high bits of its slot's value.
    fn home(&self, prefix: IdPrefix) -> (usize, u32) {
        let [high, middle, low] = prefix.0;
        // Anti-entropy brings members in the order of their ids, which must not fill adjacent slots.
        let hash = u32::from_be_bytes([0, high, middle, low]).wrapping_mul(0x9e37_79b1);
        let bits = self.slots.len().trailing_zeros();
        ((hash >> (u32::BITS - bits)) as usize, hash << bits)
    }

    /// The positions of the entries that may have this prefix.
    fn candidates(&self, prefix: IdPrefix) -> impl Iterator<Item = usize> {
        let (mut slot, tag) = self.home(prefix);
        let mask = self.slots.len() - 1;
        std::iter::from_fn(move || {
            while self.slots[slot] != EMPTY {
                let untagged = (self.slots[slot] ^ tag) as usize;
                slot = (slot + 1) & mask;
                if untagged <= mask {
                    return Some(untagged - 1);
                }
            }
            None
        })
    }

    fn home_of(&self, position: usize) -> (usize, u32) {
        self.home(IdPrefix::of(self.entries[position].0))
    }

    /// The first slot from `start` on that has this value.
    fn find_slot(&self, start: usize, value: u32) -> usize {
        let mut slots = (start..self.slots.len()).chain(0..start);
        let found = slots.find(|&slot| self.slots[slot] == value);
        found.expect("each entry has a slot, and a quarter of the slots are empty")
    }

    fn slot_of(&self, position: usize) -> usize {
        let (home, tag) = self.home_of(position);
        self.find_slot(home, tag | (position as u32 + 1))
    }

    fn index(&mut self, position: usize) {
        let (home, tag) = self.home_of(position);
        let slot = self.find_slot(home, EMPTY);
        self.slots[slot] = tag | (position as u32 + 1);
    }

    fn unindex(&mut self, position: usize) {
        let mask = self.slots.len() - 1;
        let mut gap = self.slot_of(position);
        let mut slot = (gap + 1) & mask;
        while self.slots[slot] != EMPTY {
            let (home, _) = self.home_of((self.slots[slot] as usize & mask) - 1);
            // A search for this entry passes the gap, and would end there.
            if (slot.wrapping_sub(home) & mask) >= (slot.wrapping_sub(gap) & mask) {
                self.slots[gap] = self.slots[slot];
                gap = slot;
            }
            slot = (slot + 1) & mask;
        }
        self.slots[gap] = EMPTY;
    }

    fn reindex(&mut self) {
        let slots = (self.len() * 4).div_ceil(3).next_power_of_two();
        self.slots = vec![EMPTY; slots.max(SLOTS_MIN)];
        (0..self.len()).for_each(|position| self.index(position));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::id_map::IdMap;

    #[test]
    fn random_changes_give_the_entries_and_the_order_of_an_index_map() {
        for (seed, prefixes) in (0..).zip([1, 2, 5, 20, 100, 400]) {
            let mut rng = fastrand::Rng::with_seed(seed);
            let mut table = IdTable::<u32>::default();
            let mut model = IdMap::<u32>::default();
            for step in 1..5000_u32 {
                // Three ids share each prefix.
                let id = NodeId((rng.u64(..prefixes).pow(2) << 40) | rng.u64(..3));
                assert_eq!(table.get(id), model.get(&id));
                let prefix = IdPrefix::of(id);
                let similar = model.keys().filter(|&&id| IdPrefix::of(id) == prefix);
                assert_eq!(table.with_prefix(prefix).count(), similar.count());
                table.preload(&[prefix]);
                if let Some((position, _, value)) = model.swap_remove_full(&id) {
                    assert_eq!(table.swap_remove(id), Some((position, value)));
                } else {
                    model.insert(id, step);
                    table.push(id, step);
                }
                if step.is_multiple_of(1000) {
                    model.retain(|_, value| value.is_multiple_of(8));
                    table.retain(|value| value.is_multiple_of(8));
                }
                assert!(table.entries().iter().map(|(id, _)| id).eq(model.keys()));
            }
        }
    }

    #[test]
    fn ids_that_arrive_in_order_leave_short_searches() {
        let mut table = IdTable::default();
        (0..3000).for_each(|n| table.push(NodeId(n << 47), ()));
        let runs = table.slots.split(|&slot| slot == EMPTY).map(<[u32]>::len);
        assert!(runs.max() < Some(300));
    }
}
