//! One node's replica: makes local writes, merges remote ones and reports the visible changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::clock::Clock;
use super::entry::{Dot, Entry, Key};
use super::pending::Pending;
use super::record::Record;
use super::store::{KvDigest, KvUsage, Store};
use super::sync::{Part, Summary, Sync, SyncMessage};
use super::{Conflict, KvChange};
use crate::name::{NodeId, NodeName};
use crate::services::context::Context;
use crate::services::output::{Output, Rejected};
use crate::services::payload::Payload;
use crate::services::peers::Peers;
use crate::services::wire::Item;
use crate::time::Instant;

/// Keys of absent owners that one sync interval deletes.
const ORPHANS_PER_TICK_MAX: usize = 1024;

#[derive(Debug, Default)]
pub(crate) struct Replica {
    store: Store,
    clock: Clock,
    /// This process's last write.
    last_write: Option<Dot>,
    pending: Pending,
    sync: Sync,
    /// Since when each owner of stored keys has not been running.
    absent: BTreeMap<NodeName, Instant>,
}

impl Replica {
    pub(crate) fn restore(records: impl IntoIterator<Item = Record>) -> Self {
        Self {
            store: Store::restore(records),
            ..Self::default()
        }
    }

    pub(crate) fn get(&self, cx: &Context, key: &Key) -> Option<&Arc<Entry>> {
        let entry = self.store.get(key)?;
        (!entry.is_deletion() && is_visible(cx, key)).then_some(entry)
    }

    pub(crate) fn list<'a>(
        &'a self,
        cx: &'a Context,
        prefix: &'a str,
    ) -> impl Iterator<Item = &'a Arc<Entry>> {
        let values = self.store.values(prefix);
        values.filter(|entry| is_visible(cx, &entry.key))
    }

    pub(crate) fn usage(&self) -> KvUsage {
        self.store.usage()
    }

    pub(crate) fn digest(&self) -> KvDigest {
        self.store.digest()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.store.runs().is_empty() && !self.has_gap()
    }

    pub(crate) fn has_gap(&self) -> bool {
        !self.pending.is_empty()
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.sync.deadline()
    }

    pub(crate) fn take_record(&mut self) -> Option<Record> {
        self.store.take_record()
    }

    pub(crate) fn request_snapshot(&mut self) {
        self.store.request_snapshot();
    }

    pub(crate) fn write(
        &mut self,
        cx: &mut Context,
        key: Key,
        value: Option<Payload>,
    ) -> Result<bool, Rejected> {
        key.check()?;
        if key.owner.is_some() && !is_own(cx, &key) {
            return Err(Rejected::NotOwner);
        }
        let before = self.live_bytes(&key);
        if let Some(value) = &value {
            value.check("value", cx.config.value_bytes_max)?;
            let after = key.bytes_with(Some(value));
            let (bytes, limit) = (self.usage().bytes - before + after, cx.config.kv_bytes_max);
            if after > before && bytes > limit {
                return Err(Rejected::Full { bytes, limit });
            }
        }
        let entry = self.commit(cx, key, value);
        report(cx, &entry, before > 0);
        self.store.collect(&cx.config);
        Ok(before > 0)
    }

    pub(crate) fn clear(&mut self, cx: &mut Context) -> Option<Record> {
        let was_empty = self.store.runs().is_empty();
        let former = std::mem::take(self).store.snapshot();
        if !was_empty {
            self.store.request_snapshot();
        }
        cx.unsent.retain(|item| !matches!(item, Item::Write(_)));
        for entry in former.values() {
            if is_own(cx, &entry.key) {
                self.commit(cx, entry.key.clone(), entry.value.clone());
            } else if is_visible(cx, &entry.key) {
                cx.emit(Output::Kv(KvChange::Deleted(entry.key.clone())));
            }
        }
        let has_values = former.values().next().is_some();
        has_values.then_some(former)
    }

    pub(crate) fn pull(&mut self, cx: &mut Context, peer: NodeId, list_held: bool) {
        self.sync.pull(cx, &self.store, peer, list_held);
    }

    pub(crate) fn on_digest(&mut self, cx: &mut Context, from: NodeId, theirs: KvDigest) {
        let ours = self.digest();
        if theirs != ours && theirs != KvDigest::default() {
            // The same writes but other values: one side has dropped a value that the other holds.
            self.pull(cx, from, theirs.seen == ours.seen);
        }
    }

    pub(crate) fn on_write(&mut self, cx: &mut Context, entry: Arc<Entry>) {
        if self.has_room(cx, std::iter::once(&entry)) {
            self.pending.push(entry);
            self.apply_pending(cx);
        }
    }

    pub(crate) fn on_sync(&mut self, cx: &mut Context, from: NodeId, message: SyncMessage) {
        let Some((parts, summary)) = self.sync.on_message(cx, &self.store, from, message) else {
            return;
        };
        let unseen = parts.iter().filter_map(Part::entry);
        let unseen: Vec<_> = unseen
            .filter(|entry| !self.store.covers(entry.dot))
            .collect();
        if !self.has_room(cx, unseen.iter().copied()) {
            return;
        }
        self.store.raise_floor(summary.floor);
        for (run, progress) in &summary.runs {
            self.store.advance(*run, *progress);
        }
        for entry in unseen {
            self.merge(cx, entry);
        }
        if summary.lists_held {
            self.drop_deleted(cx, &parts, &summary);
        }
        self.apply_pending(cx);
        cx.emit(Output::Synced);
    }

    /// Hides the keys of owners that stopped running, and shows those of owners that returned.
    pub(crate) fn on_members(&mut self, cx: &mut Context, before: &Peers) {
        self.sync.on_members(cx);
        let owners = self.store.owners();
        let changed: BTreeSet<_> = owners
            .filter(|owner| before.contains(owner.id()) != cx.peers.contains(owner.id()))
            .collect();
        for entry in owned_by(&self.store, &changed) {
            cx.emit(Output::Kv(match is_visible(cx, &entry.key) {
                true => KvChange::Put(entry.clone()),
                false => KvChange::Deleted(entry.key.clone()),
            }));
        }
    }

    pub(crate) fn on_timeout(&mut self, cx: &mut Context) {
        self.sync.on_timeout(cx);
    }

    /// Deletes the keys of owners that have been absent for the grace period.
    pub(crate) fn on_tick(&mut self, cx: &mut Context) {
        self.pending.on_tick();
        let now = cx.now.instant;
        let since = |owner: &NodeName| self.absent.get(owner).copied().unwrap_or(now);
        let owners = self.store.owners();
        self.absent = owners
            .filter(|owner| !cx.peers.contains(owner.id()))
            .map(|owner| (owner.clone(), since(owner)))
            .collect();
        let absent = self.absent.iter().filter(|_| cx.peers.is_first());
        let gone: BTreeSet<_> = absent
            .filter(|(_, since)| now - **since >= cx.config.orphan_grace)
            .map(|(owner, _)| owner)
            .collect();
        let orphans = owned_by(&self.store, &gone).take(ORPHANS_PER_TICK_MAX);
        for key in orphans.map(|entry| entry.key.clone()).collect::<Vec<_>>() {
            self.commit(cx, key, None);
        }
        self.store.collect(&cx.config);
    }

    /// Makes a write that outranks everything that this node has seen for the key.
    fn commit(&mut self, cx: &mut Context, key: Key, value: Option<Payload>) -> Arc<Entry> {
        let (run, sequence) = match self.last_write {
            Some(last) => (last.run, last.sequence + 1),
            None => (cx.new_run(), 1),
        };
        let dot = *self.last_write.insert(Dot { run, sequence });
        let held = self.store.get(&key);
        let replaced = held.map_or(self.store.floor(), |held| held.stamp);
        let ancestors = held.into_iter().flat_map(|held| held.lineage(run));
        let entry = Arc::new(Entry {
            ancestors: ancestors.filter(|dot| self.store.covers(*dot)).collect(),
            stamp: self.clock.stamp(replaced, cx.now.wall_ms),
            writer: cx.me.clone(),
            key,
            value,
            dot,
        });
        self.store.cover(dot);
        self.store.insert(entry.clone());
        cx.unsent.push(Item::Write(entry.clone()));
        entry
    }

    fn apply_pending(&mut self, cx: &mut Context) {
        while let Some(entry) = self.pending.pop_ready(&self.store) {
            if !self.store.covers(entry.dot) {
                self.merge(cx, &entry);
            }
        }
        self.store.collect(&cx.config);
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
        if !is_own(cx, &entry.key) {
            report(cx, entry, before.is_some());
        } else if entry.value != before {
            self.commit(cx, entry.key.clone(), before);
        }
        if let Some(held) = &held {
            report_conflict(cx, held, entry);
        }
    }

    /// Drops the values that the peer has seen and no longer holds.
    fn drop_deleted(&mut self, cx: &mut Context, parts: &[Part], summary: &Summary) {
        let held: BTreeSet<_> = parts.iter().map(Part::dot).collect();
        let is_deleted = |dot: &Dot| {
            let seen = summary.runs.get(&dot.run).map_or(0, |run| run.seen);
            dot.sequence <= seen && !held.contains(dot)
        };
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

    fn has_room<'a>(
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

    fn live_bytes(&self, key: &Key) -> usize {
        self.store.get(key).map_or(0, |entry| entry.live_bytes())
    }
}

