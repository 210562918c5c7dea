//! Discovery in a large fleet: only 32 members keep asking the source, and its list may be long.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use convoke::discovery::{BoxFuture, DiscoverError, Seed, Strategy};
use convoke::testing::{Cluster, Host};
use convoke::{Bootstrap, Node};
use tokio::time::sleep;

use crate::common::secs;

const SIZE: usize = 36;

struct Counted {
    source: Arc<dyn Strategy>,
    passes: AtomicUsize,
}

impl Strategy for Counted {
    fn name(&self) -> &'static str {
        "counted"
    }

    fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
        self.passes.fetch_add(1, Relaxed);
        self.source.discover()
    }

    fn may_rest(&self) -> bool {
        true
    }
}

async fn start(host: &Host, bootstrap: Bootstrap) -> Arc<Counted> {
    let (source, passes) = (host.discovery(), AtomicUsize::new(0));
    let counted = Arc::new(Counted { source, passes });
    let start =
        async |options| Node::start_discovering(options, bootstrap, |_| counted.clone()).await;
    host.start_with(start).await.unwrap();
    counted
}

/// The hosts that run a pass in every interval, for three intervals.
async fn lookouts(sources: &[Arc<Counted>]) -> Vec<usize> {
    sources.iter().for_each(|it| it.passes.store(0, Relaxed));
    sleep(secs(15)).await;
    Vec::from_iter((0..sources.len()).filter(|&n| sources[n].passes.load(Relaxed) >= 2))
}

#[tokio::test(start_paused = true)]
async fn the_32_lowest_members_look_out_and_others_take_their_places() {
    let cluster = Cluster::new(SIZE);
    cluster.configure(|options| options.engine.autoclean = Some(secs(5)));
    cluster.set_seeds([0]);
    cluster[0].set_seeds(Vec::new());
    let mut sources = vec![start(&cluster[0], Bootstrap::Founder).await];
    for host in &cluster.hosts()[1..] {
        host.configure(|options| options.voter = false);
        sources.push(start(host, Bootstrap::JoinOnly).await);
    }
    cluster.converged(secs(30)).await.unwrap();
    sleep(secs(2)).await;
    let mut by_id = Vec::from_iter(0..SIZE);
    by_id.sort_by_key(|&n| cluster[n].name().id());
    let lowest = |by_id: &[usize]| Vec::from_iter((0..SIZE).filter(|n| by_id[..32].contains(n)));
    assert_eq!(lookouts(&sources).await, lowest(&by_id));

    let lost = Vec::from_iter(by_id.iter().copied().filter(|&n| n != 0).take(3));
    for &n in &lost {
        cluster[n].power_off().await;
    }
    by_id.retain(|n| !lost.contains(n));
    sleep(secs(6)).await;
    assert_eq!(lookouts(&sources).await, lowest(&by_id));

    // A side that is cut off has lookouts of its own, and returns although it was reaped.
    let last = *by_id.last().unwrap();
    cluster.cut_off([last]);
    sleep(secs(10)).await;
    assert!(lookouts(&sources).await.contains(&last));
    let view = cluster[0].node().view();
    assert!(view.member(&cluster[last].name()).is_none());
    cluster.heal();
    cluster.converged(secs(10)).await.unwrap();
}

/// The simulator cannot show this, because it does not limit the number of concurrent dials.
#[tokio::test(start_paused = true)]
async fn a_new_node_finds_the_only_member_among_a_thousand_silent_seeds_and_forms_no_cluster() {
    let cluster = Cluster::new(4);
    cluster[0].set_seeds(Vec::new());
    start(&cluster[0], Bootstrap::Founder).await;
    cluster.converged(secs(30)).await.unwrap();
    let mut seeds = vec![Seed::Address(cluster[0].node().gossip_address())];
    for n in 0..1000_u16 {
        let address = ([127, 1, (n / 250) as u8, (n % 250) as u8], 4370).into();
        cluster.faults().silence(address);
        seeds.push(Seed::Address(address));
    }
    for host in &cluster.hosts()[1..] {
        host.set_seeds(seeds.clone());
        start(host, Bootstrap::Expect(1)).await;
    }
    let has_joined = |node: &Node| {
        let view = node.view();
        let has_joined = view.member(&cluster[0].name()).is_some();
        assert!(has_joined || !view.quorum(), "a second cluster");
        has_joined
    };
    cluster.wait_for(secs(85), has_joined).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_node_whose_source_lists_the_whole_fleet_dials_few_of_them() {
    let cluster = Cluster::new(SIZE + 1);
    cluster.configure(|options| options.voter = false);
    cluster.set_seeds([0]);
    cluster[0].set_seeds(Vec::new());
    cluster[0].configure(|options| options.voter = true);
    start(&cluster[0], Bootstrap::Founder).await;
    for host in &cluster.hosts()[1..SIZE] {
        start(host, Bootstrap::JoinOnly).await;
    }
    cluster.converged(secs(30)).await.unwrap();
    let seeds = cluster
        .nodes()
        .into_iter()
        .map(|node| Seed::Address(node.gossip_address()));
    cluster[SIZE].set_seeds(seeds.collect());
    start(&cluster[SIZE], Bootstrap::JoinOnly).await;
    cluster.converged(secs(2)).await.unwrap();
    sleep(secs(5)).await;
    // Eight seeds, and at most ten neighbors.
    let dials = cluster[SIZE].node().stats().dials;
    assert!(dials <= 18, "{dials} dials");
}
