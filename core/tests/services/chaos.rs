//! Random writes and events under loss, partitions, restarts and wrong clocks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use convoke_core::services::Key;

use crate::aging::{crash_loop, overwrite};
use crate::cluster::{Cluster, secs};

const YEAR_MS: i64 = 365 * 24 * 3600 * 1000;

/// What the checkers remember of a run.
#[derive(Default)]
struct History {
    /// Values that a node saw and then replaced or deleted. Every value is unique.
    replaced: BTreeSet<Vec<u8>>,
    /// Keys that were written once and never touched again.
    permanent: BTreeMap<Key, Vec<u8>>,
    /// The last write of each node-owned key.
    owned: BTreeMap<Key, Option<Vec<u8>>>,
    restarted: BTreeSet<usize>,
    events_sent: usize,
}

#[test]
fn maps_converge_and_nothing_returns_or_repeats() {
    for_each_seed(run);
}

#[test]
fn maps_converge_beyond_the_limit_of_writers() {
    for_each_seed(run_aging);
}

pub(crate) fn for_each_seed(run: fn(u64)) {
    let seeds = std::env::var("SERVICES_SEEDS").map_or(150, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        let result = std::panic::catch_unwind(|| run(seed));
        assert!(result.is_ok(), "seed {seed}");
    }
}

fn run(seed: u64) {
    let size = [3, 5, 12, 20][seed as usize % 4];
    let mut cluster = Cluster::new(size, seed, |config| {
        // Small enough that tombstones, orphans and events all expire within a partition.
        config.tombstones_max = [1, 4, 1000][seed as usize % 3];
        config.orphan_grace = secs(5);
        config.event_window = secs(15);
    });
    let mut history = History::default();
    disturb_and_heal(&mut cluster, &mut history, 0..400);
    check_map(&cluster, &history);
    check_events(&cluster, &history);
    cluster.assert_idle();
}

/// The table of writers turns over several times. No node is away for more than one round.
fn run_aging(seed: u64) {
    let (size, writers_max) = [(3, 16), (5, 16), (7, 16), (12, 32)][seed as usize % 4];
    let overflows_tombstones = seed.is_multiple_of(3);
    let mut cluster = Cluster::new(size, seed, |config| {
        config.writers_max = writers_max;
        config.tombstones_max = if overflows_tombstones { 4 } else { 1000 };
        config.orphan_grace = secs(5);
        config.event_window = secs(15);
    });
    let mut history = History::default();
    history.restarted.insert(0);
    for round in 0..6 {
        let restarts = cluster.rng.usize(writers_max / 4..writers_max);
        crash_loop(&mut cluster, restarts, overwrite);
        disturb_and_heal(&mut cluster, &mut history, round * 40..(round + 1) * 40);
        check_map(&cluster, &history);
    }
    check_events(&cluster, &history);
    cluster.assert_idle();
}

fn disturb_and_heal(cluster: &mut Cluster, history: &mut History, steps: Range<usize>) {
    let size = cluster.nodes.len();
    cluster.loss = cluster.rng.f64() * 0.3;
    for step in steps {
        let node = cluster.rng.usize(..size);
        if !cluster.is_running(node) {
            // Wait for longer than any message delay, because an event's age does not include that delay.
            cluster.run(secs(1));
            cluster.start(node);
        }
        act(cluster, history, node, step);
        let pause = Duration::from_millis(cluster.rng.u64(..20).pow(2));
        cluster.run(pause);
    }
    cluster.cut(&[]);
    cluster.run(secs(1));
    for node in 0..size {
        if !cluster.is_running(node) {
            cluster.start(node);
        }
    }
    cluster.run(secs(20));
    cluster.loss = 0.0;
    cluster.run(secs(40));
}

fn act(cluster: &mut Cluster, history: &mut History, node: usize, step: usize) {
    let value = step.to_string().into_bytes();
    match cluster.rng.u32(..100) {
        choice @ 0..55 => {
            let key = Key::from(format!("k{}", cluster.rng.u32(..12)));
            let seen = cluster.services(node).get(&key);
            history.replaced.extend(seen.map(|it| it.value().to_vec()));
            match choice {
                0..30 => cluster.put(node, key, value),
                _ => cluster.delete(node, key),
            }
        }
        55..60 => {
            let key = Key::from(format!("once{step}"));
            cluster.put(node, key.clone(), value.clone());
            history.permanent.insert(key, value);
        }
        choice @ 60..70 => {
            let key = Key::owned(&cluster.nodes[node].name, &format!("o{}", step % 2));
            let value = (choice < 67).then_some(value);
            match value.clone() {
                Some(value) => cluster.put(node, key.clone(), value),
                None => cluster.delete(node, key.clone()),
            }
            history.owned.insert(key, value);
        }
        70..92 => {
            cluster.send_event(node, value);
            history.events_sent += 1;
        }
        92..95 => {
            cluster.kill(node);
            history.restarted.insert(node);
        }
        95..97 => {
            let side: Vec<_> = (0..cluster.nodes.len())
                .filter(|_| cluster.rng.bool())
                .collect();
            cluster.cut(&side);
        }
        97 => cluster.cut(&[]),
        _ => cluster.nodes[node].skew_ms = [0, 5000, YEAR_MS, -YEAR_MS][cluster.rng.usize(..4)],
    }
}

fn check_map(cluster: &Cluster, history: &History) {
    let map = cluster.converged();
    for (key, value) in &map {
        assert!(!history.replaced.contains(value), "{key} was resurrected");
    }
    for (key, value) in &history.permanent {
        assert_eq!(map.get(key), Some(value), "{key} was lost");
    }
    for (key, value) in &history.owned {
        assert_eq!(map.get(key), value.as_ref(), "{key} is not the owner's");
    }
}

fn check_events(cluster: &Cluster, history: &History) {
    let step = |payload: &[u8]| str::from_utf8(payload).unwrap().parse::<usize>().unwrap();
    let stable = |node: &usize| !history.restarted.contains(node);
    for node in &cluster.nodes {
        let distinct: BTreeSet<_> = node.events.iter().map(|it| step(&it.payload)).collect();
        assert_eq!(distinct.len(), node.events.len(), "an event came twice");
    }
    // Between nodes that never restarted, every event is delivered in order or reported as missed.
    for sender in (0..cluster.nodes.len()).filter(stable) {
        let sender = &cluster.nodes[sender];
        let sent = sender.events.iter().filter(|it| it.sender == sender.name);
        let sent: Vec<_> = sent.map(|event| event.sequence).collect();
        for receiver in (0..cluster.nodes.len()).filter(stable) {
            let receiver = &cluster.nodes[receiver];
            let events = receiver.events.iter().filter(|it| it.sender == sender.name);
            let mut known: Vec<_> = events.map(|event| event.sequence).collect();
            assert!(known.is_sorted(), "events were reordered");
            let gaps = receiver.gaps.iter().filter(|gap| gap.sender == sender.name);
            known.extend(gaps.flat_map(|gap| gap.first..=gap.last));
            known.sort_unstable();
            assert_eq!(known, sent);
        }
    }
    let delivered: usize = cluster.nodes.iter().map(|node| node.events.len()).sum();
    assert!(delivered > history.events_sent, "no event was replicated");
}
