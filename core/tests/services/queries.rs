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
fn the_summary_names_who_is_missing_slow_or_too_old() {
    let mut cluster = Cluster::new(12, 1, |_| ());
    cluster.paused.extend([3, 7]);
    cluster.nodes[4].reply = None;
    cluster.nodes[5].reply = Some(QueryReply::Failed("é".repeat(5000)));
    cluster.nodes[6].reply = Some(QueryReply::Answer(vec![0; 70_000].into()));
    let old = ["old@10.0.0.9".parse().unwrap()];
    let summary = query(&mut cluster, "work", &old);
    let name = |node: usize| cluster.nodes[node].name.clone();
    assert_eq!(summary.missing, [name(3), name(7)]);
    assert_eq!(summary.unfinished, [name(4)]);
    assert_eq!(summary.unsupported, old);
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
