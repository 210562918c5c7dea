//! A baseline's timers.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::name::NodeId;
use crate::model::time::Instant;

/// Identifies a timer. Each has at most one deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timer {
    /// The next probe is due.
    Probe,
    /// The current probe's stage times out.
    ProbeStage,
    /// A relayed probe times out.
    Relay(u32),
    /// A suspicion expires.
    Suspicion(NodeId),
    /// A gossip round is due.
    Gossip,
    /// The random initial delay ends, and the push/pull interval starts.
    Stagger,
    /// A full state exchange is due.
    PushPull,
    /// An attempt to reconnect to a failed member is due.
    Reconnect,
    /// The join times out.
    Join,
    /// The graceful leave times out.
    Leave,
}

/// Deadlines, indexed by timer and by time.
#[derive(Debug, Default)]
pub(super) struct Timers {
    at: BTreeMap<Timer, Instant>,
    order: BTreeSet<(Instant, Timer)>,
}

impl Timers {
    /// Sets a timer, replacing its earlier deadline.
    pub(super) fn set(&mut self, timer: Timer, at: Instant) {
        self.stop(timer);
        self.at.insert(timer, at);
        self.order.insert((at, timer));
    }

    pub(super) fn stop(&mut self, timer: Timer) {
        if let Some(at) = self.at.remove(&timer) {
            self.order.remove(&(at, timer));
        }
    }

    pub(super) fn clear(&mut self) {
        self.at.clear();
        self.order.clear();
    }

    pub(super) fn is_set(&self, timer: Timer) -> bool {
        self.at.contains_key(&timer)
    }

    pub(super) fn len(&self) -> usize {
        self.at.len()
    }

    /// The earliest deadline.
    pub(super) fn next(&self) -> Option<Instant> {
        self.order.first().map(|&(at, _)| at)
    }

    #[cfg(test)]
    pub(super) fn expiry_of(&self, timer: Timer) -> Option<Instant> {
        self.at.get(&timer).copied()
    }

    /// Removes and returns the earliest expired timer, with its deadline.
    pub(super) fn expire(&mut self, now: Instant) -> Option<(Instant, Timer)> {
        let &(at, timer) = self.order.first()?;
        if at > now {
            return None;
        }
        self.stop(timer);
        Some((at, timer))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_expire_in_order_and_once() {
        let at = Instant::from_micros;
        let mut timers = Timers::default();
        timers.set(Timer::Probe, at(20));
        timers.set(Timer::Gossip, at(5));
        timers.set(Timer::Gossip, at(30));
        timers.set(Timer::Relay(7), at(10));
        assert_eq!(timers.next(), Some(at(10)));
        assert_eq!(timers.expire(at(25)), Some((at(10), Timer::Relay(7))));
        assert_eq!(timers.expire(at(25)), Some((at(20), Timer::Probe)));
        assert_eq!(timers.expire(at(25)), None);
        assert!(timers.is_set(Timer::Gossip) && timers.len() == 1);
    }
}
