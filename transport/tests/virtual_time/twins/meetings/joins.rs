//! Nodes that run `cluster join` on each other at the same time.

use std::time::Duration;

use convoke::{Bootstrap, Peer, View};
use fastrand::Rng;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::{Testbed, is_ready};
use crate::common::{history_seeds, ms, secs};

const NODES: usize = 4;
/// By then, the nodes that stay behind have heard of those that moved.
const LEAVES_KNOWN: Duration = secs(2);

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
            Ok(_) => Ok(node.view().size()),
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

/// Adds random delay and loss to every link, and returns the delay.
pub(super) fn degrade(testbed: &Testbed, rng: &mut Rng) -> Duration {
    let delay = ms(rng.u64(1..40));
    testbed.faults().set_delay(delay);
    testbed.faults().set_loss(rng.f64() * 0.05);
    delay
}

#[tokio::test(start_paused = true)]
async fn no_shape_of_four_joins_leaves_a_node_unready() {
    check_shapes(false).await;
}

#[tokio::test(start_paused = true)]
async fn no_shape_of_four_joins_leaves_a_distant_node_unready() {
    check_shapes(true).await;
}

/// A shape gives each node its target, or none. The nodes are numbered by their cluster IDs, which
/// decide who admits whom.
async fn check_shapes(are_distant: bool) {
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
        let spread = if are_distant {
            degrade(&testbed, &mut rng) * rng.u32(..10)
        } else {
            ms(rng.choice([0, 4, 12]).unwrap())
        };
        let results = join_at_once(&testbed, &joins, spread, &mut rng).await;
        sleep(LEAVES_KNOWN * u32::from(are_distant)).await;
        let ready = testbed.wait_for(secs(3), is_ready).await;
        // After a loss, the news that the target has moved on can overtake its confirmation.
        let listed_min = if are_distant { 1 } else { 2 };
        if ready.is_err()
            || results
                .iter()
                .any(|it| !matches!(it, Ok(n) if *n >= listed_min))
        {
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

/// The target's answer is its last packet.
#[tokio::test(start_paused = true)]
async fn a_joiner_becomes_ready_when_its_dead_target_is_removed() {
    let testbed = Testbed::new(2, |_| ());
    testbed.start(0..2).await;
    let (joiner, id) = (testbed.node(0), testbed.node(1).view().cluster_id());
    let lose_target = async {
        joiner.wait_for(|view| view.cluster_id() == id).await;
        testbed[1].power_off().await;
    };
    let peer = Peer::Name(testbed[1].name());
    let (joined, ()) = tokio::join!(joiner.join(&peer), lose_target);
    assert!(joined.is_err());
    sleep(secs(30)).await;
    assert!(!is_ready(&joiner));
    joiner
        .remove_member_without_quorum(&testbed[1].name())
        .await
        .unwrap();
    testbed.wait(secs(10), [0], |_, _| is_ready(&joiner)).await;
}

/// Both members of the target's cluster move on, at about the time of the join.
#[tokio::test(start_paused = true)]
async fn a_joiner_of_a_cluster_that_dissolves_becomes_ready() {
    for seed in history_seeds(32) {
        let mut rng = Rng::with_seed(seed);
        let testbed = Testbed::new(NODES, |_| ());
        testbed.form(0..2).await;
        testbed.start(2..NODES).await;
        let delay = degrade(&testbed, &mut rng);
        let results = join_at_once(&testbed, &[(0, 3), (1, 3), (2, 0)], delay * 8, &mut rng).await;
        sleep(LEAVES_KNOWN).await;
        let ready = testbed.wait_for(secs(5), is_ready).await;
        assert!(ready.is_ok(), "seed {seed}: {results:?} {ready:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_members_that_stay_behind_keep_quorum() {
    let mut rng = Rng::with_seed(history_seeds(1).start);
    for (size, moving) in [(2, 1), (3, 1), (13, 1), (3, 2), (5, 4), (13, 12)] {
        let testbed = Testbed::new(size + 1, |_| ());
        testbed.form(0..size).await;
        testbed.start([size]).await;
        testbed.faults().set_delay(ms(25));
        let (joins, began) = (
            Vec::from_iter((0..moving).map(|n| (n, size))),
            Instant::now(),
        );
        let results = join_at_once(&testbed, &joins, ms(50), &mut rng).await;
        let took = began.elapsed();
        let case = format!("{moving} of {size} in {took:?}: {results:?}");
        assert!(
            results.iter().all(Result::is_ok) && took < secs(2),
            "{case}"
        );
        sleep(LEAVES_KNOWN).await;
        let ready = testbed.wait_for(secs(5), is_ready).await;
        assert!(ready.is_ok(), "{case} {ready:?}");
    }
}
