//! Random histories of writes, deletions, stops, crashes, cuts, renames and damaged files.
//!
//! A history has rounds. In each, one of three machines may lose its data, and at the end all are repaired.
//!
//! 1. A listing that succeeds has every key of the earlier rounds, and none that they have deleted.
//! 2. A refused write has no effect.
//! 3. A write that took effect lasts if its disk does, or if its node has stopped without the only copy.
//! 4. After the repair, all nodes become ready unaided, and agree.

#![expect(clippy::print_stdout, reason = "a failed history shows its steps")]

use std::collections::BTreeSet;
use std::fs;

use convoke::testing::{Cluster, Host};
use convoke::{Node, ServiceError};
use fastrand::Rng;
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

use super::keys::{damage_log, keys, mount, replicate};
use crate::common::{data_dir, history_seeds, is_long, ms, secs};

const MACHINES: usize = 3;
const ROUNDS: usize = 3;
const STEPS: usize = 12;

struct Machine {
    /// Its current host. A rename moves the volume to another.
    host: usize,
    volume: TempDir,
    has_stopped_gracefully: bool,
}

/// A write or deletion of the current round that took effect.
struct Write {
    key: String,
    is_deletion: bool,
    /// Whether a disk that stays intact has it.
    is_safe: bool,
}

struct History {
    cluster: Cluster,
    machines: Vec<Machine>,
    rng: Rng,
    /// The keys that all nodes had when the round began.
    settled: BTreeSet<String>,
    writes: Vec<Write>,
    /// The machine that may lose its data in this round, until it has.
    victim: Option<usize>,
    next_key: usize,
    next_host: usize,
}

impl History {
    async fn begin(seed: u64) -> Self {
        let machine = |host| Machine {
            host,
            volume: tempfile::tempdir().unwrap(),
            has_stopped_gracefully: false,
        };
        let mut history = Self {
            cluster: Cluster::new(MACHINES + ROUNDS),
            machines: (0..MACHINES).map(machine).collect(),
            rng: Rng::with_seed(seed),
            settled: BTreeSet::new(),
            writes: Vec::new(),
            victim: None,
            next_key: 0,
            next_host: MACHINES,
        };
        history.mount_volumes();
        history.repair().await;
        history.write(0, false).await;
        history.repair().await;
        history
    }

    fn host(&self, machine: usize) -> &Host {
        &self.cluster[self.machines[machine].host]
    }

    fn mount_volumes(&self) {
        for machine in &self.machines {
            mount(&self.cluster[machine.host], "app", machine.volume.path());
        }
        self.cluster
            .set_seeds(self.machines.iter().map(|it| it.host));
    }

    async fn step(&mut self) {
        let n = self.rng.usize(..MACHINES);
        let is_running = self.host(n).running().is_some();
        match self.rng.u8(..10) {
            0..4 if is_running => {
                let is_deletion = self.rng.u8(..3) == 0;
                self.write(n, is_deletion).await;
            }
            4 if is_running => self.stop(n).await,
            5 if is_running => {
                println!("{n} crashes");
                self.host(n).power_off().await;
            }
            6 => {
                println!("{n} is cut off");
                self.cluster.cut_off([self.machines[n].host]);
            }
            7 => {
                println!("the network heals");
                self.cluster.heal();
            }
            8.. => self.lose_data().await,
            _ => self.start(n).await,
        }
        let pause = self.rng.choice([0, 5, 300, 8000]).unwrap();
        println!("  {pause} ms pass");
        sleep(ms(pause)).await;
    }

    async fn start(&mut self, n: usize) {
        if self.host(n).running().is_none() {
            println!("{n} starts");
            self.host(n).start().await.unwrap();
            self.machines[n].has_stopped_gracefully = false;
        }
    }

    /// Each key is written once, and deleted only in a later round.
    async fn write(&mut self, n: usize, is_deletion: bool) {
        let node = self.host(n).node();
        let old = self.rng.choice(&self.settled).filter(|_| is_deletion);
        let key = old.cloned().unwrap_or(format!("k{}", self.next_key));
        let is_deletion = old.is_some();
        self.next_key += 1;
        let kv = if self.rng.bool() {
            node.kv().without_quorum()
        } else {
            node.kv()
        };
        let result = if is_deletion {
            kv.delete(key.as_str()).await.map(drop)
        } else {
            kv.put(key.as_str(), "value").await
        };
        println!("{n} writes {key}, as a deletion: {is_deletion}: {result:?}");
        match result {
            Ok(()) | Err(ServiceError::NotReplicated(_)) => self.writes.push(Write {
                key,
                is_deletion,
                is_safe: self.victim != Some(n),
            }),
            Err(ServiceError::Synchronizing | ServiceError::NoQuorum) => {}
            Err(error) => panic!("{error}"),
        }
    }

