//! The application's handle to the replicated key-value state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use convoke_core::services::{Conflict, Denial, Entry, Key, KvChange, Need, Payload, Selection};

use super::error::ServiceError;
use super::handle::Handle;
use super::listener::Listener;
use super::task::{Task, Weight};

/// The key-value state, as returned by [`Node::kv`](crate::Node::kv).
///
/// Every node holds every key, and reads are local. This is not consensus: a read may be stale, and of
/// two concurrent writes the later timestamp wins.
///
/// A `&str` is a cluster-wide key. [`Key::owned`] makes a key that belongs to one node. Every method
/// fails with [`ServiceError::Stopped`] after the node has stopped, and writes are
/// [rejected](super::Rejected::Draining) while it drains.
///
/// Until the node is [ready](crate::Node::ready), its keys may be outdated. Until then, reads and writes of
/// cluster-wide keys wait. After 15 s they fail with [`ServiceError::Synchronizing`], and have no effect. A member
/// that has restarted without quorum cannot become ready, so after 10 s, `get` returns the values that it has.
///
/// A write of a cluster-wide key also needs quorum. It waits for that in the same way, and then fails with
/// [`ServiceError::NoQuorum`]. While the node is out of contact, a read that would leave out a key of another
/// node fails with [`ServiceError::Uncertain`].
#[derive(Clone, Copy, Debug)]
pub struct Kv<'a> {
    services: &'a Handle,
    allows_stale: bool,
    needs_quorum: bool,
}

impl<'a> Kv<'a> {
    pub(crate) fn new(services: &'a Handle) -> Self {
        Self {
            services,
            allows_stale: false,
            needs_quorum: true,
        }
    }

    /// A handle whose reads use the keys that this node has, even if it has not caught up, was removed or is out of contact.
    #[must_use]
    pub fn stale(mut self) -> Self {
        self.allows_stale = true;
        self
    }

    /// A handle whose writes need no quorum, and wait for no other member. Such a write can be lost with this
    /// node, and can replace a value that the rest of the cluster has written meanwhile.
    #[must_use]
    pub fn without_quorum(mut self) -> Self {
        self.needs_quorum = false;
        self
    }

    /// Sets a key. Returns when the write is on this node's disk and, for a cluster-wide key, on that of a
    /// second member, if one is running. A node without a data directory has only its memory. Dropping the
    /// future does not undo the write.
    ///
    /// # Errors
    /// If the key is invalid or another node's, a size limit would be exceeded, the disk fails, or no member
    /// [confirms](ServiceError::NotReplicated) the write before the node [stops](ServiceError::Interrupted). Also
    /// if the node lacks quorum or the cluster's keys, or was removed and waits to be joined again.
    pub async fn put(
        self,
        key: impl Into<Key>,
        value: impl Into<Payload>,
    ) -> Result<(), ServiceError> {
        self.write_one(key.into(), Some(value.into()))
            .await
            .map(drop)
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
        let is_cluster_wide = writes.keys().any(|key| key.owner.is_none());
        let write = self.write(is_cluster_wide, move |task, need| {
            task.machine.try_write_all(task.now(), writes, need)
        });
        write.await
    }

    /// Deletes a key, as durably as [`Kv::put`] sets one. Returns whether it had a value on this node.
    ///
    /// # Errors
    /// As for [`Kv::put`].
    pub async fn delete(self, key: impl Into<Key>) -> Result<bool, ServiceError> {
        self.write_one(key.into(), None).await
    }

    /// The entry of a key, if it has a value. Cancel safe.
    ///
    /// # Errors
    /// If the node is not ready in time, or was [removed](ServiceError::Removed). A value that it owns is always
    /// returned at once.
    pub async fn get(self, key: impl Into<Key>) -> Result<Option<Arc<Entry>>, ServiceError> {
        let key = key.into();
        let need = self.need_to_get(&key).await?;
        let get = move |task: &mut Task| Ok(task.machine.try_get(&key, need)?.cloned());
        self.services.run_when(need, Weight::Light, get).await
    }

