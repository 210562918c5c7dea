//! A cache that keeps two copies of each entry, on the members that own its key.
//!
//! Three rules keep every entry and answer every call while members come and go:
//!
//! 1. Only members with the tag `role=cache` own keys, and a member holds it only while it serves.
//! 2. Whenever the owners change, each member copies its entries to them, and drops those that it no
//!    longer owns.
//! 3. A member that stops first gives up the tag, waits until all know, and hands its entries over.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use convoke::{Call, CallError, HeldTags, Node, NodeName, Uncertainty};
use futures_util::future::try_join_all;
use tokio::time::{sleep, timeout};

pub(crate) type Error = Box<dyn std::error::Error + Send + Sync>;

const TAG: (&str, &str) = ("role", "cache");
const COPIES: usize = 2;
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The limit of each step of a stop. It outlasts the detection of a member that has just crashed.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// Of two entries for a key, that with the higher version wins. So copies may be repeated or late.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    pub(crate) version: u64,
    pub(crate) value: String,
}

/// One member's part of the cache. Any member reads and writes any key.
#[derive(Clone)]
pub(crate) struct Cache {
    pub(crate) node: Node,
    shard: Arc<Mutex<BTreeMap<String, Entry>>>,
}

impl Cache {
    /// Serves the cache once this node has reached its cluster. Run [`Cache::rebalance`] beside it, and
    /// pass the guard to [`Cache::stop`].
    pub(crate) async fn serve(node: Node) -> Result<(Self, HeldTags), Error> {
        let shard = Arc::default();
        let cache = Self { node, shard };
        let [getter, putter, copier] = [(); 3].map(|()| cache.clone());
        let node = &cache.node;
        node.handle_calls("get", move |call| getter.clone().serve_get(call))?;
        node.handle_calls("put", move |call| putter.clone().serve_put(call))?;
        node.handle_calls("copy", move |call| {
            std::future::ready(copier.store(&call).map(|_| ""))
        })?;
        // The tag comes last, because calls follow it at once.
        node.ready().await;
        let held = node.hold_tags([TAG]).await?;
        Ok((cache, held))
    }

    /// While an owner has crashed and is not yet declared failed, this fails. It is safe to retry.
    pub(crate) async fn put(&self, key: &str, entry: &Entry) -> Result<(), Error> {
        self.call_owners("put", key, &encode(key, entry))
            .await
            .map(drop)
    }

    /// Asks all owners, because a new one may not have the entry yet.
    pub(crate) async fn get(&self, key: &str) -> Result<Option<Entry>, Error> {
        let replies = self.call_owners("get", key, key).await?;
        Ok(replies.iter().filter_map(|it| Some(decode(it)?.1)).max())
    }

    /// Follows the owners until the node stops.
    pub(crate) async fn rebalance(self) {
        let mut changes = self.node.watch_owners(&tags());
        while changes.next().await.is_some() {
            // Each attempt uses the owners of its time, so it ends once a crashed one is declared failed.
            tokio::select! {
                () = self.hand_over() => {}
                () = self.node.closed() => return,
            }
        }
    }

    /// Stops the node. After an error it has stopped too, but entries may have lost a copy.
    pub(crate) async fn stop(&self, held: HeldTags) -> Result<(), Error> {
        drop(held);
        let known = self.node.confirm_tags(STOP_TIMEOUT).await;
        let moved = timeout(STOP_TIMEOUT, self.hand_over()).await;
        self.node.shutdown().await;
        known?;
        Ok(moved?)
    }

    pub(crate) fn len(&self) -> usize {
        self.shard().len()
    }

    /// Copies every entry to its owners, and retries until that has succeeded.
    async fn hand_over(&self) {
        let entries = self.shard().clone();
        for (key, entry) in entries {
            // The last member has nobody to hand over to.
            while self.owners(&key) != Ok(Vec::new()) && self.pass_on(&key, &entry).await.is_err() {
                sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Copies an entry to its owners, and drops it if this node is none of them.
    async fn pass_on(&self, key: &str, entry: &Entry) -> Result<(), Error> {
        let owners = self.owners(key)?;
        self.call(&owners, "copy", &encode(key, entry)).await?;
        let mut shard = self.shard();
        // Meanwhile the owners may have changed again, or a newer entry may have arrived.
        let is_current = self.owners(key).as_ref() == Ok(&owners) && shard.get(key) == Some(entry);
        if is_current && !owners.is_empty() && !owners.contains(self.node.name()) {
            shard.remove(key);
        }
        Ok(())
    }

    async fn serve_get(self, call: Call) -> Result<String, Error> {
        let key = call.payload.as_str().ok_or("expected a key")?;
        Ok(self
            .shard()
            .get(key)
            .map(|it| encode(key, it))
            .unwrap_or_default())
    }

    /// A caller whose view is behind may choose a former owner, which passes the entry on. That works
    /// even if the node has begun to stop meanwhile.
    async fn serve_put(self, call: Call) -> Result<&'static str, Error> {
        let (key, entry) = self.store(&call)?;
        if (self.owners(&key)).is_ok_and(|owners| !owners.contains(self.node.name())) {
            self.pass_on(&key, &entry).await?;
        }
        Ok("")
    }

    fn store(&self, call: &Call) -> Result<(String, Entry), Error> {
        let (key, entry) = (call.payload.as_str().and_then(decode)).ok_or("expected an entry")?;
        let mut shard = self.shard();
        if shard.get(&key) < Some(&entry) {
            shard.insert(key.clone(), entry.clone());
        }
        Ok((key, entry))
    }

    async fn call_owners(
        &self,
        handler: &str,
        key: &str,
        text: &str,
    ) -> Result<Vec<String>, Error> {
        match self.owners(key)? {
            owners if owners.is_empty() => Err("no member serves the cache".into()),
            owners => Ok(self.call(&owners, handler, text).await?),
        }
    }

    async fn call(
        &self,
        to: &[NodeName],
        handler: &str,
        text: &str,
    ) -> Result<Vec<String>, CallError> {
        let call = |member| {
            self.node
                .call(member, handler, text.to_owned(), CALL_TIMEOUT)
        };
        let replies = try_join_all(to.iter().map(call)).await?;
        Ok(replies
            .iter()
            .filter_map(|it| it.as_str().map(String::from))
            .collect())
    }

    /// Fails while this node is out of contact, when it would take itself for the owner of every key.
    fn owners(&self, key: &str) -> Result<Vec<NodeName>, Uncertainty> {
        let view = self.node.view();
        let owners = view.try_owners(key, COPIES, &tags())?;
        Ok(owners.iter().map(|it| it.name.clone()).collect())
    }

    fn shard(&self) -> MutexGuard<'_, BTreeMap<String, Entry>> {
        self.shard.lock().expect("no thread panics with the lock")
    }
}

fn tags() -> BTreeMap<String, String> {
    [(TAG.0.into(), TAG.1.into())].into()
}

/// A key must not contain a line feed.
fn encode(key: &str, Entry { version, value }: &Entry) -> String {
    format!("{key}\n{version}\n{value}")
}

fn decode(text: &str) -> Option<(String, Entry)> {
    let mut fields = text.splitn(3, '\n');
    let (key, version) = (fields.next()?.into(), fields.next()?.parse().ok()?);
    let value = fields.next()?.into();
    Some((key, Entry { version, value }))
}
