//! The open connections, by peer.
//!
//! A simultaneous dial, a restart or a second address can leave several connections to one peer. All
//! are read, the best one is used for sending, and only the side that opened a redundant connection
//! closes it. Receiving a packet never touches the pool.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use convoke_core::message::ClusterTag;
use convoke_core::{Instant, NodeId};
use dashmap::DashMap;

use crate::links::quic::link::{Close, Link};

/// Maximum number of open connections. A further one evicts the connection that has been idle longest,
/// except those to the ring neighbors.
const CONNECTIONS_MAX: usize = 1024;
/// Maximum number of connections to one peer. A further one evicts the oldest.
const CONNECTIONS_OF_PEER_MAX: usize = 4;
/// With fewer peers than this, the pool cannot be full.
const PEERS_FEW: usize = CONNECTIONS_MAX / CONNECTIONS_OF_PEER_MAX;
/// Minimum age at which a redundant connection is closed, so that packets in transit arrive.
const SETTLE_AFTER: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct Pool {
    local: NodeId,
    peers: DashMap<NodeId, Vec<Arc<Link>>>,
    /// Whether any peer may have several connections. If not, a sweep has nothing to do.
    has_duplicates: AtomicBool,
    /// Probes are rarer than the requests of leader watchers, so these peers would be evicted first.
    neighbors: ArcSwap<Vec<NodeId>>,
}

impl Pool {
    pub(crate) fn new(local: NodeId) -> Self {
        Self {
            local,
            peers: DashMap::new(),
            has_duplicates: AtomicBool::new(false),
            neighbors: ArcSwap::default(),
        }
    }

    /// The number of connections.
    pub(crate) fn len(&self) -> usize {
        self.peers.iter().map(|links| links.len()).sum()
    }

    /// Exempts the ring neighbors from eviction, if this many members can fill the pool.
    pub(crate) fn protect(&self, members: usize, neighbors: impl FnOnce() -> Vec<NodeId>) {
        if members.max(self.peers.len()) >= PEERS_FEW {
            self.neighbors.store(Arc::new(neighbors()));
        }
    }

    pub(crate) fn insert(&self, link: Arc<Link>) {
        // Counting visits every peer, so it is skipped while the pool cannot be full.
        if self.peers.len() >= PEERS_FEW && self.len() >= CONNECTIONS_MAX {
            self.evict();
        }
        let mut links = self.peers.entry(link.contact().id()).or_default();
        if links.len() >= CONNECTIONS_OF_PEER_MAX {
            links
                .remove(0)
                .close(Close::Crowded, "too many connections from this node");
        }
        links.push(link);
        if links.len() > 1 {
            self.has_duplicates.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn remove(&self, link: &Arc<Link>) {
        let id = link.contact().id();
        if let Some(mut links) = self.peers.get_mut(&id) {
            links.retain(|other| !Arc::ptr_eq(other, link));
        }
        self.peers.remove_if(&id, |_, links| links.is_empty());
    }

    /// Whether there is a connection to this peer.
    pub(crate) fn knows(&self, id: NodeId) -> bool {
        self.peers.contains_key(&id)
    }

    /// The best connection to this peer at this address.
    pub(crate) fn best(&self, id: NodeId, address: SocketAddr, now: Instant) -> Option<Arc<Link>> {
        let links = self.peers.get(&id)?;
        best(links.iter().filter(|link| link.leads_to(address)), now).cloned()
    }

    /// All connections to this peer.
    pub(crate) fn all(&self, id: NodeId) -> Vec<Arc<Link>> {
        self.peers.get(&id).map_or_default(|it| it.clone())
    }

    /// The best connection to this peer at any address.
    pub(crate) fn any(&self, id: NodeId, now: Instant) -> Option<Arc<Link>> {
        best(self.peers.get(&id)?.iter(), now).cloned()
    }

    /// A working connection to a member of this cluster, from whatever address.
    pub(crate) fn working(
        &self,
        id: NodeId,
        cluster: ClusterTag,
        now: Instant,
    ) -> Option<Arc<Link>> {
        let links = self.peers.get(&id)?;
        let link = best(links.iter().filter(|link| link.is_in_cluster(cluster)), now)?;
        (!link.liveness().is_stale(now)).then(|| link.clone())
    }

    /// Prevents the connections to a removed process from carrying packets meant for a new process with
    /// the same name. Otherwise the removed process would learn of its successor before it learned of
    /// its own removal, and would reclaim the name.
    pub(crate) fn on_removed(&self, id: NodeId) {
        if let Some(links) = self.peers.get(&id) {
            links.iter().for_each(|link| link.forget_cluster());
        }
    }

    /// Closes all connections to a peer.
    pub(crate) fn close(&self, id: NodeId, why: Close, reason: &str) {
        for link in self
            .peers
            .remove(&id)
            .into_iter()
            .flat_map(|(_, links)| links)
        {
            link.close(why, reason);
        }
    }

    /// Closes all connections.
    pub(crate) fn close_all(&self, why: Close, reason: &str) {
        self.peers
            .iter()
            .flat_map(|links| links.clone())
            .for_each(|link| link.close(why, reason));
    }

    /// Closes redundant connections. The driver calls it every 1 to 2.5 s.
    pub(crate) fn sweep(&self, now: Instant) {
        if !self.has_duplicates.swap(false, Ordering::Relaxed) {
            return;
        }
        for links in &self.peers {
            if links.len() < 2 {
                continue;
            }
            self.has_duplicates.store(true, Ordering::Relaxed);
            for link in links
                .iter()
                .filter(|link| self.is_redundant(link, &links, now))
            {
                link.close(Close::Duplicate, "another connection to this node is kept");
            }
        }
    }

    fn is_redundant(&self, link: &Arc<Link>, links: &[Arc<Link>], now: Instant) -> bool {
        let same_way = |other: &&Arc<Link>| other.leads_to(link.contact().address);
        let Some(best) = best(links.iter().filter(same_way), now) else {
            return false;
        };
        link.is_open()
            && link.liveness().is_initiated_by(self.local)
            && now - link.liveness().opened() > SETTLE_AFTER
            && !Arc::ptr_eq(best, link)
            && best.liveness().outranks(link.liveness(), now)
            && best.liveness().supersedes(link.liveness())
    }

    fn evict(&self) {
        let neighbors = self.neighbors.load();
        let idlest = self
            .peers
            .iter()
            .filter(|links| !neighbors.contains(links.key()))
            .flat_map(|links| links.clone())
            .min_by_key(|link| link.liveness().used());
        if let Some(link) = idlest {
            link.close(Close::Crowded, "too many connections");
            self.remove(&link);
        }
    }
}

fn best<'a>(links: impl Iterator<Item = &'a Arc<Link>>, now: Instant) -> Option<&'a Arc<Link>> {
    let open = links.filter(|link| link.is_open());
    let open = open.inspect(|link| link.refresh_liveness(now));
    open.reduce(|best, link| {
        if link.liveness().outranks(best.liveness(), now) {
            link
        } else {
            best
        }
    })
}
