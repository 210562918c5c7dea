//! Forwards [markers](crate::marker) by the same rules as a change of tags.
//!
//! Invariants:
//!
//! 1. Markers read the batching delays but never change them, and have their own timer.
//! 2. At most [`MARKERS_MAX`] are remembered. Each is sent once, and retransmitted at most
//!    `retransmits_max` times.

use std::collections::VecDeque;
use std::time::Duration;

use super::backlog::{FANOUT_MIN, RETRANSMITS_SKIPPED};
use super::{Dissemination, GOSSIP_PEERS};
use crate::context::{Context, Timer};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::marker::Marker;

/// Maximum number of remembered markers. A further one replaces the oldest.
const MARKERS_MAX: usize = 1024;
/// Minimum age at which a marker may be replaced, since a late copy of a replaced marker would be
/// forwarded again. If all are younger, the new marker is dropped and counted.
const RETENTION_MIN: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Markers {
    /// Oldest first.
    seen: VecDeque<Seen>,
    outgoing: VecDeque<(NodeId, Marker)>,
}

#[derive(Debug)]
struct Seen {
    marker: Marker,
    at: Instant,
    from: Option<NodeId>,
    /// When to send it next.
    due: Option<Instant>,
    is_fresh: bool,
    /// Retransmissions plus duplicates received.
    copies: usize,
}

impl Dissemination {
    /// Notes a marker from a peer, or from the local node, and schedules it if it is new.
    pub(crate) fn on_marker(&mut self, cx: &mut Context<'_>, marker: Marker, from: Option<NodeId>) {
        let due = self.marker_due(cx, from.is_none());
        let seen = &mut self.markers.seen;
        if let Some(known) = seen.iter_mut().rev().find(|it| it.marker == marker) {
            known.copies = known.copies.saturating_add(1);
            return;
        }
        if seen.len() >= MARKERS_MAX {
            if cx.now.since(seen[0].at) < RETENTION_MIN {
                cx.stats.rumors_dropped += 1;
                return;
            }
            seen.pop_front();
        }
        seen.push_back(Seen {
            marker,
            at: cx.now,
            from,
            due: Some(due),
            is_fresh: true,
            copies: 0,
        });
        cx.timers.set_by(Timer::Markers, due);
    }

    /// When a profile that arrived now would be flushed: see [`Self::push`].
    fn marker_due(&self, cx: &mut Context<'_>, is_own: bool) -> Instant {
        let hold = match is_own {
            true => Duration::ZERO,
            false => self.batching_delay(cx),
        };
        let alone = self.backlog.pacing().flush_at(hold, cx.now, cx.rng);
        match cx.timers.at(Timer::Flush) {
            Some(batch) if hold.is_zero() => batch.min(alone),
            batch => batch.unwrap_or(alone),
        }
    }

    /// Sends the markers that are due. `calm` and `lossy` select the fanout, as for a rumor.
    pub(crate) fn send_markers(&mut self, cx: &mut Context<'_>, calm: bool, lossy: bool) {
        let fanout = cx.config.fanout.saturating_add(lossy.into());
        let [full, routine] = [fanout, fanout.min(FANOUT_MIN)].map(|fanout| {
            let bootstrap_peers = self.bootstrap_peers(cx);
            let recipients = self.recipients(cx, fanout, bootstrap_peers);
            Vec::from_iter(recipients.iter().map(|it| it.id))
        });
        let (now, next_round) = (cx.now, self.next_round(cx));
        let Markers { seen, outgoing } = &mut self.markers;
        for seen in seen.iter_mut() {
            if seen.due.is_some_and(|due| due <= now) {
                let left = usize::from(cx.config.retransmits_max).saturating_sub(seen.copies);
                let peers = if std::mem::take(&mut seen.is_fresh) {
                    // A node's own updates are never routine.
                    let (recipients, skipped) = match calm && seen.from.is_some() {
                        true => (&routine, RETRANSMITS_SKIPPED),
                        false => (&full, 0),
                    };
                    seen.copies += skipped;
                    let others = recipients.iter().filter(|&&id| Some(id) != seen.from);
                    others.copied().collect()
                } else {
                    seen.copies += GOSSIP_PEERS;
                    round_peers(cx, seen.from, left.min(GOSSIP_PEERS))
                };
                outgoing.extend(peers.into_iter().map(|id| (id, seen.marker)));
                seen.due = (seen.copies < cx.config.retransmits_max.into()).then_some(next_round);
            }
            if let Some(due) = seen.due {
                cx.timers.set_by(Timer::Markers, due);
            }
        }
    }

    /// The next marker to send, with its recipient.
    pub(crate) fn poll_marker(&mut self) -> Option<(NodeId, Marker)> {
        self.markers.outgoing.pop_front()
    }

    /// The index and arrival time of each remembered marker of a run.
    pub(crate) fn markers_seen(&self, run: u64) -> impl Iterator<Item = (u16, Instant)> {
        let of_run = (self.markers.seen.iter()).filter(move |it| it.marker.run == run);
        of_run.map(|it| (it.marker.index, it.at))
    }
}

/// Up to `count` recipients of a retransmission. Ring predecessors come first: a retransmission
/// means that an expected copy did not arrive, so a predecessor may lack the marker.
fn round_peers(cx: &mut Context<'_>, from: Option<NodeId>, count: usize) -> Vec<NodeId> {
    if count == 0 {
        return Vec::new();
    }
    let mut peers = cx.neighbors();
    peers.retain(|&id| Some(id) != from);
    cx.rng.shuffle(&mut peers);
    let predecessors = cx.rings().predecessors();
    peers.sort_by_key(|peer| !predecessors.contains(peer));
    peers.truncate(count);
    peers
}
