//! When a node becomes ready, and what a graceful stop does.

use convoke_core::services::{Key, Phase, QueryReply, QueryUpdate, Rejected};

use crate::answering::View;
use crate::cluster::{Cluster, secs};

/// A cluster in which every node holds `count` keys of 1 kB.
pub(crate) fn with_keys(size: usize, seed: u64, count: usize) -> Cluster {
    let mut cluster = Cluster::new(size, seed, |_| ());
    (0..count).for_each(|n| cluster.put(0, format!("k{n}"), vec![7; 1000]));
    cluster.run(secs(10));
    cluster
}

#[test]
fn a_cluster_without_keys_is_ready_with_quorum_and_without_a_message() {
    let mut cluster = Cluster::new(3, 1, |_| ());
    (0..3).for_each(|node| assert!(cluster.stop(node)));
    cluster.start(0);
    assert!(!cluster.await_ready(0, secs(60)));
    assert_eq!(cluster.phase(0), Phase::Starting);
    cluster.start(1);
    assert!(cluster.await_ready(0, secs(4)) && cluster.await_ready(1, secs(4)));
    assert_eq!(cluster.bytes_sent, 0);
}

#[test]
fn the_first_write_takes_readiness_only_from_a_blocked_node_and_only_after_a_while() {
    let mut cluster = Cluster::new(5, 2, |_| ());
    cluster.broken = (0..4).map(|node| [node, 4]).collect();
    cluster.put(0, "first", "");
    let is_unready =
        |cluster: &Cluster, nodes| (0..nodes).any(|it| cluster.phase(it) != Phase::Ready);
    assert!(!cluster.run_until(secs(9), |it| is_unready(it, 5)));
    assert!(!cluster.services(4).lifecycle().is_synchronized);
    assert!(!cluster.run_until(secs(31), |it| is_unready(it, 4)));
    assert_eq!(cluster.phase(4), Phase::Synchronizing);
    let out_of_sync = |cluster: &Cluster| -> Vec<_> {
        let is_out = |node: &usize| cluster.services(*node).lifecycle().out_of_sync.is_some();
        (0..5).filter(is_out).collect()
    };
    assert_eq!(out_of_sync(&cluster), [4]);
    cluster.broken.clear();
    cluster.run(secs(10));
    assert_eq!(out_of_sync(&cluster), [0; 0]);
    assert!(!is_unready(&cluster, 5));
}

#[test]
fn a_node_that_cannot_reach_the_holders_is_not_ready() {
    let mut cluster = with_keys(3, 3, 1);
    cluster.broken = vec![[0, 2], [1, 2]];
    cluster.kill(2);
    cluster.replace(2);
    assert!(!cluster.await_ready(2, secs(600)));
    assert_eq!(cluster.phase(2), Phase::Synchronizing);
    cluster.broken.pop();
    assert!(cluster.await_ready(2, secs(10)));
    assert_eq!(cluster.services(2).usage().keys, 1);
}

#[test]
fn many_new_nodes_do_not_take_each_other_for_the_cluster() {
    let mut cluster = with_keys(40, 4, 200);
    (1..40).for_each(|node| cluster.kill(node));
    for node in 1..40 {
        cluster.replace(node);
        cluster.put(node, format!("early{node}"), "");
    }
    let has_keys = |cluster: &Cluster, node| cluster.services(node).get(&"k199".into()).is_some();
    let all_ready = cluster.run_until(secs(60), |cluster| {
        let ready = (0..40).filter(|node| cluster.phase(*node) == Phase::Ready);
        ready
            .inspect(|node| assert!(has_keys(cluster, *node)))
            .count()
            == 40
    });
    assert!(all_ready);
}

#[test]
fn after_a_restart_of_all_nodes_each_is_ready_with_the_writes_of_all() {
    for seed in 0..20 {
        let mut cluster = with_keys(3, seed, 1);
        for node in 0..3 {
            cluster.cut(&[node]);
            cluster.put(node, format!("only{node}"), "");
            cluster.kill(node);
        }
        cluster.cut(&[]);
        (0..3).for_each(|node| cluster.start(node));
        for node in 0..3 {
            assert!(cluster.await_ready(node, secs(10)), "seed {seed}");
            assert_eq!(cluster.services(node).usage().keys, 4, "seed {seed}");
        }
    }
}

