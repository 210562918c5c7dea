//! Tracks whether a connection works, and ranks two connections to the same peer.
//!
//! A connection is *proven* once a packet has arrived on it. The handshake is no proof, because it
//! completes on the client before the server has checked the client's certificate. A connection is
//! *stale* when a sent packet got no response, not even a QUIC acknowledgement. Both ends pick the
//! same connection without negotiating: see [`Liveness::outranks`].

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use convoke_core::{Instant, NodeId};

/// A connection is stale once a sent packet has had no response for this long.
const STALE_AFTER: Duration = Duration::from_millis(1500);

/// The activity of one connection. The fields are atomic because sending and reading tasks update
/// them.
#[derive(Debug)]
pub(crate) struct Liveness {
    initiator: NodeId,
    opened: Instant,
    proven: AtomicInstant,
    received: AtomicInstant,
    /// When the oldest unanswered packet was sent. Any received packet clears it.
    unanswered: AtomicInstant,
    /// When any traffic, including QUIC acknowledgements, was last noticed.
    traffic: AtomicInstant,
}

impl Liveness {
    /// `initiator` is the node that dialed.
    pub(crate) fn new(initiator: NodeId, now: Instant) -> Self {
        Self {
            initiator,
            opened: now,
            proven: AtomicInstant::default(),
            received: AtomicInstant::default(),
            unanswered: AtomicInstant::default(),
            traffic: AtomicInstant::default(),
        }
    }

    /// Records a sent packet. Returns whether it is the first since the last received one.
    pub(crate) fn on_sent(&self, now: Instant) -> bool {
        self.unanswered.store_first(now)
    }

    /// Records a received packet.
    pub(crate) fn on_received(&self, now: Instant) {
        self.received.store(now);
        self.unanswered.clear();
        self.proven.store_first(now);
    }

    /// Records incoming traffic of any kind, such as a QUIC acknowledgement.
    pub(crate) fn on_traffic(&self, now: Instant) {
        self.traffic.store(now);
    }

    pub(crate) fn is_initiated_by(&self, node: NodeId) -> bool {
        self.initiator == node
    }

    pub(crate) fn is_proven(&self) -> bool {
        self.proven.load().is_some()
    }

    pub(crate) fn opened(&self) -> Instant {
        self.opened
    }

    /// When the connection was last used: the latest of its handshake, its last received packet and its
    /// oldest unanswered packet.
    pub(crate) fn used(&self) -> Instant {
        let used = self.received.load().max(self.unanswered.load());
        used.map_or(self.opened, |used| used.max(self.opened))
    }

    /// Whether a sent packet has had no response for [`STALE_AFTER`].
    pub(crate) fn is_stale(&self, now: Instant) -> bool {
        let sent = self.unanswered.load();
        sent.is_some_and(|sent| now - sent > STALE_AFTER) && self.may_be_stale()
    }

    /// Whether no traffic has been noticed since the first unanswered packet was sent.
    pub(crate) fn may_be_stale(&self) -> bool {
        let sent = self.unanswered.load();
        sent.is_some_and(|sent| self.traffic.load().is_none_or(|traffic| traffic < sent))
    }

    /// Whether to use this connection rather than `other`, which leads to the same peer.
    ///
    /// A stale connection loses, and a proven one beats an unproven one. Otherwise both ends prefer the
    /// connection whose initiator has the smaller id, then the newer connection. The preferred one still
    /// loses if its last packet arrived before the other was proven, as happens when the peer restarts.
    pub(crate) fn outranks(&self, other: &Self, now: Instant) -> bool {
        let stale = (self.is_stale(now), other.is_stale(now));
        if stale.0 != stale.1 {
            return stale.1;
        }
        let preferred = (self.initiator, other.opened) < (other.initiator, self.opened);
        match (self.proven.load(), other.proven.load()) {
            (Some(_), None) => true,
            (None, Some(_)) => false,
            (None, None) => preferred,
            (Some(_), Some(proven)) if preferred => self.received.load() >= Some(proven),
            (Some(proven), Some(_)) => other.received.load() < Some(proven),
        }
    }

