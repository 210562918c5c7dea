//! Shortly after a removal or a leave, nodes close their connections to each other. A join succeeds even if
//! its request or the answer is in transit at that moment.

use std::time::Duration;

use convoke::testing::Cluster;
use convoke::{Node, Peer};
use tokio::time::{advance, sleep};

use crate::common::*;

const DELAY: Duration = ms(20);

/// Separates the last of `size` nodes from the others, and joins the nodes `(joiner, target)` around the
/// time at which their connections close.
async fn join_around(
    closing: Duration,
    size: usize,
    (joiner, target): (usize, usize),
    separate: impl AsyncFn(&[Node]),
) {
    let peers: [fn(&Cluster, usize) -> Peer; 2] = [
        |cluster, n| Peer::Name(cluster[n].name()),
        |cluster, n| address(&cluster[n].node()),
    ];
    for pause in (0..12).map(|step| closing - DELAY * 8 + DELAY * step) {
        for peer in peers {
            let (cluster, nodes) = stored_fleet(size).await;
            cluster.faults().set_delay(DELAY);
            separate(&nodes).await;
            sleep(pause).await;
            let peer = peer(&cluster, target);
            let joined = within(secs(2), nodes[joiner].join(&peer)).await;
            assert!(joined.is_ok(), "{peer:?} after {pause:?}: {joined:?}");
            converged(secs(5), &nodes).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_joins_while_its_target_closes_their_connection() {
    let remove = async |nodes: &[Node]| {
        nodes[0].remove_member(nodes[2].name()).await.unwrap();
    };
    join_around(ms(500), 3, (2, 0), remove).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_has_left_joins_while_its_target_closes_their_connection() {
    let leave = async |nodes: &[Node]| nodes[1].leave().await.unwrap();
    join_around(ms(2400), 2, (1, 0), leave).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_joins_one_that_has_left_while_it_closes_their_connection() {
    let leave = async |nodes: &[Node]| nodes[1].leave().await.unwrap();
    join_around(ms(2400), 2, (0, 1), leave).await;
}

/// The close of a new connection is reported both as a failed dial and as a lost request. A node that has
/// stalled handles the two reports at once.
#[tokio::test(start_paused = true)]
async fn a_join_outlasts_two_reports_of_one_close() {
    let (cluster, nodes) = stored_fleet(3).await;
    cluster.faults().set_delay(DELAY);
    nodes[0].remove_member(nodes[2].name()).await.unwrap();
    sleep(ms(300)).await;
    let lose_the_grant = async {
        // The handshake takes two delays, and the request a third.
        sleep(DELAY * 5 / 2).await;
        (cluster.faults()).cut_one_way(cluster[0].address(), cluster[2].address());
        sleep(DELAY).await;
        cluster.heal();
        cluster.faults().set_delay(Duration::ZERO);
        advance(secs(2)).await;
    };
    let peer = address(&nodes[0]);
    let (joined, ()) = tokio::join!(nodes[2].join(&peer), lose_the_grant);
    joined.unwrap();
    converged(secs(5), &nodes).await;
}
