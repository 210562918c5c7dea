//! A process that dies on a live host is detected by its closed port, without waiting for the
//! suspicion timeout.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::sync::Arc;

use convoke::faults::FaultyNetwork;
use convoke::{EngineConfig, Event, MemberState, Node, NodeName, Received, Subscription};

use crate::common::*;

/// Waits until a member is declared failed, and returns whether that was by a closed port.
async fn refused(events: &mut Subscription, of: &NodeName) -> bool {
    loop {
        let Some(Received::Notice(notice)) = within(PATIENCE, events.next()).await else {
            panic!("an event was missed");
        };
        match &notice.event {
            Event::MemberFailed { member, refused } if member.name == *of => return *refused,
            _ => {}
        }
    }
}

/// Kills the last node, and waits until the others declare it failed. Returns whether each did so
/// by a closed port.
async fn abort_last(nodes: &mut Vec<Node>) -> Vec<bool> {
    let victim = nodes.pop().unwrap();
    let mut events: Vec<_> = nodes.iter().map(Node::subscribe).collect();
    victim.abort();
    all_hold(PATIENCE, nodes, victim.name(), Some(MemberState::Failed)).await;
    let mut verdicts = Vec::new();
    for events in &mut events {
        verdicts.push(refused(events, victim.name()).await);
    }
    verdicts
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_closed_port_skips_the_suspicion_timeout() {
    for size in [2, 3, 6] {
        let mut nodes = fleet(size, |_| ()).await;
        let verdicts = abort_last(&mut nodes).await;
        assert!(verdicts.iter().all(|refused| *refused), "{size} nodes");
        assert!(nodes.iter().all(|n| n.view().partition().is_none()));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_filtered_port_leaves_detection_to_the_timeout() {
    let (network, faults) = FaultyNetwork::new(3);
    let network = Arc::new(network);
    let mut nodes = fleet(3, |options| {
        options.network = network.clone();
        options.engine = EngineConfig::local();
    })
    .await;
    faults.silence(nodes[2].gossip_address());
    let verdicts = abort_last(&mut nodes).await;
    assert_eq!(verdicts, [false, false]);
}