    async fn stop(&mut self, n: usize) {
        let has_only_copy = self.host(n).node().drain().await.has_only_copy;
        println!("{n} stops, with the only copy: {has_only_copy}");
        self.host(n).stop().await;
        self.machines[n].has_stopped_gracefully = true;
        let stopped = self.machines.iter().filter(|it| it.has_stopped_gracefully);
        if self.victim == Some(n) && !has_only_copy && stopped.count() < MACHINES {
            self.writes.iter_mut().for_each(|it| it.is_safe = true);
        }
    }

    async fn lose_data(&mut self) {
        let Some(n) = self.victim else { return };
        if self.host(n).running().is_some() && self.rng.bool() {
            self.stop(n).await;
        }
        self.host(n).kill().await;
        self.victim = None;
        let dir = data_dir(self.host(n));
        let loss = self.rng.choice(["name", "kv.log", "state.json", "disk"]);
        println!("{n} loses its {}", loss.unwrap());
        match loss.unwrap() {
            "name" => {
                self.machines[n].host = self.next_host;
                self.next_host += 1;
                self.mount_volumes();
            }
            "kv.log" => {
                let mut rng = self.rng.fork();
                // A changed format number is refused as that of a newer release.
                damage_log(self.host(n), |bytes| rng.usize(40..bytes));
            }
            "state.json" => fs::write(dir.join("state.json"), "{").unwrap(),
            _ => fs::remove_dir_all(dir).unwrap(),
        }
        self.start(n).await;
    }

    /// A key may differ from the start of the round only if a write to it was acknowledged.
    fn check(&self, node: &Node, listed: &BTreeSet<String>) {
        for key in listed.symmetric_difference(&self.settled) {
            let is_written = self.writes.iter().any(|it| it.key == *key);
            assert!(is_written, "{node:?} is wrong about {key}: {listed:?}");
        }
    }

    async fn check_listings(&self) {
        for node in self.cluster.nodes() {
            if let Ok(listed) = timeout(ms(1), keys(&node)).await {
                self.check(&node, &listed.into_iter().collect());
            }
        }
    }

    async fn repair(&mut self) {
        println!("all is repaired");
        self.cluster.heal();
        for n in 0..MACHINES {
            self.start(n).await;
        }
        let lists_all = |node: &Node| node.view().size() == MACHINES;
        self.cluster.wait_for(secs(60), lists_all).await.unwrap();
        sleep(secs(5)).await;
        let first = self.host(0).node();
        for former in &self.cluster.hosts()[..self.next_host] {
            let name = former.name();
            let is_voter = first.view().quorum_status().voters().any(|it| *it == name);
            if former.running().is_none() && is_voter {
                first.remove_member_without_quorum(&name).await.unwrap();
            }
        }
        self.cluster.converged(secs(60)).await.unwrap();
        // Long enough for connections that the cut has broken, and for the members' addresses to be stored.
        sleep(secs(15)).await;
        replicate(&self.cluster).await;
        let listed = keys(&first).await;
        for node in self.cluster.nodes() {
            assert_eq!(keys(&node).await, listed, "{node:?}");
        }
        let listed = listed.into_iter().collect();
        self.check(&first, &listed);
        for write in self.writes.drain(..).filter(|it| it.is_safe) {
            let key = write.key;
            assert_ne!(listed.contains(&key), write.is_deletion, "{key}");
        }
        self.settled = listed;
    }
}

#[tokio::test(start_paused = true)]
async fn random_histories_neither_deny_nor_lose_nor_revive_a_key() {
    for seed in history_seeds(if is_long() { 100 } else { 8 }) {
        println!("history {seed}");
        let mut history = History::begin(seed).await;
        for _ in 0..ROUNDS {
            history.victim = Some(history.rng.usize(..MACHINES));
            println!("the victim is {:?}", history.victim);
            for _ in 0..STEPS {
                history.step().await;
                history.check_listings().await;
            }
            history.repair().await;
        }
    }
}
