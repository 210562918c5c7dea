//! Quorum by dynamic voting, over real connections and data directories.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::fs;
use std::net::UdpSocket;
use std::path::Path;
use std::sync::Arc;

use crate::common::{address, all_hold, any_port, fleet, options, until, voted};
use convoke::discovery::{SeedList, WatchOptions};
use convoke::seeds::Target;
use convoke::{Bootstrap, MemberState, NoQuorum, Node, Options, Peer, Secret};

pub(crate) async fn stored_fleet(size: usize, dir: &Path, secret: &Secret) -> Vec<Node> {
    let nodes = fleet(size, |options| {
        options.secret = secret.clone();
        options.data_dir = Some(dir.join(options.name.as_str()));
        // A handover must not depend on the speed of the disk.
        options.engine.leave_linger *= 10;
    })
    .await;
    voted(&nodes).await;
    nodes
}

pub(crate) async fn restart(node: &Node, dir: &Path, secret: &Secret) -> Node {
    node.closed().await;
    let name = node.name().as_str();
    let options = Options {
        listen: Some(node.gossip_address()),
        data_dir: Some(dir.join(name)),
        ..options(name, secret)
    };
    Node::start(options).await.unwrap()
}

#[tokio::test]
async fn nodes_without_a_data_directory_vote_each_other_in_and_out() {
    let mut nodes = fleet(3, |_| {}).await;
    voted(&nodes).await;
    while nodes.len() > 1 {
        let leaver = nodes.remove(0);
        leaver.leave().await.unwrap();
        voted(&nodes).await;
        voted(&[leaver]).await;
    }
}

#[tokio::test]
async fn a_killed_voter_has_no_quorum_until_a_majority_is_back() {
    let (dir, secret) = (tempfile::tempdir().unwrap(), Secret::generate());
    let nodes = stored_fleet(3, dir.path(), &secret).await;
    nodes.iter().for_each(Node::abort);
    let first = restart(&nodes[0], dir.path(), &secret).await;
    assert!(!first.view().quorum());
    assert!(first.view().quorum_status().epoch().is_some());
    let _second = restart(&nodes[1], dir.path(), &secret).await;
    until("two of three have quorum", || {
        let view = first.view();
        (!view.quorum()).then(|| format!("{:?}", view.quorum_status()))
    })
    .await;
}

#[tokio::test]
async fn a_voter_that_shuts_down_hands_over_and_stores_the_result() {
    let (dir, secret) = (tempfile::tempdir().unwrap(), Secret::generate());
    let nodes = stored_fleet(2, dir.path(), &secret).await;
    nodes[0].shutdown().await;
    voted(&nodes[1..]).await;
    nodes[1].shutdown().await;

    let first = restart(&nodes[0], dir.path(), &secret).await;
    let view = first.view();
    assert_eq!(
        Vec::from_iter(view.quorum_status().voters()),
        [nodes[1].name()]
    );
    assert!(!view.quorum());
    voted(&[first, restart(&nodes[1], dir.path(), &secret).await]).await;
}

#[tokio::test]
async fn a_voter_that_cannot_write_does_not_vote() {
    let (dir, secret) = (tempfile::tempdir().unwrap(), Secret::generate());
    let mut nodes = stored_fleet(1, dir.path(), &secret).await;
    let (data, moved) = (dir.path().join("n0@127.0.0.1"), dir.path().join("moved"));
    fs::rename(&data, &moved).unwrap();
    nodes.push(Node::start(options("n1@127.0.0.1", &secret)).await.unwrap());
    nodes[1].join(&address(&nodes[0])).await.unwrap();
    let early = tokio::time::timeout(std::time::Duration::from_secs(2), voted(&nodes)).await;
    assert!(early.is_err());
    fs::rename(&moved, &data).unwrap();
    nodes[0].flush().await.unwrap();
    voted(&nodes).await;
}

#[tokio::test]
async fn a_new_node_waits_for_its_bootstrap_condition() {
    let nodes = fleet(2, |options| options.bootstrap = Bootstrap::Expect(5)).await;
    let view = nodes[0].view();
    let reason = view.quorum_status().reason();
    assert!(!view.quorum());
    assert!(
        matches!(
            reason,
            Some(NoQuorum::Bootstrap {
                met: 2,
                needed: 3,
                ..
            })
        ),
        "{reason:?}"
    );
    for node in &nodes {
        node.set_bootstrap(Bootstrap::Expect(3)).await;
    }
    voted(&nodes).await;
}

#[tokio::test]
async fn a_seed_has_a_failure_reason_until_it_is_joined() {
    let secret = Secret::generate();
    let seed = |name, secret: &Secret| Options {
        discovery: true,
        ..options(name, secret)
    };
    let node = Node::start(seed("a@127.0.0.1", &secret)).await.unwrap();
    let stranger = Node::start(seed("b@127.0.0.1", &Secret::generate()))
        .await
        .unwrap();
    let other = Options {
        cluster_name: "other".into(),
        ..seed("c@127.0.0.1", &secret)
    };
    let other = Node::start(other).await.unwrap();
    let silent = UdpSocket::bind(any_port().unwrap()).unwrap();
    for (address, words) in [
        (stranger.gossip_address(), "secret"),
        (other.gossip_address(), "cluster.name"),
        (silent.local_addr().unwrap(), "did not respond"),
    ] {
        node.propose(&Peer::Address(address)).await.unwrap();
        until(words, || {
            let failures = node.seed_failures();
            let found = failures
                .iter()
                .any(|(seed, reason)| *seed == address && reason.contains(words));
            (!found).then(|| format!("{failures:?}"))
        })
        .await;
    }

    other.shutdown().await;
    let corrected = Options {
        listen: Some(other.gossip_address()),
        ..seed("c@127.0.0.1", &secret)
    };
    let corrected = Node::start(corrected).await.unwrap();
    node.propose(&address(&corrected)).await.unwrap();
    until("the failure is cleared", || {
        let mut failures = node.seed_failures().into_iter();
        failures.find_map(|(seed, reason)| (seed == corrected.gossip_address()).then_some(reason))
    })
    .await;
}

#[tokio::test]
async fn a_seed_list_joins_hosts_and_does_not_keep_its_node_running() {
    let secret = Secret::generate();
    let start = |name| Node::start(options(name, &secret));
    let a = [start("a@127.0.0.1").await.unwrap()];
    let b = start("b@127.0.0.1").await.unwrap();
    let address = a[0].gossip_address();
    let seed = |name| format!("{name}@{address}").parse::<Target>().unwrap();
    let list = Arc::new(SeedList::new(&b, vec![seed("other")], false));
    b.discover_with(list.clone(), WatchOptions::default());
    until("the seed has a reason", || {
        let found = list.unresolved();
        let is_named = matches!(&found[..], [(_, reason)] if reason.contains("not other@"));
        (!is_named).then(|| format!("{found:?}"))
    })
    .await;

    list.replace(vec![seed("a")], false);
    assert_eq!(list.unresolved(), []);
    let name = b.name().clone();
    all_hold(&a, &name, Some(MemberState::Alive)).await;
    drop(b);
    all_hold(&a, &name, Some(MemberState::Failed)).await;
}
