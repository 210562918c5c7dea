//! A process that dies on a live host is detected by its closed port, without waiting for the
//! suspicion timeout.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::common::{PATIENCE, all_hold, converged, fleet};
use convoke::faults::FaultyNetwork;
use convoke::{EngineConfig, Event, MemberState, Node, NodeName, Received, Subscription};
use tokio::net::UdpSocket;

/// Suspicion timeouts far longer than a test waits.
fn patient() -> EngineConfig {
    EngineConfig {
        suspicion_min: Duration::from_secs(120),
        suspicion_max: Duration::from_secs(480),
        ..EngineConfig::local()
    }
}

/// Waits until a member is declared failed, and returns whether that was by a closed port.
async fn refused(events: &mut Subscription, of: &NodeName) -> bool {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let next = tokio::time::timeout(left, events.next()).await;
        let Some(Received::Notice(notice)) = next.expect("the failure is declared in time") else {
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
    all_hold(nodes, victim.name(), Some(MemberState::Failed)).await;
    let mut verdicts = Vec::new();
    for events in &mut events {
        verdicts.push(refused(events, victim.name()).await);
    }
    verdicts
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_closed_port_skips_the_suspicion_timeout() {
    for size in [2, 3, 6] {
        let mut nodes = fleet(size, |options| options.engine = patient()).await;
        let verdicts = abort_last(&mut nodes).await;
        assert!(verdicts.iter().all(|refused| *refused), "{size} nodes");
        assert!(nodes.iter().all(|n| n.view().partition().is_none()));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_filtered_port_leaves_detection_to_the_timeout() {
    let (network, faults) = FaultyNetwork::new(3);
    let network = Arc::new(network);
    let mut nodes = fleet(3, |options| options.network = network.clone()).await;
    faults.silence(nodes[2].gossip_address());
    let verdicts = abort_last(&mut nodes).await;
    assert_eq!(verdicts, [false, false]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_node_ignores_port_checks() {
    let nodes = fleet(2, |_| {}).await;
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.connect(nodes[0].gossip_address()).await.unwrap();
    for _ in 0..100 {
        socket.send(&[0; 17]).await.unwrap();
    }
    let answer = tokio::time::timeout(Duration::from_millis(300), socket.recv(&mut [0; 64])).await;
    assert!(answer.is_err(), "{answer:?}");
    converged(&nodes).await;
}
