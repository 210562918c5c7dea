//! Membership: joins, removals, failures and convergence.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use convoke::{
    Callbacks, Event, JoinError, MemberState, Node, Peer, Received, RemoveError, SplitBrain,
};

use crate::common::*;

#[tokio::test(start_paused = true)]
async fn a_join_says_what_is_wrong_with_its_target() {
    let (cluster, nodes) = fleet(2, |_| {}).await;
    let myself = nodes[0]
        .join(&Peer::Name(nodes[0].name().clone()))
        .await
        .unwrap_err();
    assert!(myself.is_myself(), "{myself}");
    let myself = nodes[0].join(&address(&nodes[0])).await.unwrap_err();
    assert!(myself.is_myself(), "{myself}");
    let member = nodes[0].join(&address(&nodes[1])).await.unwrap_err();
    assert_eq!(member.to_string(), "already in the cluster");
    let nowhere = nodes[0]
        .join(&"x@no-such-host.invalid".parse().unwrap())
        .await
        .unwrap_err();
    assert_matches!(nowhere, JoinError::Resolve(_), "{nowhere}");
    let free = socket(&cluster[1]).local_addr().unwrap();
    let silent = nodes[0].join(&Peer::Address(free)).await.unwrap_err();
    assert!(silent.to_string().contains(&free.to_string()), "{silent}");
    converged(ms(100), &nodes).await;
}

