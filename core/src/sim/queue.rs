//! The simulator's event queue.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::model::time::Instant;

/// Events in order of time. Those with equal times keep the order in which they were scheduled.
#[derive(Debug)]
pub(super) struct Queue<H> {
    order: BinaryHeap<Reverse<(Instant, u64, usize)>>,
    /// The events are stored apart from the heap, so that the heap moves only small keys.
    slots: Vec<Option<H>>,
    free: Vec<usize>,
    scheduled: u64,
}

impl<H> Default for Queue<H> {
    fn default() -> Self {
        Self {
            order: BinaryHeap::new(),
            slots: Vec::new(),
            free: Vec::new(),
            scheduled: 0,
        }
    }
}

impl<H> Queue<H> {
    pub(super) fn schedule(&mut self, at: Instant, what: H) {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(what);
        self.scheduled += 1;
        self.order.push(Reverse((at, self.scheduled, slot)));
    }

    /// The time of the next event.
    pub(super) fn next(&self) -> Option<Instant> {
        self.order.peek().map(|Reverse((at, ..))| *at)
    }

    pub(super) fn pop(&mut self) -> Option<(Instant, H)> {
        let Reverse((at, _, slot)) = self.order.pop()?;
        let what = self.slots[slot]
            .take()
            .expect("a slot is filled until its time has come");
        self.free.push(slot);
        Some((at, what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_ordered_by_time_and_then_by_order_of_scheduling() {
        let mut queue = Queue::default();
        let at = Instant::from_micros;
        queue.schedule(at(5), 'b');
        queue.schedule(at(5), 'c');
        queue.schedule(at(1), 'a');
        assert_eq!(queue.next(), Some(at(1)));
        assert_eq!(queue.pop(), Some((at(1), 'a')));
        queue.schedule(at(5), 'd');
        let rest: String = std::iter::from_fn(|| queue.pop().map(|(_, what)| what)).collect();
        assert_eq!(rest, "bcd");
    }
}
