//! Maintenance: held tags, leaders and the stored state.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::assert_matches;
use std::pin::pin;

use convoke::elections::{ElectionName, LEASE_MAX, LEASE_MIN, Loss};
use convoke::{Bootstrap, Maintenance, MemberView, ServiceError};
use tokio::time::timeout;

use crate::common::*;

fn job() -> ElectionName {
    "job".parse().unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_node_hands_over_and_withdraws_its_held_tags_but_keeps_voting() {
    let (cluster, nodes) = stored_fleet(3).await;
    let (node, peer, job) = (&nodes[0], &nodes[1], job());
    let peer_sees = async |keys: &[&str]| {
        let has_keys = |it: &MemberView| it.tags().keys().eq(keys.iter().copied());
        let seen = peer.wait_for(|view| view.member(node.name()).is_some_and(has_keys));
        within(secs(1), seen).await.unwrap();
    };
    node.update_tags([("zone", Some("a"))]).await.unwrap();
    let _held = node.hold_tags([("role", "web")]).await.unwrap();
    let first = within(secs(1), node.campaign(&job, LEASE_MAX)).await;
    let first = first.unwrap();
    let mut enabled = pin!(node.enable_maintenance("disk"));
    assert!(timeout(secs(2), &mut enabled).await.is_err());
    assert_eq!(within(ms(1), first.lost()).await, Loss::Maintenance);
    assert!(!first.remaining().is_zero());
    peer_sees(&["zone"]).await;
    drop(first);
    within(ms(100), enabled).await.unwrap();

    // The lease is free, and the node does not take it. Its vote is needed for the peer's.
    let mut again = pin!(node.campaign(&job, LEASE_MAX));
    assert!(timeout(secs(5), &mut again).await.is_err());
    nodes[2].abort();
    let second = within(secs(10), peer.campaign(&job, LEASE_MAX)).await;
    assert!(node.ready().await && node.view().quorum());
    let _later = node.hold_tags([("db", "on")]).await.unwrap();
    assert!(node.tags().keys().eq(["zone"]));

    // A candidate that waits withdraws too.
    node.disable_maintenance().await.unwrap();
    peer_sees(&["db", "role", "zone"]).await;
    assert!(timeout(secs(1), &mut again).await.is_err());
    assert!(node.elections().campaign(&job).is_some());
    node.enable_maintenance("").await.unwrap();
    drop(second.unwrap());
    assert!(timeout(secs(5), &mut again).await.is_err());
    assert_eq!(node.elections().campaign(&job), None);
    node.disable_maintenance().await.unwrap();
    assert!(within(secs(10), again).await.unwrap().is_valid());
    drop(cluster);
}

#[tokio::test(start_paused = true)]
async fn an_isolated_node_enters_maintenance_and_a_stubborn_leader_loses_its_lease() {
    let (cluster, nodes) = stored_fleet(3).await;
    let stubborn = within(secs(1), nodes[0].campaign(&job(), LEASE_MIN)).await;
    let stubborn = stubborn.unwrap();
    within(secs(16), nodes[0].enable_maintenance(""))
        .await
        .unwrap();
    let next = within(secs(5), nodes[1].campaign(&job(), LEASE_MAX)).await;
    assert!(next.is_ok() && stubborn.remaining().is_zero());

    let _held = nodes[2].hold_tags([("role", "web")]).await.unwrap();
    cluster.cut_off([2]);
    within(secs(30), nodes[2].wait_for(|view| !view.quorum())).await;
    within(ms(100), nodes[2].enable_maintenance(""))
        .await
        .unwrap();
    assert!(nodes[2].tags().is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_state_is_set_before_the_first_start_and_survives_a_crash_and_damage() {
    let cluster = hosts(1);
    cluster.configure(|options| options.bootstrap = Bootstrap::Expect(1));
    let (host, dir) = (&cluster[0], data_dir(&cluster[0]));
    Maintenance::set_for_next_start(&dir, Some("new host")).unwrap();
    let node = host.start().await.unwrap();
    let first = node.maintenance().unwrap();
    assert_eq!(first.reason, "new host");
    let _held = node.hold_tags([("role", "web")]).await.unwrap();
    assert!(node.tags().is_empty());
    assert!(
        timeout(secs(5), node.campaign(&job(), LEASE_MAX))
            .await
            .is_err()
    );
    assert!(Maintenance::set_for_next_start(&dir, None).is_err());
    let too_long = node.enable_maintenance("x".repeat(257)).await;
    assert_matches!(too_long, Err(ServiceError::Rejected(_)));
    node.enable_maintenance("disk").await.unwrap();

    let crash = async |node: convoke::Node| {
        node.abort();
        node.closed().await;
        assert_eq!(node.disable_maintenance().await, Err(ServiceError::Stopped));
        restart(host).await
    };
    let node = crash(node).await;
    let second = node.maintenance().unwrap();
    assert_eq!((&*second.reason, second.since), ("disk", first.since));
    std::fs::write(dir.join("maintenance.json"), "{").unwrap();
    let node = crash(node).await;
    assert!(node.maintenance().unwrap().reason.contains("damaged"));
    node.disable_maintenance().await.unwrap();
    let node = crash(node).await;
    assert_eq!(node.maintenance(), None);

    std::fs::create_dir(dir.join("maintenance.json")).unwrap();
    let unstored = node.enable_maintenance("").await;
    assert_matches!(unstored, Err(ServiceError::NotDurable(_)));
    assert!(node.maintenance().is_some());
}
