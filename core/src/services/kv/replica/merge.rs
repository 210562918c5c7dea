//! Applies remote writes: single ones from broadcasts, and a peer's whole difference in steps.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Replica, is_own, is_visible, report};
use crate::services::context::Context;
use crate::services::kv::entry::{Dot, Entry};
use crate::services::kv::fetch::Difference;
use crate::services::kv::horizon::Horizon;
use crate::services::kv::record::Record;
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
        let horizon = self.store.horizon(&cx.config).filter(|_| self.has_copy);
        let may_be_deleted = |entry: &Entry| {
            horizon.is_some_and(|it| it.hides(entry))
                && !entry.is_deletion()
                && self.store.seen(entry.dot.run) == 0
                && self.store.get(&entry.key).is_none()
        };
        entries.retain(|entry| !self.store.covers(entry.dot) && !may_be_deleted(entry));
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
            self.merge(cx, &entry);
        }
        if merging.unapplied.len() > 0 {
            return self.merging = Some(merging);
        }
        self.has_fetched = true;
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
            let was_visible = held.as_ref().is_some_and(|held| is_visible(cx, held));
            report(cx, entry, was_visible);
        } else if entry.value != before || (before.is_some() && !self.recovers_owned) {
            // Members show only the values that a new owner has written itself.
            self.commit(cx, entry.key.clone(), before);
        }
        if let Some(held) = &held {
            report_conflict(cx, held, entry);
        }
    }

    /// Whether `entry` is a write that this node made to its own key after `held`, and then lost.
    fn was_lost(&self, cx: &Context, entry: &Entry, held: Option<&Entry>) -> bool {
        let is_older =
            |held: &Entry| !self.writer.has_written(held.dot) && !entry.is_unaware_of(held);
        entry.writer == cx.me && self.recovers_owned && held.is_none_or(is_older)
    }

    /// Drops the values that the peer does not hold, and has seen or may have forgotten.
    fn drop_deleted(&mut self, cx: &mut Context, held: &BTreeSet<Dot>, summary: &Summary) {
        let horizon = Horizon::of(&summary.runs, summary.floor, &cx.config);
        let is_hidden = |entry: &Entry| horizon.is_some_and(|it| it.hides(entry));
        let is_deleted = |entry: &&Arc<Entry>| {
            let is_forgotten = is_hidden(entry) && !summary.runs.contains_key(&entry.dot.run);
            (has_seen(summary, entry.dot) || is_forgotten) && !held.contains(&entry.dot)
        };
        let mut deleted: Vec<_> = self.store.values("").filter(is_deleted).cloned().collect();
        for entry in &deleted {
            self.store.remove(&entry.key);
            if is_own(cx, &entry.key) {
                self.commit(cx, entry.key.clone(), entry.value.clone());
            } else if is_visible(cx, entry) {
                cx.emit(Output::Kv(KvChange::Deleted(entry.key.clone())));
            }
        }
        deleted.retain(|entry| entry.key.owner.is_none() && is_hidden(entry));
        if !deleted.is_empty() {
            cx.emit(Output::SetAside(Record::of_values(deleted)));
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
