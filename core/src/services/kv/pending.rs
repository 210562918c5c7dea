//! Broadcast writes that arrived before the writes that they depend on.
//!
//! A write is applied after its run's previous write and after the writes that it replaces.
//! Dropping a buffered write is harmless, because anti-entropy fetches it.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use super::entry::{Dot, Entry};
use super::store::Store;

const BYTES_MAX: usize = 4 << 20;
/// Sync intervals after which a buffer that has not emptied is dropped.
const TICKS_MAX: u32 = 10;

#[derive(Debug, Default)]
pub(super) struct Pending {
    writes: BTreeMap<Dot, Arc<Entry>>,
    bytes: usize,
    ticks: u32,
}

impl Pending {
    pub(super) fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    pub(super) fn push(&mut self, entry: Arc<Entry>) {
        if self.bytes < BYTES_MAX && !self.writes.contains_key(&entry.dot) {
            self.bytes += entry.bytes();
            self.writes.insert(entry.dot, entry);
        }
    }

    /// Removes a write that the store can apply next, or has seen already.
    pub(super) fn pop_ready(&mut self, store: &Store) -> Option<Arc<Entry>> {
        let mut after = Bound::Unbounded;
        loop {
            let (&dot, entry) = self.writes.range((after, Bound::Unbounded)).next()?;
            let is_next = dot.sequence - 1 == store.seen(dot.run)
                && entry.ancestors.iter().all(|dot| store.covers(*dot));
            if is_next || store.covers(dot) {
                self.bytes -= entry.bytes();
                if self.bytes == 0 {
                    self.ticks = 0;
                }
                return self.writes.remove(&dot);
            }
            let sequence = u64::MAX;
            after = Bound::Excluded(Dot { sequence, ..dot });
        }
    }

    pub(super) fn on_tick(&mut self) {
        self.ticks += u32::from(!self.is_empty());
        if self.ticks > TICKS_MAX {
            *self = Self::default();
        }
    }
}
