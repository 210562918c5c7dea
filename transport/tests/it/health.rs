//! A node whose runtime is blocked says so.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use convoke::faults::FaultyNetwork;
use convoke::{EngineConfig, Health};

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
    assert!(matches!(node.health(), Health::Stalled(time) if time >= pause));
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
