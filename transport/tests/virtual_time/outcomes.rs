//! What joins and leaves report when the node and its cluster have missed each other's news.

use convoke::engine::output::{self, Keys};
use convoke::testing::Cluster;
use convoke::{JoinError, MemberState, Node, Peer, Received};
use tokio::time::sleep;

use crate::common::*;

#[tokio::test(start_paused = true)]
async fn a_removed_host_returns_with_its_first_join() {
    for (size, link_delay) in [(2, 500), (3, 0), (3, 500), (3, 1500)] {
        let (cluster, nodes) = stored_fleet(size).await;
        nodes[1].kv().put("db", "kept").await.unwrap();
        sleep(secs(5)).await;
        cluster[0].power_off().await;
        sleep(secs(20)).await;
        nodes[1].remove_member(nodes[0].name()).await.unwrap();
        cluster.cut_off([0]);
        let node = cluster[0].start().await.unwrap();
        let link = async {
            sleep(ms(link_delay)).await;
            cluster.heal();
        };
        let target = address(&nodes[1]);
        let (joined, ()) = tokio::join!(node.join(&target), link);
        assert_eq!(
            joined,
            Ok(Keys::Replaced),
            "{size} members, {link_delay} ms"
        );
        voted(secs(5), &cluster.nodes()).await;
    }
}

/// Three members, and the address of a running node that they cannot reach.
async fn trio_and_silent_target() -> (Cluster, Vec<Node>, Peer) {
    let (cluster, nodes) = apart(4, |options| options.engine.join_timeout = secs(2)).await;
    join_to_first(&nodes[..3]).await;
    sleep(secs(5)).await;
    cluster.cut_off([3]);
    let target = address(&nodes[3]);
    (cluster, nodes, target)
}

#[tokio::test(start_paused = true)]
async fn a_retried_join_keeps_its_time_limit() {
    let (_cluster, nodes, target) = trio_and_silent_target().await;
    let removal = async {
        sleep(secs(1)).await;
        nodes[1].remove_member(nodes[0].name()).await.unwrap();
    };
    let (joined, ()) = tokio::join!(within(ms(2100), nodes[0].join(&target)), removal);
    assert_eq!(joined, Err(output::JoinError::Timeout(secs(2)).into()));
}

#[tokio::test(start_paused = true)]
async fn a_node_that_stops_aborts_its_join() {
    for is_removed in [false, true] {
        let (_cluster, nodes, target) = trio_and_silent_target().await;
        let stop = async {
            sleep(ms(500)).await;
            if is_removed {
                nodes[0].drain().await;
                nodes[1].remove_member(nodes[0].name()).await.unwrap();
                sleep(ms(500)).await;
            }
            nodes[0].shutdown().await;
        };
        let (joined, ()) = tokio::join!(nodes[0].join(&target), stop);
        let aborted = [output::JoinError::Busy.into(), JoinError::Stopped];
        assert!(aborted.contains(&joined.unwrap_err()));
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_leave_that_nobody_heard_is_unconfirmed() {
    for size in [2, 3] {
        for cut_for in [None, Some(secs(0)), Some(secs(30))] {
            let (cluster, nodes) = stored_fleet(size).await;
            sleep(secs(5)).await;
            if let Some(time) = cut_for {
                cluster.cut_off([0]);
                sleep(time).await;
            }
            let log = Log::capture();
            let mut events = nodes[0].subscribe();
            nodes[0].leave().await.unwrap();
            let is_logged = log.text().contains("no member confirmed the leave");
            assert_eq!(is_logged, cut_for.is_some(), "{size}, {cut_for:?}");
            // Subscribers must drop the former members, even if all of them have failed.
            while within(ms(1), events.next()).await.unwrap() != Received::Missed(0) {}
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_is_found_in_another_cluster_is_logged_once() {
    let (cluster, nodes) = stored_fleet(2).await;
    let log = Log::capture();
    cluster.cut_off([1]);
    nodes[1].leave().await.unwrap();
    sleep(secs(30)).await;
    cluster.heal();
    let moved = nodes[1].name();
    all_hold(secs(30), &nodes[..1], moved, Some(MemberState::Left)).await;
    sleep(secs(120)).await;
    let words = "has answered from another cluster";
    log.says(&[words, moved.as_str()]).await;
    assert_eq!(log.text().matches(words).count(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_member_that_has_crashed_and_lost_its_disk_has_not_left() {
    let (cluster, nodes) = stored_fleet(2).await;
    cluster[1].power_off().await;
    cluster[1].erase();
    cluster[1].start().await.unwrap();
    sleep(secs(60)).await;
    assert_eq!(state(nodes[1].name(), &nodes[0]), Some(MemberState::Failed));
}
