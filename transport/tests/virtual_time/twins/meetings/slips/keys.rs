//! What a join does to the keys of a node whose cluster ID stays, and what it reports.

use std::fs;

use convoke::Peer;
use convoke::engine::config::QuorumRule::Majority;
use tokio::time::sleep;

use super::super::Testbed;
use super::super::pasts::{start_seeded, start_with_id, wait_for_vote};
use super::scene::{ASKER, Asker, Cast, Scene, Target};
use crate::common::{Log, data_dir, secs};

async fn has_key(testbed: &Testbed, host: usize) -> bool {
    testbed.node(host).kv().get("db").await.unwrap().is_some()
}

/// Host 0 has a key and joins a silent host. Meanwhile, host 1 joins it.
async fn get_a_peer_during_a_failed_join(testbed: &Testbed) {
    let node = testbed.node(0);
    node.kv().put("db", "production").await.unwrap();
    // A joining node admits only a host with a higher cluster ID.
    start_with_id(testbed, 1, false).await;
    testbed.faults().silence(testbed[2].address());
    let silent = Peer::Name(testbed[2].name());
    let arrive = async {
        sleep(secs(1)).await;
        testbed.join([1], 0).await;
    };
    let (result, ()) = tokio::join!(node.join(&silent), arrive);
    result.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_joined_during_its_failed_join_keeps_its_keys() {
    let testbed = Testbed::new(3, |_| ());
    start_with_id(&testbed, 0, true).await;
    get_a_peer_during_a_failed_join(&testbed).await;
    assert!(has_key(&testbed, 0).await && has_key(&testbed, 1).await);
}

#[tokio::test(start_paused = true)]
async fn a_failed_join_reports_the_keys_that_it_has_replaced() {
    let testbed = Testbed::new(3, |_| ());
    let log = Log::capture();
    start_seeded(&testbed, &[0], &[0]).await;
    wait_for_vote(&testbed, &[0]).await;
    let before = testbed.node(0).view();
    get_a_peer_during_a_failed_join(&testbed).await;
    let replaced = testbed.node(0).keys_replaced_since(&before).await;
    assert!(matches!(replaced, Some((1, Some(_)))), "{replaced:?}");
    log.says(&["WARN", "replaced this node's keys", "failed"])
        .await;
}

#[tokio::test(start_paused = true)]
async fn of_two_single_nodes_that_join_each_other_the_one_that_stays_keeps_its_keys() {
    for (is_low, expected) in [(true, "AB=b"), (false, "AB=a")] {
        let cast = Cast {
            asker: Asker::Single,
            asker_has_key: true,
            target: Target::Fresh,
            target_has_key: true,
            is_low,
        };
        let scene = Scene::new(cast, 1, Majority).await;
        tokio::try_join!(
            scene.join(ASKER, scene.target),
            scene.join(scene.target, ASKER)
        )
        .unwrap();
        sleep(secs(3)).await;
        assert_eq!(scene.clusters().await, expected);
    }
}

/// A founder's state from before its first peer has the cluster's random ID.
#[tokio::test(start_paused = true)]
async fn a_restored_founder_that_joins_its_cluster_replaces_its_keys() {
    let testbed = Testbed::new(3, |_| ());
    testbed.start(0..3).await;
    testbed.node(0).flush().await.unwrap();
    let state = data_dir(&testbed[0]).join("state.json");
    let backup = fs::read(&state).unwrap();
    testbed.join(1..3, 0).await;
    wait_for_vote(&testbed, &[0, 1, 2]).await;
    testbed[0].stop().await;
    fs::write(&state, backup).unwrap();
    testbed.cut_off([0]);
    testbed.start([0]).await;
    testbed.node(0).kv().put("db", "stale").await.unwrap();
    let id = |host| testbed.node(host).view().cluster_id();
    assert_eq!(id(0), id(1));
    testbed.heal();
    testbed.join([0], 1).await;
    sleep(secs(5)).await;
    assert!(!has_key(&testbed, 0).await && !has_key(&testbed, 1).await);
}

#[tokio::test(start_paused = true)]
async fn only_a_join_that_can_mix_keys_counts_as_a_merge() {
    for (target, target_has_key, merges) in [
        (Target::Solo, true, 1),
        (Target::Waiting, true, 1),
        (Target::Solo, false, 0),
        (Target::Fresh, false, 0),
        (Target::Cluster, true, 0),
    ] {
        let cast = Cast {
            asker: Asker::Seed,
            asker_has_key: true,
            target,
            target_has_key,
            is_low: true,
        };
        let scene = Scene::new(cast, 3, Majority).await;
        scene.join(ASKER, scene.target).await.unwrap();
        assert_eq!(scene.testbed.node(ASKER).merges(), merges, "{cast:?}");
    }
}
