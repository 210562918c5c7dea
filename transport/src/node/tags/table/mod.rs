//! The local node's tags by their source, and the one map that is gossiped.
//!
//! | Source | Example | Is published |
//! |---|---|---|
//! | *Plain* tags, which are configured or set | `zone=a` | Always |
//! | *Held* tags. Each *holder*, such as a [`HeldTags`](crate::HeldTags) guard, has a set | `http_port=8080` | While the holder is active and the node serves |
//! | *Scopes*, which are derived: each names the [ports](crate::ports) that a held tag applies to | `http_port[canary]=8081` | With the held tags, if there is room |
//!
//! Two holders may declare different ports of one service. The older one then keeps the key, and the other is
//! published under an *instance key*: `http_port=8080` and `http_port.8081=8081`.
//!
//! A holder reserves its keys and bytes even while it is inactive, so that activating or dropping it cannot fail.
//! Every edit therefore checks these invariants:
//!
//! 1. The plain tags and the tags of all holders together fit the size limit.
//! 2. No key is both plain and held.
//! 3. Holders that share a key agree on its value, unless the values are ports.
//!
//! Scopes reserve nothing. They take the keys and the bytes that the other tags leave free.

use std::collections::BTreeMap;

use convoke_core::member::TAGS_BYTES_MAX;
use convoke_core::services::Rejected;

use crate::services::ServiceError;
use crate::storage::tags::{Changes, apply};
use crate::view::ports::{instance_key, is_general, scope_service, scopes};

pub(super) type Tags = BTreeMap<String, String>;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HolderId(u64);

/// After an error, every method leaves the table unchanged.
#[derive(Clone, Debug, Default)]
pub(super) struct Table {
    plain: Tags,
    /// Changes to `plain` that are being written to disk. The write may fail, so the invariants hold both with
    /// and without them.
    pending: Changes,
    holders: BTreeMap<HolderId, Holder>,
    last_id: HolderId,
    /// The node is shutting down.
    is_draining: bool,
    /// The node is in maintenance.
    is_suspended: bool,
    /// The node has not been ready yet.
    is_early: bool,
    /// Set while several changes are collected, so that peers see them as one update.
    batch: Option<Batch>,
}

/// The tags from before a batch, which stay published until it ends.
#[derive(Clone, Debug)]
struct Batch {
    plain: Tags,
    held: Tags,
    scopes: Tags,
    /// Number of overlapping batches.
    count: usize,
}

#[derive(Clone, Debug, Default)]
struct Holder {
    tags: Tags,
    is_active: bool,
}

impl Table {
    pub(super) fn new(plain: Tags) -> Self {
        Self {
            plain,
            ..Self::default()
        }
    }

    /// The tags to gossip.
    pub(super) fn published(&self) -> Tags {
        self.with_scopes().0
    }

    /// The keys of the scopes that [`Self::published`] has no room for.
    pub(super) fn scopes_left_out(&self) -> Vec<String> {
        self.with_scopes().1
    }

    /// The tags to gossip, and the keys of the scopes that were left out. A scope is useful even if others are
    /// missing, so as many are added as fit.
    fn with_scopes(&self) -> (Tags, Vec<String>) {
        let plain = self.batch.as_ref().map_or(&self.plain, |it| &it.plain);
        let mut tags: Tags = plain.clone().into_iter().chain(self.held()).collect();
        let scopes = match &self.batch {
            _ if self.is_withholding() => Tags::new(),
            Some(batch) => batch.scopes.clone(),
            None => self.active_scopes(),
        };
        let mut scopes: Vec<_> = scopes.into_iter().collect();
        // Scopes of one service come before those of all services, because only they tell apart instances with
        // the same service name. Shorter ones come first, so that most fit.
        scopes.sort_by_key(|(key, ports)| (is_general(key), tag_bytes((key, ports))));
        let mut bytes: usize = tags.iter().map(tag_bytes).sum();
        let mut left_out = Vec::new();
        for (key, ports) in scopes {
            let with_scope = bytes + tag_bytes((&key, &ports));
            if !tags.contains_key(&key) && with_scope <= TAGS_BYTES_MAX {
                bytes = with_scope;
                tags.insert(key, ports);
            } else if tags.get(&key) != Some(&ports) {
                // A scope that the user has set to the same value is not missing.
                left_out.push(key);
            }
        }
        (tags, left_out)
    }

