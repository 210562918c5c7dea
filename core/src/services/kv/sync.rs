//! Anti-entropy: fetches the writes that a peer has seen and this node has not.
//!
//! ```text
//! Pull(version vector) ──▶      the peer snapshots the entries that the vector does not cover
//!            ◀── Page(0)
//! More(1) ──▶                   one page at a time, so the transfer adapts to the link
//!            ◀── Page(1, summary)
//! ```
//!
//! The pages are applied together. If the requester missed a deletion whose tombstone is gone, the
//! peer also lists the ids of its other values, and the requester drops what is missing from them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::clock::Stamp;
use super::entry::{Dot, Entry};
use super::store::{Progress, Store};
use crate::name::NodeId;
use crate::services::context::{Context, RunId};
use crate::services::output::Output;
use crate::services::wire::{Body, batches};
use crate::time::Instant;

/// How long to wait for a page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a page after the first is requested again.
const RETRIES_MAX: u32 = 4;
/// Transfers of several pages that this node serves at a time. Further peers try again later.
const TRANSFERS_MAX: usize = 16;
/// How long a transfer is kept without a request.
const TRANSFER_IDLE_MAX: Duration = Duration::from_secs(12);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SyncMessage {
    id: u32,
    step: Step,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Step {
    Pull {
        seen: BTreeMap<RunId, u64>,
        list_held: bool,
    },
    More(usize),
    Page {
        index: usize,
        parts: Vec<Part>,
        /// Only on the last page.
        summary: Option<Summary>,
    },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Part {
    /// A write that the requester has not seen.
    Entry(Arc<Entry>),
    /// A value that the requester has seen and the peer still holds.
    Held(Dot),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Summary {
    /// The runs in which the peer is ahead, or all of them if `lists_held`.
    pub(super) runs: BTreeMap<RunId, Progress>,
    pub(super) floor: Stamp,
    /// Whether the parts name every value that the peer holds.
    pub(super) lists_held: bool,
}

#[derive(Debug)]
struct Fetch {
    peer: NodeId,
    id: u32,
    next_page: usize,
    parts: Vec<Part>,
    bytes: usize,
    deadline: Instant,
    retries: u32,
}

#[derive(Debug)]
struct Transfer {
    id: u32,
    pages: Vec<Vec<Part>>,
    summary: Summary,
    expires: Instant,
}

/// The one fetch that this node runs, and the transfers that it serves.
#[derive(Debug, Default)]
pub(super) struct Sync {
    fetch: Option<Fetch>,
    transfers: BTreeMap<NodeId, Transfer>,
}

impl Sync {
    pub(super) fn pull(&mut self, cx: &mut Context, store: &Store, peer: NodeId, list_held: bool) {
        if self.fetch.is_some() {
            return;
        }
        let id = cx.rng.u32(..);
        self.fetch = Some(Fetch {
            peer,
            id,
            next_page: 0,
            parts: Vec::new(),
            bytes: 0,
            deadline: cx.now.instant + PAGE_TIMEOUT,
            retries: 0,
        });
        let runs = store.runs().iter();
        let seen = runs.map(|(run, progress)| (*run, progress.seen)).collect();
        send(cx, peer, id, Step::Pull { seen, list_held });
    }

    /// Returns the peer's difference once its last page has arrived.
    pub(super) fn on_message(
        &mut self,
        cx: &mut Context,
        store: &Store,
        from: NodeId,
        SyncMessage { id, step }: SyncMessage,
    ) -> Option<(Vec<Part>, Summary)> {
        match step {
            Step::Pull { seen, list_held } => {
                let transfer = Transfer::new(id, store, &seen, list_held);
                self.transfers.remove(&from);
                if transfer.pages.len() <= 1 || self.transfers.len() < TRANSFERS_MAX {
                    self.transfers.insert(from, transfer);
                    self.send_page(cx, from, id, 0);
                }
            }
            Step::More(index) => self.send_page(cx, from, id, index),
            Step::Page {
                index,
                parts,
                summary,
            } => {
                let is_awaited = |fetch: &mut Fetch| {
                    (fetch.peer, fetch.id, fetch.next_page) == (from, id, index)
                };
                let mut fetch = self.fetch.take_if(is_awaited)?;
                fetch.bytes += parts.iter().map(Part::bytes).sum::<usize>();
                fetch.parts.extend(parts);
                if let Some(summary) = summary {
                    return Some((fetch.parts, summary));
                }
                // Twice the limit leaves room for the tombstones.
                if fetch.bytes / 2 > cx.config.kv_bytes_hard_max() {
                    cx.emit(Output::Overflow);
                    return None;
                }
                (fetch.next_page, fetch.retries) = (index + 1, 0);
                self.request_page(cx, fetch);
            }
        }
        None
    }

    pub(super) fn on_timeout(&mut self, cx: &mut Context) {
        let now = cx.now.instant;
        self.transfers.retain(|_, transfer| now < transfer.expires);
        if let Some(mut fetch) = self.fetch.take_if(|fetch| fetch.deadline <= now)
            && fetch.next_page > 0
            && fetch.retries < RETRIES_MAX
        {
            fetch.retries += 1;
            self.request_page(cx, fetch);
        }
    }

    pub(super) fn on_members(&mut self, cx: &Context) {
        self.fetch.take_if(|fetch| !cx.peers.contains(fetch.peer));
        self.transfers.retain(|peer, _| cx.peers.contains(*peer));
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.fetch.as_ref().map(|fetch| fetch.deadline)
    }

    fn request_page(&mut self, cx: &mut Context, mut fetch: Fetch) {
        send(cx, fetch.peer, fetch.id, Step::More(fetch.next_page));
        fetch.deadline = cx.now.instant + PAGE_TIMEOUT;
        self.fetch = Some(fetch);
    }

    fn send_page(&mut self, cx: &mut Context, to: NodeId, id: u32, index: usize) {
        let transfer = self.transfers.get_mut(&to);
        let Some(transfer) = transfer.filter(|transfer| transfer.id == id) else {
            return;
        };
        transfer.expires = cx.now.instant + TRANSFER_IDLE_MAX;
        let parts = transfer.pages.get(index).cloned().unwrap_or_default();
        let is_last = index >= transfer.pages.len().saturating_sub(1);
        let finished = is_last.then(|| self.transfers.remove(&to)).flatten();
        let page = Step::Page {
            index,
            parts,
            summary: finished.map(|transfer| transfer.summary),
        };
        send(cx, to, id, page);
    }
}

impl Transfer {
    fn new(id: u32, store: &Store, seen: &BTreeMap<RunId, u64>, list_held: bool) -> Self {
        let seen = |run: &RunId| seen.get(run).copied().unwrap_or(0);
        let mut runs = store.runs().clone();
        let lists_held = list_held || runs.iter().any(|(run, at)| seen(run) < at.collected);
        runs.retain(|run, at| lists_held || seen(run) < at.seen);
        let part = |entry: &Arc<Entry>| {
            if entry.dot.sequence > seen(&entry.dot.run) {
                return Some(Part::Entry(entry.clone()));
            }
            (lists_held && !entry.is_deletion()).then_some(Part::Held(entry.dot))
        };
        let pages = if runs.is_empty() {
            Vec::new()
        } else {
            batches(store.entries().filter_map(part), Part::bytes)
        };
        Self {
            id,
            pages,
            summary: Summary {
                runs,
                floor: store.floor(),
                lists_held,
            },
            expires: Instant::ORIGIN,
        }
    }
}

impl Part {
    pub(super) fn entry(&self) -> Option<&Arc<Entry>> {
        match self {
            Self::Entry(entry) => Some(entry),
            Self::Held(_) => None,
        }
    }

    pub(super) fn dot(&self) -> Dot {
        match self {
            Self::Entry(entry) => entry.dot,
            Self::Held(dot) => *dot,
        }
    }

    fn bytes(&self) -> usize {
        self.entry().map_or(size_of::<Dot>(), |entry| entry.bytes())
    }
}

impl SyncMessage {
    pub(crate) fn is_valid(&self) -> bool {
        let Step::Page { parts, .. } = &self.step else {
            return true;
        };
        let mut entries = parts.iter().filter_map(Part::entry);
        entries.all(|entry| entry.is_valid())
    }
}

fn send(cx: &mut Context, to: NodeId, id: u32, step: Step) {
    cx.send(to, Body::Sync(SyncMessage { id, step }));
}
