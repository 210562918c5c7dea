//! The rows of the table in which new nodes start.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use convoke::engine::name::OffsetError;
use convoke::port_map::PortFuture;
use convoke::testing::Cluster;
use convoke::{Bootstrap, Node, NodeName, PortError, PortMap, PortRule, Secret};
use futures_util::future::join_all;
use tokio::time::sleep;

use super::sheet::Sheet;
use super::{Setup, cases, is_ready, keep_restarting, settle};
use crate::common::{address, ms, secs};

/// A founder waits 0.5 s for its turn, and repeats its request if a member knows more than it does.
pub(super) const FIRST_START: Duration = secs(2);

/// Resolves only the names of nodes that have started, as the DNS of Docker Compose does.
#[derive(Debug, Default)]
struct StartedNames(Mutex<BTreeSet<NodeName>>);

impl PortMap for StartedNames {
    fn gossip_ports(&self, own: &NodeName) -> Result<RangeInclusive<u16>, OffsetError> {
        PortRule.gossip_ports(own)
    }

    fn rpc_port(&self, own: &NodeName) -> Result<u16, OffsetError> {
        PortRule.rpc_port(own)
    }

    fn announce<'a>(&'a self, own: &'a NodeName, port: u16) -> PortFuture<'a, ()> {
        self.0.lock().unwrap().insert(own.clone());
        PortRule.announce(own, port)
    }

    fn look_up<'a>(&'a self, name: &'a NodeName, host: IpAddr) -> PortFuture<'a, u16> {
        match self.0.lock().unwrap().contains(name) {
            true => PortRule.look_up(name, host),
            false => Box::pin(async { Err(PortError::Silent("no such name".into())) }),
        }
    }

    fn words(&self) -> String {
        "port of a started node".into()
    }

    fn is_fixed(&self) -> bool {
        true
    }
}

fn resolve_only_started_names(cluster: &Cluster) {
    let names = Arc::new(StartedNames::default());
    cluster.configure(|options| options.port_map = names.clone());
}

