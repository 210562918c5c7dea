//! A cache that keeps two copies of each entry, on the members that own its key.
//!
//! Four rules keep every entry and answer every call while members come and go:
//!
//! 1. Only members with the tag `role=cache` own keys, and a member holds it only while it serves.
//! 2. Whenever the owners change, or a copy arrives at a former owner, a member copies its entries to the
//!    owners. It drops one that it does not own only after they have all accepted it.
//! 3. A read that finds nothing at the owners asks all members, because the entry may be moving.
//! 4. A member that stops first gives up the tag, waits until all know, and hands its entries over.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use convoke::{Call, CallError, HeldTags, Node, NodeName, Uncertainty};
use futures_util::future::{join_all, try_join_all};
use futures_util::{StreamExt as _, stream};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

pub(crate) type Error = Box<dyn std::error::Error + Send + Sync>;

const TAG: (&str, &str) = ("role", "cache");
const COPIES: usize = 2;
/// Entries that are handed over at a time.
const CONCURRENT_MAX: usize = 32;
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
    shard: Arc<Mutex<Shard>>,
    /// Notified when an entry arrives that this member does not own.
    misplaced: Arc<Notify>,
}

/// Each entry, with the number of times that its key has arrived.
type Shard = BTreeMap<String, (Entry, u64)>;

impl Cache {
    /// Serves the cache once this node has reached its cluster. Run [`Cache::rebalance`] beside it, and
    /// pass the guard to [`Cache::stop`].
    pub(crate) async fn serve(node: Node) -> Result<(Self, HeldTags), Error> {
        let (shard, misplaced) = Default::default();
        let cache = Self {
            node,
            shard,
            misplaced,
        };
        let [getter, putter, copier] = [(); 3].map(|()| cache.clone());
        let node = &cache.node;
        node.handle_calls("get", move |call| getter.clone().serve_get(call))?;
        node.handle_calls("put", move |call| putter.clone().serve_put(call))?;
        node.handle_calls("copy", move |call| {
            std::future::ready(copier.serve_copy(&call))
        })?;
        // The tag comes last, because calls follow it at once.
        if !node.ready().await {
            return Err("the node has stopped".into());
        }
        let held = node.hold_tags([TAG]).await?;
        Ok((cache, held))
    }

    /// While an owner has crashed and is not yet declared failed, this fails. It is safe to retry.
    pub(crate) async fn put(&self, key: &str, entry: &Entry) -> Result<(), Error> {
        self.call_owners("put", key, &encode(key, entry))
            .await
            .map(drop)
    }

    /// Asks all owners, because a new one may not have the entry yet. A miss costs a call to every member.
    pub(crate) async fn get(&self, key: &str) -> Result<Option<Entry>, Error> {
        let ask_owners = async || Ok::<_, Error>(newest(self.call_owners("get", key, key).await?));
        if let Some(entry) = ask_owners().await? {
            return Ok(Some(entry));
        }
        match self.ask_everyone(key).await? {
            // A former owner may have handed it over meanwhile.
            None => ask_owners().await,
            found => Ok(found),
        }
    }

    async fn ask_everyone(&self, key: &str) -> Result<Option<Entry>, Error> {
        let view = self.node.view();
        let running = view.members().filter(|it| it.state.is_running());
        let asked = running.map(|it| self.call(std::slice::from_ref(&it.name), "get", key));
        let mut replies = Vec::new();
        for reply in join_all(asked).await {
            match reply {
                Ok(reply) => replies.extend(reply),
                // It serves no cache, or has handed its entries over.
                Err(
                    CallError::NoHandler(_) | CallError::Draining(_) | CallError::NotRunning(_),
                ) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(newest(replies))
    }

    /// Follows the owners until the node stops.
    pub(crate) async fn rebalance(self) {
        let mut changes = self.node.watch_owners(&tags());
        loop {
            tokio::select! {
                view = changes.next() => if view.is_none() { return },
                () = self.misplaced.notified() => sleep(RETRY_DELAY).await,
            }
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
        let keys = Vec::from_iter(self.shard().keys().cloned());
        let hand_over = |key: String| async move {
            // The last member has nobody to hand over to.
            while self.owners(&key) != Ok(Vec::new()) && self.pass_on(&key).await.is_err() {
                sleep(RETRY_DELAY).await;
            }
        };
        stream::iter(keys)
            .for_each_concurrent(CONCURRENT_MAX, hand_over)
            .await;
    }

    /// Copies an entry to its owners, and drops it if this node is none of them.
    async fn pass_on(&self, key: &str) -> Result<(), Error> {
        let Some(sent) = self.shard().get(key).cloned() else {
            return Ok(());
        };
        let owners = self.owners(key)?;
        self.call(&owners, "copy", &encode(key, &sent.0)).await?;
        if owners.is_empty() || owners.contains(self.node.name()) {
            return Ok(());
        }
        // Meanwhile the owners may have changed again, or a member may have left its copy to this one.
        let mut shard = self.shard();
        if self.owners(key)? != owners || shard.get(key).is_some_and(|it| *it != sent) {
            return Err("the entry has changed".into());
        }
        shard.remove(key);
        Ok(())
    }

    /// A former owner passes the copy on. The sender keeps its own, or two members whose views differ
    /// could each leave the entry to the other.
    fn serve_copy(&self, call: &Call) -> Result<&'static str, Error> {
        let key = self.store(call)?;
        if self
            .owners(&key)
            .is_ok_and(|it| it.contains(self.node.name()))
        {
            return Ok("");
        }
        self.misplaced.notify_one();
        Err("this member is no owner".into())
    }

    async fn serve_get(self, call: Call) -> Result<String, Error> {
        let key = call.payload.as_str().ok_or("expected a key")?;
        Ok(self
            .shard()
            .get(key)
            .map(|it| encode(key, &it.0))
            .unwrap_or_default())
    }

    /// A caller whose view is behind may choose a former owner, which passes the entry on. That works
    /// even if the node has begun to stop meanwhile.
    async fn serve_put(self, call: Call) -> Result<&'static str, Error> {
        let key = self.store(&call)?;
        while (self.owners(&key))
            .is_ok_and(|owners| !owners.is_empty() && !owners.contains(self.node.name()))
            && self.pass_on(&key).await.is_err()
        {
            // The call's deadline ends this loop.
            self.misplaced.notify_one();
            sleep(RETRY_DELAY).await;
        }
        Ok("")
    }

    /// Returns the entry's key.
    fn store(&self, call: &Call) -> Result<String, Error> {
        let (key, entry) = (call.payload.as_str().and_then(decode)).ok_or("expected an entry")?;
        let mut shard = self.shard();
        let (held, arrivals) = shard.entry(key.clone()).or_insert((entry.clone(), 0));
        (*held, *arrivals) = (entry.max(held.clone()), *arrivals + 1);
        Ok(key)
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

    fn shard(&self) -> MutexGuard<'_, Shard> {
        self.shard.lock().expect("no thread panics with the lock")
    }
}

fn tags() -> BTreeMap<String, String> {
    [(TAG.0.into(), TAG.1.into())].into()
}

fn newest(replies: Vec<String>) -> Option<Entry> {
    replies
        .into_iter()
        .filter_map(|it| Some(decode(&it)?.1))
        .max()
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
