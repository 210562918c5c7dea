//! Who serves: owners, instances and events give the same answer.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use convoke::testing::Cluster;
use convoke::{Event, Node, NodeName, Received, Subscription, View};
use fastrand::Rng;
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

/// Records the fewest instances in any view that the host's node vouches for.
fn follow_fewest(cluster: &Cluster, fewest: &Arc<Mutex<usize>>) {
    let node = cluster[0].node();
    let fewest = fewest.clone();
    cluster[0].spawn(async move {
        let note = |view: &View| {
            if view.lookup_uncertainty().is_none() {
                let mut fewest = fewest.lock().unwrap();
                *fewest = serving(view).len().min(*fewest);
            }
            false
        };
        node.wait_for(note).await;
    });
}

/// A watch on a balancer delivers such views, and the servers run throughout.
#[tokio::test(start_paused = true)]
async fn a_node_that_is_cut_off_and_returns_never_vouches_for_a_shorter_list() {
    let mut shortened = Vec::new();
    for seed in history_seeds(if is_long() { 120 } else { 12 }) {
        let mut rng = Rng::with_seed(seed);
        let size = rng.usize(3..=6);
        let cluster = Cluster::new(size);
        cluster.configure(|options| options.tags = web());
        cluster[0].configure(|options| options.tags.clear());
        cluster.start().await.unwrap();
        cluster.converged(secs(10)).await.unwrap();
        cluster.faults().set_delay(ms(rng.u64(1..20)));
        sleep(ms(rng.u64(5000..10_000))).await;
        let fewest = Arc::new(Mutex::new(usize::MAX));
        follow_fewest(&cluster, &fewest);

        let fault = ["cut", "deaf", "mute", "restarted"][seed as usize % 4];
        let own = cluster[0].address();
        for other in &cluster.hosts()[1..] {
            match fault {
                "deaf" => cluster.faults().cut_one_way(other.address(), own),
                "mute" => cluster.faults().cut_one_way(own, other.address()),
                _ => cluster.cut_off([0]),
            }
        }
        if fault == "restarted" {
            restart(&cluster[0]).await;
            follow_fewest(&cluster, &fewest);
        }
        let lasted = ms(rng.u64(1000..40_000));
        sleep(lasted).await;
        let during = *fewest.lock().unwrap();
        cluster.heal();
        cluster.converged(secs(60)).await.unwrap();
        sleep(secs(5)).await;
        let fewest = *fewest.lock().unwrap();
        if fewest != size - 1 {
            shortened.push(format!(
                "seed {seed}: one of {size} was {fault} for {lasted:?}, and listed {during}, later {fewest}"
            ));
        }
        cluster.stop().await;
    }
    assert!(shortened.is_empty(), "{shortened:#?}");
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
