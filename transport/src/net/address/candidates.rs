//! Other addresses at which to look for a peer that does not answer.
//!
//! Lookups run in the background and are cached, so a slow resolver never holds up a dial. A late
//! answer is used by the next dial.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::{Contact, Host, NodeId};
use dashmap::DashMap;
use futures_util::future::join_all;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::Instant;

use super::lookup;
use crate::host::runtime::tasks::Tasks;
use crate::host::runtime::timeout::within;
use crate::net::network::Network;
use crate::net::port_map::PortMap;

/// Minimum time between two lookups for one peer.
const REFRESH_AFTER: Duration = Duration::from_secs(2);
/// How long a dial waits for a lookup.
const WAIT: Duration = Duration::from_millis(250);
/// Maximum number of concurrent lookups. At the limit, a dial uses only the cache.
const LOOKUPS_MAX: usize = 8;
/// Maximum number of cached peers. A full cache is emptied.
const PEERS_MAX: usize = 4096;

#[derive(Debug)]
pub(crate) struct Candidates {
    cache: DashMap<NodeId, Entry>,
    lookups: Arc<Semaphore>,
    network: Arc<dyn Network>,
    ports: Arc<dyn PortMap>,
    tasks: Tasks,
}

#[derive(Debug, Default)]
struct Entry {
    asked: Option<Instant>,
    addresses: Vec<SocketAddr>,
}

impl Candidates {
    pub(crate) fn new(network: Arc<dyn Network>, ports: Arc<dyn PortMap>, tasks: Tasks) -> Self {
        Self {
            cache: DashMap::new(),
            lookups: Arc::new(Semaphore::new(LOOKUPS_MAX)),
            network,
            ports,
            tasks,
        }
    }

    /// The addresses of the peer's host name, except the one in `peer`.
    pub(crate) async fn besides(self: &Arc<Self>, peer: &Contact) -> Vec<SocketAddr> {
        if self.ports.is_fixed() && peer.name.host() == Host::Ip(peer.address.ip()) {
            return Vec::new();
        }
        if let Some(done) = self.refresh(peer) {
            within(WAIT, done).await;
        }
        let cached = self
            .cache
            .get(&peer.id())
            .map(|entry| entry.addresses.clone());
        let mut addresses = cached.unwrap_or_default();
        addresses.retain(|address| *address != peer.address);
        addresses
    }

    fn refresh(self: &Arc<Self>, peer: &Contact) -> Option<oneshot::Receiver<()>> {
        let permit = self.lookups.clone().try_acquire_owned().ok()?;
        if self.cache.len() >= PEERS_MAX {
            self.cache.clear();
        }
        let mut entry = self.cache.entry(peer.id()).or_default();
        if entry
            .asked
            .is_some_and(|asked| asked.elapsed() < REFRESH_AFTER)
        {
            return None;
        }
        entry.asked = Some(Instant::now());
        drop(entry);
        let (running, done) = oneshot::channel();
        let (this, peer) = (self.clone(), peer.clone());
        self.tasks.spawn(async move {
            if let Some(addresses) = this.resolve(&peer).await {
                this.cache.entry(peer.id()).or_default().addresses = addresses;
            }
            drop((permit, running));
        });
        Some(done)
    }

    async fn resolve(&self, peer: &Contact) -> Option<Vec<SocketAddr>> {
        let hosts = lookup(&*self.network, &peer.name).await.ok()?;
        let addresses = hosts.into_iter().map(|host| async move {
            let port = match self.ports.is_fixed() {
                true => peer.address.port(),
                false => self.ports.look_up(&peer.name, host).await.ok()?,
            };
            Some(SocketAddr::new(host, port))
        });
        Some(join_all(addresses).await.into_iter().flatten().collect())
    }
}
