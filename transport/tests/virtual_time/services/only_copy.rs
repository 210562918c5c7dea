//! A stop reports, and a leave refuses, to take the only copy of a write out of the cluster.

use std::assert_matches;

use convoke::elections::LEASE_DEFAULT;
use convoke::testing::{Cluster, Host};
use convoke::{LeaveError, Node};
use futures_util::future::join_all;
use tokio::time::sleep;

use super::keys::*;
use crate::common::*;

/// A cluster in which every member has `key`.
async fn with_key(size: usize) -> (Cluster, Vec<Node>) {
    let (cluster, nodes) = stored_fleet(size).await;
    nodes[0].kv().put("key", "").await.unwrap();
    replicate(&cluster).await;
    (cluster, nodes)
}

/// Stops the host's node, and returns whether it may have the only copy of a write.
async fn stop(host: &Host) -> bool {
    let has_only_copy = host.node().drain().await.has_only_copy;
    host.stop().await;
    has_only_copy
}

#[tokio::test(start_paused = true)]
async fn members_that_write_and_stop_in_turn_owe_nothing_down_to_the_last() {
    for (size, pause) in [(1, 0), (2, 0), (3, 0), (3, 10)] {
        let (cluster, _) = with_key(size).await;
        for host in cluster.hosts() {
            host.node().kv().put("key", "last").await.unwrap();
            assert!(!stop(host).await, "{host:?} of {size}");
            sleep(secs(pause)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn members_that_write_and_stop_together_owe_nothing() {
    for size in [2, 3, 13] {
        for interval in [0, 1, 5].map(ms) {
            let (cluster, _) = with_key(size).await;
            let write_and_stop = async |(host, place): (&Host, u32)| {
                sleep(interval * place).await;
                let node = host.node();
                node.kv().put(format!("k{place}"), "").await.unwrap();
                assert!(!stop(host).await, "{host:?} of {size}, {interval:?}");
            };
            join_all(cluster.hosts().iter().zip(0..).map(write_and_stop)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_member_matters_only_if_no_other_has_the_write() {
    for (size, detection) in [(2, 0), (2, 30), (3, 0), (3, 30)] {
        let (cluster, nodes) = with_key(size).await;
        cluster[1].power_off().await;
        sleep(secs(detection)).await;
        nodes[0]
            .kv()
            .without_quorum()
            .put("last", "")
            .await
            .unwrap();
        assert_eq!(stop(&cluster[0]).await, size == 2, "{size}, {detection} s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_cut_off_has_the_only_copy_of_what_it_has_written_since() {
    for (writes, detection) in [(true, 0), (true, 30), (false, 0), (false, 30)] {
        let (cluster, nodes) = with_key(3).await;
        cluster.cut_off([0]);
        sleep(secs(detection)).await;
        if writes {
            nodes[0]
                .kv()
                .without_quorum()
                .put("last", "")
                .await
                .unwrap();
        }
        for run in 0..2 {
            let case = format!("run {run}, {writes}, {detection} s");
            assert_eq!(stop(&cluster[0]).await, writes, "{case}");
            cluster[0].start().await.unwrap();
            sleep(secs(5)).await;
        }
        cluster.heal();
        cluster.converged(secs(20)).await.unwrap();
        assert!(!stop(&cluster[0]).await);
        let expected = &["key", "last"][..1 + usize::from(writes)];
        all_list(secs(2), &cluster, expected).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_receipt_does_not_cover_a_write_before_a_crash() {
    let (cluster, _) = with_key(3).await;
    cluster[0].stop().await;
    let node = cluster[0].start().await.unwrap();
    cluster.converged(secs(2)).await.unwrap();
    cluster.cut_off([0]);
    node.kv().without_quorum().put("last", "").await.unwrap();
    restart(&cluster[0]).await;
    assert!(stop(&cluster[0]).await);
}

#[tokio::test(start_paused = true)]
async fn a_node_has_the_only_copy_of_a_write_that_a_stopped_member_has_handed_to_it() {
    let (cluster, nodes) = with_key(3).await;
    cluster.faults().silence(nodes[2].rpc_address());
    nodes[0].kv().put("last", "").await.unwrap();
    assert!(!stop(&cluster[0]).await);
    assert!(stop(&cluster[1]).await);
}

#[tokio::test(start_paused = true)]
async fn a_leave_with_the_only_copy_changes_nothing_and_succeeds_once_a_member_has_it() {
    for detection in [0, 30] {
        let (cluster, nodes) = with_key(3).await;
        let node = &nodes[0];
        cluster.cut_off([0]);
        sleep(secs(detection)).await;
        node.kv().without_quorum().put("last", "").await.unwrap();
        let refused = within(secs(4), node.leave()).await;
        assert_matches!(refused, Err(LeaveError::OnlyCopy));
        assert_eq!(node.view().cluster_id(), nodes[1].view().cluster_id());
        node.kv().without_quorum().put("later", "").await.unwrap();
        cluster.heal();
        cluster.converged(secs(20)).await.unwrap();
        node.leave().await.unwrap();
        all_list(secs(2), &cluster, &["key", "last", "later"]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_member_of_a_minority_cannot_leave_with_a_write_of_that_side() {
    for pause in [0, 400] {
        let (cluster, nodes) = with_key(5).await;
        cluster.cut_off([0, 1]);
        sleep(secs(30)).await;
        nodes[1]
            .kv()
            .without_quorum()
            .put("last", "")
            .await
            .unwrap();
        nodes[0].leave().await.unwrap();
        sleep(secs(pause)).await;
        let refused = nodes[1].leave().await;
        assert_matches!(refused, Err(LeaveError::OnlyCopy));
    }
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_has_the_only_copy_of_what_it_wrote_while_it_was_cut_off() {
    for writes in [true, false] {
        let (cluster, nodes) = with_key(3).await;
        cluster.cut_off([0]);
        sleep(secs(30)).await;
        if writes {
            nodes[0]
                .kv()
                .without_quorum()
                .put("last", "")
                .await
                .unwrap();
        }
        nodes[1].remove_member(nodes[0].name()).await.unwrap();
        cluster.heal();
        sleep(secs(30)).await;
        assert_eq!(stop(&cluster[0]).await, writes);
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_cut_off_and_owes_nothing_leaves() {
    let (cluster, nodes) = with_key(3).await;
    cluster.cut_off([0]);
    sleep(secs(30)).await;
    nodes[0].leave().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_refused_leave_costs_a_leader_nothing_and_a_forced_one_takes_the_write_along() {
    let (cluster, nodes) = with_key(3).await;
    let node = &nodes[0];
    let job = "job".parse().unwrap();
    let leadership = node.campaign(&job, LEASE_DEFAULT).await.unwrap();
    cluster.faults().silence(node.rpc_address());
    node.kv().without_quorum().put("last", "").await.unwrap();
    let refused = node.leave().await;
    assert_matches!(refused, Err(LeaveError::OnlyCopy));
    let lost = tokio::time::timeout(2 * LEASE_DEFAULT, leadership.lost()).await;
    assert!(lost.is_err(), "{lost:?}");

    let resign = async move { leadership.lost().await };
    let (left, _) = tokio::join!(node.leave_without_handoff(), resign);
    left.unwrap();
    cluster.heal();
    converged(secs(1), &nodes[1..]).await;
    assert_eq!(keys(node).await, ["key", "last"]);
    assert_eq!(keys(&nodes[1]).await, ["key"]);
}