fn is_own(cx: &Context, key: &Key) -> bool {
    key.owner.as_ref() == Some(&cx.me)
}

fn is_visible(cx: &Context, key: &Key) -> bool {
    let owner = key.owner.as_ref();
    owner.is_none_or(|owner| cx.peers.contains(owner.id()))
}

fn owned_by<'a>(
    store: &'a Store,
    owners: &'a BTreeSet<&NodeName>,
) -> impl Iterator<Item = &'a Arc<Entry>> {
    let values = store.values("").take_while(|_| !owners.is_empty());
    values.filter(|entry| (entry.key.owner.as_ref()).is_some_and(|owner| owners.contains(owner)))
}

fn report(cx: &mut Context, entry: &Arc<Entry>, had_value: bool) {
    if !is_visible(cx, &entry.key) {
        return;
    }
    if !entry.is_deletion() {
        cx.emit(Output::Kv(KvChange::Put(entry.clone())));
    } else if had_value {
        cx.emit(Output::Kv(KvChange::Deleted(entry.key.clone())));
    }
}

fn report_conflict(cx: &mut Context, lost: &Arc<Entry>, kept: &Arc<Entry>) {
    let is_overwritten = !lost.is_deletion() && lost.value != kept.value;
    if lost.key.owner.is_none() && is_overwritten && kept.is_unaware_of(lost) {
        let (lost, kept) = (lost.clone(), kept.clone());
        cx.emit(Output::Kv(KvChange::Conflict(Conflict { lost, kept })));
    }
}
