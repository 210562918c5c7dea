//! When to compare digests, and with whom.
//!
//! A broadcast reaches almost every member, so anti-entropy only has to find the rare miss. Once per sync
//! interval a node sends its digest to one neighbour, and a node that holds nothing sends none. A broadcast
//! that arrives out of order reveals a miss at once, and is repaired without waiting for a digest.
//!
//! This module only schedules. The key-value replica and the user events compare and fetch.

use std::collections::BTreeMap;
use std::time::Duration;

use super::context::Context;
use super::peers::Peers;
use crate::model::name::NodeId;
use crate::model::time::Instant;

/// How long an out-of-order broadcast waits for its predecessors before they are fetched.
const REORDER_WAIT: Duration = Duration::from_millis(200);
/// The keys count as out of sync after this many sync intervals without agreement with any peer.
/// Each node receives a digest at least once in 22 intervals.
const OUT_OF_SYNC_INTERVALS: u32 = 30;
/// A pull lists every known run, and so grows to about 115 KB. For each this many runs, digests that differ
/// are first compared once more, up to [`RECHECKS_MAX`] times. That delays a repair by as many round trips.
/// If writes are always in flight, the digests keep differing, and the pull is still sent.
const RUNS_PER_RECHECK: usize = 128;
const RECHECKS_MAX: usize = 8;

#[derive(Debug, Default)]
pub(super) struct AntiEntropy {
    /// When the next digest is due. `None` while this node holds nothing.
    tick_at: Option<Instant>,
    ticks: usize,
    /// Number of sync intervals since the last digest from the previous member on the ring.
    predecessor_silence: u32,
    /// How many digests of each peer have differed in a row without causing a pull.
    rechecks: BTreeMap<NodeId, usize>,
    /// After an out-of-order broadcast: when to fetch its missing predecessors, and from which peer.
    repair: Option<(Instant, NodeId)>,
    /// The start of the current period in which the node's keys have matched no peer's. `None` if there
    /// is nothing to compare.
    unconfirmed_since: Option<Instant>,
}

impl AntiEntropy {
    pub(super) fn deadline(&self) -> Option<Instant> {
        let repair_at = self.repair.map(|(at, _)| at);
        self.tick_at.into_iter().chain(repair_at).min()
    }

    pub(super) fn on_members(&mut self, peers: &Peers) {
        self.rechecks.retain(|id, _| peers.contains(*id));
    }

    // ---- periodic digests ----

    /// Schedules the next tick, unless one is pending.
    pub(super) fn schedule_tick(&mut self, cx: &mut Context) {
        self.tick_at.get_or_insert_with(|| {
            let jitter = 0.75 + cx.rng.f64() / 2.0;
            cx.now.instant + cx.config.sync_interval.mul_f64(jitter)
        });
    }

    /// Returns whether a tick is due, and consumes it.
    pub(super) fn take_tick(&mut self, now: Instant) -> bool {
        if self.tick_at.is_none_or(|due| now < due) {
            return false;
        }
        let pause = self.pause(now);
        self.unconfirmed_since = self.unconfirmed_since.map(|since| now.min(since + pause));
        self.tick_at = None;
        self.ticks = self.ticks.wrapping_add(1);
        true
    }

    /// The recipient of this tick's digest. The neighbours take turns. If broken links split the overlay,
    /// each part has a node that does not hear its predecessor. Such a node also gives a turn to a random peer.
    pub(super) fn next_partner(&mut self, cx: &mut Context) -> Option<NodeId> {
        let is_ring_broken = self.predecessor_silence > OUT_OF_SYNC_INTERVALS;
        let neighbours = cx.peers.neighbours();
        let turns = neighbours.len() + usize::from(is_ring_broken);
        let neighbour = neighbours.get(self.ticks.checked_rem(turns)?).copied();
        let partner = neighbour.or_else(|| cx.peers.random(&mut cx.rng))?;
        self.predecessor_silence = self.predecessor_silence.saturating_add(1);
        Some(partner)
    }

    /// Records a peer's digest. Returns how many in a row were rechecked before it.
    pub(super) fn on_digest(&mut self, peers: &Peers, from: NodeId) -> usize {
        if peers.predecessor() == Some(from) {
            self.predecessor_silence = 0;
        }
        self.rechecks.remove(&from).unwrap_or(0)
    }

    /// Records that a peer's digest is compared once more, after `rechecks` earlier times.
    pub(super) fn on_recheck(&mut self, peer: NodeId, rechecks: usize) {
        self.rechecks.insert(peer, rechecks + 1);
    }

    // ---- repairs ----

    /// Records that a broadcast from a peer has left a gap. The first such peer is asked.
    pub(super) fn schedule_repair(&mut self, from: NodeId, now: Instant) {
        self.repair.get_or_insert((now + REORDER_WAIT, from));
    }

    pub(super) fn cancel_repair(&mut self) {
        self.repair = None;
    }

    /// The peer to fetch from, if a repair is due.
    pub(super) fn take_repair(&mut self, now: Instant) -> Option<NodeId> {
        let (_, peer) = self.repair.take_if(|(at, _)| *at <= now)?;
        Some(peer)
    }

    // ---- time without agreement ----

    /// Reports whether the node or a peer has keys, so that their digests should come to agree.
    pub(super) fn expect_agreement(&mut self, is_expected: bool, now: Instant) {
        self.unconfirmed_since = is_expected.then(|| self.unconfirmed_since.unwrap_or(now));
    }

    /// Records that the node's keys match a peer's.
    pub(super) fn on_agreement(&mut self) {
        self.unconfirmed_since = None;
    }

    /// For how long the keys have matched no peer's, in whole seconds, if that is too long.
    pub(super) fn out_of_sync(&self, cx: &Context) -> Option<Duration> {
        let now = cx.now.instant;
        let span = now.since(self.unconfirmed_since? + self.pause(now));
        let limit = cx.config.sync_interval * OUT_OF_SYNC_INTERVALS;
        (span >= limit).then(|| Duration::from_secs(span.as_secs()))
    }

    /// How long the next digest is overdue. The node did not run in that time, so it compared no keys.
    fn pause(&self, now: Instant) -> Duration {
        self.tick_at.map_or(Duration::ZERO, |due| now.since(due))
    }
}

/// How often digests that differ are compared again before a pull, by a node that knows this many runs.
pub(super) fn rechecks_max(runs: usize) -> usize {
    RECHECKS_MAX.min(runs / RUNS_PER_RECHECK)
}
