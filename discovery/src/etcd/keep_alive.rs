//! Renews a lease, and reports whether it can still be relied on.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::client::{Client, Refusal, Stream};
use super::error::EtcdError;
use super::proto::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use crate::backoff;

/// What the node knows about a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Health {
    /// Newly requested, or renewed in time.
    Live,
    /// Renewals have failed for a whole TTL. The lease has expired, unless etcd itself is down.
    Overdue,
    /// Lost or given up. This is final.
    Gone,
}

/// The renewals of one lease.
pub(super) struct KeepAlive {
    client: Arc<Client>,
    pub(super) id: i64,
    /// Never held across an await.
    health: Mutex<Health>,
}

impl KeepAlive {
    /// Chooses the id of a new lease.
    pub(super) fn new(client: Arc<Client>) -> Self {
        Self {
            client,
            id: fastrand::Rng::with_seed(backoff::jitter_seed()).i64(1..),
            health: Mutex::new(Health::Live),
        }
    }

    pub(super) fn health(&self) -> Health {
        *self.lock()
    }

    /// Returns whether the health has changed.
    pub(super) fn set_health(&self, new: Health) -> bool {
        let mut health = self.lock();
        *health != Health::Gone && std::mem::replace(&mut *health, new) != new
    }

    /// Renews the lease once, and records whether it still exists.
    pub(super) async fn confirm(&self) -> Result<(), EtcdError> {
        let (_, answer) = self.open().await?;
        self.set_health(health_of(&answer));
        Ok(())
    }

    /// Runs until etcd reports that the lease is gone, and signals `changed` at each change of health.
    /// It keeps retrying while etcd is down, because etcd renews all leases when it comes back.
    pub(super) async fn run(self: Arc<Self>, ttl: Duration, changed: Arc<Notify>) {
        let report = |health| {
            if self.set_health(health) {
                changed.notify_one();
            }
        };
        let mut rng = fastrand::Rng::with_seed(backoff::jitter_seed());
        let wait_max = backoff::RETRY_MAX.min(ttl / 6);
        let (mut failures, mut renewed) = (0, Instant::now());
        loop {
            if let Ok((mut stream, first)) = self.open().await {
                let mut received = Some(first);
                while let Some(answer) = received {
                    report(health_of(&answer));
                    if self.health() == Health::Gone {
                        return;
                    }
                    (failures, renewed) = (0, Instant::now());
                    sleep(ttl / 3).await;
                    received = self.client.exchange(&mut stream, self.request()).await;
                }
            } else if renewed.elapsed() >= ttl {
                report(Health::Overdue);
            }
            failures += 1;
            sleep(backoff::after_failure_up_to(wait_max, failures, &mut rng)).await;
        }
    }

    async fn open(
        &self,
    ) -> Result<(Stream<LeaseKeepAliveRequest>, LeaseKeepAliveResponse), Refusal> {
        self.client.open_stream(self.request()).await
    }

    fn request(&self) -> LeaseKeepAliveRequest {
        LeaseKeepAliveRequest { id: self.id }
    }

    fn lock(&self) -> MutexGuard<'_, Health> {
        self.health.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn health_of(answer: &LeaseKeepAliveResponse) -> Health {
    if answer.ttl > 0 {
        Health::Live
    } else {
        Health::Gone
    }
}
