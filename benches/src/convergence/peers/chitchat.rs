//! chitchat over its UDP transport, with one exchange per second and its default failure detector.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use chitchat::transport::UdpTransport;
use chitchat::{ChitchatHandle, ChitchatId, spawn_chitchat};

use super::super::subject::Subject;
use super::super::views::Watcher;
use crate::harness::{self, log::Status};

const PORT: u16 = 7946;

#[derive(Debug)]
pub(super) struct Chitchat;

/// chitchat takes its seeds only at startup, so every node except the seed is started by `join`.
#[derive(Clone)]
pub(super) struct Node {
    watcher: Watcher,
    running: Arc<OnceLock<ChitchatHandle>>,
}

impl Subject for Chitchat {
    type Node = Node;

    async fn start(&self, watcher: Watcher) -> anyhow::Result<Node> {
        let node = Node {
            watcher,
            running: Arc::default(),
        };
        if node.watcher.observer() == 0 {
            node.run(Vec::new()).await?;
        }
        Ok(node)
    }

    async fn join(node: Node, seed: Node) -> anyhow::Result<()> {
        let seed = address(seed.watcher.observer());
        node.run(vec![seed.to_string()]).await
    }

    async fn leave(_: Node) -> anyhow::Result<()> {
        anyhow::bail!("chitchat has no graceful leave")
    }

    fn abort(node: &Node) {
        if let Some(running) = node.running.get() {
            running.abort();
        }
    }
}

impl Node {
    async fn run(&self, seed_nodes: Vec<String>) -> anyhow::Result<()> {
        let number = self.watcher.observer();
        let config = crate::chitchat_config::new(number, address(number), seed_nodes);
        let handle = spawn_chitchat(config, Vec::new(), &UdpTransport).await?;
        tokio::spawn(watch(handle.chitchat(), self.watcher.clone()));
        self.running
            .set(handle)
            .map_err(|_| anyhow::anyhow!("the node is already running"))
    }
}

fn address(number: usize) -> SocketAddr {
    (harness::address(number), PORT).into()
}

/// Records each change to the set of live nodes.
async fn watch(chitchat: Arc<tokio::sync::Mutex<chitchat::Chitchat>>, watcher: Watcher) {
    let mut live = chitchat.lock().await.live_nodes_watcher();
    // This task must not keep the node alive.
    drop(chitchat);
    let mut before = BTreeSet::new();
    loop {
        let ids = live.borrow_and_update().keys().filter_map(number).collect();
        for up in BTreeSet::difference(&ids, &before) {
            watcher.saw(*up, Status::Up);
        }
        for down in before.difference(&ids) {
            watcher.saw(*down, Status::Failed);
        }
        before = ids;
        if live.changed().await.is_err() {
            return;
        }
    }
}

fn number(id: &ChitchatId) -> Option<usize> {
    id.node_id.strip_prefix('n')?.parse().ok()
}