    /// The held tags to publish: those of the active holders, unless the node does not serve.
    pub(super) fn held(&self) -> Tags {
        match &self.batch {
            _ if self.is_withholding() => Tags::new(),
            Some(batch) => batch.held.clone(),
            None => self.active(),
        }
    }

    /// The tags of each holder, and whether it is active.
    pub(super) fn holders(&self) -> impl Iterator<Item = (HolderId, &Tags, bool)> {
        (self.holders.iter()).map(|(id, holder)| (*id, &holder.tags, holder.is_active))
    }

    /// The plain tags, and those of all holders.
    pub(super) fn all(&self) -> impl Iterator<Item = (&String, &String)> {
        self.plain.iter().chain(self.holders().flat_map(|it| it.1))
    }

    /// The tags that would be published if the node served, and had exactly these active holders.
    pub(super) fn published_with<'a>(&self, holders: impl Iterator<Item = &'a Tags>) -> Tags {
        let mut table = Self::new(self.plain.clone());
        for (id, tags) in (0..).zip(holders.cloned()) {
            let is_active = true;
            table
                .holders
                .insert(HolderId(id), Holder { tags, is_active });
        }
        table.published()
    }

    pub(super) fn is_early(&self) -> bool {
        self.is_early
    }

    /// Whether held tags are kept back, so that lookups do not send clients to a node that does not serve.
    fn is_withholding(&self) -> bool {
        self.is_draining || self.is_suspended || self.is_early
    }

    pub(super) fn set_early(&mut self, is_early: bool) {
        self.is_early = is_early;
    }

    pub(super) fn begin_batch(&mut self) {
        let batch = Batch {
            plain: self.plain.clone(),
            held: self.active(),
            scopes: self.active_scopes(),
            count: 0,
        };
        self.batch.get_or_insert(batch).count += 1;
    }

    pub(super) fn end_batch(&mut self) {
        self.batch.take_if(|batch| {
            batch.count -= 1;
            batch.count == 0
        });
    }

    pub(super) fn suspend(&mut self, is_suspended: bool) {
        self.is_suspended = is_suspended;
    }

    /// Replaces the plain tags. Held keys and scopes are skipped, so that a caller who edits a copy of
    /// all tags does not make those permanent.
    pub(super) fn set_plain(&mut self, mut tags: Tags) -> Result<(), ServiceError> {
        let is_scope = |key: &String| {
            let mut held = self.holders.values().flat_map(|it| it.tags.keys());
            held.any(|it| scope_service(key, it).is_some()) && !self.plain.contains_key(key)
        };
        tags.retain(|key, _| !self.is_held(key) && !is_scope(key));
        self.edit(|table| table.plain = tags)
    }

    /// Reserves keys and space for changes to the plain tags, until [`Self::finish_changes`].
    pub(super) fn begin_changes(&mut self, changes: &Changes) -> Result<(), ServiceError> {
        if let Some(key) = changes.keys().find(|key| self.is_held(key)) {
            return Err(ServiceError::TagHeld(key.clone()));
        }
        self.edit(|table| table.pending = changes.clone())
    }

    pub(super) fn finish_changes(&mut self, are_applied: bool) {
        let changes = std::mem::take(&mut self.pending);
        if are_applied {
            self.plain = apply(std::mem::take(&mut self.plain), &changes);
        }
    }

    /// Adds an inactive holder.
    pub(super) fn reserve(&mut self, tags: Tags) -> Result<HolderId, ServiceError> {
        let id = HolderId(self.last_id.0 + 1);
        self.replace(id, tags)?;
        self.last_id = id;
        Ok(id)
    }

    pub(super) fn replace(&mut self, id: HolderId, tags: Tags) -> Result<(), ServiceError> {
        check_keys(tags.keys())?;
        if self.is_draining {
            return Err(Rejected::Draining.into());
        }
        self.edit(|table| table.holders.entry(id).or_default().tags = tags)
    }

    /// Returns whether the holder's state has changed.
    pub(super) fn set_active(&mut self, id: HolderId, is_active: bool) -> bool {
        let holder = self.holders.get_mut(&id);
        holder.is_some_and(|it| std::mem::replace(&mut it.is_active, is_active) != is_active)
    }

    pub(super) fn remove(&mut self, id: HolderId) {
        self.holders.remove(&id);
    }

    /// Withdraws all held tags for good.
    pub(super) fn drain(&mut self) {
        self.is_draining = true;
    }

    /// The tags of the active holders. Of several ports under one key, that of the oldest holder keeps the key,
    /// and the others get their instance keys.
    fn active(&self) -> Tags {
        let mut tags = Tags::new();
        let active = self.holders.values().filter(|holder| holder.is_active);
        for (key, value) in active.flat_map(|holder| &holder.tags) {
            if tags.entry(key.clone()).or_insert_with(|| value.clone()) != value {
                tags.extend(instance_key(key, value).map(|key| (key, value.clone())));
            }
        }
        tags
    }

    fn active_scopes(&self) -> Tags {
        let active = self.holders.values().filter(|it| it.is_active);
        let holders: Vec<_> = active.map(|it| &it.tags).collect();
        scopes(&self.plain, &holders)
    }

    /// Each tag of each holder, active or not, as its key, the key to reserve for it, and its value.
    ///
    /// The two keys differ if holders have several ports under one key. Which port keeps that key depends on
    /// which holders are active, so each reserves its instance key, which is the longer one.
    fn reserved(&self) -> impl Iterator<Item = (&String, String, &String)> {
        let all = || self.holders.values().flat_map(|holder| &holder.tags);
        all().map(move |(key, value)| {
            let others = || all().filter(|it| it.0 == key && it.1 != value);
            let is_port = |(key, value): (&String, &String)| instance_key(key, value).is_some();
            // If one of the values is no port, all reserve the same key, and `check_with` finds the conflict.
            let reserved = instance_key(key, value)
                .filter(|_| others().next().is_some() && others().all(is_port));
            (key, reserved.unwrap_or_else(|| key.clone()), value)
        })
    }

    fn is_held(&self, key: &str) -> bool {
        self.reserved().any(|it| it.0 == key || it.1 == key)
    }

    /// Applies `edit` if the invariants hold afterwards.
    fn edit(&mut self, edit: impl FnOnce(&mut Self)) -> Result<(), ServiceError> {
        let mut next = self.clone();
        edit(&mut next);
        next.check_with(apply(next.plain.clone(), &next.pending))?;
        next.check_with(next.plain.clone())?;
        *self = next;
        Ok(())
    }

    /// Checks the invariants for the holders together with these plain tags.
    fn check_with(&self, mut plain: Tags) -> Result<(), ServiceError> {
        let mut held = Tags::new();
        for (key, reserved, value) in self.reserved() {
            if let Some(set) = [key, &reserved]
                .into_iter()
                .find(|it| plain.contains_key(*it))
            {
                return Err(ServiceError::TagSet(set.clone()));
            }
            if held
                .entry(reserved.clone())
                .or_insert_with(|| value.clone())
                != value
            {
                return Err(ServiceError::TagHeld(reserved));
            }
        }
        plain.extend(held);
        Ok(check_size(&plain)?)
    }
}

pub(super) fn check_keys<'a>(
    mut keys: impl Iterator<Item = &'a String>,
) -> Result<(), ServiceError> {
    if keys.any(|key| key.is_empty() || key.contains('=')) {
        return Err(ServiceError::InvalidTag);
    }
    Ok(())
}

pub(super) fn check_size(tags: &Tags) -> Result<(), Rejected> {
    let bytes = tags.iter().map(tag_bytes);
    let (what, bytes, limit) = ("set of tags", bytes.sum(), TAGS_BYTES_MAX);
    if bytes > limit {
        return Err(Rejected::TooLarge { what, bytes, limit });
    }
    Ok(())
}

fn tag_bytes((key, value): (&String, &String)) -> usize {
    key.len() + value.len() + 2
}

#[cfg(test)]
mod tests;