#[tokio::test(start_paused = true)]
async fn a_crashed_node_is_failed_everywhere_and_rejoins_after_a_restart() {
    let (cluster, mut nodes) = fleet(6, |_| ()).await;
    let victim = nodes.pop().unwrap().name().clone();
    let old = nodes[0].view().member(&victim).unwrap().incarnation;
    cluster[5].kill().await;
    all_hold(secs(6), &nodes, &victim, Some(MemberState::Failed)).await;
    for node in &nodes {
        assert_eq!(Vec::from_iter(node.view().stopped()), [&victim]);
    }

    let again = cluster[5].start().await.unwrap();
    again.join(&address(&nodes[1])).await.unwrap();
    nodes.push(again);
    converged(ms(100), &nodes).await;
    assert!(nodes[0].view().member(&victim).unwrap().incarnation > old);
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_continues_alone_and_stays_out() {
    let (_cluster, nodes) = fleet(4, |_| {}).await;
    let removed = nodes[3].name().clone();
    nodes[1].remove_member(&removed).await.unwrap();
    all_hold(ms(100), &nodes[..3], &removed, None).await;
    until(ms(100), "the removed node is alone", || {
        let view = nodes[3].view();
        (view.size() != 1).then(|| format!("{view:?}"))
    })
    .await;
    assert!(!nodes[3].discovery_enabled());
    converged(ms(100), &nodes[..3]).await;
    let unknown = nodes[0].remove_member(&removed).await.unwrap_err();
    assert_eq!(unknown, RemoveError::Unknown(removed));
    let myself = nodes[0].remove_member(nodes[0].name()).await.unwrap_err();
    assert_eq!(myself, RemoveError::Myself);
}

#[tokio::test(start_paused = true)]
async fn tags_spread_and_have_a_size_limit() {
    let (cluster, nodes) = fleet(3, |_| {}).await;
    let tags = BTreeMap::from([("role".to_owned(), "db".to_owned())]);
    nodes[2].set_tags(tags.clone()).await.unwrap();
    let sees = |node: &Node| {
        node.view()
            .member(nodes[2].name())
            .is_some_and(|it| *it.tags() == tags)
    };
    cluster.wait_for(ms(300), sees).await.unwrap();
    let large = BTreeMap::from([("x".to_owned(), "y".repeat(600))]);
    assert!(nodes[2].set_tags(large).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn all_members_answer_over_the_rpc_port_with_one_fingerprint() {
    let (_cluster, nodes) = fleet(4, |_| {}).await;
    let first = nodes[0].view().fingerprint();
    for _ in 0..2 {
        let asked = nodes[2].fingerprints(TIMEOUT).await;
        let expected: Vec<_> = nodes
            .iter()
            .map(|node| (node.name().clone(), Ok(first)))
            .collect();
        assert_eq!(asked, expected);
    }
    nodes[3].abort();
    let asked = nodes[2].fingerprints(TIMEOUT).await;
    assert!(asked[..3].iter().all(|(_, answer)| *answer == Ok(first)));
    assert!(asked[3].1.is_err());
}

#[tokio::test(start_paused = true)]
async fn the_view_reflects_every_event_on_its_delivery() {
    let (_cluster, nodes) = apart(2, |_| ()).await;
    let (first, joiner) = (&nodes[0], &nodes[1]);
    let mut events = first.subscribe();
    joiner.join(&address(first)).await.unwrap();
    let Some(Received::Notice(notice)) = events.next().await else {
        panic!("no notice")
    };
    let Event::MemberJoined(profile) = &notice.event else {
        panic!("{notice:?}")
    };
    assert_eq!((notice.seq, &profile.name), (1, joiner.name()));
    assert!(first.view().member(joiner.name()).is_some());
    joiner.shutdown().await;
    let Some(Received::Notice(notice)) = events.next().await else {
        panic!("no notice")
    };
    assert_matches!(&notice.event, Event::MemberLeft(member) if member.name == *joiner.name());
}

#[tokio::test(start_paused = true)]
async fn ten_percent_loss_causes_no_false_failure() {
    let (cluster, nodes) = fleet(8, |_| ()).await;
    let faults = cluster.faults();
    let mut events: Vec<_> = nodes.iter().map(Node::subscribe).collect();
    faults.set_loss(0.1);
    tokio::time::sleep(Duration::from_secs(12)).await;
    assert!(
        faults.dropped() > 50,
        "the loss was real: {}",
        faults.dropped()
    );
    cluster.heal();
    converged(secs(2), &nodes).await;
    nodes.iter().for_each(Node::abort);
    for events in &mut events {
        while let Some(received) = events.next().await {
            let Received::Notice(notice) = received else {
                panic!("missed")
            };
            assert!(
                !matches!(notice.event, Event::MemberFailed { .. }),
                "{notice:?}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn two_halves_report_a_partition_and_merge_after_it() {
    let (cluster, nodes) = fleet(6, |_| ()).await;
    cluster.cut_off(0..3);
    for (ours, theirs) in [(&nodes[..3], &nodes[3..]), (&nodes[3..], &nodes[..3])] {
        for node in theirs {
            all_hold(secs(12), ours, node.name(), Some(MemberState::Failed)).await;
        }
        until(secs(2), "the partition is detected", || {
            let blind = ours.iter().find(|node| node.view().partition().is_none());
            blind.map(|node| format!("{node:?}"))
        })
        .await;
    }
    cluster.heal();
    converged(secs(2), &nodes).await;
    let is_whole = |node: &Node| node.view().partition().is_none();
    cluster.wait_for(ms(500), is_whole).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_minority_side_runs_the_down_callback_and_is_restored() {
    let told = Arc::new(Mutex::new(BTreeMap::<String, Vec<bool>>::new()));
    let (cluster, nodes) = fleet(5, |options| {
        options.engine.split_brain = SplitBrain::KeepMajority;
        options.engine.stable_after = Duration::from_secs(2);
        let (told, name) = (told.clone(), options.name.to_string());
        options.callbacks = Callbacks::default().on_down(move |is_down| {
            let mut told = told.lock().unwrap();
            told.entry(name.clone()).or_default().push(is_down);
            async {}
        });
    })
    .await;

    let expect = async |limit, said: &[bool]| {
        let smaller = nodes[3..].iter().map(|node| node.name().to_string());
        let wanted: BTreeMap<_, _> = smaller.map(|name| (name, said.to_vec())).collect();
        until(limit, "the down callbacks have run", || {
            let told = told.lock().unwrap();
            (*told != wanted).then(|| format!("{told:?}"))
        })
        .await;
    };
    cluster.cut_off(3..5);
    expect(secs(20), &[true]).await;
    cluster.heal();
    converged(secs(10), &nodes).await;
    expect(ms(500), &[true, false]).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_dialed_under_another_name_is_rejected() {
    let (_cluster, nodes) = apart(2, |_| ()).await;
    // Both names give the same port.
    let wrong = nodes[0]
        .join(&Peer::Name(name("meant1@127.0.0.2")))
        .await
        .unwrap_err();
    let text = wrong.to_string();
    assert!(
        text.contains("is another node (n1@127.0.0.2), not meant1@127.0.0.2"),
        "{text}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_join_storm_settles_on_one_connection_per_pair() {
    const SIZE: usize = 5;
    let (cluster, nodes) = apart(SIZE, |options| options.data_dir = None).await;
    let joins: Vec<_> = nodes[1..]
        .iter()
        .map(|node| {
            let (node, seed) = (node.clone(), address(&nodes[0]));
            tokio::spawn(async move { node.join(&seed).await })
        })
        .collect();
    for join in joins {
        join.await.unwrap().unwrap();
    }
    converged(ms(100), &nodes).await;
    // In a cluster this small, all nodes are ring neighbors.
    let has_one_each = |node: &Node| node.stats().connections == SIZE as u64 - 1;
    cluster.wait_for(secs(10), has_one_each).await.unwrap();
}
