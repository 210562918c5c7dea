//! Finds the nodes of one network segment by UDP multicast, without a server.
//!
//! A node sends a query to the multicast group, and listeners reply by unicast with their name and
//! gossip address.
//!
//! ```text
//!   node ── Query {nonce, share} ──▶ group        all listeners, on the configured ports
//!   node ◀── Reply {nonce, address} ── listeners  one in 4^share, to the query's source port
//!   node ── Query {nonce, share - 1} ──▶ …        while there are too few replies
//! ```
//!
//! Any host on the segment can send to the group, so every message is authenticated with a key that
//! is bound to the cluster name (see [`BeaconKey`]). Other messages are ignored. A replay has no
//! effect: a query never yields a seed and is answered only once, and a reply counts only during
//! the pass that sent its nonce. An eavesdropper learns node names and addresses.
//!
//! The number of listeners is unknown, and a thousand replies at once would flood the sender. Each
//! listener therefore replies with probability 1 / 4^`share`. The first query has a `share` of 4 (one
//! listener in 256), and each further query lowers it by one, until there are enough replies. The next
//! pass starts with the last value of `share`, or one higher if there were plenty of replies. Reads and
//! replies are also rate-limited.

mod beacon;
mod budget;
#[cfg(test)]
mod compatibility;
mod error;
mod iface;
mod lost_replies;
mod options;
mod query;
mod rejections;
mod responder;
mod route;
mod socket;

use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::ArcSwap;

use crate::Seed;
use crate::me::Me;
use crate::strategy::{BoxFuture, DiscoverError, Strategy};
use beacon::Sealer;
pub use beacon::{BeaconKey, fuzz_beacon};
pub use error::McastError;
pub use iface::{Iface, IfaceError};
use lost_replies::LostReplies;
pub use options::{McastOptions, McastOptionsError, PORTS_MAX};
use rejections::Rejections;
use responder::Responder;
use route::Routes;

/// A strategy that finds nodes by UDP multicast, and replies to their queries.
///
/// A node sends a query to the group, and listeners reply by unicast with their name and gossip
/// address. To avoid a flood of replies, only one listener in 256 answers the first query. Further
/// queries raise that fraction until enough have replied.
///
/// Messages are authenticated with a [`BeaconKey`] and bound to the cluster name. They are not
/// encrypted, so anyone on the network can read node names and addresses. The strategy's errors are
/// [`McastError`]s.
#[doc(alias = "multicast")]
#[derive(Debug)]
pub struct Mcast {
    options: McastOptions,
    me: ArcSwap<Me>,
    sealer: Arc<Sealer>,
    rejections: Arc<Rejections>,
    lost_replies: Arc<LostReplies>,
    has_peers: HasPeers,
    /// The first query of the next pass is answered by one listener in 4^`share`.
    share: AtomicU8,
    /// One listener per interface. Never held across a wait.
    responders: Mutex<Vec<Responder>>,
}

struct HasPeers(Box<dyn Fn() -> bool + Send + Sync>);

impl fmt::Debug for HasPeers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HasPeers")
    }
}

impl Mcast {
    /// Creates the strategy for the local node `me`. It opens no socket until the first pass.
    ///
    /// All nodes of the cluster need the same `key`. If it can change, as it does when the cluster
    /// secret is rotated, use [`Mcast::with_keys`].
    pub fn new(me: Me, options: McastOptions, key: &BeaconKey) -> Self {
        Self::with_sealer(Sealer::new(key, &me.cluster), me, options)
    }

    /// Like [`Mcast::new`], with keys that may change. `keys` is called for every message: the first
    /// key signs, and a message signed with any of them is accepted.
    pub fn with_keys(
        me: Me,
        options: McastOptions,
        keys: impl Fn() -> Vec<BeaconKey> + Send + Sync + 'static,
    ) -> Self {
        Self::with_sealer(Sealer::with_keys(Box::new(keys), &me.cluster), me, options)
    }

    fn with_sealer(sealer: Sealer, me: Me, options: McastOptions) -> Self {
        Self {
            sealer: Arc::new(sealer),
            rejections: Arc::default(),
            lost_replies: Arc::default(),
            has_peers: HasPeers(Box::new(|| false)),
            share: AtomicU8::new(query::SHARE_FIRST),
            responders: Mutex::default(),
            options,
            me: ArcSwap::from_pointee(me),
        }
    }

