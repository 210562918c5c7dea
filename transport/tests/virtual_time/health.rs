//! A node that has panicked or cannot write says so.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::{fs, io};

use convoke::{ForceLeaveError, Health, StoreError};

use crate::common::*;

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

#[tokio::test(start_paused = true)]
async fn a_panic_ends_the_node_and_its_pending_commands() {
    let _guard = log_to(|| PanickingLog);
    let (cluster, nodes) = fleet(2, |_| {}).await;
    voted(ms(100), &nodes).await;
    let node = &nodes[0];
    node.fingerprints(TIMEOUT).await;
    let remove = || node.force_leave(nodes[1].name());
    let ended = async { tokio::join!(remove(), remove(), node.closed()) };
    let (running, queued, ()) = within(ms(100), ended).await;
    assert_eq!(running, Err(ForceLeaveError::Stopped));
    assert_eq!(queued, Err(ForceLeaveError::Stopped));
    assert!(!node.view().quorum());
    bind(&cluster[0], node.gossip_address()).unwrap();
    bind(&cluster[0], node.rpc_address()).unwrap();
    node.shutdown().await;
    assert_eq!(node.health(), Health::Panicked);
}

#[tokio::test(start_paused = true)]
async fn flush_reports_a_leave_that_was_not_stored() {
    let (cluster, nodes) = stored_fleet(2).await;
    let data = data_dir(&cluster[0]);
    let moved = data.with_file_name("moved");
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
