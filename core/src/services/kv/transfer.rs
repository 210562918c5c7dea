//! Serves the fetches of peers, each from its own snapshot.
//!
//! A peer asks for a page when it has received the previous page, so the time between two requests
//! measures the peer's link. Pages are sized to take about [`PAGE_TIME`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::clock::Stamp;
use super::entry::Entry;
use super::store::Store;
use super::sync::{Cursor, Page, Part, Request, Step, Summary, send};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::services::context::{Context, Seen, covers};
use crate::services::wire::BATCH_BYTES;

/// Target time for sending one page. It is well below the time that a requester waits for a page.
const PAGE_TIME: Duration = Duration::from_millis(750);
/// The size of the first page, and of the smallest.
const PAGE_BYTES_MIN: usize = 8 << 10;
/// Maximum number of multi-page transfers that this node serves at a time. Further peers try again
/// later.
const TRANSFERS_MAX: usize = 16;
/// How long a transfer is kept without a request.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// The replica that answers a pull.
#[derive(Clone, Copy)]
pub(super) struct Source<'a> {
    pub(super) store: &'a Store,
    /// Whether it has once held all keys. If not, it cannot have deleted the values that it lacks.
    pub(super) has_copy: bool,
}

#[derive(Debug, Default)]
pub(super) struct Transfers(BTreeMap<NodeId, Transfer>);

#[derive(Debug)]
struct Transfer {
    id: u32,
    unsent: std::vec::IntoIter<Part>,
    summary: Summary,
    /// The latest page, in case it is requested again.
    page: Page,
    page_bytes: usize,
    requested: Instant,
}

impl Transfers {
    pub(super) fn on_pull(
        &mut self,
        cx: &mut Context,
        source: Source<'_>,
        (from, id): (NodeId, u32),
        request: &Request,
        cursor: Option<&Cursor>,
    ) {
        // Ignore a duplicate pull: a second snapshot under the same id would mix the pages of both
        // snapshots.
        if self.0.get(&from).is_some_and(|transfer| transfer.id == id) {
            return;
        }
        self.0.remove(&from);
        if cursor.is_some_and(|cursor| !has_seen(source.store, cursor)) {
            return send(cx, from, id, Step::CannotResume);
        }
        let (parts, summary) = difference(cx, source, request, cursor);
        let mut transfer = Transfer {
            id,
            unsent: parts.into_iter(),
            summary,
            page: Page {
                index: 0,
                parts: Vec::new(),
                summary: None,
            },
            page_bytes: PAGE_BYTES_MIN,
            requested: cx.now.instant,
        };
        transfer.fill_page();
        if transfer.page.summary.is_some() || self.0.len() < TRANSFERS_MAX {
            self.send_page(cx, from, transfer);
        }
    }

    pub(super) fn on_more(&mut self, cx: &mut Context, (from, id): (NodeId, u32), index: usize) {
        let Some(mut transfer) = self.0.remove(&from) else {
            return;
        };
        if (transfer.id, transfer.page.index + 1) == (id, index) {
            let took = (cx.now.instant - transfer.requested).as_secs_f64();
            let growth = (PAGE_TIME.as_secs_f64() / took).min(4.0);
            let bytes = (transfer.page_bytes as f64 * growth) as usize;
            transfer.page_bytes = bytes.clamp(PAGE_BYTES_MIN, BATCH_BYTES);
            (transfer.page.index, transfer.requested) = (index, cx.now.instant);
            transfer.fill_page();
        }
        if (transfer.id, transfer.page.index) == (id, index) {
            self.send_page(cx, from, transfer);
        } else {
            self.0.insert(from, transfer);
        }
    }

    /// Releases the snapshots of peers that have stopped asking or are no longer members.
    pub(super) fn expire(&mut self, cx: &Context) {
        self.0.retain(|peer, transfer| {
            cx.peers.contains(*peer) && cx.now.instant - transfer.requested < IDLE_MAX
        });
    }

    fn send_page(&mut self, cx: &mut Context, to: NodeId, transfer: Transfer) {
        send(cx, to, transfer.id, Step::Page(transfer.page.clone()));
        if transfer.page.summary.is_none() {
            self.0.insert(to, transfer);
        }
    }
}

impl Transfer {
    fn fill_page(&mut self) {
        self.page.parts.clear();
        let mut bytes = 0;
        while bytes < self.page_bytes
            && let Some(part) = self.unsent.next()
        {
            bytes += part.bytes();
            self.page.parts.push(part);
        }
        self.page.summary = (self.unsent.len() == 0).then(|| self.summary.clone());
    }
}

fn has_seen(store: &Store, cursor: &Cursor) -> bool {
    (cursor.seen.iter()).all(|(run, last)| *last <= store.seen(*run))
}

/// What the store has and the requester lacks.
fn difference(
    cx: &Context,
    Source { store, has_copy }: Source<'_>,
    request: &Request,
    cursor: Option<&Cursor>,
) -> (Vec<Part>, Summary) {
    let mut runs = store.runs().clone();
    let missed_deletion = (runs.iter()).any(|(run, at)| !covers(&request.seen, *run, at.collected));
    let has_forgotten_run = store.horizon(&cx.config).is_some_and(|horizon| {
        let mut oldest = request
            .seen
            .keys()
            .take_while(|run| horizon.is_after(**run));
        oldest.any(|run| !runs.contains_key(run))
    });
    let lists_held = request.list_held || missed_deletion || has_forgotten_run;
    runs.retain(|run, at| lists_held || !covers(&request.seen, *run, at.seen));
    let part = |entry: &Arc<Entry>| {
        let is_in = |seen: &Seen| covers(seen, entry.dot.run, entry.dot.sequence);
        let was_received = |cursor: &Cursor| entry.key <= cursor.key && is_in(&cursor.seen);
        if !is_in(&request.seen) && !cursor.is_some_and(was_received) {
            return Some(Part::Entry(entry.clone()));
        }
        (lists_held && !entry.is_deletion()).then_some(Part::Held(entry.dot))
    };
    let entries = store.entries().take_while(|_| !runs.is_empty());
    let parts = entries.filter_map(part).collect();
    let summary = Summary {
        runs,
        floor: if has_copy {
            store.floor()
        } else {
            Stamp::default()
        },
        lists_held,
    };
    (parts, summary)
}
