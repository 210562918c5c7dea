//! The leadership guard, over real sockets and on the system clock.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::time::Duration;

use convoke::elections::{LEASE_MAX, LEASE_MIN, Leadership, Loss};
use convoke::{Bootstrap, Node};
use futures_util::FutureExt;
use tempfile::TempDir;

use crate::common::*;

async fn voters(size: usize) -> (TempDir, Vec<Node>) {
    let dir = tempfile::tempdir().unwrap();
    let nodes = fleet(size, |options| {
        options.data_dir = Some(dir.path().join(options.name.as_str()));
        options.bootstrap = Bootstrap::Expect(size.try_into().unwrap());
    })
    .await;
    voted(PATIENCE, &nodes).await;
    (dir, nodes)
}

async fn lead(node: &Node, lease: Duration) -> Leadership {
    within(PATIENCE, node.campaign(&"job".parse().unwrap(), lease))
        .await
        .unwrap()
}

#[tokio::test]
async fn each_node_leads_in_turn_with_a_higher_token() {
    let (_dir, nodes) = voters(3).await;
    let mut token = 0;
    for node in &nodes {
        let leadership = lead(node, LEASE_MAX).await;
        assert!(leadership.is_valid() && leadership.token() > token);
        token = leadership.token();
    }
}

#[tokio::test]
async fn a_guard_expires_while_the_runtime_is_blocked() {
    let (_dir, nodes) = voters(1).await;
    let leadership = lead(&nodes[0], LEASE_MIN).await;
    std::thread::sleep(leadership.remaining());
    assert!(!leadership.is_valid());
    assert_eq!(leadership.lost().now_or_never(), Some(Loss::Expired));
    assert!(lead(&nodes[0], LEASE_MAX).await.token() > leadership.token());
    assert!(!leadership.is_valid());
}
