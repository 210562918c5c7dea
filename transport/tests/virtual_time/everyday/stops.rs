//! The rows of the table in which members stop, fail or restart.

use std::cell::RefCell;
use std::collections::BTreeMap;

use convoke::elections::LEASE_DEFAULT;
use convoke::testing::Host;
use convoke::{Bootstrap, Node, Uncertainty, View};
use futures_util::future::{join_all, select_all};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::sheet::Sheet;
use super::{PATIENCE, Setup, cases, is_ready, job, settle, token};
use crate::common::{ms, secs, within};

/// Whether the node names itself as the owner of a key, and knows of no other.
fn owns_all(node: &Node) -> bool {
    let view = node.view();
    let owners = view.try_owners("k", 2, &BTreeMap::new());
    owners.is_ok_and(|owners| owners.len() == 1) && is_ready(node)
}

#[tokio::test(start_paused = true)]
async fn a_rolling_restart() {
    let mut sheet = Sheet::new("Restart, or each step of a rolling restart");
    for case @ (size, setup) in cases(&[1, 2, 3, 13]) {
        let cluster = setup.running(size).await;
        for host in cluster.hosts() {
            sheet.begin(case);
            host.stop().await;
            sheet.record("exit", secs(1));
            sheet.begin(case);
            let node = host.start().await.unwrap();
            sheet.ready(&cluster, secs(1)).await;
            sheet.leader(&node, secs(1)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn no_start_restart_or_single_failure_costs_a_node_its_owners() {
    let lacks_quorum =
        |view: &View| view.try_owners("k", 1, &BTreeMap::new()) == Err(Uncertainty::Outvoted);
    for case @ (size, setup) in cases(&[1, 2, 3, 13]) {
        let cluster = setup.hosts(size);
        let watchers = RefCell::new(JoinSet::new());
        let start = async |host: &Host| {
            let node = host.start().await.unwrap();
            // Each watcher ends when its node stops.
            let watcher = async move { node.wait_for(lacks_quorum).await.is_some() };
            watchers.borrow_mut().spawn(watcher);
        };
        join_all(cluster.hosts().iter().map(start)).await;
        settle(&cluster).await;
        for host in cluster.hosts() {
            host.stop().await;
            start(host).await;
            cluster.converged(PATIENCE).await.unwrap();
        }
        settle(&cluster).await;
        // The survivor of a pair has no quorum.
        for is_silent in [false, true].into_iter().filter(|_| size != 2) {
            if is_silent {
                cluster[0].power_off().await;
            } else {
                cluster[0].kill().await;
            }
            sleep(secs(20)).await;
            start(&cluster[0]).await;
            settle(&cluster).await;
        }
        while let Some(lacked_quorum) = watchers.borrow_mut().try_join_next() {
            assert!(!lacked_quorum.unwrap(), "{case:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_of_a_cluster_of_one() {
    type Change = fn(&Host);
    let changes: [(_, Change); 3] = [
        ("Restart, the other seeds are absent", |_| ()),
        ("Restart, discovery fails", |host| {
            host.set_discovery_failing(true);
        }),
        ("Restart, with `cluster.founder = \"none\"`", |host| {
            host.configure(|options| options.bootstrap = Bootstrap::JoinOnly);
        }),
    ];
    for (operation, change) in changes {
        let (mut sheet, cluster) = (Sheet::new(operation), Setup::ExpectOne.hosts(3));
        cluster[0].start().await.unwrap();
        settle(&cluster).await;
        change(&cluster[0]);
        for _ in 0..2 {
            cluster[0].stop().await;
            sheet.begin((1, Setup::ExpectOne));
            cluster[0].start().await.unwrap();
            sheet.ready(&cluster, ms(200)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_after_a_crash() {
    for (operation, count) in [
        ("Restart after a crash", (|_| 1) as fn(usize) -> usize),
        ("Restart after a majority crashed", |size| size / 2 + 1),
        ("Power cut", |size| size),
    ] {
        let mut sheet = Sheet::new(operation);
        for case @ (size, setup) in cases(&[1, 2, 3, 13]) {
            let cluster = setup.running(size).await;
            join_all(cluster.hosts()[..count(size)].iter().map(Host::power_off)).await;
            sleep(secs(1)).await;
            sheet.begin(case);
            cluster.start().await.unwrap();
            sheet.serving(&cluster, secs(2), secs(2)).await;
        }
    }
}

/// The partition begins with the restart, so the node has stored all members as running.
#[tokio::test(start_paused = true)]
async fn a_restart_on_a_side_of_two() {
    let mut sheet = Sheet::new("Restart, only one member is reachable");
    for case @ (size, setup) in cases(&[3, 13, 33]) {
        let cluster = setup.running(size).await;
        cluster[0].kill().await;
        cluster.cut_off([0, size - 1]);
        sheet.begin(case);
        let node = cluster[0].start().await.unwrap();
        let peer = cluster[size - 1].name();
        let has_found = |_: &Node| node.view().running().any(|it| *it == peer);
        sheet.wait(&cluster, "found", secs(2), has_found).await;
    }
}

/// A voter that restarts backs the former lease for its full length.
#[tokio::test(start_paused = true)]
async fn a_restart_of_a_majority_with_the_leader() {
    let mut sheet = Sheet::new("Restart after a majority crashed, with the leader");
    for case @ (size, setup) in cases(&[1, 2, 3, 13]).filter(|(_, setup)| setup.elects()) {
        let cluster = setup.running(size).await;
        let leadership = cluster[0].node().campaign(&job(), LEASE_DEFAULT).await;
        let _leadership = leadership.unwrap();
        join_all(cluster.hosts()[..=size / 2].iter().map(Host::kill)).await;
        sheet.begin(case);
        cluster.start().await.unwrap();
        let candidates = cluster.nodes();
        let name = job();
        let campaigns =
            (candidates.iter()).map(|node| Box::pin(node.campaign(&name, LEASE_DEFAULT)));
        let _successor = within(PATIENCE, select_all(campaigns)).await.0.unwrap();
        sheet.record("leader", secs(6));
    }
}

#[tokio::test(start_paused = true)]
async fn a_power_cut_from_which_one_host_never_returns() {
    let mut sheet = Sheet::new("Power cut, one host never returns");
    for case @ (size, setup) in cases(&[3, 13]) {
        let cluster = setup.running(size).await;
        join_all(cluster.hosts().iter().map(Host::power_off)).await;
        sleep(secs(60)).await;
        sheet.begin(case);
        for host in &cluster.hosts()[1..] {
            host.start().await.unwrap();
        }
        sheet.serving(&cluster, secs(2), secs(2)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_first_lease_after_a_restart_beside_a_broken_link() {
    let mut sheet = Sheet::new("First lease after a restart, beside a broken link");
    for case @ (size, setup) in cases(&[3, 13]).filter(|(_, setup)| setup.elects()) {
        let cluster = setup.running(size).await;
        cluster[0].kill().await;
        let node = cluster[0].start().await.unwrap();
        cluster.converged(PATIENCE).await.unwrap();
        let (from, to) = (cluster[0].address(), cluster[2].address());
        cluster.faults().cut_one_way(from, to);
        cluster.faults().cut_one_way(to, from);
        sheet.begin(case);
        sheet.leader(&node, secs(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_of_all_nodes_together() {
    let mut sheet = Sheet::new("All stop together, and start again");
    for case @ (size, setup) in cases(&[1, 2, 3, 13]) {
        let cluster = setup.running(size).await;
        for interval in [0, 1, 2, 5].map(ms) {
            cluster[0].node().kv().put("k", "v").await.unwrap();
            let stop = async |(host, place): (&Host, u32)| {
                sleep(interval * place).await;
                host.stop().await;
            };
            sheet.begin(case);
            join_all(cluster.hosts().iter().zip(0..).map(stop)).await;
            sheet.record("exit", secs(2));
            sheet.begin(case);
            cluster.start().await.unwrap();
            sheet.serving(&cluster, secs(2), secs(2)).await;
            cluster.converged(PATIENCE).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_scale_in() {
    let mut sheet = Sheet::new("Scale-in to one, each step");
    for case @ (size, setup) in cases(&[2, 3, 13]) {
        let cluster = setup.running(size).await;
        for host in &cluster.hosts()[1..] {
            sheet.begin(case);
            host.stop().await;
            sheet.record("exit", secs(1));
            sheet.serving(&cluster, secs(1), secs(1)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_leave() {
    let mut sheet = Sheet::new("`cluster leave`");
    for case @ (size, setup) in cases(&[2, 3, 13]) {
        let cluster = setup.running(size).await;
        sheet.begin(case);
        cluster[size - 1].node().leave().await.unwrap();
        sheet.serving(&cluster, secs(1), secs(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_handover() {
    let mut sheet = Sheet::new("The leader stops");
    for case @ (size, setup) in cases(&[2, 3, 13]).filter(|(_, setup)| setup.elects()) {
        let cluster = setup.running(size).await;
        let leadership = cluster[0].node().campaign(&job(), LEASE_DEFAULT).await;
        let successor = cluster[1].node();
        sheet.begin(case);
        let resign = async move { leadership.unwrap().lost().await };
        tokio::join!(cluster[0].stop(), resign, sheet.leader(&successor, secs(1)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_dead_host() {
    let mut sheet = Sheet::new("The leader's host dies");
    for case @ (size, setup) in cases(&[3, 13]).filter(|(_, setup)| setup.elects()) {
        let cluster = setup.running(size).await;
        token(&cluster[1]).await;
        let leadership = cluster[0].node().campaign(&job(), LEASE_DEFAULT).await;
        let _leadership = leadership.unwrap();
        sheet.begin(case);
        cluster[0].power_off().await;
        sheet.leader(&cluster[1].node(), secs(6)).await;
        assert!(cluster.nodes().iter().all(is_ready), "{case:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_survivor_of_a_pair_serves_if_the_operator_chose_availability() {
    let mut failure = Sheet::new("One of a pair dies, under `none` or `static:1`");
    let mut restart = Sheet::new("That survivor restarts");
    for setup in Setup::AVAILABLE {
        let cluster = setup.running(2).await;
        cluster[1].power_off().await;
        let is_alone = |node: &Node| node.view().size() == 1;
        cluster.wait_for(PATIENCE, is_alone).await.unwrap();
        failure.begin((2, setup));
        let outcome = "owner, from the detection";
        failure.wait(&cluster, outcome, ms(10), owns_all).await;
        cluster[0].stop().await;
        restart.begin((2, setup));
        cluster[0].start().await.unwrap();
        restart.wait(&cluster, "ready", secs(4), owns_all).await;
    }
}
