//! The word of a member that is not serving.
//!
//! A change of the word emits no event for a member without tags.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use convoke::NotServing::{self, CheckFailing, Maintenance, Unready};
use convoke::{Node, View};
use futures_util::FutureExt as _;
use tokio::time::sleep;

use crate::common::*;

fn word(view: &View, of: &Node) -> Option<NotServing> {
    view.member(of.name()).and_then(|it| it.not_serving())
}

async fn sees(peer: &Node, of: &Node, expected: Option<NotServing>) {
    let is_seen =
        |view: &View| view.running().any(|it| it == of.name()) && word(view, of) == expected;
    within(secs(5), peer.wait_for(is_seen)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_word_changes_with_the_tags_and_emits_no_event_of_its_own() {
    let (_cluster, nodes) = fleet(3, |_| ()).await;
    let (node, peer) = (&nodes[0], &nodes[1]);
    let held = node.hold_tags([("role", "web")]).await.unwrap();
    sleep(secs(1)).await;
    held.set_failing();
    let has_changed = |view: &View| {
        let tags = view.member(node.name()).unwrap().tags();
        assert_eq!(tags.is_empty(), word(view, node).is_some());
        tags.is_empty()
    };
    within(secs(1), peer.wait_for(has_changed)).await;

    let mut events = peer.subscribe();
    node.enable_maintenance("disk").await.unwrap();
    sees(peer, node, Some(Maintenance)).await;
    node.disable_maintenance().await.unwrap();
    sees(peer, node, Some(CheckFailing)).await;
    drop(held);
    sees(peer, node, None).await;
    assert!(events.next().now_or_never().is_none());
    let version = peer.view().member(node.name()).unwrap().version.clone();
    assert_eq!(&*version, env!("CARGO_PKG_VERSION"));
}

#[tokio::test(start_paused = true)]
async fn a_member_without_the_keys_says_so_after_30_s_and_until_it_has_them() {
    let (cluster, nodes) = apart(3, |_| ()).await;
    join_to_first(&nodes[..2]).await;
    nodes[0].kv().put("mode", "active").await.unwrap();
    sleep(secs(2)).await;
    let (new, peer) = (&nodes[2], &nodes[1]);
    cluster.faults().silence(new.rpc_address());
    // The join itself waits 3 s for the keys.
    new.join(&peer.gossip_address().into()).await.unwrap();
    sleep(secs(25)).await;
    assert_eq!(word(&peer.view(), new), None);
    sees(peer, new, Some(Unready)).await;
    cluster.faults().unsilence(new.rpc_address());
    assert!(within(secs(30), new.ready()).await);
    sees(peer, new, None).await;
}

#[tokio::test(start_paused = true)]
async fn neither_a_partition_nor_a_restart_without_quorum_is_announced() {
    let (cluster, nodes) = stored_fleet(3).await;
    nodes[0].kv().put("mode", "active").await.unwrap();
    sleep(secs(2)).await;
    cluster.cut_off([0]);
    cluster[0].kill().await;
    restart(&cluster[0]).await;
    for _ in 0..60 {
        sleep(secs(1)).await;
        for node in cluster.nodes() {
            assert_eq!(word(&node.view(), &node), None);
        }
    }
}