/// Starts the nodes of all other hosts at once.
async fn start_without(cluster: &Cluster, absent: &[usize]) {
    let hosts = (0..cluster.hosts().len()).filter(|n| !absent.contains(n));
    for started in join_all(hosts.map(|n| cluster[n].start())).await {
        started.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_first_start() {
    let mut sheet = Sheet::new("First start");
    for case @ (size, setup) in cases(&[1, 2, 3, 13]) {
        let cluster = setup.hosts(size);
        sheet.begin(case);
        cluster.start().await.unwrap();
        sheet.serving(&cluster, FIRST_START, FIRST_START).await;
    }
}

/// The nodes meet in groups first. Those that need no other node have formed clusters by then.
#[tokio::test(start_paused = true)]
async fn a_first_start_without_autoheal() {
    for (setup, apart) in [
        (Setup::Seeds, 2),
        (Setup::Founder, 2),
        (Setup::ExpectOne, 20),
    ] {
        let cluster = Cluster::new(6);
        setup.apply(&cluster, 2);
        cluster.configure(|options| options.engine.autoheal = false);
        cluster.cut_off([0, 2, 4]);
        cluster.start().await.unwrap();
        sleep(secs(apart)).await;
        cluster.heal();
        cluster.converged(secs(10)).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_first_start_with_names_that_resolve_in_turn() {
    let mut sheet = Sheet::new("First start, names resolve 0.3 s apart");
    for case @ (size, setup) in cases(&[2, 3, 13]) {
        let cluster = setup.hosts(size);
        resolve_only_started_names(&cluster);
        sheet.begin(case);
        for host in cluster.hosts().iter().take(size.min(3) - 1) {
            host.start().await.unwrap();
            sleep(ms(300)).await;
        }
        cluster.start().await.unwrap();
        sheet.serving(&cluster, secs(2), secs(2)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_first_start_without_one_seed() {
    for (operation, resolves) in [
        ("First start, one seed is down", true),
        (
            "First start with a founder, one seed does not resolve",
            false,
        ),
    ] {
        let mut sheet = Sheet::new(operation);
        let forms = |(_, setup): &(usize, Setup)| resolves || !setup.awaits_silent_seeds();
        for case @ (size, setup) in cases(&[3, 13]).filter(forms) {
            let cluster = setup.hosts(size);
            // Otherwise the host runs, and its port is closed.
            if !resolves || !setup.awaits_silent_seeds() {
                cluster[2].power_off().await;
            }
            if !resolves {
                resolve_only_started_names(&cluster);
            }
            sheet.begin(case);
            start_without(&cluster, &[2]).await;
            sheet.serving(&cluster, secs(4), secs(4)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_first_start_waits_for_a_name_that_does_not_resolve() {
    for setup in Setup::ALL.into_iter().filter(|it| it.awaits_silent_seeds()) {
        let cluster = setup.hosts(3);
        resolve_only_started_names(&cluster);
        start_without(&cluster, &[2]).await;
        sleep(secs(90)).await;
        assert!(!cluster.nodes().iter().any(is_ready), "{setup:?}");
        cluster.start().await.unwrap();
        cluster.converged(secs(8)).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_first_start_without_one_seed_beside_a_node_that_keeps_restarting() {
    for (operation, period, limit) in [
        (
            "First start, one seed is down and a node restarts every 8 s",
            8,
            4,
        ),
        (
            "First start, one seed is down and a node restarts every 2 s",
            2,
            8,
        ),
    ] {
        let mut sheet = Sheet::new(operation);
        for case @ (size, setup) in cases(&[3, 13]) {
            let cluster = setup.hosts(size + 1);
            let restarting = cluster[size].name();
            let serves = |node: &Node| *node.name() == restarting || is_ready(node);
            sheet.begin(case);
            start_without(&cluster, &[2, size]).await;
            tokio::select! {
                () = keep_restarting(&cluster[size], secs(period)) => {}
                () = sheet.wait(&cluster, "ready", secs(limit), serves) => {}
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_first_start_beside_a_seed_with_another_secret() {
    let mut sheet = Sheet::new("First start, one seed has another secret");
    for case @ (size, setup) in cases(&[3, 13]) {
        let cluster = setup.hosts(size);
        cluster[2].configure(|options| options.secret = Secret::generate());
        let stranger = cluster[2].name();
        sheet.begin(case);
        cluster.start().await.unwrap();
        let serves = |node: &Node| *node.name() == stranger || is_ready(node);
        sheet.wait(&cluster, "ready", FIRST_START, serves).await;
        sheet.leader(&cluster[0].node(), FIRST_START).await;
        assert!(!is_ready(&cluster[2].node()), "{case:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_first_start_of_the_only_seed() {
    let mut sheet = Sheet::new("First start, the only seed, no `cluster.expect`");
    for size in [1, 2, 3, 13] {
        // With one host in all, the node would expect no other.
        let cluster = Cluster::new(size + 1);
        Setup::Founder.apply(&cluster, 1);
        sheet.begin((size, Setup::Founder));
        start_without(&cluster, &[size]).await;
        // By itself, it cannot tell a first start from its own replacement.
        let (outcome, limit) = match size {
            1 => ("ready alone", secs(8)),
            _ => ("ready", FIRST_START),
        };
        sheet.wait(&cluster, outcome, limit, is_ready).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_scale_out() {
    let mut sheet = Sheet::new("Scale-out by two");
    for case @ (size, setup) in cases(&[1, 2, 3, 13]) {
        let cluster = Cluster::new(size + 2);
        setup.apply(&cluster, size.min(3));
        start_without(&cluster, &[size, size + 1]).await;
        settle(&cluster).await;
        cluster[0].node().kv().put("k", "v").await.unwrap();
        sheet.begin(case);
        cluster.start().await.unwrap();
        sheet.ready(&cluster, secs(1)).await;
        let new = cluster[size].node();
        assert_eq!(new.stats().services.kv_keys, 1, "{case:?}");
        sheet.leader(&new, secs(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn joins_by_hand() {
    let mut sheet = Sheet::new("`cluster join` of each node, the founder first");
    for size in [2, 3, 13] {
        for setup in [Setup::Seeds, Setup::Founder] {
            let cluster = Cluster::new(size);
            cluster.set_seeds([]);
            if setup == Setup::Founder {
                cluster.configure(|options| options.bootstrap = Bootstrap::JoinOnly);
                cluster[0].configure(|options| options.bootstrap = Bootstrap::Founder);
            }
            cluster.start().await.unwrap();
            sheet.begin((size, setup));
            let second = address(&cluster[1].node());
            for n in (0..size).filter(|&n| n != 1) {
                cluster[n].node().join(&second).await.unwrap();
            }
            sheet.serving(&cluster, secs(1), secs(1)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_replacement_of_all_seeds() {
    let mut sheet = Sheet::new("Replacement of all seeds together");
    for (size, seeds) in [(3, 2), (13, 3)] {
        let cluster = Cluster::new(size);
        Setup::Seeds.apply(&cluster, seeds);
        cluster.start().await.unwrap();
        settle(&cluster).await;
        for host in &cluster.hosts()[..seeds] {
            host.stop().await;
            host.erase();
        }
        sleep(secs(10)).await;
        sheet.begin((size, Setup::Seeds));
        cluster.start().await.unwrap();
        let has_joined = |node: &Node| is_ready(node) && node.view().size() == size;
        sheet.wait(&cluster, "ready", secs(2), has_joined).await;
    }
}

/// Replaces each of the first hosts as the manual says, and checks that no successor is ready
/// without the key.
async fn replace(cluster: &Cluster, sheet: &mut Sheet, case: (usize, Setup), limit: u64) {
    cluster[0].node().kv().put("k", "v").await.unwrap();
    for host in cluster.hosts().iter().take(3) {
        host.stop().await;
        host.erase();
        sheet.begin(case);
        let successor = host.start().await.unwrap();
        sheet.ready(cluster, secs(limit)).await;
        let found = successor.kv().get("k").await.unwrap();
        assert!(found.is_some(), "{case:?}: {} lacks the key", host.name());
    }
}

#[tokio::test(start_paused = true)]
async fn a_replacement() {
    let mut sheet = Sheet::new("Replacement");
    for case @ (size, setup) in cases(&[2, 3, 13]) {
        replace(&setup.running(size).await, &mut sheet, case, 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_replacement_of_the_only_seed() {
    let mut sheet = Sheet::new("Replacement of the only seed");
    for size in [2, 3, 13] {
        for setup in [Setup::Founder, Setup::Seeds] {
            let cluster = Cluster::new(size);
            setup.apply(&cluster, 1);
            cluster.start().await.unwrap();
            settle(&cluster).await;
            replace(&cluster, &mut sheet, (size, setup), 2).await;
        }
    }
}