    /// Whether a packet has arrived on this connection since `other` was opened. If this connection
    /// also outranks `other`, then `other` can be closed.
    pub(crate) fn supersedes(&self, other: &Self) -> bool {
        self.received.load() >= Some(other.opened)
    }
}

/// An atomic `Option<Instant>`.
#[derive(Debug, Default)]
struct AtomicInstant(AtomicU64);

impl AtomicInstant {
    fn load(&self) -> Option<Instant> {
        self.0
            .load(Ordering::Relaxed)
            .checked_sub(1)
            .map(Instant::from_micros)
    }

    fn store(&self, at: Instant) {
        self.0.store(at.as_micros() + 1, Ordering::Relaxed);
    }

    /// Stores `at` unless a value is present. Returns whether it did.
    fn store_first(&self, at: Instant) -> bool {
        let stored = at.as_micros() + 1;
        self.0
            .compare_exchange(0, stored, Ordering::Relaxed, Ordering::Relaxed)
            .is_ok()
    }

    fn clear(&self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: NodeId = NodeId(1);
    const LARGE: NodeId = NodeId(2);

    fn ms(millis: u64) -> Instant {
        Instant::from_micros(millis * 1000)
    }

    fn received(initiator: NodeId, opened: u64, received: &[u64]) -> Liveness {
        let liveness = Liveness::new(initiator, ms(opened));
        received.iter().for_each(|at| liveness.on_received(ms(*at)));
        liveness
    }

    /// Whether `winner` outranks `loser`. Also asserts that the ranking is antisymmetric.
    fn wins(winner: &Liveness, loser: &Liveness, now: u64) -> bool {
        let way = winner.outranks(loser, ms(now));
        assert_ne!(
            way,
            loser.outranks(winner, ms(now)),
            "exactly one connection wins"
        );
        way
    }

    #[test]
    fn both_ends_prefer_the_smaller_initiator() {
        let (a, b) = (received(SMALL, 0, &[10, 30]), received(LARGE, 1, &[20]));
        assert!(wins(&a, &b, 40));
        assert!(a.supersedes(&b));
    }

    #[test]
    fn the_newer_connection_of_one_initiator_wins() {
        let (old, new) = (received(SMALL, 0, &[10, 300]), received(SMALL, 100, &[200]));
        assert!(wins(&new, &old, 400));
        let unproven = (received(SMALL, 0, &[]), received(SMALL, 100, &[]));
        assert!(wins(&unproven.1, &unproven.0, 200));
    }

    #[test]
    fn a_proven_connection_beats_an_unproven_one() {
        let (proven, unproven) = (received(LARGE, 0, &[10]), received(SMALL, 20, &[]));
        assert!(wins(&proven, &unproven, 30));
        assert!(!unproven.supersedes(&proven));
    }

    #[test]
    fn a_restarted_peers_connection_takes_the_place_of_its_former_one() {
        // The old connection has the preferred initiator, but has been silent since the restart.
        let (old, new) = (
            received(SMALL, 0, &[10, 500]),
            received(LARGE, 1000, &[1010]),
        );
        assert!(wins(&new, &old, 1020));
        old.on_received(ms(1015));
        assert!(wins(&old, &new, 1020), "the old connection still works");
    }

    #[test]
    fn an_unanswered_connection_loses_unless_acknowledgements_arrive() {
        let (preferred, other) = (received(SMALL, 0, &[10]), received(LARGE, 0, &[5]));
        assert!(preferred.on_sent(ms(100)), "the first unanswered packet");
        assert!(!preferred.on_sent(ms(1000)) && preferred.may_be_stale());
        assert!(wins(&preferred, &other, 1600));
        assert!(
            wins(&other, &preferred, 1601),
            "silent since the first packet"
        );
        preferred.on_traffic(ms(900));
        assert!(!preferred.may_be_stale());
        assert!(wins(&preferred, &other, 1700));
        preferred.on_received(ms(1800));
        assert_eq!(preferred.used(), ms(1800));
        assert!(!preferred.is_stale(ms(9000)));
    }
}
