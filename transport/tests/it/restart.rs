//! A restart on the same ports and data directory.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::fs;

use convoke::Node;

use crate::common::*;

#[tokio::test]
async fn a_killed_node_returns_by_itself_with_a_higher_incarnation() {
    let (dir, mut last) = (tempfile::tempdir().unwrap(), None);
    let mut nodes = fleet(3, |options| {
        options.data_dir = Some(dir.path().join(options.name.as_str()));
        last = Some(options.clone());
    })
    .await;
    let killed = nodes.pop().unwrap();
    // The node stores its address book within a few seconds.
    let file = dir.path().join(killed.name().as_str()).join("state.json");
    until(PATIENCE, "the address book is written", || {
        let text = fs::read_to_string(&file).unwrap();
        let has_all = nodes.iter().all(|node| text.contains(node.name().as_str()));
        (!has_all).then_some(text)
    })
    .await;
    let incarnation = |at: &Node| at.view().member(killed.name()).unwrap().incarnation;
    let before = incarnation(&nodes[0]);
    killed.abort();
    killed.closed().await;
    nodes.push(Node::start(last.unwrap()).await.unwrap());
    converged(PATIENCE, &nodes).await;
    assert!(incarnation(&nodes[0]) > before);
    assert_eq!(nodes[2].view().cluster_id(), nodes[0].view().cluster_id());
}
