//! The registered nodes: listed once, then kept current by a watch.
//!
//! The cached list is used only while a watch is open. A watch that has reported a change is parked,
//! because a new one may need a new login. If a watch breaks, the list is discarded, because etcd may
//! come back with a different history.

use std::collections::BTreeMap;
use std::mem::DropGuard;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::FutureExt;
use tokio::sync::Notify;
use tokio::time::sleep;
use tracing::debug;

use super::client::{Client, Refusal, Stream};
use super::entry;
use super::error::EtcdError;
use super::keys::Keys;
use super::proto::{Event, KeyValue, RangeRequest, WatchCreateRequest, WatchRequest};
use crate::{Seed, backoff};

/// A list fails if it has read this many registrations and more pages remain.
const NODES_MAX: usize = 65_536;
/// Keys per range request.
const PAGE: i64 = 256;
/// Keys per request once this many have been read, so that a long list from a distant server ends
/// within the time limit of a pass.
const LONG_PAGE: usize = 4096;

pub(super) struct Listing {
    client: Arc<Client>,
    keys: Keys,
    own_key: Vec<u8>,
    cache: Mutex<Cache>,
    /// Restarts the watch from a new list.
    listed: Notify,
}

/// The registrations at one revision.
pub(super) struct Snapshot {
    pub(super) seeds: Vec<Seed>,
    pub(super) has_own_key: bool,
    pub(super) revision: i64,
}

#[derive(Default)]
struct Cache {
    nodes: Option<Nodes>,
    /// The last revision seen; 0 before the first list.
    revision: i64,
    /// Incremented for each new list. A watch may update only the list that it started from.
    generation: u64,
    watched: bool,
    /// The open watch, between two calls of `changed`.
    parked: Option<Stream<WatchRequest>>,
    /// The caller has discarded the list, and nothing is watched until the next one.
    is_closed: bool,
}

type Nodes = BTreeMap<Vec<u8>, Seed>;

impl Listing {
    pub(super) fn new(client: Arc<Client>, keys: Keys, own_key: Vec<u8>) -> Self {
        Self {
            client,
            keys,
            own_key,
            cache: Mutex::default(),
            listed: Notify::new(),
        }
    }

    pub(super) fn key_prefix(&self) -> &str {
        self.keys.key_prefix()
    }

    /// Discards the list, and ends its watch.
    pub(super) fn close(&self) {
        let mut cache = self.cache();
        (cache.nodes, cache.parked, cache.is_closed) = (None, None, true);
        cache.generation += 1;
        self.listed.notify_waiters();
    }

    fn invalidate(&self) {
        self.cache().nodes = None;
    }

    pub(super) async fn read(&self) -> Result<Snapshot, EtcdError> {
        if let Some(cached) = self.cached() {
            return Ok(cached);
        }
        let (nodes, revision) = self.list().await?;
        let snapshot = self.snapshot(&nodes, revision);
        let mut cache = self.cache();
        *cache = Cache {
            nodes: Some(nodes),
            revision,
            generation: cache.generation + 1,
            ..Cache::default()
        };
        self.listed.notify_waiters();
        Ok(snapshot)
    }

    /// Returns when a registration has changed, or may have. Cancel safe.
    pub(super) async fn changed(&self) {
        loop {
            let listed = self.listed.notified();
            if self.cache().is_closed {
                listed.await;
                continue;
            }
            tokio::select! {
                biased;
                () = listed => {}
                () = self.watch_with_retries() => return,
            }
        }
    }

    fn cached(&self) -> Option<Snapshot> {
        let mut cache = self.cache();
        self.catch_up(&mut cache);
        let current = cache.parked.is_some() || cache.watched;
        let nodes = cache.nodes.as_ref().filter(|_| current)?;
        Some(self.snapshot(nodes, cache.revision))
    }

    /// Applies all that the parked watch has received, so that a burst of changes takes one pass.
    fn catch_up(&self, cache: &mut Cache) {
        let Some(mut stream) = cache.parked.take() else {
            return;
        };
        while let Some(received) = self.client.receive(&mut stream).now_or_never() {
            match received {
                Some(response) if !response.canceled && response.compact_revision == 0 => {
                    self.apply(cache, &response.events);
                }
                _ => {
                    cache.nodes = None;
                    return;
                }
            }
        }
        cache.parked = Some(stream);
    }

    fn snapshot(&self, nodes: &Nodes, revision: i64) -> Snapshot {
        Snapshot {
            seeds: nodes.values().cloned().collect(),
            has_own_key: nodes.contains_key(&self.own_key),
            revision,
        }
    }

