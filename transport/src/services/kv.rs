//! The application's handle to the replicated key-value state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use convoke_core::services::{Conflict, Entry, Key, KvChange, Payload, Rejected, Selection};

use super::error::ServiceError;
use super::handle::Handle;
use super::listener::Listener;
use super::need::Need;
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
        let write = self.write(is_cluster_wide, move |task, is_met| {
            if !is_met {
                return task.machine.check_batch(&writes).map(|()| None);
            }
            task.machine.write_all(task.now(), writes).map(Some)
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
        let allows_stale = self.allows_stale;
        let get = move |task: &mut Task, is_met: bool| {
            if need != Need::Nothing && task.links.view().is_removed() {
                return Err(ServiceError::Removed);
            }
            if !is_met {
                return Ok(None);
            }
            let entry = task.machine.get(&key).cloned();
            match task.uncertainty {
                Some(cause) if entry.is_none() && task.is_in_doubt(&key) && !allows_stale => {
                    Err(ServiceError::Uncertain(cause))
                }
                _ => Ok(Some(entry)),
            }
        };
        self.services.run_when(need, Weight::Light, get).await
    }

    async fn need_to_get(self, key: &Key) -> Result<Need, ServiceError> {
        let links = &self.services.links;
        if self.allows_stale || links.status.borrow().knows_keys() {
            return Ok(self.need_to_read());
        }
        let is_own = key.owner.as_ref() == Some(links.shared.name());
        let key = key.clone();
        let is_stored =
            (self.services).run_as(Weight::Light, move |task| task.machine.get(&key).is_some());
        Ok(match is_stored.await? {
            true if is_own => Need::Nothing,
            true => Need::StoredKey,
            false => Need::Keys,
        })
    }

    /// The cluster-wide and node-owned entries whose key starts with `prefix`, sorted by key and then
    /// by owner. Cancel safe.
    pub async fn list(self, prefix: &str) -> Result<Vec<Arc<Entry>>, ServiceError> {
        let selection = with_prefix(prefix);
        let check_owners = self.owner_check();
        let list = self.read_all(Weight::Any, move |task| {
            check_owners(task, &selection)?;
            Ok(task.machine.list(&selection.prefix).cloned().collect())
        });
        list.await
    }

    /// Yields a [`KvChange::Put`] for every present key that starts with `prefix`, then every change
    /// to such keys. [`Listener::is_caught_up`] tells where the present keys end. After [`Missed`](super::Missed),
    /// start a new watch. Cancel safe.
    pub async fn watch(self, prefix: &str) -> Result<Listener<KvChange>, ServiceError> {
        let selection = with_prefix(prefix);
        let check_owners = self.owner_check();
        let allows_stale = self.allows_stale;
        let watch = self.read_all(Weight::Any, move |task| {
            check_owners(task, &selection)?;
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

    pub(super) async fn read_all<T: Send + 'static>(
        self,
        weight: Weight,
        read: impl FnOnce(&mut Task) -> Result<T, ServiceError> + Clone + Send + 'static,
    ) -> Result<T, ServiceError> {
        let read = move |task: &mut Task, is_met: bool| is_met.then(|| read(task)).transpose();
        (self.services)
            .run_when(self.need_to_read(), weight, read)
            .await
    }

    /// A check that a listing leaves out no key whose owner may be running.
    pub(super) fn owner_check(
        self,
    ) -> impl Fn(&Task, &Selection) -> Result<(), ServiceError> + Copy + Send + use<> {
        let allows_stale = self.allows_stale;
        move |task, selection| match task.uncertainty {
            Some(cause) if !allows_stale && task.machine.hides_any(selection) => {
                Err(ServiceError::Uncertain(cause))
            }
            _ => Ok(()),
        }
    }

    fn need_to_read(self) -> Need {
        if self.allows_stale {
            Need::Nothing
        } else {
            Need::Keys
        }
    }

    async fn write_one(self, key: Key, value: Option<Payload>) -> Result<bool, ServiceError> {
        let write = self.write(key.owner.is_none(), move |task, is_met| {
            task.machine.check_write(&key, value.as_ref())?;
            (is_met.then(|| task.machine.write(task.now(), key, value))).transpose()
        });
        write.await
    }

    /// `write` only checks its input while its second argument is false.
    async fn write<T: Send + 'static>(
        self,
        is_cluster_wide: bool,
        write: impl FnOnce(&mut Task, bool) -> Result<Option<T>, Rejected> + Clone + Send + 'static,
    ) -> Result<T, ServiceError> {
        let need = match (is_cluster_wide, self.needs_quorum) {
            (true, true) => Need::KeysAndQuorum,
            (true, false) => Need::LastKnownKeys,
            (false, _) => Need::Nothing,
        };
        // Under a rule that one node meets, every side writes, also one that has yet to notice that it is alone.
        let needs_copy = !self.services.quorum_rule.is_met_alone();
        let written = (self.services).run_when(need, Weight::Any, move |task, is_met| {
            if task.links.view().is_removed() {
                return Err(ServiceError::Removed);
            }
            let Some(result) = write(task, is_met)? else {
                return Ok(None);
            };
            let awaited =
                (need == Need::KeysAndQuorum).then(|| task.machine.await_copy(needs_copy));
            let copy = awaited.flatten().map(|write| task.copies.expect(write));
            Ok(Some((result, task.disk.flush(), copy)))
        });
        let (result, flush, copy) = written.await?;
        // The write has taken effect, which `Stopped` would deny.
        let after_write = |error| match error {
            ServiceError::Stopped => ServiceError::Interrupted,
            other => other,
        };
        flush.done().await.map_err(after_write)?;
        let Some(copy) = copy else {
            return Ok(result);
        };
        match copy.done().await {
            Err(ServiceError::NotReplicated(_)) if !needs_copy => Ok(result),
            copied => copied.map(|()| result).map_err(after_write),
        }
    }
}

fn with_prefix(prefix: &str) -> Selection {
    Selection {
        prefix: prefix.to_owned(),
        ..Selection::default()
    }
}
