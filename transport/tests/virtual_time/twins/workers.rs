//! What nodes report in a cluster of three voters and some workers.

use convoke::View;
use tokio::time::sleep;

use super::testbed::{HOSTS, Testbed};
use crate::common::secs;

const VOTERS: usize = 3;

async fn fleet(size: usize) -> Testbed {
    let testbed = Testbed::new(size, |options| options.engine.autoclean = Some(secs(20)));
    for worker in VOTERS..size {
        testbed[worker].configure(|options| options.voter = false);
    }
    testbed.start(0..size).await;
    testbed.join(1..size, 0).await;
    testbed.converged(secs(5)).await.unwrap();
    testbed
}

fn names_nobody(_: usize, view: &View) -> bool {
    view.blocked_peers().is_empty()
}

#[tokio::test(start_paused = true)]
async fn workers_that_reach_only_voters_name_each_other() {
    let testbed = fleet(HOSTS).await;
    let workers = testbed.names(VOTERS..HOSTS);
    testbed.cut_one_way(VOTERS..HOSTS, &(VOTERS..HOSTS));
    let is_right = |n, view: &View| {
        let named = view.blocked_peers();
        if n < VOTERS {
            return named.is_empty();
        }
        named.len() >= 3 && named.iter().all(|name| workers.contains(name))
    };
    testbed.wait(secs(90), 0..HOSTS, &is_right).await;
    testbed
        .keep(secs(60), 0..HOSTS, |n, view| {
            names_nobody(n, view) == (n < VOTERS)
        })
        .await;
    testbed.heal();
    testbed.wait(secs(65), 0..HOSTS, names_nobody).await;
}

#[tokio::test(start_paused = true)]
async fn thirty_percent_loss_is_not_taken_for_a_firewall() {
    for size in [4, HOSTS] {
        let testbed = fleet(size).await;
        testbed.faults().set_loss(0.3);
        testbed.keep(secs(180), 0..size, names_nobody).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_voter_is_told_from_lost_workers_after_autoclean_and_a_restart() {
    let testbed = fleet(6).await;
    let lost = [testbed[2].name()];
    testbed[2].stop().await;
    testbed[3].stop().await;
    testbed[4].kill().await;
    testbed
        .wait(secs(40), 0..2, |_, view| view.members().count() == 3)
        .await;
    assert_eq!(testbed.node(0).absent_voters().await, lost);
    assert_eq!(testbed.node(0).stats().voter_joins, 2);

    // After a power cut, no member knows the version of the last worker.
    sleep(secs(10)).await;
    for n in [0, 1, 5] {
        testbed[n].kill().await;
    }
    testbed.start(0..2).await;
    testbed.wait(secs(5), 0..2, |_, view| view.quorum()).await;
    let node = testbed.node(0);
    assert_eq!(node.absent_members().await.len(), 4);
    assert_eq!(node.absent_voters().await, lost);
    node.remove_member(&lost[0]).await.unwrap();
    assert_eq!(node.absent_voters().await, []);
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_became_a_worker_is_not_missed() {
    let testbed = fleet(VOTERS).await;
    testbed[2].stop().await;
    sleep(secs(1)).await;
    assert_eq!(testbed.node(0).absent_voters().await, [testbed[2].name()]);
    testbed[2].configure(|options| options.voter = false);
    testbed.start([2]).await;
    testbed.converged(secs(5)).await.unwrap();
    testbed[2].stop().await;
    sleep(secs(1)).await;
    assert_eq!(testbed.node(0).absent_voters().await, []);
}
