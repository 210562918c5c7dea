//! The memory for the events that wait for handlers.
//!
//! All queues share one budget, so that one handler can take a long burst. A short queue is exempt, so that a
//! handler that hangs does not stop the others.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

/// The budget of all queues. Further events are skipped.
pub(super) const BYTES_MAX: usize = 64 << 20;
/// What a queue may have whatever the others have.
const EXEMPT_BYTES: usize = 1 << 20;
/// What an event counts as beside its payload.
const EVENT_BYTES: usize = 1 << 10;

#[derive(Default)]
pub(super) struct Budget(Arc<AtomicUsize>);

/// One queue's part of a [`Budget`].
pub(super) struct Backlog {
    all: Arc<AtomicUsize>,
    own: AtomicUsize,
    /// Set from a skipped event until the queue is empty, or half of the budget is free.
    is_overrun: AtomicBool,
}

/// The room of one event, which is freed when this is dropped.
pub(super) struct Room {
    backlog: Arc<Backlog>,
    bytes: usize,
}

/// An event does not fit.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Skipped {
    FirstOfBurst,
    Further,
}

impl Budget {
    pub(super) fn backlog(&self) -> Arc<Backlog> {
        Arc::new(Backlog {
            all: self.0.clone(),
            own: 0.into(),
            is_overrun: false.into(),
        })
    }
}

impl Backlog {
    pub(super) fn admit(self: &Arc<Self>, payload_bytes: usize) -> Result<Room, Skipped> {
        let bytes = payload_bytes + EVENT_BYTES;
        let all = self.all.load(Relaxed);
        let own = self.own.load(Relaxed);
        if own == 0 || all <= BYTES_MAX / 2 {
            self.is_overrun.store(false, Relaxed);
        }
        if all + bytes > BYTES_MAX && own + bytes > EXEMPT_BYTES {
            return Err(if self.is_overrun.swap(true, Relaxed) {
                Skipped::Further
            } else {
                Skipped::FirstOfBurst
            });
        }
        self.all.fetch_add(bytes, Relaxed);
        self.own.fetch_add(bytes, Relaxed);
        let backlog = self.clone();
        Ok(Room { backlog, bytes })
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        self.backlog.all.fetch_sub(self.bytes, Relaxed);
        self.backlog.own.fetch_sub(self.bytes, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Admits events until one is skipped, which must be the first of its burst.
    fn fill(backlog: &Arc<Backlog>, payload_bytes: usize) -> Vec<Room> {
        let mut rooms = Vec::new();
        loop {
            match backlog.admit(payload_bytes) {
                Ok(room) => rooms.push(room),
                Err(skipped) => {
                    assert_eq!(skipped, Skipped::FirstOfBurst);
                    return rooms;
                }
            }
        }
    }

    #[test]
    fn a_burst_fills_the_budget_is_reported_once_and_leaves_room_for_other_handlers() {
        let budget = Budget::default();
        let slow = budget.backlog();
        let mut rooms = fill(&slow, 0);
        assert_eq!(rooms.len(), 65_536);
        for _ in 0..3 {
            rooms.pop();
            rooms.push(slow.admit(0).unwrap());
            assert_eq!(slow.admit(0).err(), Some(Skipped::Further));
        }
        assert_eq!(fill(&budget.backlog(), 0).len(), 1024);
        rooms.clear();
        assert_eq!(fill(&slow, 63 << 10).len(), 1024);
    }
}
