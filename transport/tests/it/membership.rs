//! Membership over real sockets: joins, leaves and shutdowns.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::assert_matches;

use convoke::{JoinError, LeaveError, MemberState, Received};

use crate::common::*;

#[tokio::test]
async fn two_nodes_form_a_cluster_with_equal_views() {
    let nodes = fleet(2, |_| {}).await;
    let view = nodes[1].view();
    let names: Vec<_> = view.running().collect();
    assert_eq!(names, [nodes[0].name(), nodes[1].name()]);
    assert_eq!(view.cluster_id(), nodes[0].view().cluster_id());
    let member = view.member(nodes[0].name()).unwrap();
    assert_eq!(member.address, nodes[0].gossip_address());
    assert_eq!(member.rpc_address, nodes[0].rpc_address());
    assert_eq!(member.version.as_ref(), env!("CARGO_PKG_VERSION"));
    assert!(nodes[1].rtt(nodes[0].name()).is_some());
}

#[tokio::test]
async fn five_nodes_join_and_one_leaves_and_continues_alone() {
    let nodes = fleet(5, |_| {}).await;
    let leaver = nodes[4].name().clone();
    let cluster = nodes[0].view().cluster_id();
    nodes[4].leave().await.unwrap();
    all_hold(PATIENCE, &nodes[..4], &leaver, Some(MemberState::Left)).await;
    let alone = nodes[4].view();
    assert_eq!(alone.size(), 1);
    assert_ne!(alone.cluster_id(), cluster);
    assert_eq!(
        nodes[4].leave().await.unwrap_err().to_string(),
        "not in a cluster"
    );
    nodes[4].join(&address(&nodes[2])).await.unwrap();
    converged(PATIENCE, &nodes).await;
}

#[tokio::test]
async fn a_shutdown_frees_the_ports_and_ends_the_handle() {
    let nodes = fleet(2, |_| {}).await;
    let (gossip, rpc) = (nodes[1].gossip_address(), nodes[1].rpc_address());
    let mut events = nodes[1].subscribe();
    nodes[1].shutdown().await;
    for address in [gossip, rpc] {
        std::net::UdpSocket::bind(address).unwrap();
    }
    assert_matches!(nodes[1].leave().await, Err(LeaveError::Stopped));
    assert_matches!(
        nodes[1].join(&address(&nodes[0])).await,
        Err(JoinError::Stopped)
    );
    while let Some(received) = events.next().await {
        assert_matches!(received, Received::Notice(_));
    }
    all_hold(
        PATIENCE,
        &nodes[..1],
        nodes[1].name(),
        Some(MemberState::Left),
    )
    .await;
    // A single-node cluster shuts down too.
    nodes[0].shutdown().await;
}
