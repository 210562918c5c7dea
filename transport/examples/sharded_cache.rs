//! A sharded cache that keeps two copies of each entry, and rebalances when a node dies:
//! `cargo run -p convoke --example sharded_cache`.
#![allow(clippy::print_stdout)]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use convoke::discovery::{Seed, Static};
use convoke::{Bootstrap, Call, CallError, EngineConfig, Node, Options, Secret};

type Error = Box<dyn std::error::Error + Send + Sync>;

const NODES: u32 = 4;
const COPIES: usize = 2;
const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone)]
struct Cache {
    node: Node,
    shard: Arc<Mutex<BTreeMap<String, String>>>,
}

impl Cache {
    async fn start(name: &str, secret: &Secret, seeds: Vec<Seed>) -> Result<Self, Error> {
        let any_port = Some("127.0.0.1:0".parse()?);
        let options = Options {
            listen: any_port,
            rpc_listen: any_port,
            engine: EngineConfig::local(),
            ..Options::new(name.parse()?, secret.clone())
        };
        let strategy = Static::new(seeds);
        let cache = Self {
            node: Node::start_discovering(options, Bootstrap::Expect(NODES), |_| strategy).await?,
            shard: Arc::default(),
        };
        let (writer, reader) = (cache.clone(), cache.clone());
        cache.node.handle_calls("put", move |call| {
            std::future::ready(writer.serve_put(&call))
        })?;
        cache.node.handle_calls("get", move |call| {
            std::future::ready(reader.serve_get(&call))
        })?;
        tokio::spawn(cache.clone().rebalance_on_changes());
        Ok(cache)
    }

    async fn put(&self, key: &str, value: &str) -> Result<(), CallError> {
        for owner in self.node.view().owners(key, COPIES) {
            self.node
                .call(&owner.name, "put", format!("{key}={value}"), TIMEOUT)
                .await?;
        }
        Ok(())
    }

    async fn get(&self, key: &str) -> Option<String> {
        for owner in self.node.view().owners(key, COPIES) {
            if let Ok(value) = self.node.call(&owner.name, "get", key, TIMEOUT).await {
                return value.as_str().map(String::from);
            }
        }
        None
    }

    fn serve_put(&self, call: &Call) -> Result<&'static str, &'static str> {
        let entry = call.payload.as_str().and_then(|text| text.split_once('='));
        let (key, value) = entry.ok_or("expected key=value")?;
        self.shard().insert(key.into(), value.into());
        Ok("")
    }

    fn serve_get(&self, call: &Call) -> Result<String, &'static str> {
        let key = call.payload.as_str().ok_or("expected a key")?;
        self.shard().get(key).cloned().ok_or("not cached")
    }

    /// Whenever the running members change, copies this node's entries to their present owners.
    async fn rebalance_on_changes(self) {
        let mut balanced = None;
        while let Some(view) = self
            .node
            .wait_for(|view| Some(view.fingerprint()) != balanced)
            .await
        {
            let entries = self.shard().clone();
            balanced = Some(view.fingerprint());
            for (key, value) in entries {
                if self.put(&key, &value).await.is_err() {
                    balanced = None;
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    break;
                }
                let view = self.node.view();
                if !view
                    .owners(&key, COPIES)
                    .iter()
                    .any(|owner| owner.name == *view.local())
                {
                    self.shard().remove(&key);
                }
            }
        }
    }

    fn shard(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.shard.lock().expect("no thread panics with the lock")
    }
}

/// Waits until the caches are one cluster, and every key is on all of its owners.
async fn settle(caches: &[Cache], keys: &[String]) {
    let is_settled = |cache: &Cache| {
        let view = cache.node.view();
        let owns = |key: &&String| {
            view.owners(key, COPIES)
                .iter()
                .any(|it| it.name == *view.local())
        };
        view.size() == caches.len()
            && keys
                .iter()
                .filter(owns)
                .all(|key| cache.shard().contains_key(key))
    };
    while !caches.iter().all(is_settled) {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let secret = Secret::generate();
    let mut caches = vec![Cache::start("cache1@127.0.0.1", &secret, Vec::new()).await?];
    let seed = Seed::Address(caches[0].node.gossip_address());
    for n in 2..=NODES {
        caches
            .push(Cache::start(&format!("cache{n}@127.0.0.1"), &secret, vec![seed.clone()]).await?);
    }
    settle(&caches, &[]).await;
    let keys: Vec<_> = (0..100).map(|n| format!("key{n}")).collect();
    for key in &keys {
        caches[0].put(key, &key.to_uppercase()).await?;
    }
    // Without rebalancing, the second crash would lose the keys that the two nodes shared.
    while caches.len() > 2 {
        let victim = caches.remove(0);
        println!(
            "{} crashes with {} keys",
            victim.node.name(),
            victim.shard().len()
        );
        victim.node.abort();
        settle(&caches, &keys).await;
        let mut found = 0;
        for key in &keys {
            found += usize::from(caches[0].get(key).await == Some(key.to_uppercase()));
        }
        println!(
            "{} nodes serve {found} of {} keys",
            caches.len(),
            keys.len()
        );
    }
    tokio::join!(caches[0].node.shutdown(), caches[1].node.shutdown());
    Ok(())
}
