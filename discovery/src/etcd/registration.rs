//! Keeps the local node's key in etcd while the node runs.
//!
//! The key is attached to a lease, which a task keeps alive. The lease expires after a crash and is
//! revoked on a leave; either deletes the key. If etcd loses the lease, the task triggers a discovery
//! pass, which requests a new lease. The client chooses the lease id, so it can revoke a lease even
//! if the request for that lease was interrupted.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::client::{Client, Refusal};
use super::connection::CALL_TIMEOUT;
use super::error::EtcdError;
use super::proto::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest, PutRequest};
use crate::backoff;

/// The local node's key and its lease.
pub(super) struct Registration {
    client: Arc<Client>,
    key: Vec<u8>,
    value: ArcSwap<Vec<u8>>,
    ttl: Duration,
    /// Signalled when etcd has lost the lease.
    lost: Arc<Notify>,
    /// Never held across an await.
    lease: Mutex<Option<EtcdLease>>,
}

struct EtcdLease {
    id: i64,
    /// Whether the lease has been lost or given up.
    gone: Arc<AtomicBool>,
    /// The revision at which the key was written. `None` if it has to be written.
    written: Option<i64>,
    /// The keepalive task, which is aborted when this value is dropped.
    keep_alive: JoinSet<()>,
}

impl Registration {
    pub(super) fn new(client: Arc<Client>, key: Vec<u8>, value: Vec<u8>, ttl: Duration) -> Self {
        Self {
            client,
            key,
            value: ArcSwap::from_pointee(value),
            ttl,
            lost: Arc::default(),
            lease: Mutex::new(None),
        }
    }

    /// Writes the key, unless it is already there.
    pub(super) async fn hold(&self) -> Result<(), EtcdError> {
        let Some((id, gone)) = self.begin() else {
            return Ok(());
        };
        let outcome = self.write(id, &gone).await;
        if outcome.is_err() {
            // The next attempt requests a new lease. If etcd granted this lease, it will expire.
            self.end(id);
        }
        outcome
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
        let Some(id) = self.lease().take().map(|lease| lease.id) else {
            return Ok(());
        };
        match self.client.call(LeaseRevokeRequest { id }).await {
            Ok(_) | Err(Refusal::LeaseGone) => Ok(()),
            Err(refusal) => Err(error(refusal)),
        }
    }

    /// Records whether the key existed at a revision, so that a key that was deleted by hand is
    /// written again.
    pub(super) fn seen(&self, there: bool, revision: i64) {
        if let Some(lease) = &mut *self.lease()
            && !there
            && lease.written.is_some_and(|written| written <= revision)
        {
            lease.written = None;
        }
    }

    /// Completes when the lease is lost.
    pub(super) async fn lost(&self) {
        self.lost.notified().await;
    }

    /// The lease to write the key under. `None` if the key is already written.
    fn begin(&self) -> Option<(i64, Arc<AtomicBool>)> {
        let mut held = self.lease();
        match &*held {
            Some(lease) if !lease.gone.load(Ordering::Relaxed) => match lease.written {
                Some(_) => None,
                None => Some((lease.id, lease.gone.clone())),
            },
            _ => {
                let (id, gone) = (
                    fastrand::Rng::with_seed(backoff::jitter_seed()).i64(1..),
                    Arc::default(),
                );
                let lease = EtcdLease {
                    id,
                    gone: Arc::clone(&gone),
                    written: None,
                    keep_alive: JoinSet::new(),
                };
                *held = Some(lease);
                Some((id, gone))
            }
        }
    }

    async fn write(&self, id: i64, gone: &Arc<AtomicBool>) -> Result<(), EtcdError> {
        let is_kept_alive = self
            .lease()
            .as_ref()
            .is_some_and(|lease| !lease.keep_alive.is_empty());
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
            .await
            .map_err(error)?;
        let keep_alive = KeepAlive {
            client: self.client.clone(),
            id,
            ttl: self.ttl,
            gone: gone.clone(),
            lost: self.lost.clone(),
        };
        if let Some(lease) = self.lease().as_mut().filter(|lease| lease.id == id) {
            let is_current = *self.value.load() == value;
            lease.written = is_current.then_some(written.header.unwrap_or_default().revision);
            if !is_kept_alive {
                lease.keep_alive.spawn(keep_alive.run());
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
            Err(refusal) => Err(error(refusal)),
        }
    }

    fn end(&self, id: i64) {
        if let Some(lease) = self.lease().as_mut().filter(|lease| lease.id == id) {
            lease.gone.store(true, Ordering::Relaxed);
            lease.keep_alive.abort_all();
        }
    }

    fn lease(&self) -> MutexGuard<'_, Option<EtcdLease>> {
        // Each update is a single assignment, so the value is consistent even after a panic.
        self.lease.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Converts a failure that the caller does not handle itself.
pub(super) fn error(refusal: Refusal) -> EtcdError {
    match refusal {
        Refusal::LeaseGone => EtcdError::LeaseGone,
        Refusal::LeaseExists => EtcdError::Refused("the lease already exists".into()),
        Refusal::TooLarge => EtcdError::Refused("the response is too large".into()),
        Refusal::Error(error) => error,
    }
}

/// The task that keeps a lease alive.
struct KeepAlive {
    client: Arc<Client>,
    id: i64,
    ttl: Duration,
    gone: Arc<AtomicBool>,
    lost: Arc<Notify>,
}

impl KeepAlive {
    /// Runs until etcd reports that the lease is gone. It keeps retrying while etcd is down,
    /// because etcd renews all leases when it comes back.
    async fn run(self) {
        let mut rng = fastrand::Rng::with_seed(backoff::jitter_seed());
        let mut failures = 0;
        while !self.keep(&mut failures).await {
            failures += 1;
            let wait = backoff::after_failure(failures, &mut rng);
            sleep(wait.min(self.ttl / 6)).await;
        }
        self.gone.store(true, Ordering::Relaxed);
        self.lost.notify_one();
    }

    /// Sends keepalives on one stream. Returns true if the lease is gone, and false if the stream
    /// broke.
    async fn keep(&self, failures: &mut u32) -> bool {
        let alive = LeaseKeepAliveRequest { id: self.id };
        let Ok(mut stream) = self.client.open_stream(alive.clone()).await else {
            return false;
        };
        loop {
            let Ok(Ok(Some(answer))) = timeout(CALL_TIMEOUT, stream.responses.message()).await
            else {
                return false;
            };
            if answer.ttl <= 0 {
                return true;
            }
            *failures = 0;
            sleep(self.ttl / 3).await;
            if stream.requests.send(alive.clone()).await.is_err() {
                return false;
            }
        }
    }
}
