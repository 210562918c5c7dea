//! Keeps the local node's key in etcd while the node runs.
//!
//! The key is attached to a lease, which a task keeps alive. The lease expires after a crash and is
//! revoked on a leave; either deletes the key. If the lease is lost or overdue, the task wakes the
//! discovery loop, which registers again or reports why it cannot. The client chooses the lease id, so
//! it can revoke a lease even if the request for that lease was interrupted.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tracing::warn;

use super::client::{Client, Refusal};
use super::error::EtcdError;
use super::keep_alive::{Health, KeepAlive};
use super::proto::{LeaseGrantRequest, LeaseRevokeRequest, PutRequest};

/// The local node's key and its lease.
pub(super) struct Registration {
    client: Arc<Client>,
    key: Vec<u8>,
    value: ArcSwap<Vec<u8>>,
    ttl: Duration,
    /// Signalled when the key is missing, or the lease's health has changed.
    changed: Arc<Notify>,
    /// Never held across an await.
    lease: Mutex<Option<EtcdLease>>,
}

struct EtcdLease {
    keep_alive: Arc<KeepAlive>,
    /// The revision at which the key was written. `None` if it has to be written.
    written: Option<i64>,
    /// The keepalive task, which is aborted when this value is dropped.
    task: JoinSet<()>,
}

impl Registration {
    pub(super) fn new(client: Arc<Client>, key: Vec<u8>, value: Vec<u8>, ttl: Duration) -> Self {
        Self {
            client,
            key,
            value: ArcSwap::from_pointee(value),
            ttl,
            changed: Arc::default(),
            lease: Mutex::new(None),
        }
    }

    /// Writes the key, unless it is already there. Fails while an overdue lease cannot be renewed.
    pub(super) async fn hold(&self) -> Result<(), EtcdError> {
        let held = self.lease().as_ref().map(|lease| lease.keep_alive.clone());
        if let Some(overdue) = held.filter(|lease| lease.health() == Health::Overdue) {
            let confirmed = overdue.confirm().await;
            confirmed.map_err(|cause| EtcdError::Unrenewed(Box::new(cause)))?;
        }
        match self.write_if_missing().await {
            // The write has noticed the loss before the next renewal could.
            Err(EtcdError::LeaseGone) => self.write_if_missing().await,
            outcome => outcome,
        }
    }

    /// Replaces the value, which the next `hold` writes under the same lease.
    pub(super) fn set_value(&self, value: Vec<u8>) {
        self.value.store(Arc::new(value));
        if let Some(lease) = &mut *self.lease() {
            lease.written = None;
        }
    }

    /// Revokes the lease, which deletes the key.
    pub(super) async fn withdraw(&self) -> Result<(), EtcdError> {
        // Dropping the lease ends its task.
        let Some(id) = self.lease().take().map(|lease| lease.keep_alive.id) else {
            return Ok(());
        };
        match self.client.call(LeaseRevokeRequest { id }).await {
            Ok(_) | Err(Refusal::LeaseGone) => Ok(()),
            Err(refusal) => Err(refusal.into()),
        }
    }

    /// Records whether the key existed at a revision, so that a key that was deleted by hand is
    /// written again.
    pub(super) fn seen(&self, there: bool, revision: i64) {
        if let Some(lease) = &mut *self.lease()
            && !there
            && lease.written.is_some_and(|written| written <= revision)
        {
            lease.on_key_lost();
            self.changed.notify_one();
        }
    }

    /// Completes when `hold` has work to do, or may have another result.
    pub(super) async fn changed(&self) {
        self.changed.notified().await;
    }

    async fn write_if_missing(&self) -> Result<(), EtcdError> {
        let Some(id) = self.begin() else {
            return Ok(());
        };
        // After an error, the next attempt requests a new lease. If etcd granted this one, it will expire.
        self.write(id).await.inspect_err(|_| self.end(id))
    }

    /// The lease to write the key under. `None` if the key is already written.
    fn begin(&self) -> Option<i64> {
        let mut held = self.lease();
        if let Some(mut lost) = held.take_if(|lease| lease.keep_alive.health() == Health::Gone) {
            lost.on_key_lost();
        }
        let lease = held.get_or_insert_with(|| EtcdLease {
            keep_alive: Arc::new(KeepAlive::new(self.client.clone())),
            written: None,
            task: JoinSet::new(),
        });
        lease.written.is_none().then_some(lease.keep_alive.id)
    }

    async fn write(&self, id: i64) -> Result<(), EtcdError> {
        let is_kept_alive = self
            .lease()
            .as_ref()
            .is_some_and(|lease| !lease.task.is_empty());
        if !is_kept_alive {
            self.grant(id).await?;
        }
        let (key, value) = (self.key.clone(), self.value.load_full());
        let written = self
            .client
            .call(PutRequest {
                key,
                value: value.to_vec(),
                lease: id,
            })
            .await?;
        if let Some(lease) = self
            .lease()
            .as_mut()
            .filter(|lease| lease.keep_alive.id == id)
        {
            let is_current = *self.value.load() == value;
            lease.written = is_current.then_some(written.header.unwrap_or_default().revision);
            if !is_kept_alive {
                let keep_alive = lease.keep_alive.clone();
                lease
                    .task
                    .spawn(keep_alive.run(self.ttl, self.changed.clone()));
            }
        }
        Ok(())
    }

    async fn grant(&self, id: i64) -> Result<(), EtcdError> {
        let ttl = self.ttl.as_millis().div_ceil(1000).max(1);
        let ttl = ttl.try_into().unwrap_or(i64::MAX);
        match self.client.call(LeaseGrantRequest { ttl, id }).await {
            // The lease exists if the request was repeated after its response was lost.
            Ok(_) | Err(Refusal::LeaseExists) => Ok(()),
            Err(refusal) => Err(refusal.into()),
        }
    }

    fn end(&self, id: i64) {
        if let Some(lease) = self
            .lease()
            .as_mut()
            .filter(|lease| lease.keep_alive.id == id)
        {
            lease.keep_alive.set_health(Health::Gone);
            lease.task.abort_all();
        }
    }

    fn lease(&self) -> MutexGuard<'_, Option<EtcdLease>> {
        // Each update is a single assignment, so the value is consistent even after a panic.
        self.lease.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl EtcdLease {
    fn on_key_lost(&mut self) {
        if self.written.take().is_some() {
            warn!("this node's etcd registration has expired or was deleted; registering again");
        }
    }
}
