//! Without quorum a node changes nothing for the cluster, unless its caller insists.

use std::assert_matches;
use std::collections::BTreeMap;

use convoke::services::{KvChange, Missed};
use convoke::testing::Cluster;
use convoke::{Key, Node, ServiceError, Uncertainty};
use convoke_core::config::QuorumRule;
use tokio::time::{Instant, sleep};

use crate::common::*;

/// A cluster with one key, whose first `near` members have been cut off for a while.
async fn split(size: usize, near: usize) -> (Cluster, Vec<Node>) {
    let (cluster, nodes) = stored_fleet(size).await;
    nodes[0].kv().put("mode", "first").await.unwrap();
    sleep(secs(2)).await;
    cluster.cut_off(0..near);
    sleep(secs(30)).await;
    (cluster, nodes)
}

async fn value(node: &Node, key: &str) -> Option<String> {
    let entry = node.kv().stale().get(key).await.unwrap()?;
    Some(String::from_utf8_lossy(entry.value()).into_owned())
}

#[tokio::test(start_paused = true)]
async fn a_side_without_quorum_refuses_to_act_and_changes_nothing() {
    for (size, near) in [(2, 1), (3, 1), (4, 2), (5, 2), (13, 6)] {
        let (cluster, nodes) = split(size, near).await;
        let node = &nodes[0];
        let kv = node.kv();
        let mut events = node.user_events();
        let refusals = tokio::join!(
            kv.put("mode", "second"),
            kv.put_all([("other", "second")]),
            async { kv.delete("mode").await.map(drop) },
            async { node.send_event("deploy", "refused").await.map(drop) },
        );
        let refusals: [_; 4] = refusals.into();
        assert_eq!(
            refusals,
            [const { Err(ServiceError::NoQuorum) }; 4],
            "{size} members"
        );
        assert!(node.view().try_owners("key", 1, &BTreeMap::new()).is_err());
        assert_eq!(value(node, "mode").await.unwrap(), "first");
        assert_eq!(value(node, "other").await, None);

        let at_once = async {
            kv.put(Key::owned(node.name(), "load"), "1").await.unwrap();
            kv.without_quorum().put("forced", "yes").await.unwrap();
            node.send_event_without_quorum("deploy", "forced")
                .await
                .unwrap();
        };
        within(ms(100), at_once).await;
        let event = events.next().await.unwrap().unwrap();
        assert_eq!(event.payload.as_str(), Some("forced"));

        cluster.heal();
        sleep(secs(40)).await;
        let far = nodes.last().unwrap();
        assert_eq!(value(far, "mode").await.unwrap(), "first");
        assert_eq!(value(far, "forced").await.unwrap(), "yes");
        within(ms(100), kv.put("mode", "healed")).await.unwrap();
        cluster.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_waits_for_a_quorum_that_returns_in_time() {
    let (cluster, nodes) = stored_fleet(2).await;
    cluster[1].kill().await;
    sleep(secs(10)).await;
    let back = async {
        sleep(secs(5)).await;
        cluster[1].start().await.unwrap()
    };
    let (written, peer) = tokio::join!(nodes[0].kv().put("key", "value"), back);
    written.unwrap();
    assert_eq!(value(&peer, "key").await.unwrap(), "value");
}

#[tokio::test(start_paused = true)]
async fn bad_input_is_refused_without_waiting_for_quorum() {
    let (_cluster, nodes) = split(3, 1).await;
    let put = within(ms(10), nodes[0].kv().put("", "value")).await;
    let event = within(ms(10), nodes[0].send_event("", "")).await;
    assert_matches!(put, Err(ServiceError::Rejected(_)));
    assert_matches!(event, Err(ServiceError::Rejected(_)));
}

#[tokio::test(start_paused = true)]
async fn the_override_works_after_a_restart_without_quorum() {
    let (cluster, _) = split(3, 1).await;
    let node = restart(&cluster[0]).await;
    assert_eq!(
        node.kv().put("mode", "second").await,
        Err(ServiceError::NoQuorum)
    );
    node.kv()
        .without_quorum()
        .put("mode", "forced")
        .await
        .unwrap();
    cluster.heal();
    sleep(secs(40)).await;
    assert_eq!(value(&cluster[2].node(), "mode").await.unwrap(), "forced");
}

#[tokio::test(start_paused = true)]
async fn a_read_after_a_restart_is_current_although_the_network_is_late() {
    let (cluster, nodes) = split(3, 1).await;
    nodes[1].kv().put("mode", "second").await.unwrap();
    let node = restart(&cluster[0]).await;
    let repair = async {
        sleep(secs(4)).await;
        cluster.heal();
    };
    let (entry, ()) = tokio::join!(node.kv().get("mode"), repair);
    assert_eq!(entry.unwrap().unwrap().value(), b"second");
}

#[tokio::test(start_paused = true)]
async fn a_restart_without_quorum_gives_owned_keys_at_once_and_stored_ones_after_ten_seconds() {
    let (cluster, nodes) = split(3, 1).await;
    let owned = Key::owned(nodes[0].name(), "load");
    nodes[0].kv().put(owned.clone(), "1").await.unwrap();
    let node = restart(&cluster[0]).await;
    let began = Instant::now();
    let load = within(ms(10), node.kv().get(owned)).await;
    assert_eq!(load.unwrap().unwrap().value(), b"1");
    let (stored, missing) = tokio::join!(
        async { (node.kv().get("mode").await, began.elapsed()) },
        node.kv().get("other"),
    );
    assert_eq!(stored.0.unwrap().unwrap().value(), b"first");
    assert!((secs(9)..secs(11)).contains(&stored.1), "{:?}", stored.1);
    assert_matches!(missing, Err(ServiceError::Synchronizing));
}

#[tokio::test(start_paused = true)]
async fn a_write_that_no_peer_confirms_fails_and_may_still_spread() {
    let (cluster, nodes) = stored_fleet(3).await;
    cluster.faults().silence(nodes[0].rpc_address());
    let began = Instant::now();
    let error = nodes[0].kv().put("key", "value").await.unwrap_err();
    assert!((secs(5)..ms(5100)).contains(&began.elapsed()));
    let peers = nodes[1..].iter().map(|node| node.name().clone()).collect();
    assert_eq!(error, ServiceError::NotReplicated(peers));
    cluster.heal();
    sleep(secs(15)).await;
    assert_eq!(value(&nodes[1], "key").await.unwrap(), "value");
}

#[tokio::test(start_paused = true)]
async fn a_write_is_acknowledged_alone_if_the_last_peer_stops_meanwhile() {
    let (cluster, nodes) = stored_fleet(2).await;
    cluster.faults().silence(nodes[1].rpc_address());
    let stop = async {
        sleep(secs(1)).await;
        nodes[1].shutdown().await;
    };
    let (written, _) = tokio::join!(nodes[0].kv().put("key", "value"), stop);
    written.unwrap();
}

#[tokio::test(start_paused = true)]
async fn every_side_acts_under_the_rule_none() {
    let (cluster, nodes) = apart(3, |options| options.engine.quorum = QuorumRule::None).await;
    join_to_first(&nodes).await;
    cluster.cut_off([0]);
    for (key, limit) in [("unnoticed", secs(6)), ("noticed", ms(100))] {
        within(limit, nodes[0].kv().put(key, "value"))
            .await
            .unwrap();
        within(ms(100), nodes[0].send_event(key, "")).await.unwrap();
        sleep(secs(30)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_cut_off_node_does_not_deny_the_keys_of_other_owners() {
    let (cluster, nodes) = stored_fleet(3).await;
    for node in &nodes {
        node.kv()
            .put(Key::owned(node.name(), "load"), "1")
            .await
            .unwrap();
    }
    nodes[0].kv().put("mode", "first").await.unwrap();
    sleep(secs(2)).await;
    let kv = nodes[0].kv();
    let mut strict = kv.watch("load").await.unwrap();
    let mut stale = kv.stale().watch("load").await.unwrap();
    cluster.cut_off([0]);
    sleep(secs(60)).await;

    let uncertain = Some(ServiceError::Uncertain(Uncertainty::Isolated));
    let theirs = Key::owned(nodes[1].name(), "load");
    assert_eq!(kv.get(theirs.clone()).await.err(), uncertain);
    assert_eq!(kv.list("").await.err(), uncertain);
    assert_eq!(kv.watch("load").await.err(), uncertain);
    assert_eq!(kv.list("mode").await.unwrap().len(), 1);
    assert!(
        kv.get(Key::owned(nodes[0].name(), "load"))
            .await
            .unwrap()
            .is_some()
    );
    assert_eq!(kv.stale().get(theirs.clone()).await, Ok(None));
    assert_eq!(kv.stale().list("load").await.unwrap().len(), 1);
    for _ in &nodes {
        assert_matches!(strict.next().await, Some(Ok(KvChange::Put(_))));
        assert_matches!(stale.next().await, Some(Ok(KvChange::Put(_))));
    }
    assert_eq!(strict.next().await, Some(Err(Missed::OutOfContact)));
    assert_matches!(stale.next().await, Some(Ok(KvChange::Deleted(_))));

    // The majority can tell that the owner is gone.
    let lost = Key::owned(nodes[0].name(), "load");
    assert_eq!(nodes[1].kv().get(lost).await, Ok(None));
    cluster.heal();
    sleep(secs(40)).await;
    assert!(kv.get(theirs).await.unwrap().is_some());
}
