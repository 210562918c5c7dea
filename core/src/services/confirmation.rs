//! Makes sure that a second member has stored a write, so that it survives the loss of one host.
//!
//! ```text
//! StoreRequest(last write) ──▶      before the broadcast, so that the peer stores it on arrival
//! Broadcast(writes) ──▶
//!            ◀── Stored(last write on the disk)
//! ```
//!
//! The writer asks one neighbour, all of them if that takes long, and then a few other members at a time. The
//! one that answers is asked first next time, so across regions a near one is found. Concurrent writes share a
//! request.
//!
//! A write fails after [`TIMEOUT`] in which no peer has stored anything. On a narrow link, it can take longer
//! than that to reach a peer, so the time begins again while the driver reports that data is flowing.
//!
//! One disk is enough in two cases. A node that has quorum and no running peer confirms a write at once. Under
//! a quorum rule that one node meets, it asks its peers as usual, and confirms the write even if none answers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::context::{Context, Seen, covers};
use super::kv::{Dot, Replica};
use super::output::Output;
use super::wire::Body;
use crate::model::config::QuorumRule;
use crate::model::name::NodeId;
use crate::model::time::Instant;

/// How long a write waits without any progress, and how long at most.
const TIMEOUT: Duration = Duration::from_secs(5);
const WAIT_MAX: Duration = Duration::from_secs(20);
/// The time until a request is repeated doubles between these bounds.
const RETRY_MIN: Duration = Duration::from_millis(25);
const RETRY_MAX: Duration = Duration::from_millis(800);
/// Once that time has grown to this, each request also goes to [`OTHERS_AT_ONCE`] members beyond the neighbours.
const OTHERS_AFTER: Duration = Duration::from_millis(400);
const OTHERS_AT_ONCE: usize = 3;

/// Names a write that waits for a peer: see [`Services::await_copy`](super::Services::await_copy).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteId(Dot);

/// The writes of this node that wait for a peer.
#[derive(Debug, Default)]
pub(super) struct Confirmations {
    wait: Option<Wait>,
    /// The peer that has made the latest progress.
    preferred: Option<NodeId>,
    /// Whether the node has quorum and no running peer, so that its own disk is all that there is.
    is_alone: bool,
    /// Whether a write succeeds even if no peer stores it.
    is_copy_optional: bool,
    /// The node's writes since it last had no keys.
    written: usize,
    /// Those of them that have needed a peer since the last confirmation.
    unconfirmed: usize,
}

#[derive(Debug)]
struct Wait {
    /// Each write, and when it began.
    writes: BTreeMap<Dot, Instant>,
    /// Whether a write has been added since the last request.
    is_unasked: bool,
    asked: BTreeSet<NodeId>,
    /// The most that any peer has reported.
    stored: Seen,
    progress_at: Instant,
    retry: Duration,
    retry_at: Instant,
}

/// The peers that wait for this node's disk.
#[derive(Debug, Default)]
pub(super) struct StoreRequests(BTreeMap<NodeId, Request>);

#[derive(Debug)]
struct Request {
    wanted: Seen,
    /// The part of it that was stored when the request came, or at the last report.
    reported: Seen,
    /// The part of it for which the driver has been told to store the state.
    flushed: Seen,
}

impl Confirmations {
    pub(super) fn set_quorum_rule(&mut self, rule: QuorumRule) {
        // Under such a rule every side may write, also a node that has yet to notice that it is alone.
        self.is_copy_optional = rule.is_met_alone();
    }

    /// Call for each write, also for one that needs no second copy.
    pub(super) fn on_write(&mut self) {
        self.written += 1;
    }

    pub(super) fn on_no_keys(&mut self) {
        self.written = 0;
        self.unconfirmed = 0;
    }

    /// Whether the node has written, and no caller has yet been told of a success.
    pub(super) fn are_all_unconfirmed(&self) -> bool {
        self.written > 0 && self.unconfirmed == self.written && !self.is_alone
    }

