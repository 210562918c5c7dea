//! Queries under loss, with slow and paused members.

use convoke_core::NodeName;
use convoke_core::services::{QueryReply, QuerySummary, QueryUpdate};

use crate::cluster::{Cluster, secs};

fn query(cluster: &mut Cluster, name: &str, more_targets: &[NodeName]) -> QuerySummary {
    let members = cluster.nodes.iter().map(|node| &node.name);
    let targets = members.chain(more_targets).cloned().collect();
    cluster
        .act(0, |it, now| {
            it.query(now, name, "?".into(), targets, secs(60))
        })
        .unwrap();
    cluster.run(secs(90));
    match cluster.nodes[0].updates.pop() {
        Some(QueryUpdate::Finished(summary)) => summary,
        other => panic!("the last update is {other:?}"),
    }
}

#[test]
fn every_member_runs_a_query_once_under_loss() {
    for seed in 0..20 {
        let mut cluster = Cluster::new(16, seed, |_| ());
        cluster.loss = 0.25;
        for node in &mut cluster.nodes {
            node.reply = Some(QueryReply::Answer(node.name.as_str().into()));
        }
        let summary = query(&mut cluster, "who", &[]);
        assert_eq!((summary.asked, summary.answered), (16, 16), "seed {seed}");
        assert_eq!(cluster.nodes[0].updates.len(), 2 * 16);
        assert!(cluster.nodes.iter().all(|node| node.asked.len() == 1));
        assert_eq!(cluster.services(1).deadline(), None);
    }
}

#[test]
fn the_summary_names_who_is_missing_slow_or_no_member() {
    let mut cluster = Cluster::new(12, 1, |_| ());
    cluster.paused.extend([3, 7]);
    cluster.nodes[4].reply = None;
    cluster.nodes[5].reply = Some(QueryReply::Failed("é".repeat(5000)));
    cluster.nodes[6].reply = Some(QueryReply::Answer(vec![0; 70_000].into()));
    let strangers = ["stranger@10.0.0.9".parse().unwrap()];
    let summary = query(&mut cluster, "work", &strangers);
    let name = |node: usize| cluster.nodes[node].name.clone();
    assert_eq!(summary.missing, [name(3), name(7), strangers[0].clone()]);
    assert_eq!(summary.unfinished, [name(4)]);
    assert_eq!((summary.answered, summary.failed), (0, 2));
}

#[test]
fn a_handler_that_gives_up_at_the_deadline_is_unfinished() {
    let mut cluster = Cluster::new(1, 1, |_| ());
    cluster.nodes[0].reply = None;
    let targets = vec![cluster.nodes[0].name.clone()];
    let asked = cluster.act(0, |it, now| {
        it.query(now, "slow", "".into(), targets.clone(), secs(5))
    });
    asked.unwrap();
    // Stops at the deadline, before the sender's timer is handled.
    cluster.run(secs(5));
    let query = cluster.nodes[0].asked[0].clone();
    let failure = QueryReply::Failed("out of time".into());
    cluster.act(0, |it, now| it.reply(now, &query, failure));
    cluster.run(secs(1));
    let [_, QueryUpdate::Finished(summary)] = &cluster.nodes[0].updates[..] else {
        panic!("{:?}", cluster.nodes[0].updates);
    };
    assert_eq!(summary.unfinished, targets);
}

#[test]
fn ping_needs_no_handler() {
    let mut cluster = Cluster::new(3, 1, |_| ());
    assert_eq!(query(&mut cluster, "ping", &[]).answered, 3);
    assert!(cluster.nodes.iter().all(|node| node.asked.is_empty()));
}

#[test]
fn a_query_crosses_a_broken_link_through_a_relay() {
    for size in [3, 30] {
        let mut cluster = Cluster::new(size, 2, |_| ());
        cluster.broken = vec![[0, 1]];
        cluster.nodes[1].reply = Some(QueryReply::Answer("far".into()));
        let summary = query(&mut cluster, "work", &[]);
        assert_eq!((summary.answered, summary.missing), (1, vec![]));
        let [asked] = &cluster.nodes[1].asked[..] else {
            panic!("the query did not run exactly once");
        };
        assert_eq!(asked.from, cluster.nodes[0].name);
    }
}

fn ask_second(cluster: &mut Cluster, timeout_s: u64) {
    let targets = vec![cluster.nodes[1].name.clone()];
    let asked = cluster.act(0, |it, now| {
        it.query(now, "once", vec![0; 1000].into(), targets, secs(timeout_s))
    });
    asked.unwrap();
}

#[test]
fn a_member_that_restarts_does_not_run_a_query_again() {
    for seed in 0..20 {
        let mut cluster = Cluster::new(2, seed, |_| ());
        cluster.paused.insert(0);
        ask_second(&mut cluster, 15);
        cluster.run(secs(1));
        cluster.kill(1);
        cluster.start(1);
        cluster.paused.clear();
        cluster.run(secs(20));
        assert_eq!(cluster.nodes[1].asked.len(), 1, "seed {seed}");
    }
}

#[test]
fn a_copy_that_arrives_after_the_query_was_forgotten_does_not_run() {
    let mut cluster = Cluster::new(2, 3, |_| ());
    cluster.nodes[1].rate = Some(100);
    ask_second(&mut cluster, 1);
    cluster.run(secs(200));
    assert!(cluster.nodes[1].bytes_received > 5000);
    assert_eq!(cluster.nodes[1].asked.len(), 1);
}

#[test]
fn finished_queries_make_room_for_new_ones() {
    let mut cluster = Cluster::new(2, 4, |_| ());
    cluster.nodes[1].reply = Some(QueryReply::Answer(vec![0; 1000].into()));
    for _ in 0..200 {
        (0..100).for_each(|_| ask_second(&mut cluster, 600));
        cluster.run(secs(1) / 10);
    }
    let is_answer = |update: &&QueryUpdate| matches!(update, QueryUpdate::Answered(..));
    let answers = cluster.nodes[0].updates.iter().filter(is_answer);
    assert_eq!(
        (answers.count(), cluster.nodes[1].asked.len()),
        (20_000, 20_000)
    );
}
