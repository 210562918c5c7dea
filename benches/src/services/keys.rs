//! Measures how fast a key spreads among Convoke nodes in one process, from the write to each
//! node's watch.

use std::time::{Duration, Instant};

use convoke::discovery::{Seed, Static};
use convoke::{Node, Options, Secret};

use super::Scale;
use super::arrivals::Arrivals;

pub(super) async fn measure(scale: &Scale) -> anyhow::Result<Vec<Duration>> {
    let (secret, arrivals) = (Secret::generate(), Arrivals::new(scale.key_nodes));
    let any_port = Some(([127, 0, 0, 1], 0).into());
    let mut nodes: Vec<Node> = Vec::new();
    for n in 0..scale.key_nodes {
        let name = format!("n{n}@127.0.0.1").parse()?;
        let options = Options {
            listen: any_port,
            rpc_listen: any_port,
            discovery: true,
            ..Options::new(name, secret.clone())
        };
        let node = Node::start(options).await?;
        let seed = nodes
            .first()
            .map(|seed| Seed::Address(seed.gossip_address()));
        node.discover(Static::new(seed.into_iter().collect()));
        let mut watch = node.kv().watch("").await?;
        let observer = arrivals.observer(n);
        tokio::spawn(async move {
            while let Some(Ok(change)) = watch.next().await {
                observer.saw(&change.key().name);
            }
        });
        nodes.push(node);
    }
    for node in &nodes {
        node.wait_for(|view| view.size() == scale.key_nodes).await;
    }
    let send = async |node: usize, key: &str| {
        let sent = Instant::now();
        nodes[node].kv().put(key, "value").await?;
        Ok(Some(sent))
    };
    arrivals.rounds(scale, send).await
}
