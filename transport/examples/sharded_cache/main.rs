//! A sharded cache on four nodes, of which one stops and one crashes:
//! `cargo run -p convoke --example sharded_cache`. The cache itself is in `cache.rs`.
#![allow(clippy::print_stdout)]

mod cache;
#[path = "../graceful/mod.rs"]
mod graceful;

use std::time::Duration;

use convoke::discovery::{Seed, Static};
use convoke::{Bootstrap, EngineConfig, HeldTags, Node, Options, Secret};
use tokio::time::sleep;

use crate::cache::{Cache, Entry, Error};

const NODES: u32 = 4;
const KEYS: usize = 100;

async fn start(number: u32, secret: &Secret, seeds: Vec<Seed>) -> Result<Node, Error> {
    let any_port = Some("127.0.0.1:0".parse()?);
    let options = Options {
        listen: any_port,
        rpc_listen: any_port,
        engine: EngineConfig::local(),
        ..Options::new(format!("cache{number}@127.0.0.1").parse()?, secret.clone())
    };
    let strategy = Static::new(seeds);
    Ok(Node::start_discovering(options, Bootstrap::Expect(NODES), |_| strategy).await?)
}

async fn serve(node: &Node) -> Result<(Cache, HeldTags), Error> {
    let (cache, held) = Cache::serve(node.clone()).await?;
    tokio::spawn(cache.clone().rebalance());
    Ok((cache, held))
}

/// Repeats a request that fails, as it does just after a crash.
async fn retry<T>(request: impl AsyncFn() -> Result<T, Error>) -> T {
    loop {
        match request().await {
            Ok(result) => return result,
            Err(_) => sleep(Duration::from_millis(100)).await,
        }
    }
}

async fn report(client: &Cache) {
    let mut found = 0;
    for key in 0..KEYS {
        let entry = retry(async || client.get(&key.to_string()).await).await;
        found += usize::from(entry.is_some_and(|it| it.value == format!("value {key}")));
    }
    println!("The others serve {found} of {KEYS} keys");
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    graceful::run(stop_and_crash).await
}

async fn stop_and_crash(nodes: &mut Vec<Node>) -> Result<(), Error> {
    let secret = Secret::generate();
    nodes.push(start(1, &secret, Vec::new()).await?);
    let seeds = vec![Seed::Address(nodes[0].gossip_address())];
    for number in 2..=NODES {
        nodes.push(start(number, &secret, seeds.clone()).await?);
    }
    let (client, held) = serve(&nodes[0]).await?;
    let (stays, stops) = (serve(&nodes[1]).await?, serve(&nodes[2]).await?);
    let (crashes, _held) = serve(&nodes[3]).await?;
    for node in &*nodes {
        node.confirm_tags(Duration::from_secs(15)).await?;
    }
    for key in 0..KEYS {
        let (version, value) = (1, format!("value {key}"));
        let entry = Entry { version, value };
        retry(async || client.put(&key.to_string(), &entry).await).await;
    }

    println!("{} stops with {} keys", stops.0.node.name(), stops.0.len());
    stops.0.stop(stops.1).await?;
    report(&client).await;

    // Without the handover above, this would lose the keys that the two nodes shared.
    println!(
        "{} crashes with {} keys",
        crashes.node.name(),
        crashes.len()
    );
    crashes.node.abort();
    report(&client).await;

    stays.0.stop(stays.1).await?;
    client.stop(held).await
}
