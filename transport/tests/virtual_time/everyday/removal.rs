//! What becomes of a node that was removed.

use convoke::testing::{Cluster, Host};
use convoke::{Hazard, Node, ServiceError, Uncertainty, View};
use futures_util::future::join_all;
use tokio::time::sleep;

use super::{PATIENCE, Setup, is_ready};
use crate::common::{address, ms, secs, stored_fleet, within};

/// Asserts that the node is unready, names no owner, and says how to rejoin.
#[track_caller]
pub(super) fn assert_shut_out(node: &Node) {
    let view = node.view();
    assert!(!is_ready(node), "{node:?} is ready");
    assert_eq!(view.uncertainty(), Some(Uncertainty::NotReached));
    let reason = view.quorum_status().awaited().unwrap().to_string();
    assert!(reason.contains("call Node::join"), "{reason}");
}

pub(super) fn is_withdrawn(view: &View) -> bool {
    view.hazards().contains(&Hazard::Withdrawn)
}

/// Leaves every other member with a tombstone of the running `node`.
async fn remove_and_readmit(node: &Node, by: &Node) {
    by.remove_member(node.name()).await.unwrap();
    within(PATIENCE, node.wait_for(is_withdrawn)).await;
    node.join(&address(by)).await.unwrap();
    // It gets its seat back.
    sleep(secs(2)).await;
}

/// Removes the node of host 2 while the host is off, and starts it again.
async fn remove_and_return(cluster: &Cluster) {
    cluster[2].power_off().await;
    sleep(secs(10)).await;
    let removed = cluster[2].name();
    cluster[0].node().remove_member(&removed).await.unwrap();
    cluster[2].start().await.unwrap();
    sleep(secs(15)).await;
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_with_discovery_is_unready_until_it_joins_again() {
    for setup in Setup::ALL {
        let cluster = setup.running(3).await;
        remove_and_return(&cluster).await;
        assert_shut_out(&cluster[2].node());
        cluster[2].stop().await;
        let node = cluster[2].start().await.unwrap();
        sleep(secs(15)).await;
        assert_shut_out(&node);
        match setup {
            Setup::Expect | Setup::NoRule => node.set_discovery(true).await,
            _ => _ = node.join(&address(&cluster[0].node())).await.unwrap(),
        }
        cluster.converged(secs(2)).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_refuses_writes_and_stops_at_once() {
    let cluster = Setup::Seeds.running(3).await;
    cluster.cut_off([2]);
    let node = cluster[2].node();
    node.kv().without_quorum().put("before", "v").await.unwrap();
    sleep(secs(10)).await;
    cluster[0].node().remove_member(node.name()).await.unwrap();
    cluster.heal();
    sleep(secs(15)).await;
    assert_shut_out(&node);
    assert_eq!(node.kv().put("k", "v").await, Err(ServiceError::Removed));
    assert_eq!(node.kv().delete("before").await, Err(ServiceError::Removed));
    assert_eq!(node.send_event("e", "").await, Err(ServiceError::Removed));
    assert_eq!(node.kv().get("before").await, Err(ServiceError::Removed));
    assert!(node.kv().stale().get("before").await.unwrap().is_some());
    assert_eq!(within(secs(1), node.drain()).await.writes, 1);
    within(secs(1), cluster[2].stop()).await;

    let node = cluster[2].start().await.unwrap();
    assert_eq!(node.kv().put("k", "v").await, Err(ServiceError::Removed));
    node.join(&address(&cluster[0].node())).await.unwrap();
    node.kv().put("k", "v").await.unwrap();
    node.send_event("e", "").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_stays_unready_once_it_has_no_discovery() {
    let cluster = Setup::Seeds.running(3).await;
    remove_and_return(&cluster).await;
    cluster[2].stop().await;
    cluster.set_seeds([]);
    let node = cluster[2].start().await.unwrap();
    sleep(secs(15)).await;
    assert_shut_out(&node);
}

#[tokio::test(start_paused = true)]
async fn without_discovery_a_node_runs_alone_once_it_has_left_even_after_a_removal() {
    let (cluster, nodes) = stored_fleet(3).await;
    nodes[0].remove_member(nodes[2].name()).await.unwrap();
    nodes[1].leave().await.unwrap();
    sleep(secs(15)).await;
    assert_shut_out(&nodes[2]);
    nodes[2].leave().await.unwrap();
    let serves_alone = |node: &Node| is_ready(node) && node.view().size() == 1;
    cluster.wait_for(secs(2), serves_alone).await.unwrap();
    cluster.stop().await;
    cluster.start().await.unwrap();
    cluster.wait_for(secs(1), serves_alone).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_learns_of_it_from_members_that_were_once_removed() {
    for size in [2, 3, 5] {
        let (cluster, nodes) = stored_fleet(size).await;
        for peer in &nodes[1..] {
            remove_and_readmit(peer, &nodes[0]).await;
        }
        cluster[0].stop().await;
        nodes[1].remove_member(&cluster[0].name()).await.unwrap();
        sleep(secs(15)).await;
        let node = cluster[0].start().await.unwrap();
        within(secs(5), node.wait_for(is_withdrawn)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn sides_that_removed_each_other_stay_clusters() {
    let cluster = Setup::Seeds.running(4).await;
    cluster.cut_off([0, 1]);
    let has_lost = |node: &Node| !node.view().quorum() && node.view().size() == 2;
    cluster.wait_for(PATIENCE, has_lost).await.unwrap();
    for (by, removed) in [(0, 2), (0, 3), (2, 0), (2, 1)] {
        let removed = cluster[removed].name();
        cluster[by]
            .node()
            .remove_member_without_quorum(&removed)
            .await
            .unwrap();
    }
    sleep(secs(3)).await;
    cluster.heal();
    sleep(secs(25)).await;
    for node in cluster.nodes() {
        assert!(is_ready(&node) && node.view().size() == 2, "{node:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_node_that_is_removed_before_it_has_had_quorum_stays_out() {
    for has_formed in [true, false] {
        let cluster = Setup::Seeds.hosts(5);
        cluster.set_seeds(0..5);
        let first = &cluster.hosts()[..if has_formed { 3 } else { 1 }];
        join_all(first.iter().map(Host::start)).await;
        sleep(secs(20)).await;
        join_all(first[1..].iter().map(Host::kill)).await;
        sleep(secs(15)).await;
        let node = cluster[4].start().await.unwrap();
        sleep(ms(200)).await;
        cluster[0]
            .node()
            .remove_member_without_quorum(node.name())
            .await
            .unwrap();
        join_all(cluster.hosts()[1..4].iter().map(Host::start)).await;
        sleep(secs(30)).await;
        assert_shut_out(&node);
        assert_eq!(cluster[0].node().view().size(), 4);
    }
}