    pub(super) fn add(&mut self, now: Instant, write: Dot) -> WriteId {
        self.unconfirmed += usize::from(!self.is_copy_optional);
        let wait = self.wait.get_or_insert_with(|| Wait {
            writes: BTreeMap::new(),
            is_unasked: true,
            asked: BTreeSet::new(),
            stored: Seen::new(),
            progress_at: now,
            retry: RETRY_MIN,
            retry_at: now + RETRY_MIN,
        });
        wait.writes.insert(write, now);
        wait.is_unasked = true;
        WriteId(write)
    }

    pub(super) fn on_members(&mut self, cx: &Context, has_quorum: bool) {
        self.is_alone = has_quorum && cx.peers.is_empty();
        // Broadcasts reach the neighbours first, so any other member is preferred only while nothing changes.
        self.preferred
            .take_if(|peer| !cx.peers.neighbours().contains(peer));
    }

    /// Sends the request for new writes. Call it before they are broadcast.
    pub(super) fn ask(&mut self, cx: &mut Context) {
        let Some(wait) = &mut self.wait else {
            return;
        };
        if self.is_alone {
            let writes = std::mem::take(&mut wait.writes);
            self.wait = None;
            self.unconfirmed = 0;
            for write in writes.into_keys() {
                cx.emit(Output::Confirmed(WriteId(write)));
            }
        } else if std::mem::take(&mut wait.is_unasked) {
            match self.preferred.or(cx.peers.neighbours().first().copied()) {
                Some(peer) => wait.ask(cx, peer, false),
                None => wait.retry_at = cx.now.instant,
            }
        }
    }

    /// A peer has these writes on its disk.
    pub(super) fn on_stored(&mut self, cx: &mut Context, from: NodeId, stored: &Seen) {
        let Some(wait) = &mut self.wait else {
            return;
        };
        let mut has_progressed = false;
        for run in wait.wanted().into_keys() {
            let known = wait.stored.entry(run).or_default();
            let reported = stored.get(&run).copied().unwrap_or(0);
            has_progressed |= reported > *known;
            *known = reported.max(*known);
        }
        if !has_progressed {
            return;
        }
        self.preferred = Some(from);
        wait.on_progress(cx.now.instant);
        let is_stored = |write: &Dot, _: &mut Instant| covers(stored, write.run, write.sequence);
        for (write, _) in wait.writes.extract_if(.., is_stored) {
            self.unconfirmed = 0;
            cx.emit(Output::Confirmed(WriteId(write)));
        }
        self.wait.take_if(|wait| wait.writes.is_empty());
    }

    /// Peers are receiving data, behind which the writes may be queued.
    pub(super) fn on_transfer(&mut self, now: Instant) {
        if let Some(wait) = &mut self.wait {
            wait.progress_at = now;
        }
    }

    /// Ends the wait of every write, because the node is no longer in the cluster that it was for.
    pub(super) fn abandon(&mut self, cx: &mut Context) {
        if let Some(mut wait) = self.wait.take() {
            wait.give_up(cx, self.is_copy_optional, |_| true);
        }
    }

    /// Ends the wait of the late writes, and repeats the request if that is due. Call it after the broadcast.
    pub(super) fn poll(&mut self, cx: &mut Context) {
        let Some(wait) = &mut self.wait else {
            return;
        };
        let now = cx.now.instant;
        let progress_at = wait.progress_at;
        // The writes began in their order, so none is late unless the first is.
        if wait.expiry().is_some_and(|at| at <= now) {
            wait.give_up(cx, self.is_copy_optional, |began| {
                expiry(began, progress_at) <= now
            });
        }
        if wait.writes.is_empty() {
            self.wait = None;
        } else if wait.retry_at <= now {
            let mut peers = cx.peers.neighbours().to_owned();
            peers.extend(
                self.preferred
                    .filter(|it| !cx.peers.neighbours().contains(it)),
            );
            // A node can have as few as two neighbours, and both may have full disks or narrow links.
            if wait.retry >= OTHERS_AFTER {
                peers.extend(others(cx, &peers));
            }
            wait.retry_at = now + wait.retry;
            wait.retry = (wait.retry * 2).min(RETRY_MAX);
            for peer in peers {
                wait.ask(cx, peer, true);
            }
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        let wait = self.wait.as_ref()?;
        Some(wait.expiry()?.min(wait.retry_at))
    }
}

impl Wait {
    fn expiry(&self) -> Option<Instant> {
        let (_, &began) = self.writes.first_key_value()?;
        Some(expiry(began, self.progress_at))
    }

