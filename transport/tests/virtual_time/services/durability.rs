//! Every host writes all the time, while single hosts are cut off, crash and lose their disks.
//!
//! No acknowledged write may be lost, and one that was refused may not appear. Each key is written once,
//! and some are then deleted by their writer, so no two writes race.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use convoke::testing::{Cluster, Host};
use convoke::{Node, ServiceError};
use fastrand::Rng;
use tokio::time::sleep;

use crate::common::*;

/// Whether each key must exist. A key whose last write had an open outcome is not listed.
type Expected = Arc<Mutex<BTreeMap<String, bool>>>;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Cut,
    Crash,
    PowerOff,
    Erase,
    CutThenErase,
}

impl Fault {
    const ALL: [Self; 5] = [
        Self::Cut,
        Self::Crash,
        Self::PowerOff,
        Self::Erase,
        Self::CutThenErase,
    ];

    fn erases(self) -> bool {
        matches!(self, Self::Erase | Self::CutThenErase)
    }
}

/// Writes on this host until its node ends.
fn keep_writing(host: &Host, expected: &Expected, mut rng: Rng) {
    let node = host.node();
    let expected = expected.clone();
    let note = move |key: &str, exists: Option<bool>| {
        let mut expected = expected.lock().unwrap();
        match exists {
            Some(exists) => expected.insert(key.to_owned(), exists),
            None => expected.remove(key),
        };
    };
    host.spawn(async move {
        loop {
            sleep(ms(rng.u64(1..1500))).await;
            let keys: Vec<_> = (0..rng.usize(1..4))
                .map(|_| format!("{:x}", rng.u64(..)))
                .collect();
            let written = node
                .kv()
                .put_all(keys.iter().map(|key| (key.as_str(), "value")))
                .await;
            let exists = match written {
                Ok(()) => Some(true),
                Err(ServiceError::NoQuorum | ServiceError::Synchronizing) => Some(false),
                Err(_) => None,
            };
            keys.iter().for_each(|key| note(key, exists));
            if exists == Some(true) && rng.u8(..4) == 0 {
                note(&keys[0], None);
                if node.kv().delete(keys[0].as_str()).await.is_ok() {
                    note(&keys[0], Some(false));
                }
            }
        }
    });
}

async fn assert_all_have(nodes: &[Node], expected: &BTreeMap<String, bool>, history: &str) {
    for node in nodes {
        for (key, exists) in expected {
            let entry = node.kv().get(key.as_str()).await.unwrap();
            assert_eq!(
                entry.is_some(),
                *exists,
                "{key} on {node:?} after {history}"
            );
        }
    }
}

async fn play(seed: u64) {
    let mut rng = Rng::with_seed(seed);
    let size = [3, 3, 4, 5][rng.usize(..4)];
    let cluster = Cluster::new(size);
    cluster.start().await.unwrap();
    voted(secs(10), &cluster.nodes()).await;
    cluster.faults().set_delay(ms(rng.u64(0..40)));
    let expected = Expected::default();
    for host in cluster.hosts() {
        keep_writing(host, &expected, rng.fork());
    }
    let mut history = format!("seed {seed} with {size} members");
    for round in 0..4 {
        sleep(ms(rng.u64(0..2000))).await;
        let victim = rng.usize(..size);
        let fault = rng.choice(Fault::ALL).unwrap();
        history += &format!(", {fault:?} of {victim}");
        let host = &cluster[victim];
        if matches!(fault, Fault::Cut | Fault::CutThenErase) {
            cluster.cut_off([victim]);
            sleep(ms(rng.u64(0..25_000))).await;
        }
        match fault {
            Fault::Cut => {}
            Fault::Crash => host.kill().await,
            Fault::PowerOff | Fault::Erase | Fault::CutThenErase => {
                // The host dies just after it has acknowledged a write.
                let key = format!("last{:x}", rng.u64(..));
                if host.node().kv().put(key.as_str(), "value").await.is_ok() {
                    expected.lock().unwrap().insert(key, true);
                }
                host.power_off().await;
            }
        }
        if fault.erases() {
            host.erase();
        }
        cluster.heal();
        if host.running().is_none() {
            sleep(ms(rng.u64(0..8000))).await;
            host.start().await.unwrap();
            keep_writing(host, &expected, rng.fork());
        }
        // The next fault is a single one only once the cluster has repaired this one.
        voted(secs(60), &cluster.nodes()).await;
        let key = format!("after{round}");
        let written = host.node().kv().put(key.as_str(), "value").await;
        assert_eq!(written, Ok(()), "after {history}");
        expected.lock().unwrap().insert(key, true);
        let repaired = expected.lock().unwrap().clone();
        sleep(secs(10)).await;
        let is_unchanged =
            |(key, exists): &(String, bool)| expected.lock().unwrap().get(key) == Some(exists);
        let repaired: BTreeMap<_, _> = repaired.into_iter().filter(is_unchanged).collect();
        assert_all_have(&cluster.nodes(), &repaired, &history).await;
    }
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn no_acknowledged_write_is_lost_with_one_host() {
    for seed in history_seeds(if is_long() { 100 } else { 4 }) {
        play(seed).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_rolling_restart_or_one_crash_fails_no_write() {
    for size in [2, 3, 13] {
        let (cluster, nodes) = stored_fleet(size).await;
        let node = nodes[0].clone();
        let writer = cluster[0].spawn(async move {
            for number in 0..u32::MAX {
                within(secs(1), node.kv().put("key", number.to_string()))
                    .await
                    .unwrap();
                sleep(ms(20)).await;
            }
        });
        for host in &cluster.hosts()[1..] {
            host.stop().await;
            sleep(ms(200)).await;
            host.start().await.unwrap();
            voted(secs(10), &cluster.nodes()).await;
        }
        if size > 2 {
            cluster[1].power_off().await;
            sleep(secs(15)).await;
        }
        assert!(!writer.is_finished(), "a write failed among {size}");
        writer.abort();
        cluster.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn writes_find_the_nearest_member() {
    for far in [1, 2] {
        let (cluster, nodes) = stored_fleet(3).await;
        cluster
            .faults()
            .set_delay_at(nodes[far].rpc_address(), ms(100));
        nodes[0].kv().put("first", "value").await.unwrap();
        sleep(secs(2)).await;
        within(ms(20), nodes[0].kv().put("second", "value"))
            .await
            .unwrap();
        cluster.stop().await;
    }
}