    async fn need_to_get(self, key: &Key) -> Result<Need, ServiceError> {
        // On a ready node the key makes no difference, which saves a request to the task.
        let need = self.need_to_read();
        if self
            .services
            .links
            .status
            .borrow()
            .access
            .check(need)
            .is_ok()
        {
            return Ok(need);
        }
        let key = key.clone();
        let ask = move |task: &mut Task| task.machine.need_to_get(&key);
        self.services.run_as(Weight::Light, ask).await
    }

    /// The cluster-wide and node-owned entries whose key starts with `prefix`, sorted by key and then
    /// by owner. Cancel safe.
    pub async fn list(self, prefix: &str) -> Result<Vec<Arc<Entry>>, ServiceError> {
        let selection = with_prefix(prefix);
        let list = self.read_all(Weight::Any, move |task, need| {
            task.machine.check_listing(&selection, need)?;
            Ok(task.machine.list(&selection.prefix).cloned().collect())
        });
        list.await
    }

    /// Yields a [`KvChange::Put`] for every present key that starts with `prefix`, then every change
    /// to such keys. [`Listener::is_caught_up`] tells where the present keys end. After [`Missed`](super::Missed),
    /// start a new watch. Cancel safe.
    pub async fn watch(self, prefix: &str) -> Result<Listener<KvChange>, ServiceError> {
        let selection = with_prefix(prefix);
        let allows_stale = self.allows_stale;
        let watch = self.read_all(Weight::Any, move |task, need| {
            task.machine.check_listing(&selection, need)?;
            let prefix = &selection.prefix;
            let present: Vec<_> = task.machine.list(prefix).cloned().collect();
            let watch = (task.feeds.kv).subscribe(prefix, present.into_iter().map(KvChange::Put));
            if allows_stale {
                watch.allow_stale();
            }
            Ok(watch)
        });
        watch.await
    }

    /// The most recent values that a concurrent write overwrote, oldest first, each with the time
    /// at which this node noticed the conflict. Up to 1,024 or 16 MiB are kept, until the node
    /// stops. Cancel safe.
    pub async fn conflicts(self) -> Result<Vec<(SystemTime, Conflict)>, ServiceError> {
        self.services.run(|task| task.conflicts.to_vec()).await
    }

    /// Runs a read of many keys, which must check the need that it is given.
    pub(super) async fn read_all<T: Send + 'static>(
        self,
        weight: Weight,
        read: impl FnOnce(&mut Task, Need) -> Result<T, Denial> + Clone + Send + 'static,
    ) -> Result<T, ServiceError> {
        let need = self.need_to_read();
        let read = move |task: &mut Task| read(task, need);
        self.services.run_when(need, weight, read).await
    }

    fn need_to_read(self) -> Need {
        if self.allows_stale {
            Need::Nothing
        } else {
            Need::Keys
        }
    }

    async fn write_one(self, key: Key, value: Option<Payload>) -> Result<bool, ServiceError> {
        let write = self.write(key.owner.is_none(), move |task, need| {
            task.machine.try_write(task.now(), key, value, need)
        });
        write.await
    }

    /// Runs a write once the node meets its need, and waits for the disks.
    async fn write<T: Send + 'static>(
        self,
        is_cluster_wide: bool,
        write: impl FnOnce(&mut Task, Need) -> Result<T, Denial> + Clone + Send + 'static,
    ) -> Result<T, ServiceError> {
        let need = Need::of_write(is_cluster_wide, self.needs_quorum);
        let written = (self.services).run_when(need, Weight::Any, move |task| {
            let result = write(task, need)?;
            let awaited = task.machine.await_copy(need);
            let copy = awaited.map(|write| task.copies.expect(write));
            Ok((result, task.disk.flush(), copy))
        });
        let (result, flush, copy) = written.await?;
        // The write has taken effect, which `Stopped` would deny.
        let after_write = |error| match error {
            ServiceError::Stopped => ServiceError::Interrupted,
            other => other,
        };
        flush.done().await.map_err(after_write)?;
        if let Some(copy) = copy {
            copy.done().await.map_err(after_write)?;
        }
        Ok(result)
    }
}

fn with_prefix(prefix: &str) -> Selection {
    Selection {
        prefix: prefix.to_owned(),
        ..Selection::default()
    }
}
