//! A node that is stalled, has panicked or cannot write says so.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::net::UdpSocket;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io, thread};

use crate::common::{PATIENCE, fleet, panic_quietly, until, voted};
use convoke::faults::FaultyNetwork;
use convoke::{EngineConfig, ForceLeaveError, Health, StoreError};
use tokio::time::timeout;

#[tokio::test]
async fn a_paused_node_has_no_quorum_until_the_voters_confirm_it() {
    let (network, faults) = FaultyNetwork::new(1);
    let nodes = fleet(3, |options| {
        options.engine = EngineConfig::lan();
        options.network = Arc::new(network.clone());
    })
    .await;
    voted(&nodes).await;
    let (node, pause) = (&nodes[0], EngineConfig::lan().suspicion_min);
    faults.silence(node.gossip_address());
    // Blocks the runtime's only thread.
    thread::sleep(pause + Duration::from_millis(1));
    assert!(matches!(node.health(), Health::Stalled(time) if time >= pause));
    assert!(!node.view().quorum());

    until("it runs again", || {
        (node.health() != Health::Running).then(String::new)
    })
    .await;
    assert!(!node.view().quorum());
    faults.heal();
    voted(&nodes).await;

    node.abort();
    assert_eq!(node.health(), Health::Stopped);
    assert!(!node.view().quorum());
}

/// A log destination that panics in the task that logs a removal, which is the driver.
struct PanickingLog;

impl io::Write for PanickingLog {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if String::from_utf8_lossy(line).contains("member removed") {
            panic_quietly();
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn a_panic_ends_the_node_and_its_pending_commands() {
    let log = tracing_subscriber::fmt()
        .with_writer(|| PanickingLog)
        .finish();
    let _guard = tracing::subscriber::set_default(log);
    let nodes = fleet(2, |_| {}).await;
    voted(&nodes).await;
    let node = &nodes[0];
    node.fingerprints(PATIENCE).await;
    let remove = || node.force_leave(nodes[1].name());
    let ended = async { tokio::join!(remove(), remove(), node.closed()) };
    let (running, queued, ()) = timeout(PATIENCE, ended).await.unwrap();
    assert_eq!(running, Err(ForceLeaveError::Stopped));
    assert_eq!(queued, Err(ForceLeaveError::Stopped));
    assert!(!node.view().quorum());
    UdpSocket::bind(node.gossip_address()).unwrap();
    UdpSocket::bind(node.rpc_address()).unwrap();
    node.shutdown().await;
    assert_eq!(node.health(), Health::Panicked);
}

#[tokio::test]
async fn flush_reports_a_leave_that_was_not_stored() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = fleet(2, |options| {
        options.data_dir = Some(dir.path().join(options.name.as_str()));
    })
    .await;
    let (data, moved) = (dir.path().join("n0@127.0.0.1"), dir.path().join("moved"));
    fs::rename(&data, &moved).unwrap();
    nodes[0].leave().await.unwrap();
    assert!(matches!(nodes[0].flush().await, Err(StoreError::Io { .. })));

    fs::rename(&moved, &data).unwrap();
    nodes[0].flush().await.unwrap();
    let state = fs::read_to_string(data.join("state.json")).unwrap();
    assert!(state.contains(r#""withdrawn": true"#), "{state}");
    nodes[0].halt().await;
    assert!(matches!(nodes[0].flush().await, Err(StoreError::Stopped)));
}
