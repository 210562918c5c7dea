//! What many departures, removals and members cost one node.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::assert_matches;

use convoke::services::{QueryOptions, QueryUpdate};
use convoke::testing::Cluster;
use convoke::{Removal, RemoveError};
use tokio::time::sleep;

use crate::common::*;

#[tokio::test(start_paused = true)]
async fn many_voters_are_removed_with_one_vote_and_a_result_for_each_name() {
    let (_cluster, nodes) = stored_fleet(9).await;
    let epoch = || nodes[0].view().quorum_status().epoch().unwrap();
    sleep(secs(5)).await;
    let (before, mut names) = (epoch(), vec![name("nobody@h"), nodes[0].name().clone()]);
    names.extend(nodes[3..].iter().map(|node| node.name().clone()));
    let results = nodes[0].remove_members(&names, false).await.unwrap();
    assert_matches!(
        results[..2],
        [Err(RemoveError::Unknown(_)), Err(RemoveError::Myself)]
    );
    assert!(
        results[2..]
            .iter()
            .all(|result| matches!(result, Ok(Removal::Done))),
        "{results:?}"
    );
    sleep(secs(5)).await;
    voted(ms(100), &nodes[..3]).await;
    assert_eq!((results.len(), epoch()), (8, before + 1));
}

/// Hosts without discovery, of which the first three may vote, and of which this many have joined.
async fn with_workers(size: usize, running: usize) -> Cluster {
    let cluster = hosts(size);
    for host in &cluster.hosts()[3..] {
        host.configure(|options| options.voter = false);
    }
    cluster[0].start().await.unwrap();
    for n in 1..running {
        add(&cluster, n).await;
    }
    cluster.converged(secs(15)).await.unwrap();
    cluster
}

async fn add(cluster: &Cluster, host: usize) {
    let node = cluster[host].start().await.unwrap();
    node.join(&address(&cluster[0].node())).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_fleet_under_turnover_reunites_after_a_power_cut() {
    let cluster = with_workers(44, 16).await;
    for successor in 16..44 {
        cluster[successor - 13].stop().await;
        add(&cluster, successor).await;
        sleep(secs(2)).await;
    }
    let running = || (0..3).chain(31..44);
    for n in running() {
        cluster[n].power_off().await;
    }
    for n in running() {
        cluster[n].start().await.unwrap();
    }
    let is_back = |node: &convoke::Node| node.view().size() == 16 && node.view().quorum();
    cluster.wait_for(secs(10), is_back).await.unwrap();
}

/// A node dials 64 members at a time.
#[tokio::test(start_paused = true)]
async fn a_query_counts_the_members_that_it_had_no_time_to_dial() {
    let cluster = with_workers(70, 70).await;
    let (node, options) = (
        cluster[0].node(),
        QueryOptions::default().with_timeout(secs(1)),
    );
    cluster.cut_off([0]);
    let mut updates = node.query("q", "", options).await.unwrap();
    let summary = loop {
        if let QueryUpdate::Finished(summary) = updates.next().await.unwrap() {
            break summary;
        }
    };
    assert_eq!((summary.missing.len(), summary.unasked), (69, 5));
}
