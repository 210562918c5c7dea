//! Embedded nodes, all in this process and each with a data directory.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use convoke::discovery::{Seed, Static};
use convoke::services::{Cursor, Selection};
use convoke::{Bootstrap, Node, Options, QueryOptions, Secret};
use tokio::runtime::Runtime;

use super::{Bench, LIBRARY, PAGE_KEYS, Row, SERVERS, SMALL_VALUE};
use crate::harness::address;

const LEASE: Duration = Duration::from_secs(5);

/// Returns the nodes when the first lists all, and all are ready.
async fn start(size: usize, folder: &Path) -> anyhow::Result<Vec<Node>> {
    let secret = Secret::generate();
    let mut nodes: Vec<Node> = Vec::new();
    for n in 0..size {
        let tags = [("role", "web"), ("http_port", "8080"), ("db_port", "5432")];
        let tags = tags.iter().take(if n < SERVERS { 3 } else { 2 });
        let options = Options {
            data_dir: Some(folder.join(n.to_string())),
            tags: tags
                .map(|&(key, value)| (key.into(), value.into()))
                .collect(),
            discovery: true,
            bootstrap: if n == 0 {
                Bootstrap::Founder
            } else {
                Bootstrap::JoinOnly
            },
            ..Options::new(format!("node@{}", address(n)).parse()?, secret.clone())
        };
        let node = Node::start(options).await?;
        let seed = nodes.first().map(|it| Seed::Address(it.gossip_address()));
        node.discover(Static::new(seed.into_iter().collect()));
        nodes.push(node);
    }
    for node in &nodes {
        ensure!(node.ready().await, "a node has stopped");
    }
    nodes[0].wait_for(|view| view.size() == size).await;
    Ok(nodes)
}

/// Times an asynchronous step.
fn time<T>(
    bench: &Bench<'_>,
    runtime: &Runtime,
    row: Row,
    mut step: impl AsyncFnMut(usize) -> anyhow::Result<T>,
) -> anyhow::Result<()> {
    bench.time(LIBRARY, row, |n| runtime.block_on(step(n)))
}

pub(super) fn keys(bench: &mut Bench<'_>, folder: &Path) -> anyhow::Result<()> {
    let runtime = &Runtime::new()?;
    let nodes = runtime.block_on(start(SERVERS, folder))?;
    bench.calibrate()?;
    let kv = nodes[0].kv();
    let value = bench.input.value();
    time(bench, runtime, Row::Put, async |_| {
        Ok(kv.put("one", value.clone()).await?)
    })?;
    time(bench, runtime, Row::Get, async |_| {
        kv.get("one").await?.context("no key")
    })?;
    let names: Vec<_> = bench.input.key_names().collect();
    time(bench, runtime, Row::Import, async |_| {
        for batch in names.chunks(2000) {
            kv.put_all(batch.iter().map(|key| (key.as_str(), SMALL_VALUE)))
                .await?;
        }
        Ok(())
    })?;
    time(bench, runtime, Row::List, async |_| {
        Ok(kv.list("many/").await?)
    })?;
    time(bench, runtime, Row::Page, async |_| {
        let after = Cursor::Name("many/00049".into());
        Ok(kv
            .page(Selection::default(), after, NonZeroUsize::new(PAGE_KEYS))
            .await?)
    })?;
    let watchers = (0..bench.input.watchers).map(|_| runtime.block_on(kv.watch("watched")));
    let mut watchers = watchers.collect::<Result<Vec<_>, _>>()?;
    time(bench, runtime, Row::Watchers, async |_| {
        kv.put("watched", SMALL_VALUE).await?;
        for watcher in &mut watchers {
            watcher.next().await.context("the watch has ended")??;
        }
        Ok(())
    })?;
    let election = "job".parse()?;
    time(bench, runtime, Row::Lead, async |_| {
        nodes[0].campaign(&election, LEASE).await?.resign().await;
        Ok(())
    })
}

pub(super) fn members(bench: &mut Bench<'_>, folder: &Path) -> anyhow::Result<()> {
    let runtime = &Runtime::new()?;
    let nodes = runtime.block_on(start(bench.input.members, folder))?;
    bench.calibrate()?;
    let node = &nodes[0];
    bench.time(LIBRARY, Row::Members, |_| {
        Ok(node.view().members().collect::<Vec<_>>().len())
    })?;
    bench.time(LIBRARY, Row::Owner, |_| {
        Ok(node.view().owners("key", 1).len())
    })?;
    for (row, service) in [(Row::FewInstances, "db"), (Row::AllInstances, "http")] {
        bench.time(LIBRARY, row, |_| {
            Ok(node.view().instances(Some(service), &BTreeMap::new()).len())
        })?;
    }
    time(bench, runtime, Row::Event, async |_| {
        Ok(node.send_event("plain", "").await?)
    })?;
    time(bench, runtime, Row::Query, async |_| {
        let mut updates = node.query("ping", "", QueryOptions::default()).await?;
        while updates.next().await.is_some() {}
        Ok(())
    })?;
    bench.time(LIBRARY, Row::Tags, |n| {
        runtime.block_on(node.update_tags([("n", Some(n.to_string()))]))?;
        bench.settle();
        Ok(())
    })
}
