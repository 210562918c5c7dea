//! Starting a node with a discovery strategy, in one call or in separate steps.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use convoke::discovery::{BoxFuture, DiscoverError, Seed, Static, Strategy, WatchOptions};
use convoke::testing::{Cluster, Host};
use convoke::{Bootstrap, Node, NodeName};
use convoke_discovery::ListedHost;
use tokio::time::sleep;

use crate::common::*;

const WARNING: &str = "formed a cluster of its own before discovery began";

fn all_hosts(cluster: &Cluster) -> Static {
    let seed = |host: &Host| Seed::Name(host.name());
    Static::new(cluster.hosts().iter().map(seed).collect())
}

/// Starts a node that expects all hosts. The options of [`hosts`] alone would let it run by itself.
async fn start(cluster: &Cluster, n: usize) -> Node {
    let expect = Bootstrap::Expect(cluster.hosts().len().try_into().unwrap());
    let start =
        async |options| Node::start_discovering(options, expect, |_| all_hosts(cluster)).await;
    cluster[n].start_with(start).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn one_call_forms_a_cluster_only_with_a_majority() {
    let (cluster, log) = (hosts(3), Log::capture());
    let lone = start(&cluster, 0).await;
    let quorum = tokio::time::timeout(secs(120), lone.wait_for(|view| view.quorum()));
    assert!(quorum.await.is_err(), "a minority has formed a cluster");
    for n in [1, 2] {
        start(&cluster, n).await;
        cluster.converged(secs(8)).await.unwrap();
    }
    assert_eq!(lone.view().hazards().len(), 0);
    assert!(!log.text().contains(WARNING), "{}", log.text());
}

#[tokio::test(start_paused = true)]
async fn a_strategy_that_comes_after_the_founding_warns_and_still_joins() {
    for (discovery, delay) in [(false, ms(0)), (true, secs(6))] {
        let (cluster, log) = (hosts(2), Log::capture());
        cluster.configure(|options| options.discovery = discovery);
        for host in cluster.hosts() {
            host.start_with(Node::start).await.unwrap();
        }
        if !delay.is_zero() {
            sleep(delay).await;
        }
        for node in cluster.nodes() {
            node.discover(all_hosts(&cluster));
        }
        for node in cluster.nodes() {
            log.says(&["WARN", WARNING, node.name().as_str()]).await;
        }
        cluster.converged(secs(30)).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn the_separate_steps_form_a_cluster_without_a_warning() {
    let (cluster, log) = (Cluster::new(3), Log::capture());
    for host in cluster.hosts() {
        let node = host.start_with(Node::start).await.unwrap();
        node.discover(all_hosts(&cluster));
    }
    cluster.converged(secs(5)).await.unwrap();
    assert!(!log.text().contains(WARNING), "{}", log.text());
}

#[tokio::test(start_paused = true)]
async fn an_intended_cluster_of_one_restarts_without_a_warning() {
    let (cluster, log) = (hosts(1), Log::capture());
    for _ in 0..2 {
        let node = start(&cluster, 0).await;
        within(secs(2), node.wait_for(|view| view.quorum())).await;
        node.discover(Static::new(Vec::new()));
        cluster[0].stop().await;
    }
    assert!(!log.text().contains(WARNING), "{}", log.text());
}

#[tokio::test(start_paused = true)]
async fn a_campaign_that_cannot_be_granted_logs_the_reason_once() {
    let (cluster, log) = (hosts(3), Log::capture());
    cluster.cut_off([0]);
    let waiting = start(&cluster, 0).await;
    cluster[1].configure(|options| options.discovery = false);
    let alone = cluster[1].start_with(Node::start).await.unwrap();
    let name = "job".parse().unwrap();
    for (node, reason) in [(waiting, "no quorum: "), (alone, "Bootstrap::Expect(1)")] {
        let campaign = tokio::time::timeout(secs(30), node.campaign(&name, secs(5)));
        assert!(campaign.await.is_err());
        let text = log.text();
        let mut lines = text.lines().filter(|it| it.contains("for job waits"));
        assert!(lines.next_back().unwrap().contains(reason), "{text}");
        assert!(!lines.any(|it| it.contains(reason)), "{text}");
    }
}

/// The quick strategy's empty answers say nothing about the seeds of the slow one.
#[tokio::test(start_paused = true)]
async fn a_new_node_waits_for_each_strategy_and_for_its_seeds() {
    let cluster = Cluster::new(2);
    cluster.set_seeds([1]);
    cluster[0].configure(|options| options.bootstrap = Bootstrap::Alone);
    cluster[0].set_discovery_failing(true);
    cluster[1].power_off().await;
    let node = cluster[0].start_with(Node::start).await.unwrap();
    let every = |interval| WatchOptions {
        interval,
        ..WatchOptions::default()
    };
    node.discover_with(Arc::new(Static::new(Vec::new())), every(secs(1)));
    node.discover_with(cluster[0].discovery(), every(secs(120)));
    let quorum = || node.wait_for(|view| view.quorum());
    for _ in 0..2 {
        assert!(tokio::time::timeout(secs(400), quorum()).await.is_err());
        cluster[0].set_discovery_failing(false);
    }
    cluster[0].set_seeds(Vec::new());
    within(secs(305), quorum()).await;
}

/// Lists host names and knows their addresses, as `k8s` does.
#[derive(Clone, Default)]
struct Pods(BTreeMap<NodeName, IpAddr>);

impl Strategy for Pods {
    fn name(&self) -> &'static str {
        "pods"
    }

    fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
        Box::pin(async { Ok(self.0.keys().cloned().map(Seed::Name).collect()) })
    }

    fn addresses_of(&self, name: &NodeName) -> Vec<IpAddr> {
        vec![self.0[name]]
    }
}

#[tokio::test(start_paused = true)]
async fn pods_behind_a_cut_form_one_cluster_even_after_a_rollout() {
    let cluster = Cluster::new(6);
    let mut pods = Pods::default();
    for (n, host) in cluster.hosts().iter().enumerate() {
        let address = SocketAddr::new(host.address().ip(), 4370);
        host.configure(|options| {
            options.name = format!("app@pod-{n}.invalid").parse().unwrap();
            options.listen = Some(address);
            options.advertise = Some(address);
        });
        pods.0.insert(host.name(), address.ip());
    }
    let start = async |options| {
        Node::start_discovering(options, Bootstrap::Expect(3), |_| pods.clone()).await
    };
    cluster.cut_off(0..3);
    for host in cluster.hosts() {
        host.start_with(start).await.unwrap();
    }
    sleep(secs(30)).await;
    for host in cluster.hosts() {
        assert!(!host.node().view().quorum());
        host.stop().await;
        host.start_with(start).await.unwrap();
        sleep(secs(6)).await;
    }
    cluster.heal();
    cluster.converged(secs(120)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn only_a_node_that_keeps_running_warns_of_silent_seeds() {
    for (lifetime, warns) in [(ms(100), false), (secs(10), true)] {
        let cluster = hosts(3);
        let log = Log::capture();
        let node = start(&cluster, 0).await;
        sleep(lifetime).await;
        node.shutdown().await;
        let text = log.text();
        assert_eq!(text.contains("cannot reach seed"), warns, "{text}");
    }
}

/// Lists a host that does not resolve, as `dns` does for a stale SRV record.
struct StaleTarget;

impl Strategy for StaleTarget {
    fn name(&self) -> &'static str {
        "stale"
    }

    fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    fn listed_hosts(&self) -> Vec<ListedHost> {
        vec![ListedHost {
            name: "gone.test".into(),
            port: 4370,
            failure: Some("it has no address".into()),
        }]
    }
}

/// Starts a new node on the first host, and returns it with the passes of half a discovery interval.
async fn first_passes(cluster: &Cluster, strategy: impl Strategy) -> (Node, u64) {
    cluster[0].configure(|options| {
        options.discovery = true;
        options.bootstrap = Bootstrap::Expect(2);
    });
    let node = cluster[0].start_with(Node::start).await.unwrap();
    let options = WatchOptions {
        interval: secs(60),
        ..WatchOptions::default()
    };
    let discovery = node.discover_with(Arc::new(strategy), options);
    sleep(secs(30)).await;
    (node, discovery.watch().counters().proposed)
}

#[tokio::test(start_paused = true)]
async fn a_stale_srv_target_is_awaited_without_extra_passes() {
    let cluster = hosts(1);
    let (node, passes) = first_passes(&cluster, StaleTarget).await;
    assert!(!node.view().quorum());
    assert_eq!(passes, 1);
}

#[tokio::test(start_paused = true)]
async fn a_seed_that_does_not_resolve_causes_extra_passes_only_until_the_cluster_is_reached() {
    for has_cluster in [false, true] {
        let cluster = hosts(2);
        cluster.set_host_name("gone.test", []);
        if has_cluster {
            cluster[1].start().await.unwrap();
        }
        let seeds = vec![
            "app@gone.test".parse().unwrap(),
            Seed::Name(cluster[1].name()),
        ];
        let (node, passes) = first_passes(&cluster, Static::new(seeds)).await;
        assert_eq!(node.view().quorum(), has_cluster);
        assert_eq!(passes == 1, has_cluster, "{passes} passes");
    }
}
