//! Nodes that run `cluster join` on each other at the same time.

use std::time::Duration;

use convoke::{Bootstrap, Peer, View};
use fastrand::Rng;
use futures_util::future::join_all;
use tokio::time::sleep;

use super::{Testbed, is_ready};
use crate::common::{history_seeds, ms, secs};

const NODES: usize = 4;

/// Makes each node join its target, within `spread` of the others. Returns the number of members
/// that each lists when its join has succeeded.
async fn join_at_once(
    testbed: &Testbed,
    joins: &[(usize, usize)],
    spread: Duration,
    rng: &mut Rng,
) -> Vec<Result<usize, String>> {
    let join = async |(from, to): (usize, usize), delay| {
        sleep(delay).await;
        let (node, target) = (testbed.node(from), Peer::Name(testbed[to].name()));
        match node.join(&target).await {
            Ok(()) => Ok(node.view().size()),
            Err(_) if node.view().running().any(|it| *it == testbed[to].name()) => Ok(2),
            Err(error) => Err(error.to_string()),
        }
    };
    join_all(
        joins
            .iter()
            .map(|&pair| join(pair, spread.mul_f64(rng.f64()))),
    )
    .await
}

/// A shape gives each node its target, or none. The nodes are numbered by their cluster IDs, which
/// decide who admits whom.
#[tokio::test(start_paused = true)]
async fn no_shape_of_four_joins_leaves_a_node_unready() {
    let mut rng = Rng::with_seed(history_seeds(1).start);
    let mut wrong = Vec::new();
    for shape in 0..NODES.pow(NODES as u32) {
        let testbed = Testbed::new(NODES, |_| ());
        testbed.start(0..NODES).await;
        let mut hosts = Vec::from_iter(0..NODES);
        hosts.sort_by_key(|&n| testbed.node(n).view().cluster_id());
        let targets = (0..NODES).map(|n| (n, shape / NODES.pow(n as u32) % NODES));
        let targets = Vec::from_iter(targets.filter(|(from, to)| from != to));
        let joins = Vec::from_iter(targets.iter().map(|&(from, to)| (hosts[from], hosts[to])));
        let spread = ms(rng.choice([0, 4, 12]).unwrap());
        let results = join_at_once(&testbed, &joins, spread, &mut rng).await;
        let ready = testbed.wait_for(secs(3), is_ready).await;
        if ready.is_err() || results.iter().any(|it| !matches!(it, Ok(2..))) {
            wrong.push(format!(
                "{targets:?} within {spread:?}: {results:?} {ready:?}"
            ));
        }
    }
    assert!(
        wrong.is_empty(),
        "{} shapes:\n{}",
        wrong.len(),
        wrong.join("\n")
    );
}

/// Each of the others names the node before it. They can form no cluster of their own.
#[tokio::test(start_paused = true)]
async fn a_chain_of_joins_ends_at_the_founder() {
    let mut rng = Rng::with_seed(history_seeds(1).start);
    for spread in [0, 4, 12, 50, 2_000].repeat(3) {
        let testbed = Testbed::new(NODES, |options| options.bootstrap = Bootstrap::JoinOnly);
        testbed[0].configure(|options| options.bootstrap = Bootstrap::Founder);
        testbed.start(0..NODES).await;
        let joins = Vec::from_iter((1..NODES).map(|n| (n, n - 1)));
        let results = join_at_once(&testbed, &joins, ms(spread), &mut rng).await;
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        testbed.converged(secs(8)).await.unwrap();
    }
}

/// The target's answer is the last packet that the joiner gets before the target moves. The joiner may
/// also restart before it hears of that.
#[tokio::test(start_paused = true)]
async fn a_joiner_that_has_lost_its_target_becomes_ready() {
    for restarts in [false, true] {
        let testbed = Testbed::new(3, |_| ());
        testbed.start(0..3).await;
        let (joiner, target) = (testbed.node(0), testbed.node(1));
        let id = target.view().cluster_id();
        let lose_target = async {
            joiner.wait_for(|view| view.cluster_id() == id).await;
            testbed.cut_off([0]);
            target.join(&Peer::Name(testbed[2].name())).await.unwrap();
        };
        let peer = Peer::Name(target.name().clone());
        let (_, ()) = tokio::join!(joiner.join(&peer), lose_target);
        if restarts {
            testbed[0].kill().await;
            testbed.start([0]).await;
        }
        testbed.heal();
        let is_in = |n, view: &View| is_ready(&testbed.node(n)) && view.size() == 3;
        testbed.wait(secs(20), 0..3, is_in).await;
    }
}
