//! A node that has panicked or cannot write says so.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::assert_matches;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, io};

use convoke::discovery::{Static, WatchOptions};
use convoke::{Health, MemberState, RemoveError, StoreError};
use tracing::subscriber::DefaultGuard;

use crate::common::*;

/// A log destination that panics in the task that first logs a text. It panics only once, because the
/// subscriber keeps the failed line, and writes it again with the next.
#[derive(Clone)]
struct PanickingLog(Arc<Mutex<Option<&'static str>>>);

fn panic_on(text: &'static str) -> DefaultGuard {
    let log = PanickingLog(Arc::new(Mutex::new(Some(text))));
    log_to(move || log.clone())
}

impl io::Write for PanickingLog {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let is_logged = |text: &mut &str| String::from_utf8_lossy(line).contains(*text);
        let found = self.0.lock().unwrap().take_if(is_logged);
        if found.is_some() {
            panic_quietly();
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_ends_the_node_and_its_pending_commands() {
    // The driver logs removals.
    let _guard = panic_on("member removed");
    let (cluster, nodes) = fleet(2, |_| {}).await;
    voted(ms(100), &nodes).await;
    let node = &nodes[0];
    node.fingerprints(TIMEOUT).await;
    let remove = || node.remove_member(nodes[1].name());
    let ended = async { tokio::join!(remove(), remove(), node.closed()) };
    let (running, queued, ()) = within(ms(100), ended).await;
    assert_eq!(running, Err(RemoveError::Stopped));
    assert_eq!(queued, Err(RemoveError::Stopped));
    assert!(!node.view().quorum());
    bind(&cluster[0], node.gossip_address()).unwrap();
    bind(&cluster[0], node.rpc_address()).unwrap();
    node.shutdown().await;
    assert_eq!(node.health(), Health::Panicked);
}

#[tokio::test(start_paused = true)]
async fn a_panic_of_a_writer_ends_the_node() {
    let _guard = panic_on("state.json is writable again");
    let (cluster, nodes) = stored_fleet(3).await;
    let (node, data) = (&nodes[0], data_dir(&cluster[0]));
    let moved = data.with_file_name("moved");
    fs::rename(&data, &moved).unwrap();
    node.flush().await.unwrap_err();
    fs::rename(&moved, &data).unwrap();
    assert_matches!(node.flush().await, Err(StoreError::Stopped));

    within(ms(100), node.closed()).await;
    assert_eq!(node.health(), Health::Panicked);
    assert!(node.wait_for(|_| false).await.is_none());
    until(secs(30), "a peer declares it failed", || {
        let state = state(node.name(), &nodes[1]);
        (state != Some(MemberState::Failed)).then(|| format!("{state:?}"))
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_panic_of_the_services_ends_the_node() {
    let (_cluster, nodes) = apart(2, |_| {}).await;
    nodes[0].kv().put("key", "value").await.unwrap();
    let _guard = panic_on("fetching the cluster's keys");
    // The node may end before or after the join returns.
    let _ = nodes[1].join(&address(&nodes[0])).await;
    within(secs(1), nodes[1].closed()).await;
    assert_eq!(nodes[1].health(), Health::Panicked);
    assert!(!nodes[1].ready().await);
}

#[tokio::test(start_paused = true)]
async fn a_panic_of_the_discovery_loop_ends_the_node() {
    let (_cluster, nodes) = apart(1, |_| {}).await;
    let _guard = panic_on("discovery found no seeds");
    nodes[0].discover(Static::new(Vec::new()));
    within(secs(1), nodes[0].closed()).await;
    assert_eq!(nodes[0].health(), Health::Panicked);
}

#[tokio::test(start_paused = true)]
async fn neither_an_endless_interval_nor_the_end_of_discovery_ends_the_node() {
    let (_cluster, nodes) = apart(1, |_| {}).await;
    let options = WatchOptions {
        interval: Duration::MAX,
        ..WatchOptions::default()
    };
    let discovery = nodes[0].discover_with(Arc::new(Static::new(Vec::new())), options);
    tokio::time::sleep(secs(60)).await;
    discovery.watch().run_once().await.unwrap();
    discovery.watch().shutdown().await;
    tokio::time::sleep(secs(60)).await;
    assert_eq!(nodes[0].health(), Health::Running);
}

#[tokio::test(start_paused = true)]
async fn flush_reports_a_leave_that_was_not_stored() {
    let (cluster, nodes) = stored_fleet(2).await;
    let data = data_dir(&cluster[0]);
    let moved = data.with_file_name("moved");
    fs::rename(&data, &moved).unwrap();
    nodes[0].leave().await.unwrap();
    assert_matches!(nodes[0].flush().await, Err(StoreError::Io { .. }));

    fs::rename(&moved, &data).unwrap();
    nodes[0].flush().await.unwrap();
    let state = fs::read_to_string(data.join("state.json")).unwrap();
    assert!(state.contains(r#""withdrawn": true"#), "{state}");
    nodes[0].halt().await;
    assert_matches!(nodes[0].flush().await, Err(StoreError::Stopped));
}
