//! Early writes, listings after a restart, and keys that must not return.

use std::assert_matches;
use std::fs;

use convoke::testing::Cluster;
use convoke::{Node, ServiceError};
use tokio::time::sleep;

use super::keys::*;
use crate::common::*;

/// Three seeds with `key`, and a spare host.
async fn seeded() -> Cluster {
    let cluster = Cluster::new(4);
    for host in &cluster.hosts()[..3] {
        host.start().await.unwrap();
    }
    cluster.converged(secs(5)).await.unwrap();
    cluster[0].node().kv().put("key", "first").await.unwrap();
    sleep(secs(6)).await;
    cluster
}

#[tokio::test(start_paused = true)]
async fn an_early_write_fails_without_effect_unless_the_node_owns_the_key() {
    let cluster = seeded().await;
    cluster.cut_off([3]);
    let new = cluster[3].start().await.unwrap();
    let put = new.kv().put(owned(&new, "load"), "");
    within(ms(100), put).await.unwrap();
    let invalid = within(ms(100), new.kv().put("", "")).await;
    assert_matches!(invalid, Err(ServiceError::Rejected(_)));
    assert_eq!(new.kv().stale().get("key").await, Ok(None));
    assert_cannot_tell(&new).await;
    cluster.heal();
    all_list(secs(10), &cluster, &["key", "load"]).await;
}

#[tokio::test(start_paused = true)]
async fn an_early_write_waits_for_the_keys_and_then_takes_effect() {
    let cluster = seeded().await;
    let new = cluster[3].start().await.unwrap();
    assert_eq!(within(ms(200), new.kv().delete("key")).await, Ok(true));
    all_list(secs(2), &cluster, &[]).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_writes_in_a_partition_only_with_the_override() {
    let cluster = seeded().await;
    cluster.cut_off([2]);
    sleep(secs(30)).await;
    let node = cluster[2].node();
    assert!(!node.view().quorum());
    within(ms(100), node.kv().without_quorum().put("apart", ""))
        .await
        .unwrap();
    let node = restart(&cluster[2]).await;
    let refused = node.kv().put("refused", "").await;
    assert_eq!(refused, Err(ServiceError::NoQuorum));
    cluster.heal();
    all_list(secs(15), &cluster, &["apart", "key"]).await;
}

#[tokio::test(start_paused = true)]
async fn the_first_listing_after_a_restart_has_the_keys_of_every_running_owner() {
    let cluster = seeded().await;
    for node in cluster.nodes() {
        node.kv().put(owned(&node, "load"), "").await.unwrap();
    }
    replicate(&cluster).await;
    for (is_graceful, delay) in [(true, 0), (false, 0), (true, 200), (false, 200)] {
        cluster.faults().set_delay(ms(delay));
        for host in &cluster.hosts()[..3] {
            if is_graceful {
                host.stop().await;
            }
            let listed = keys(&restart(host).await).await;
            assert_eq!(listed, ["key", "load", "load", "load"], "{host:?}");
            cluster.converged(secs(20)).await.unwrap();
            sleep(secs(6)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_restarted_owner_shows_its_keys_again_unless_it_was_erased() {
    for is_erased in [false, true] {
        let cluster = seeded().await;
        let owner = cluster[2].node();
        owner.kv().put(owned(&owner, "old"), "").await.unwrap();
        replicate(&cluster).await;
        cluster[2].kill().await;
        all_list(secs(10), &cluster, &["key"]).await;
        if !is_erased {
            cluster[2].start().await.unwrap();
            all_list(secs(1), &cluster, &["key", "old"]).await;
            continue;
        }
        let reader = cluster[0].node();
        let mut changes = reader.kv().watch("old").await.unwrap();
        cluster[2].erase();
        cluster.faults().silence(owner.rpc_address());
        let owner = cluster[2].start().await.unwrap();
        let runs = |node: &Node| node.view().size() == 3;
        cluster.wait_for(secs(5), runs).await.unwrap();
        owner.kv().put(owned(&owner, "new"), "").await.unwrap();
        sleep(secs(2)).await;
        assert_eq!(keys(&reader).await, ["key"]);
        cluster.heal();
        all_list(secs(10), &cluster, &["key", "new"]).await;
        replicate(&cluster).await;
        restart(&cluster[2]).await;
        all_list(secs(2), &cluster, &["key", "new"]).await;
        let change = tokio::time::timeout(secs(5), changes.next()).await;
        assert!(change.is_err(), "{change:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_was_away_for_all_remembered_writers_moves_a_deleted_key_to_a_backup() {
    const WRITERS_MAX: usize = 8;
    let (cluster, nodes) = apart(3, |options| {
        options.services.writers_max = WRITERS_MAX;
        options.services.tombstones_max = 2;
    })
    .await;
    join_to_first(&nodes).await;
    nodes[0].kv().put("deleted", "").await.unwrap();
    nodes[1].kv().put("kept", "").await.unwrap();
    replicate(&cluster).await;
    cluster[2].stop().await;
    nodes[0].kv().delete("deleted").await.unwrap();
    for run in 0..3 * WRITERS_MAX {
        let node = restart(&cluster[0]).await;
        node.kv().put(format!("job{run}"), "").await.unwrap();
        node.kv().delete(format!("job{run}")).await.unwrap();
        sleep(secs(2)).await;
    }
    let node = cluster[2].start().await.unwrap();
    assert_eq!(keys(&node).await, ["kept"]);
    replicate(&cluster).await;
    all_list(ms(100), &cluster, &["kept"]).await;
    let backup = fs::read_to_string(data_dir(&cluster[2]).join("kv-backup-1.json")).unwrap();
    assert!(backup.contains("deleted") && !backup.contains("kept"));
}
