//! Applies remote writes: single ones from broadcasts, and a peer's whole difference in steps.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Replica, is_own, is_visible, report};
use crate::services::context::Context;
use crate::services::kv::entry::{Dot, Entry};
use crate::services::kv::fetch::Difference;
use crate::services::kv::sync::Summary;
use crate::services::kv::{Conflict, KvChange};
use crate::services::output::Output;

/// Entries that one step applies.
const STEP_ENTRIES: usize = 2048;

/// A difference that is partly applied.
#[derive(Debug)]
pub(super) struct Merging {
    unapplied: std::vec::IntoIter<Arc<Entry>>,
    held: Option<BTreeSet<Dot>>,
    summary: Summary,
    /// The number and size of all its entries.
    pub(super) size: (usize, usize),
}

impl Replica {
    pub(super) fn begin_merge(&mut self, cx: &mut Context, difference: Difference) {
        let mut entries = difference.entries;
        entries.retain(|entry| !self.store.covers(entry.dot));
        if self.has_room(cx, entries.iter()) {
            self.merging = Some(Merging {
                size: (entries.len(), entries.iter().map(|it| it.bytes()).sum()),
                unapplied: entries.into_iter(),
                held: difference.held,
                summary: difference.summary,
            });
            self.step_merge(cx);
        }
    }

    pub(super) fn step_merge(&mut self, cx: &mut Context) {
        let Some(mut merging) = self.merging.take() else {
            return;
        };
        for entry in merging.unapplied.by_ref().take(STEP_ENTRIES) {
            self.settle_returned(cx, &entry, &merging.summary);
            self.merge(cx, &entry);
        }
        if merging.unapplied.len() > 0 {
            return self.merging = Some(merging);
        }
        self.store.raise_floor(merging.summary.floor);
        for (run, progress) in &merging.summary.runs {
            self.store.advance(*run, *progress);
        }
        if let Some(held) = &merging.held {
            self.drop_deleted(cx, held, &merging.summary);
        }
        self.apply_pending(cx);
        cx.emit(Output::Synced);
    }

    pub(super) fn finish_merge(&mut self, cx: &mut Context) {
        while self.is_merging() {
            self.step_merge(cx);
        }
    }

    pub(super) fn apply_pending(&mut self, cx: &mut Context) {
        if self.is_merging() {
            return;
        }
        while let Some(entry) = self.pending.pop_ready(&self.store) {
            if !self.store.covers(entry.dot) {
                self.merge(cx, &entry);
            }
        }
        self.store.collect(&cx.config);
    }

    pub(super) fn has_room<'a>(
        &self,
        cx: &mut Context,
        entries: impl Iterator<Item = &'a Arc<Entry>>,
    ) -> bool {
        let (added, replaced) = entries.fold((0, 0), |(added, replaced), entry| {
            (
                added + entry.live_bytes(),
                replaced + self.live_bytes(&entry.key),
            )
        });
        let fits = added <= replaced
            || self.usage().bytes + (added - replaced) <= cx.config.kv_bytes_hard_max();
        if !fits {
            cx.emit(Output::Overflow);
        }
        fits
    }

    /// Applies a remote write that this node has not seen before.
    fn merge(&mut self, cx: &mut Context, entry: &Arc<Entry>) {
        self.clock.observe(entry.stamp, cx.now.wall_ms);
        self.store.cover(entry.dot);
        let held = self.store.get(&entry.key).cloned();
        if let Some(held) = held.as_ref().filter(|held| held.rank() > entry.rank()) {
            return report_conflict(cx, entry, held);
        }
        self.store.insert(entry.clone());
        let before = held.as_ref().and_then(|held| held.value.clone());
        if !is_own(cx, &entry.key) || self.was_lost(cx, entry, held.as_deref()) {
            report(cx, entry, before.is_some());
        } else if entry.value != before {
            self.commit(cx, entry.key.clone(), before);
        }
        if let Some(held) = &held {
            report_conflict(cx, held, entry);
        }
    }

    /// Beyond both `writers_max` and `tombstones_max`, a deleted value can return to a peer that has collected
    /// its tombstone. That peer has seen the deletion, and never fetches it again. The tombstone must give way
    /// here too, or the two would disagree for good. Only an owner knows that it may repeat the deletion.
    fn settle_returned(&mut self, cx: &mut Context, entry: &Entry, peer: &Summary) {
        if !peer.lists_held || entry.is_deletion() || self.run_count() < cx.config.writers_max {
            return;
        }
        let has_returned = self.store.get(&entry.key).is_some_and(|held| {
            held.is_deletion() && held.rank() > entry.rank() && has_seen(peer, held.dot)
        });
        if has_returned && is_own(cx, &entry.key) {
            self.commit(cx, entry.key.clone(), None);
        } else if has_returned {
            self.store.remove(&entry.key);
        }
    }

    /// Whether `entry` is a write that this node made to its own key after `held`, and then lost.
    fn was_lost(&self, cx: &Context, entry: &Entry, held: Option<&Entry>) -> bool {
        let is_older =
            |held: &Entry| !self.writer.has_written(held.dot) && !entry.is_unaware_of(held);
        entry.writer == cx.me && self.recovers_owned && held.is_none_or(is_older)
    }

    /// Drops the values that the peer has seen and no longer holds.
    fn drop_deleted(&mut self, cx: &mut Context, held: &BTreeSet<Dot>, summary: &Summary) {
        let is_deleted = |dot: &Dot| has_seen(summary, *dot) && !held.contains(dot);
        let deleted = self.store.values("").filter(|entry| is_deleted(&entry.dot));
        for entry in deleted.cloned().collect::<Vec<_>>() {
            self.store.remove(&entry.key);
            if is_own(cx, &entry.key) {
                self.commit(cx, entry.key.clone(), entry.value.clone());
            } else if is_visible(cx, &entry.key) {
                cx.emit(Output::Kv(KvChange::Deleted(entry.key.clone())));
            }
        }
    }
}

fn has_seen(peer: &Summary, dot: Dot) -> bool {
    dot.sequence <= peer.runs.get(&dot.run).map_or(0, |run| run.seen)
}

fn report_conflict(cx: &mut Context, lost: &Arc<Entry>, kept: &Arc<Entry>) {
    let is_overwritten = !lost.is_deletion() && lost.value != kept.value;
    if lost.key.owner.is_none() && is_overwritten && kept.is_unaware_of(lost) {
        let (lost, kept) = (lost.clone(), kept.clone());
        cx.emit(Output::Kv(KvChange::Conflict(Conflict { lost, kept })));
    }
}
