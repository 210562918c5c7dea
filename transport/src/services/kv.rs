//! The application's handle to the replicated key-value state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use convoke_core::services::{Conflict, Entry, Key, KvChange, Payload};

use super::error::ServiceError;
use super::handle::Handle;
use super::listener::Listener;
use super::task::{Task, Weight};

/// The key-value state, as returned by [`Node::kv`](crate::Node::kv).
///
/// Every node holds every key, and reads are local. This is not consensus: a read may be stale, both
/// sides of a partition accept writes, and of two concurrent writes the later timestamp wins.
///
/// A `&str` is a cluster-wide key. [`Key::owned`] makes a key that belongs to one node. Every method
/// fails with [`ServiceError::Stopped`] after the node has stopped, and writes are
/// [rejected](super::Rejected::Draining) while it drains.
///
/// Until the node is [ready](crate::Node::ready), it cannot know that a key does not exist. Until
/// then, `list`, `watch`, a `get` of a missing key and a write of a cluster-wide key wait for readiness.
/// After 15 s they fail with [`ServiceError::Synchronizing`], and have no effect.
#[derive(Clone, Copy, Debug)]
pub struct Kv<'a> {
    services: &'a Handle,
    allows_stale: bool,
}

impl<'a> Kv<'a> {
    pub(crate) fn new(services: &'a Handle) -> Self {
        let allows_stale = false;
        Self {
            services,
            allows_stale,
        }
    }

    /// A handle whose reads use the keys that this node has, even if it is not ready.
    #[must_use]
    pub fn stale(mut self) -> Self {
        self.allows_stale = true;
        self
    }

    /// Sets a key. Returns when the write is on this node's disk, if the node has a data directory.
    /// It does not wait for other nodes. Dropping the future does not undo the write.
    ///
    /// # Errors
    /// If the key is invalid or another node's, a size limit would be exceeded, the disk fails, or the node
    /// lacks the cluster's keys, or was removed and waits to be joined again.
    pub async fn put(
        self,
        key: impl Into<Key>,
        value: impl Into<Payload>,
    ) -> Result<(), ServiceError> {
        self.write(key.into(), Some(value.into())).await.map(drop)
    }

    /// Sets several keys with one write to the disk, which is much faster than a [`Kv::put`] for each. Of
    /// equal keys, the last counts. This is no transaction: other nodes may see only some of them for a while.
    ///
    /// # Errors
    /// As for [`Kv::put`], or if the batch exceeds [`BATCH_BYTES_MAX`](super::BATCH_BYTES_MAX). A batch that is
    /// refused sets no key.
    pub async fn put_all(
        self,
        entries: impl IntoIterator<Item = (impl Into<Key>, impl Into<Payload>)>,
    ) -> Result<(), ServiceError> {
        let entries = entries.into_iter();
        let writes: BTreeMap<Key, Payload> = entries
            .map(|(key, value)| (key.into(), value.into()))
            .collect();
        let write = move |task: &mut Task, knows_keys: bool| {
            if task.links.view().is_removed() {
                return Err(ServiceError::Removed);
            }
            if !knows_keys && writes.keys().any(|key| key.owner.is_none()) {
                task.machine.check_batch(&writes)?;
                return Ok(None);
            }
            task.machine.write_all(task.now(), writes)?;
            Ok(Some(task.disk.flush()))
        };
        let write = (self.services).with_keys(Weight::Any, |task, knows_keys| {
            write(task, knows_keys).transpose()
        });
        write.await??.done().await
    }

    /// Deletes a key, as durably as [`Kv::put`] sets one. Returns whether it had a value on this node.
    ///
    /// # Errors
    /// If the key is invalid or another node's, the disk fails, or the node lacks the cluster's keys or was
    /// removed.
    pub async fn delete(self, key: impl Into<Key>) -> Result<bool, ServiceError> {
        self.write(key.into(), None).await
    }

    /// The entry of a key, if it has a value. Cancel safe.
    pub async fn get(self, key: impl Into<Key>) -> Result<Option<Arc<Entry>>, ServiceError> {
        let key = key.into();
        let allows_stale = self.allows_stale;
        let get = self
            .services
            .with_keys(Weight::Light, move |task, knows_keys| {
                let entry = task.machine.get(&key).cloned();
                // A damaged log can hold a value that this node has deleted itself.
                let is_trusted = key.owner.is_some() || task.disk.notes.missing.files.is_empty();
                ((entry.is_some() && is_trusted) || knows_keys || allows_stale).then_some(entry)
            });
        get.await
    }

    /// The cluster-wide and node-owned entries whose key starts with `prefix`, sorted by key and then
    /// by owner. Cancel safe.
    pub async fn list(self, prefix: &str) -> Result<Vec<Arc<Entry>>, ServiceError> {
        let prefix = prefix.to_owned();
        let list = self.read_all(Weight::Any, move |task| {
            task.machine.list(&prefix).cloned().collect()
        });
        list.await
    }

    /// Yields a [`KvChange::Put`] for every present key that starts with `prefix`, then every change
    /// to such keys. [`Listener::is_caught_up`] tells where the present keys end. After [`Missed`](super::Missed),
    /// start a new watch. Cancel safe.
    pub async fn watch(self, prefix: &str) -> Result<Listener<KvChange>, ServiceError> {
        let prefix = prefix.to_owned();
        let watch = self.read_all(Weight::Any, move |task| {
            let present: Vec<_> = task.machine.list(&prefix).cloned().collect();
            (task.feeds.kv).subscribe(&prefix, present.into_iter().map(KvChange::Put))
        });
        watch.await
    }

    /// The most recent values that a concurrent write overwrote, oldest first, each with the time
    /// at which this node noticed the conflict. Up to 1,024 or 16 MiB are kept, until the node
    /// stops. Cancel safe.
    pub async fn conflicts(self) -> Result<Vec<(SystemTime, Conflict)>, ServiceError> {
        self.services.run(|task| task.conflicts.to_vec()).await
    }

    pub(super) async fn read_all<T: Send + 'static>(
        self,
        weight: Weight,
        read: impl FnOnce(&mut Task) -> T + Clone + Send + 'static,
    ) -> Result<T, ServiceError> {
        let allows_stale = self.allows_stale;
        let read =
            move |task: &mut Task, knows_keys| (knows_keys || allows_stale).then(|| read(task));
        self.services.with_keys(weight, read).await
    }

    async fn write(self, key: Key, value: Option<Payload>) -> Result<bool, ServiceError> {
        let write = move |task: &mut Task, knows_keys: bool| {
            if task.links.view().is_removed() {
                return Err(ServiceError::Removed);
            }
            task.machine.check_write(&key, value.as_ref())?;
            if !knows_keys && key.owner.is_none() {
                return Ok(None);
            }
            let existed = task.machine.write(task.now(), key, value)?;
            Ok(Some((existed, task.disk.flush())))
        };
        let write = (self.services).with_keys(Weight::Any, |task, knows_keys| {
            write(task, knows_keys).transpose()
        });
        let (existed, flush) = write.await??;
        flush.done().await?;
        Ok(existed)
    }
}