    /// Reports no lost replies while `has_peers` is true, because the node then needs none.
    #[doc(hidden)]
    #[must_use]
    pub fn quiet_while(mut self, has_peers: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        self.has_peers = HasPeers(Box::new(has_peers));
        self
    }

    fn is_alone(&self) -> bool {
        !(self.has_peers.0)()
    }

    /// The number of messages that were ignored because they came from another cluster or program,
    /// or were signed with a different key.
    pub fn strangers(&self) -> u64 {
        self.rejections.count()
    }

    fn routes(&self) -> Routes {
        Routes::select(&self.options, self.me.load().address.ip())
    }

    async fn ask(&self) -> Result<Vec<Seed>, McastError> {
        let Routes { primary, fallback } = self.routes();
        let found = self.ask_on(&primary).await;
        let found = match fallback {
            Some(fallback) if found.as_ref().map_or(true, Vec::is_empty) => {
                self.ask_on(&fallback).await.or(found)
            }
            _ => found,
        }?;
        if found.is_empty() && self.is_alone() {
            self.lost_replies.on_pass_without_reply();
        } else {
            self.lost_replies.clear();
        }
        Ok(found)
    }

    async fn ask_on(&self, options: &McastOptions) -> Result<Vec<Seed>, McastError> {
        let (begin, me) = (self.share.load(Relaxed), self.me.load_full());
        let pass = query::Pass::open(options, &me, &self.sealer, &self.rejections)?;
        let (found, next) = pass.ask(begin).await?;
        self.share.store(next, Relaxed);
        Ok(found.into_iter().map(Seed::Address).collect())
    }

    /// Keeps a listener in the group on each interface. Succeeds if at least one listener works.
    fn listen(&self) -> Result<(), McastError> {
        let (Routes { primary, fallback }, me) = (self.routes(), self.me.load());
        let mut previous = std::mem::take(&mut *self.held());
        let mut listen_on = |options: McastOptions| {
            let listener = match previous.iter().position(|open| open.serves(&options, &me)) {
                Some(index) => previous.swap_remove(index),
                None => Responder::open(
                    &options,
                    &me,
                    self.sealer.clone(),
                    self.rejections.clone(),
                    self.lost_replies.clone(),
                )?,
            };
            self.held().push(listener);
            Ok(())
        };
        let listening = listen_on(primary);
        match fallback {
            Some(fallback) => listen_on(fallback).or(listening),
            None => listening,
        }
    }

    fn held(&self) -> std::sync::MutexGuard<'_, Vec<Responder>> {
        // Each update is a single call, so the list is consistent even after a panic.
        self.responders
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl Strategy for Mcast {
    fn name(&self) -> &'static str {
        "mcast"
    }

    fn source(&self) -> String {
        let McastOptions {
            group,
            ports,
            iface,
            ..
        } = self.routes().primary;
        let ports: Vec<String> = ports.iter().map(ToString::to_string).collect();
        format!(
            "the multicast group {group}, ports {}, on the interface {iface}",
            ports.join(" and ")
        )
    }

    fn remark(&self) -> Option<String> {
        if let Some(remark) = self.lost_replies.remark().filter(|_| self.is_alone()) {
            return Some(remark.to_owned());
        }
        let count = self.strangers();
        (count > 0).then(|| {
            format!("ignored {count} messages from other clusters or programs, or signed with a different secret")
        })
    }

    fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
        Box::pin(async { self.ask().await.map_err(DiscoverError::source) })
    }

    fn set_local_address(&self, address: SocketAddr) {
        let me = Me {
            address,
            ..Me::clone(&self.me.load())
        };
        self.me.store(Arc::new(me));
    }

    fn register(&self) -> BoxFuture<'_, Result<(), DiscoverError>> {
        Box::pin(async { self.listen().map_err(DiscoverError::source) })
    }

    fn withdraw(&self) -> BoxFuture<'_, Result<(), DiscoverError>> {
        Box::pin(async {
            let listeners = std::mem::take(&mut *self.held());
            for open in listeners {
                open.close().await;
            }
            self.lost_replies.clear();
            Ok(())
        })
    }

    fn may_rest(&self) -> bool {
        true
    }
}