    /// The last waiting write of each run.
    fn wanted(&self) -> Seen {
        let writes = self.writes.keys();
        writes.map(|write| (write.run, write.sequence)).collect()
    }

    fn ask(&mut self, cx: &mut Context, peer: NodeId, is_repeated: bool) {
        self.asked.insert(peer);
        let wanted = self.wanted();
        cx.send(
            peer,
            Body::StoreRequest {
                wanted,
                is_repeated,
            },
        );
    }

    /// Stops waiting for the writes that began at these times.
    fn give_up(
        &mut self,
        cx: &mut Context,
        is_copy_optional: bool,
        is_late: impl Fn(Instant) -> bool,
    ) {
        for (write, _) in self.writes.extract_if(.., |_, began| is_late(*began)) {
            cx.emit(if is_copy_optional {
                Output::Confirmed(WriteId(write))
            } else {
                Output::Unconfirmed(WriteId(write), self.asked.iter().copied().collect())
            });
        }
    }

    fn on_progress(&mut self, now: Instant) {
        self.progress_at = now;
        self.retry = RETRY_MIN;
        self.retry_at = now + RETRY_MIN;
    }
}

impl StoreRequests {
    pub(super) fn on_request(
        &mut self,
        cx: &mut Context,
        kv: &mut Replica,
        from: NodeId,
        wanted: Seen,
        is_repeated: bool,
    ) {
        // A repeated request follows the broadcast, so that was lost, or needs earlier writes.
        if is_repeated && kv.applied_of(&wanted) != wanted {
            kv.pull(cx, from, false);
        }
        let stored = kv.stored_of(&wanted);
        let request = Request {
            wanted,
            flushed: stored.clone(),
            reported: stored,
        };
        self.0.insert(from, request);
    }

    pub(super) fn on_members(&mut self, cx: &Context) {
        self.0.retain(|peer, _| cx.peers.contains(*peer));
    }

    /// Has the wanted writes stored as they arrive, and reports those that are on the disk.
    pub(super) fn poll(&mut self, cx: &mut Context, kv: &Replica) {
        if kv.is_merging() {
            return;
        }
        self.0.retain(|&peer, request| {
            let applied = kv.applied_of(&request.wanted);
            let stored = kv.stored_of(&request.wanted);
            if applied != stored && applied != request.flushed {
                request.flushed = applied;
                cx.emit(Output::Store);
            }
            let is_complete = stored == request.wanted;
            if is_complete || stored != request.reported {
                cx.send(peer, Body::Stored(stored.clone()));
            }
            request.reported = stored;
            !is_complete
        });
    }
}

fn expiry(began: Instant, progress_at: Instant) -> Instant {
    (began.max(progress_at) + TIMEOUT).min(began + WAIT_MAX)
}

/// A few random peers beside the `asked` ones. Holders come first, because the others may still be fetching.
fn others(cx: &mut Context, asked: &[NodeId]) -> Vec<NodeId> {
    let mut chosen = Vec::new();
    for holds_keys in [true, false] {
        let peers = cx.peers.iter();
        let peers = peers.filter(|it| it.holds_keys == holds_keys && !asked.contains(&it.id));
        let count = OTHERS_AT_ONCE - chosen.len();
        chosen.extend(cx.rng.choose_multiple(peers.map(|it| it.id), count));
    }
    chosen
}