    /// Reads all pages at the revision of the first page.
    async fn list(&self) -> Result<(Nodes, i64), EtcdError> {
        let crowded = || EtcdError::Crowded {
            key_prefix: self.key_prefix().to_owned(),
            most: NODES_MAX,
        };
        let mut nodes = Nodes::new();
        let mut request = RangeRequest {
            key: self.keys.first(),
            range_end: self.keys.end(),
            limit: PAGE,
            revision: 0,
        };
        loop {
            let page = match self.client.call(request.clone()).await {
                Ok(page) => page,
                Err(Refusal::TooLarge) => return Err(crowded()),
                Err(refusal) => return Err(refusal.into()),
            };
            // A header carries the store's newest revision, not the requested one.
            if request.revision == 0 {
                request.revision = page.header.unwrap_or_default().revision;
            }
            nodes.extend(
                page.kvs
                    .iter()
                    .filter_map(|kv| Some((kv.key.clone(), self.seed(kv)?))),
            );
            if nodes.len() >= LONG_PAGE {
                request.limit = LONG_PAGE as i64;
            }
            match page.kvs.last().filter(|_| page.more) {
                _ if nodes.len() > NODES_MAX => return Err(crowded()),
                None => return Ok((nodes, request.revision)),
                Some(last) => request.key = [&last.key[..], &[0]].concat(),
            }
        }
    }

    fn seed(&self, kv: &KeyValue) -> Option<Seed> {
        let seed = self
            .keys
            .node(&kv.key)
            .and_then(|name| entry::read(name, &kv.value));
        if seed.is_none() {
            debug!(key = ?String::from_utf8_lossy(&kv.key), "ignoring an etcd key that is not a node registration");
        }
        seed
    }

    async fn watch_with_retries(&self) {
        let mut rng = fastrand::Rng::with_seed(backoff::jitter_seed());
        let mut failures = 0;
        while !self.watch(&mut failures).await {
            self.invalidate();
            failures += 1;
            sleep(backoff::after_failure(failures, &mut rng)).await;
        }
    }

    /// Returns true on a change, and false if the watch fails.
    async fn watch(&self, failures: &mut u32) -> bool {
        // The watch may also be canceled.
        let _guard = DropGuard::new(self, |listing| listing.cache().watched = false);
        let (request, generation) = self.watch_request();
        let parked = {
            let mut cache = self.cache();
            cache.watched = cache.parked.is_some();
            cache.parked.take()
        };
        let (mut stream, mut received) = match parked {
            Some(mut stream) => {
                let received = self.client.receive(&mut stream).await;
                (stream, received)
            }
            None => match self.client.open_stream(request).await {
                Ok((stream, first)) => (stream, Some(first)),
                Err(_) => return false,
            },
        };
        while let Some(response) = received {
            if response.compact_revision > 0 {
                self.invalidate();
                return true;
            }
            if response.canceled {
                debug!(reason = response.cancel_reason, "etcd canceled the watch");
                self.invalidate();
                // For a watch, etcd may report an expired token as a lack of permission.
                self.client.verify_token().await;
                break;
            }
            *failures = 0;
            {
                let mut cache = self.cache();
                let is_current = cache.generation == generation;
                cache.watched |= is_current;
                if is_current && self.apply(&mut cache, &response.events) {
                    cache.parked = Some(stream);
                    return true;
                }
            }
            received = self.client.receive(&mut stream).await;
        }
        false
    }

    fn watch_request(&self) -> (WatchRequest, u64) {
        let cache = self.cache();
        let create = Some(WatchCreateRequest {
            key: self.keys.first(),
            range_end: self.keys.end(),
            start_revision: match cache.revision {
                0 => 0,
                seen => seen + 1,
            },
        });
        (WatchRequest { create }, cache.generation)
    }

    /// Applies watch events to the cache. Returns whether any event was something other than a
    /// write of the local node's own key.
    fn apply(&self, cache: &mut Cache, events: &[Event]) -> bool {
        let mut changed = false;
        for event in events {
            let Some(kv) = &event.kv else { continue };
            let is_put = event.kind == 0;
            changed |= !is_put || kv.key != self.own_key;
            cache.revision = kv.mod_revision;
            if let Some(nodes) = &mut cache.nodes {
                match is_put.then(|| self.seed(kv)).flatten() {
                    Some(seed) => nodes.insert(kv.key.clone(), seed),
                    None => nodes.remove(&kv.key),
                };
            }
        }
        cache.nodes.take_if(|nodes| nodes.len() > NODES_MAX);
        changed
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
