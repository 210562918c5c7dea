//! The rows of the table for a cluster with keys. They have the limits of the same operations without keys.

use convoke::Key;
use convoke::testing::Host;
use futures_util::future::join_all;

use super::sheet::Sheet;
use super::starts::FIRST_START;
use super::{cases, settle};
use crate::common::secs;

/// Writes a cluster-wide key, and one that the node owns.
async fn write(host: &Host) {
    let node = host.node();
    let owned = Key::owned(node.name(), "load");
    node.kv().put(owned, "1").await.unwrap();
    node.kv().put("mode", "1").await.unwrap();
}

async fn write_and_stop(host: &Host) {
    write(host).await;
    assert!(!host.node().drain().await.has_only_copy, "{host:?}");
    host.stop().await;
}

#[tokio::test(start_paused = true)]
async fn keys_delay_no_start_restart_or_stop() {
    let mut start = Sheet::new("With keys: first start");
    let mut restart = Sheet::new("With keys: each step of a rolling restart");
    let mut together = Sheet::new("With keys: all stop together, and start again");
    let mut scale_in = Sheet::new("With keys: scale-in to none, each step");
    for case @ (size, setup) in cases(&[1, 2, 3, 13]) {
        let cluster = setup.hosts(size);
        start.begin(case);
        cluster.start().await.unwrap();
        start.ready(&cluster, FIRST_START).await;
        join_all(cluster.hosts().iter().map(write)).await;
        start.record("written", FIRST_START);
        settle(&cluster).await;

        for host in cluster.hosts() {
            restart.begin(case);
            write_and_stop(host).await;
            restart.record("exit", secs(1));
            restart.begin(case);
            let node = host.start().await.unwrap();
            restart.ready(&cluster, secs(1)).await;
            node.kv().list("").await.unwrap();
            restart.record("listed", secs(1));
            restart.leader(&node, secs(1)).await;
        }
        settle(&cluster).await;

        together.begin(case);
        join_all(cluster.hosts().iter().map(write_and_stop)).await;
        together.record("exit", secs(2));
        together.begin(case);
        cluster.start().await.unwrap();
        together.serving(&cluster, secs(2), secs(2)).await;
        settle(&cluster).await;

        for host in cluster.hosts() {
            scale_in.begin(case);
            write_and_stop(host).await;
            scale_in.record("exit", secs(1));
        }
    }
}
