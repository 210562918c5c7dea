//! Random writes, events and queries while nodes are stopped, killed and replaced with empty disks,
//! under loss, and over broken and narrow links.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use convoke_core::services::Key;

use crate::chaos::for_each_seed;
use crate::cluster::{Cluster, secs};

/// What the checkers remember of a run. Every value and payload is the number of its step.
#[derive(Default)]
struct History {
    /// The last acknowledged write of each key, and the node that made it.
    writes: BTreeMap<Key, (usize, Option<Vec<u8>>)>,
    /// Keys that every member had before the latest restart, and that are never written again.
    settled: Vec<Key>,
    /// The sender, sequence number and step of each event that its sender must hand off.
    events: Vec<(usize, u64, usize)>,
    /// The step at which each node last started.
    started: BTreeMap<usize, usize>,
}

#[test]
fn replacements_that_wait_for_readiness_lose_nothing() {
    for_each_seed(run);
}

fn run(seed: u64) {
    let size = [3, 4, 5, 12][seed as usize % 4];
    let mut cluster = Cluster::new(size, seed, |config| {
        config.tombstones_max = [2, 1000][seed as usize / 4 % 2];
        config.drain_timeout = secs(600);
    });
    let mut history = History::default();
    for n in 0..40 {
        history.settled.push(format!("settled{n}").into());
        cluster.put(0, format!("settled{n}"), vec![7; 2000]);
    }
    cluster.run(secs(10));
    cluster.loss = cluster.rng.f64() * 0.15;
    for step in 1..300 {
        act(&mut cluster, &mut history, step);
        let pause = Duration::from_millis(cluster.rng.u64(..15).pow(2));
        cluster.run(pause);
    }
    (cluster.loss, cluster.broken) = (0.0, Vec::new());
    cluster.run(secs(120));
    check(&cluster, &history);
}

fn act(cluster: &mut Cluster, history: &mut History, step: usize) {
    let size = cluster.nodes.len();
    let (node, value) = (cluster.rng.usize(..size), step.to_string().into_bytes());
    match cluster.rng.u32(..100) {
        choice @ 0..50 => {
            // Each key has only one writer, so that the writer's last write must win.
            let key = Key::from(format!("k{node}-{}", cluster.rng.u32(..4)));
            let value = (choice < 35).then_some(value);
            match value.clone() {
                Some(value) => cluster.put(node, key.clone(), value),
                None => cluster.delete(node, key.clone()),
            }
            history.writes.insert(key, (node, value));
        }
        50..75 => {
            let sent = cluster.act(node, |it, now| it.send_event(now, "e", value.into()));
            history.events.push((node, sent.unwrap(), step));
        }
        75..85 => {
            let targets = cluster.nodes.iter().map(|it| it.name.clone()).collect();
            let asked = cluster.act(node, |it, now| {
                it.query(now, "q", value.into(), targets, secs(20))
            });
            asked.unwrap();
        }
        85..88 => cluster.broken = vec![[node, cluster.rng.usize(..size)]],
        88..91 => cluster.nodes[node].rate = [None, Some(20_000)][cluster.rng.usize(..2)],
        choice @ 91..98 => restart(cluster, history, (node, step), choice),
        _ => {}
    }
}

fn restart(
    cluster: &mut Cluster,
    history: &mut History,
    (node, step): (usize, usize),
    choice: u32,
) {
    let is_graceful = choice < 96;
    if is_graceful {
        assert!(cluster.stop(node), "n{node} could not hand off");
    } else {
        cluster.kill(node);
        // Events are not stored, so a crash of their only holder may lose them.
        history.events.clear();
    }
    let away = Duration::from_millis(cluster.rng.u64(..70).pow(2));
    cluster.run(away);
    let is_replaced = is_graceful && choice < 95;
    match is_replaced {
        true => cluster.replace(node),
        false => cluster.start(node),
    }
    history.started.insert(node, step);
    assert!(cluster.await_ready(node, secs(300)), "n{node} is not ready");
    for key in &history.settled {
        let has_key = cluster.services(node).get(key).is_some();
        assert!(has_key, "n{node} is ready without {key}");
    }
    // Let the peers notice this restart before the next one.
    cluster.run(secs(3));
}

fn check(cluster: &Cluster, history: &History) {
    let map = cluster.converged();
    for (key, (node, value)) in &history.writes {
        assert_eq!(map.get(key), value.as_ref(), "n{node} wrote {key}");
    }
    assert!(history.settled.iter().all(|key| map.contains_key(key)));
    for (index, node) in cluster.nodes.iter().enumerate() {
        let distinct: BTreeSet<_> = node.asked.iter().map(|it| it.payload.to_vec()).collect();
        assert!(distinct.len() == node.asked.len(), "a query ran twice");
        let started = history.started.get(&index).copied().unwrap_or(0);
        for &(sender, sequence, step) in history.events.iter().filter(|it| it.2 > started) {
            let payload = step.to_string().into_bytes();
            let mut gaps = (node.gaps.iter()).filter(|it| it.sender == cluster.nodes[sender].name);
            assert!(
                node.events.iter().any(|event| *event.payload == *payload)
                    || gaps.any(|gap| (gap.first..=gap.last).contains(&sequence)),
                "n{index} never heard of the event of step {step}"
            );
        }
    }
}
