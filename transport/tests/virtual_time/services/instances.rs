//! Who serves: owners, instances and events give the same answer.

use std::collections::BTreeMap;

use convoke::testing::Cluster;
use convoke::{Event, Node, NodeName, Received, Subscription, View};
use futures_util::FutureExt as _;
use tokio::time::sleep;

use crate::common::*;

fn web() -> BTreeMap<String, String> {
    [("http_port".into(), "80".into())].into()
}

/// The members that run the service. They are also the owners among the members with its tag.
fn serving(view: &View) -> Vec<NodeName> {
    let instances = view.instances(Some("http"), &BTreeMap::new());
    let mut names: Vec<_> = instances.iter().map(|it| it.member.name.clone()).collect();
    names.sort();
    let mut owners = view.owners_tagged("key", usize::MAX, &web());
    owners.sort_by_key(|it| &it.name);
    assert!(owners.iter().map(|it| &it.name).eq(&names));
    names
}

/// The members in the `TagsChanged` events that have arrived so far.
fn retagged(events: &mut Subscription) -> Vec<NodeName> {
    let mut names = Vec::new();
    while let Some(Some(received)) = events.next().now_or_never() {
        let Received::Notice(notice) = received else {
            panic!("{received:?}")
        };
        if let Event::TagsChanged(profile) = &notice.event {
            names.push(profile.name.clone());
        }
    }
    names
}

#[tokio::test(start_paused = true)]
async fn each_change_of_a_service_is_one_event_on_its_own_node_and_on_the_others() {
    let (_cluster, nodes) = fleet(3, |_| ()).await;
    let node = &nodes[0];
    let tags = web();
    let follow = |it: &Node| (it.subscribe(), it.watch_owners(&tags));
    let mut followers: Vec<_> = nodes.iter().map(follow).collect();
    for (_, owners) in &mut followers {
        within(secs(5), owners.next()).await.unwrap();
    }
    let mut expect = async |events: usize, is_serving: bool, moves_keys: bool| {
        sleep(secs(2)).await;
        let name = || node.name().clone();
        for (observer, (subscription, owners)) in nodes.iter().zip(&mut followers) {
            assert_eq!(retagged(subscription), vec![name(); events], "{observer:?}");
            assert_eq!(serving(&observer.view()), vec![name(); is_serving.into()]);
            assert!(!moves_keys || owners.next().now_or_never().is_some());
        }
    };
    node.update_tags([("http_port", Some("80"))]).await.unwrap();
    expect(1, true, true).await;
    node.enable_maintenance("").await.unwrap();
    expect(1, false, true).await;
    node.disable_maintenance().await.unwrap();
    expect(1, true, true).await;

    // Here the tags change together with the word.
    let held = node.hold_tags([("db", "on")]).await.unwrap();
    expect(1, true, false).await;
    node.enable_maintenance("").await.unwrap();
    expect(1, false, true).await;
    node.disable_maintenance().await.unwrap();
    expect(1, true, true).await;
    held.set_failing();
    expect(1, true, false).await;

    // These change only words that no answer depends on.
    drop(held);
    node.kv().put("key", "").await.unwrap();
    expect(0, true, false).await;
}

#[tokio::test(start_paused = true)]
async fn the_log_names_the_changed_keys_and_the_reason() {
    let (_cluster, nodes) = fleet(2, |_| ()).await;
    let node = &nodes[0];
    let expect = async |log: Log, message: &str, keys: &str| {
        sleep(secs(2)).await;
        let text = log.text();
        for observer in &nodes {
            let start = format!(": member {message} node={}", observer.name());
            let lines: Vec<_> = text.lines().filter(|it| it.contains(&start)).collect();
            assert!(lines.len() == 1 && lines[0].ends_with(keys), "{text}");
        }
    };
    // A member without tags causes no event.
    let log = Log::capture();
    node.enable_maintenance("").await.unwrap();
    expect(log, "went into maintenance", "").await;
    let log = Log::capture();
    node.disable_maintenance().await.unwrap();
    expect(log, "ended its maintenance", "").await;
    let log = Log::capture();
    let held = node.hold_tags([("db", "on")]).await.unwrap();
    expect(log, "changed its tags", r#" set="db""#).await;
    let log = Log::capture();
    held.set_failing();
    expect(log, "has a failing check", r#" removed="db""#).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_holds_no_tags_before_it_is_first_ready_and_keeps_them_without_quorum() {
    let cluster = Cluster::new(3);
    cluster.start().await.unwrap();
    cluster.converged(secs(10)).await.unwrap();
    let peer = cluster[0].node();
    peer.kv().put("mode", "active").await.unwrap();
    sleep(secs(2)).await;
    let rpc = cluster[2].node().rpc_address();
    cluster[2].stop().await;
    cluster[2].erase();
    cluster.faults().silence(rpc);
    let new = cluster[2].start().await.unwrap();
    let _held = new.hold_tags(web()).await.unwrap();
    // The node announces `unready` only after 30 s.
    for _ in 0..40 {
        sleep(secs(1)).await;
        assert!(new.tags().is_empty() && serving(&peer.view()).is_empty());
    }
    assert!(peer.view().running().any(|it| it == new.name()));
    assert_eq!(peer.view().owners("key", 3).len(), 2);

    cluster.faults().unsilence(rpc);
    let is_serving = |view: &View| serving(view) == [new.name().clone()];
    within(secs(30), peer.wait_for(is_serving)).await.unwrap();
    cluster.cut_off([2]);
    sleep(secs(60)).await;
    assert!(!new.view().quorum());
    assert_eq!(new.tags(), web());
}

#[tokio::test(start_paused = true)]
async fn a_node_that_returns_waits_only_briefly_for_a_member_that_has_died() {
    let (cluster, nodes) = stored_fleet(3).await;
    cluster.cut_off([0]);
    sleep(secs(15)).await;
    cluster[2].power_off().await;
    cluster.heal();
    let is_certain = |view: &View| view.uncertainty().is_none();
    let view = within(secs(10), nodes[0].wait_for(is_certain)).await;
    assert!(view.unwrap().lookup_uncertainty().is_some());
    let answers = |view: &View| view.lookup_uncertainty().is_none();
    let view = within(secs(4), nodes[0].wait_for(answers)).await;
    assert_eq!(view.unwrap().size(), 2);
}