#[test]
fn after_a_restart_of_all_nodes_one_unreachable_holder_only_delays_the_others() {
    let mut cluster = with_keys(3, 12, 1);
    (0..3).for_each(|node| cluster.kill(node));
    cluster.broken = vec![[0, 2], [1, 2]];
    (0..3).for_each(|node| cluster.start(node));
    assert!(cluster.await_ready(0, secs(15)) && cluster.await_ready(1, secs(15)));
    assert!(!cluster.await_ready(2, secs(60)));
}

#[test]
fn a_node_that_stops_without_a_peer_knows_that_it_may_have_the_only_copy() {
    let mut cluster = with_keys(3, 13, 1);
    cluster.cut(&[1]);
    cluster.run(secs(4));
    cluster.act(1, |it, now| it.drain(now));
    let work = cluster.services(1).outstanding();
    assert!(work.is_only_copy && !work.is_handing_off);
}

#[test]
fn nodes_that_know_of_no_holder_are_ready_and_synchronize_if_it_returns() {
    let mut cluster = with_keys(3, 5, 100);
    (0..3).for_each(|node| cluster.kill(node));
    (1..3).for_each(|node| cluster.replace(node));
    assert!(cluster.await_ready(1, secs(4)) && cluster.await_ready(2, secs(4)));
    cluster.nodes[1].rate = Some(10_000);
    cluster.start(0);
    let is_synchronized = |it: &Cluster| it.services(1).lifecycle().is_synchronized;
    assert!(cluster.run_until(secs(4), |it| !is_synchronized(it)));
    assert!(cluster.run_until(secs(60), is_synchronized));
    assert_eq!(cluster.services(1).usage().keys, 100);
}

#[test]
fn a_node_that_knows_of_missing_keys_waits_for_a_holder_or_the_end_of_the_evidence() {
    let mut cluster = with_keys(3, 14, 1);
    (0..3).for_each(|node| cluster.kill(node));
    for node in 1..3 {
        cluster.replace(node);
        cluster.act(node, |it, _| it.review_evidence(&View::default(), true));
        cluster.put(node, Key::owned(&cluster.nodes[node].name, "load"), "1");
    }
    assert!(!cluster.await_ready(1, secs(60)));
    assert_eq!(
        [1, 2].map(|it| cluster.phase(it)),
        [Phase::Synchronizing; 2]
    );
    cluster.act(2, |it, _| it.review_evidence(&View::default(), false));
    assert!(cluster.await_ready(2, secs(1)) && cluster.await_ready(1, secs(4)));
}

#[test]
fn a_member_that_has_seen_the_last_key_deleted_ends_the_wait() {
    let mut cluster = with_keys(3, 15, 1);
    cluster.delete(0, "k0");
    cluster.run(secs(60));
    cluster.kill(2);
    cluster.replace(2);
    cluster.act(2, |it, _| it.review_evidence(&View::default(), true));
    assert!(cluster.await_ready(2, secs(10)));
}

#[test]
fn the_old_keys_of_an_erased_owner_never_show() {
    for seed in 0..20 {
        let mut cluster = Cluster::new(3, seed, |_| ());
        let [old, same] = ["old", "same"].map(|key| Key::owned(&cluster.nodes[2].name, key));
        cluster.nodes[2].skew_ms = 5000;
        cluster.put(2, old.clone(), "1");
        cluster.put(2, same.clone(), "1");
        cluster.kill(2);
        cluster.run(secs(4));
        cluster.nodes[2].skew_ms = -5000;
        cluster.replace(2);
        cluster.put(2, same.clone(), "1");
        let shows = |it: &Cluster| it.nodes.iter().any(|node| node.watched.contains_key(&old));
        assert!(!cluster.run_until(secs(20), shows), "seed {seed}");
        assert_eq!(cluster.converged().into_keys().collect::<Vec<_>>(), [same]);
    }
}

#[test]
fn a_cut_off_node_owes_only_the_writes_that_no_member_is_known_to_have() {
    let owes = |it: &Cluster| it.services(1).outstanding().owes_writes;
    let mut cluster = with_keys(3, 16, 1);
    cluster.put(1, "shared", "");
    cluster.run(secs(5));
    cluster.cut(&[1]);
    cluster.run(secs(4));
    assert!(!owes(&cluster));

    let receipt = cluster.services(1).receipt().unwrap();
    let restart = |it: &mut Cluster| {
        it.kill(1);
        it.start(1);
        assert!(owes(it));
        it.act(1, |it, _| it.restore_receipt(receipt));
    };
    restart(&mut cluster);
    assert!(!owes(&cluster));
    cluster.put(1, "unshared", "");
    assert!(owes(&cluster));
    restart(&mut cluster);
    assert!(owes(&cluster));
    cluster.cut(&[]);
    assert!(cluster.run_until(secs(10), |it| !owes(it)));
}

