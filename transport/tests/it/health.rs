//! A node whose runtime is blocked or dropped says so.

use std::assert_matches;
use std::net::UdpSocket;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use convoke::faults::FaultyNetwork;
use convoke::{EngineConfig, Health};
use tokio::runtime::Runtime;

use crate::common::*;

#[tokio::test]
async fn a_paused_node_has_no_quorum_until_the_voters_confirm_it() {
    let (network, faults) = FaultyNetwork::new(1);
    let nodes = fleet(3, |options| {
        options.engine = EngineConfig::lan();
        options.network = Arc::new(network.clone());
    })
    .await;
    voted(PATIENCE, &nodes).await;
    let (node, pause) = (&nodes[0], EngineConfig::lan().suspicion_min);
    faults.silence(node.gossip_address());
    // Blocks the runtime's only thread.
    thread::sleep(pause + Duration::from_millis(1));
    assert_matches!(node.health(), Health::Stalled(time) if time >= pause);
    assert!(!node.view().quorum());

    until(PATIENCE, "it runs again", || {
        (node.health() != Health::Running).then(String::new)
    })
    .await;
    assert!(!node.view().quorum());
    faults.heal();
    voted(PATIENCE, &nodes).await;

    node.abort();
    assert_eq!(node.health(), Health::Stopped);
    assert!(!node.view().quorum());
}

#[test]
fn a_node_ends_with_its_runtime() {
    let home = Runtime::new().unwrap();
    let nodes = home.block_on(async {
        let nodes = fleet(2, |_| {}).await;
        // Leaves a connection of the RPC port in the handle.
        nodes[0].fingerprints(PATIENCE).await;
        nodes
    });
    let node = &nodes[0];
    let mut events = node.subscribe();
    let mut owners = node.watch_owners(&Default::default());
    drop(home);

    assert_eq!(node.health(), Health::Stopped);
    UdpSocket::bind(node.gossip_address()).unwrap();
    UdpSocket::bind(node.rpc_address()).unwrap();
    let waits = async {
        node.closed().await;
        assert!(node.wait_for(|_| false).await.is_none());
        while events.next().await.is_some() {}
        while owners.next().await.is_some() {}
        node.kv().put("key", "value").await.unwrap_err();
        node.shutdown().await;
    };
    let other = Runtime::new().unwrap();
    other.block_on(async { within(PATIENCE, waits).await });
}
