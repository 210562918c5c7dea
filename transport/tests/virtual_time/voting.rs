//! Quorum by dynamic voting.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::assert_matches;
use std::fs;
use std::sync::Arc;

use convoke::discovery::{SeedList, Strategy as _, WatchOptions};
use convoke::seeds::Target;
use convoke::{Bootstrap, MemberState, NoQuorum, Node, Peer, Secret};

use crate::common::*;

#[tokio::test(start_paused = true)]
async fn nodes_without_a_data_directory_vote_each_other_in_and_out() {
    let (_cluster, mut nodes) = fleet(3, |_| {}).await;
    voted(ms(100), &nodes).await;
    while nodes.len() > 1 {
        let leaver = nodes.remove(0);
        leaver.leave().await.unwrap();
        voted(ms(100), &nodes).await;
        voted(ms(100), &[leaver]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_killed_voter_has_no_quorum_until_a_majority_is_back() {
    let (cluster, nodes) = stored_fleet(3).await;
    nodes.iter().for_each(Node::abort);
    let first = restart(&cluster[0]).await;
    assert!(!first.view().quorum());
    assert!(first.view().quorum_status().epoch().is_some());
    let _second = restart(&cluster[1]).await;
    // Most runs take 10 ms, and about one in seven takes 300 ms or more.
    until(secs(1), "two of three have quorum", || {
        let view = first.view();
        (!view.quorum()).then(|| format!("{:?}", view.quorum_status()))
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_shuts_down_hands_over_and_stores_the_result() {
    let (cluster, nodes) = stored_fleet(2).await;
    nodes[0].shutdown().await;
    voted(ms(100), &nodes[1..]).await;
    nodes[1].shutdown().await;

    let first = restart(&cluster[0]).await;
    let view = first.view();
    assert_eq!(
        Vec::from_iter(view.quorum_status().voters()),
        [nodes[1].name()]
    );
    assert!(!view.quorum());
    voted(ms(100), &[first, restart(&cluster[1]).await]).await;
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_cannot_write_does_not_vote() {
    let (cluster, nodes) = apart(2, |_| ()).await;
    let data = data_dir(&cluster[0]);
    let moved = data.with_file_name("moved");
    voted(ms(100), &nodes[..1]).await;
    nodes[0].flush().await.unwrap();
    fs::rename(&data, &moved).unwrap();
    nodes[1].join(&address(&nodes[0])).await.unwrap();
    let early = tokio::time::timeout(secs(2), voted(NEVER, &nodes)).await;
    assert!(early.is_err());
    fs::rename(&moved, &data).unwrap();
    nodes[0].flush().await.unwrap();
    voted(ms(100), &nodes).await;
}

#[tokio::test(start_paused = true)]
async fn a_new_node_waits_for_its_bootstrap_condition() {
    let (_cluster, nodes) = apart(2, |options| options.bootstrap = Bootstrap::Expect(5)).await;
    within(secs(2), nodes[1].join(&address(&nodes[0])))
        .await
        .unwrap();
    converged(ms(100), &nodes).await;
    let view = nodes[0].view();
    let reason = view.quorum_status().reason();
    assert!(!view.quorum());
    assert_matches!(
        reason,
        Some(NoQuorum::Bootstrap {
            met: 2,
            needed: 3,
            ..
        })
    );
    for node in &nodes {
        node.set_bootstrap(Bootstrap::Expect(3)).await;
    }
    voted(ms(100), &nodes).await;
}

#[tokio::test(start_paused = true)]
async fn a_seed_has_a_failure_reason_until_it_is_joined() {
    let cluster = hosts(3);
    cluster.configure(|options| (options.discovery, options.data_dir) = (true, None));
    cluster[1].configure(|options| options.secret = Secret::generate());
    cluster[2].configure(|options| options.cluster_name = "other".into());
    cluster.start().await.unwrap();
    let [node, stranger, other] = [0, 1, 2].map(|n| cluster[n].node());
    let silent = socket(&cluster[1]);
    for (address, words) in [
        (stranger.gossip_address(), "secret"),
        (other.gossip_address(), "Options::cluster_name"),
        (silent.local_addr().unwrap(), "did not respond"),
    ] {
        node.propose(&Peer::Address(address)).await.unwrap();
        until(secs(10), words, || {
            let failures = node.seed_failures();
            let found = failures
                .iter()
                .any(|(seed, reason)| *seed == address && reason.contains(words));
            (!found).then(|| format!("{failures:?}"))
        })
        .await;
    }

    other.shutdown().await;
    cluster[2].configure(|options| options.cluster_name = cluster[0].options().cluster_name);
    let corrected = cluster[2].start().await.unwrap();
    node.propose(&address(&corrected)).await.unwrap();
    until(ms(100), "the failure is cleared", || {
        let mut failures = node.seed_failures().into_iter();
        failures.find_map(|(seed, reason)| (seed == corrected.gossip_address()).then_some(reason))
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_running_seed_that_is_no_host_name_asks_for_no_further_pass() {
    let cluster = hosts(1);
    cluster[0].configure(|options| options.name = "1@127.0.0.1".parse().unwrap());
    let node = cluster[0].start().await.unwrap();
    let list = SeedList::new(&node, vec!["1".parse().unwrap()], false);
    assert_eq!(list.discover().await.unwrap().len(), 1);
    let changed = tokio::time::timeout(secs(60), list.changed()).await;
    assert!(changed.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_seed_list_joins_hosts_and_does_not_keep_its_node_running() {
    let cluster = hosts(2);
    let a = [cluster[0].start().await.unwrap()];
    // Not through its host, which would keep a handle.
    let b = Node::start(cluster[1].options()).await.unwrap();
    let address = a[0].gossip_address();
    let seed = |name| format!("{name}@{address}").parse::<Target>().unwrap();
    let list = Arc::new(SeedList::new(&b, vec![seed("other")], false));
    b.discover_with(list.clone(), WatchOptions::default());
    until(ms(100), "the seed has a reason", || {
        let found = list.unresolved();
        let is_named = matches!(&found[..], [(_, reason)] if reason.contains("not other@"));
        (!is_named).then(|| format!("{found:?}"))
    })
    .await;

    list.replace(vec![seed("n0")], false);
    assert_eq!(list.unresolved(), []);
    let name = b.name().clone();
    all_hold(ms(500), &a, &name, Some(MemberState::Alive)).await;
    drop(b);
    all_hold(secs(8), &a, &name, Some(MemberState::Failed)).await;
}