#[test]
fn a_node_owes_the_writes_that_were_handed_to_it_alone() {
    let mut cluster = with_keys(3, 17, 1);
    cluster.broken = vec![[0, 2], [1, 2]];
    cluster.put(0, "handed", "");
    assert!(cluster.stop(0));
    cluster.run(secs(4));
    cluster.act(1, |it, now| it.drain(now));
    cluster.run(secs(15));
    assert!(cluster.services(1).outstanding().owes_writes);
}

#[test]
fn a_draining_node_refuses_new_work_and_finishes_its_queries() {
    let mut cluster = Cluster::new(2, 7, |_| ());
    let targets = vec![cluster.nodes[1].name.clone()];
    let ask = |cluster: &mut Cluster, node| {
        cluster.act(node, |it, now| {
            it.query(now, "work", "".into(), targets.clone(), secs(10))
        })
    };
    cluster.nodes[1].reply = None;
    ask(&mut cluster, 0).unwrap();
    cluster.run(secs(1));
    let refusals = cluster.act(1, |it, now| {
        it.drain(now);
        let write = it.write(now, "key".into(), None).err();
        [write, it.send_event(now, "event", "".into()).err()]
    });
    assert_eq!(refusals, [const { Some(Rejected::Draining) }; 2]);
    assert_eq!(ask(&mut cluster, 1), Err(Rejected::Draining));
    ask(&mut cluster, 0).unwrap();
    cluster.run(secs(1));
    let is_refusal = |it: &_| matches!(it, QueryUpdate::Failed(_, why) if why.contains("stopping"));
    assert!(cluster.nodes[0].updates.iter().any(is_refusal));
    assert_eq!(cluster.services(1).outstanding().queries, 1);
    let [query] = &cluster.nodes[1].asked.clone()[..] else {
        panic!("the refused query ran");
    };
    cluster.act(1, |it, now| it.reply(now, query, QueryReply::None));
    assert_eq!(cluster.services(1).outstanding().queries, 0);
}

#[test]
fn nodes_that_stop_together_hand_off_to_one_that_stays() {
    let mut cluster = Cluster::new(3, 8, |_| ());
    cluster.broken = vec![[0, 2], [1, 2]];
    cluster.put(0, "key", "");
    cluster.send_event(0, "");
    (0..2).for_each(|node| cluster.act(node, |it, now| it.drain(now)));
    cluster.run(secs(5));
    assert!(cluster.services(0).outstanding().is_handing_off);
    cluster.broken.clear();
    assert!(cluster.stop(0));
    assert_eq!(cluster.services(2).usage().keys, 1);
    assert_eq!(cluster.nodes[2].events.len(), 1);
}

#[test]
fn a_member_confirms_only_what_is_on_its_disk() {
    let mut cluster = Cluster::new(2, 11, |_| ());
    cluster.nodes[1].is_disk_hung = true;
    cluster.put(0, "key", "");
    cluster.act(0, |it, now| it.drain(now));
    cluster.run(secs(5));
    assert!(cluster.services(0).outstanding().is_handing_off);
    cluster.nodes[1].is_disk_hung = false;
    assert!(cluster.stop(0));
}

#[test]
fn a_whole_cluster_stops_without_waiting_for_the_limit() {
    let mut cluster = with_keys(30, 9, 1);
    (0..30).for_each(|node| cluster.act(node, |it, now| it.drain(now)));
    let is_done = |cluster: &Cluster, node| !cluster.services(node).outstanding().is_handing_off;
    assert!(cluster.run_until(secs(2), |it| (0..30).all(|node| is_done(it, node))));
}

#[test]
fn a_stop_counts_what_no_member_received() {
    let mut cluster = with_keys(2, 10, 5);
    cluster.broken = vec![[0, 1]];
    cluster.delete(0, "k0");
    cluster.delete(0, "k1");
    cluster.send_event(0, "");
    cluster.act(0, |it, now| it.drain(now));
    cluster.run(secs(15));
    let work = cluster.services(0).outstanding();
    assert_eq!(
        (work.writes, work.events, work.is_replicated),
        (2, 1, false)
    );
}
