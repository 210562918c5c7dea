//! A secret rotation names every node that was admitted, is not running, and was not removed.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use convoke::security::Secrets;
use convoke::{Node, NodeName, Secret};
use serde_json::json;
use tempfile::TempDir;

use crate::common::{PATIENCE, address, all_hold, converged, name, options, until, voted};

const RECORDED_MAX: usize = 4096;

/// A cluster, and the names that a rotation has to report.
struct World {
    directory: TempDir,
    secret: Secret,
    running: Vec<Node>,
    absent: BTreeSet<NodeName>,
    created: usize,
}

impl World {
    async fn new(size: usize) -> Self {
        let mut world = Self {
            directory: tempfile::tempdir().unwrap(),
            secret: Secret::generate(),
            running: Vec::new(),
            absent: BTreeSet::new(),
            created: 0,
        };
        for _ in 0..size {
            world.add().await;
        }
        world
    }

    fn data_dir(&self, name: &NodeName) -> PathBuf {
        self.directory.path().join(name.as_str())
    }

    async fn add(&mut self) {
        self.created += 1;
        self.start(&name(&format!("n{}@127.0.0.1", self.created)))
            .await;
    }

    async fn start(&mut self, name: &NodeName) {
        let file_of = |name: &NodeName| self.directory.path().join(format!("{name}.secret"));
        let file = file_of(name);
        if !file.exists() {
            Secret::load_or_create(&file).unwrap();
            fs::write(&file, self.secret.to_text()).unwrap();
        }
        if let Some(member) = self.running.first() {
            fs::copy(file_of(member.name()), &file).unwrap();
        }
        let mut options = options(name.as_str(), &self.secret);
        options.security.secrets = Secrets::File(file);
        options.data_dir = Some(self.data_dir(name));
        // A busy machine must not make a running node fail.
        options.engine = convoke::EngineConfig::lan();
        options.engine.autoclean = Some(Duration::from_secs(1));
        let node = Node::start(options).await.unwrap();
        let deadline = Instant::now() + PATIENCE;
        // A node that kept its disk may rejoin by itself, and then refuses this join.
        while let Some(seed) = self.running.first().filter(|_| node.view().size() == 1) {
            let joined = node.join(&address(seed)).await;
            assert!(Instant::now() < deadline, "{joined:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        self.absent.remove(name);
        self.running.push(node);
        converged(&self.running).await;
        if self.running.len() > 1 {
            voted(&self.running).await;
        }
    }

    async fn stop(&mut self, index: usize, is_graceful: bool) -> NodeName {
        let node = self.running.remove(index);
        if is_graceful {
            node.shutdown().await;
        } else {
            node.abort();
            node.closed().await;
        }
        self.absent.insert(node.name().clone());
        node.name().clone()
    }

    async fn reap(&self, name: &NodeName) {
        all_hold(&self.running, name, None).await;
        voted(&self.running).await;
    }

    /// Waits until every node's own record lists exactly the absent members.
    async fn settle(&self) {
        let deadline = Instant::now() + PATIENCE;
        for node in &self.running {
            loop {
                let found = BTreeSet::from_iter(node.absent_members().await);
                if found == self.absent {
                    break;
                }
                assert!(
                    Instant::now() < deadline,
                    "{node:?} has {found:?}, not {:?}",
                    self.absent
                );
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    }

    /// Rotates the secret, and returns the members that are reported as locked out.
    async fn named_by(&self, leader: &Node) -> BTreeSet<NodeName> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            match leader.rotate_secret(false, drop).await {
                Ok(rotated) => return rotated.skipped.into_iter().map(|it| it.node).collect(),
                // A restarted node may still list a member that the others have reaped.
                Err(error) => assert!(Instant::now() < deadline, "{leader:?}: {error}"),
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

#[expect(clippy::print_stderr, reason = "explains a failed test")]
async fn history(seed: u64) {
    let (mut rng, mut world) = (fastrand::Rng::with_seed(seed), World::new(4).await);
    for step in 0..10 {
        let index = rng.usize(..world.running.len());
        let absent = rng.choice(&world.absent).cloned();
        let action = rng.u8(..6);
        eprintln!("seed {seed}, step {step}: action {action} on {index} or {absent:?}");
        match (action, absent) {
            (0, Some(name)) => world.start(&name).await,
            (1, Some(name)) => {
                world.running[index].force_leave(&name).await.unwrap();
                world.absent.remove(&name);
                world.settle().await;
            }
            (2 | 3, Some(_)) => {
                let epoch = |node: &Node| node.view().quorum_status().epoch();
                let before = world.running.iter().map(epoch).max().flatten();
                let name = world.stop(index, rng.bool()).await;
                if action == 3 {
                    fs::remove_dir_all(world.data_dir(&name)).unwrap();
                }
                world.start(&name).await;
                // Until it is voted in again, a voter without its record counts as crashed.
                until("the wiped voter is voted in again", || {
                    let mut nodes = world.running.iter().filter(|_| action == 3);
                    let behind = nodes.find(|node| epoch(node) <= before);
                    behind.map(|node| format!("{node:?} is at {:?}", epoch(node)))
                })
                .await;
            }
            _ if world.running.len() == 3 => world.add().await,
            _ => {
                let name = world.stop(index, rng.bool()).await;
                world.reap(&name).await;
            }
        }
        // Let the newest process lead a rotation: it may not yet have fetched the record or heard of
        // every removal.
        if !world.absent.is_empty() && rng.bool() {
            let named = world.named_by(world.running.last().unwrap()).await;
            assert!(named.is_superset(&world.absent), "seed {seed}: {named:?}");
        }
        world.settle().await;
    }
    let leader = &world.running[rng.usize(..world.running.len())];
    assert_eq!(world.named_by(leader).await, world.absent, "seed {seed}");
}

#[tokio::test]
async fn the_absent_members_are_named_exactly_in_random_histories() {
    let count = if std::env::var_os("TESTS_LONG").is_some() {
        24
    } else {
        4
    };
    for first in (0..count).step_by(4) {
        futures_util::future::join_all((first..first + 4).map(history)).await;
    }
}

#[tokio::test]
async fn the_record_outlives_every_node_that_saw_the_member() {
    let mut world = World::new(3).await;
    let reaped = world.stop(2, true).await;
    world.reap(&reaped).await;
    for _ in 0..2 {
        world.add().await;
        world.settle().await;
        let witness = world.stop(0, true).await;
        world.reap(&witness).await;
        world.running[0].force_leave(&witness).await.unwrap();
        world.absent.remove(&witness);
        world.settle().await;
    }
    // Only `absent.json` has the name now.
    for node in &world.running {
        let file = world.data_dir(node.name()).join("absent.json");
        until("the record is stored", || {
            let text = fs::read_to_string(&file).unwrap_or_default();
            (!text.contains(reaped.as_str())).then_some(text)
        })
        .await;
    }
    world.stop(0, true).await;
    let last = world.stop(0, true).await;
    world.start(&last).await;
    assert!(world.running[0].absent_members().await.contains(&reaped));
}

#[tokio::test]
async fn a_node_that_leaves_its_cluster_drops_the_record() {
    let mut world = World::new(3).await;
    let reaped = world.stop(2, true).await;
    world.reap(&reaped).await;
    world.running[1].leave().await.unwrap();
    assert_eq!(world.running[1].absent_members().await, []);
}

#[tokio::test]
async fn a_full_record_is_sent_in_pages_and_its_overflow_is_reported_once() {
    let mut world = World::new(2).await;
    let cluster_id = world.running[0].view().cluster_id().to_string();
    let holder = world.stop(1, true).await;
    let names = (0..=RECORDED_MAX).map(|n| name(&format!("gone{n}@host{n}.example.org")));
    let names: Vec<_> = names.collect();
    let entry = |(listed, name)| json!({"name": name, "admission": 1, "listed": listed});
    let members: Vec<_> = names.iter().enumerate().map(entry).collect();
    let record = json!({"cluster_id": cluster_id, "absent": {"members": members}});
    fs::write(
        world.data_dir(&holder).join("absent.json"),
        record.to_string(),
    )
    .unwrap();
    world.start(&holder).await;
    let deadline = Instant::now() + PATIENCE;
    while world.running[1].absent_members().await.len() != RECORDED_MAX {
        assert!(Instant::now() < deadline, "the record is not trimmed");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }

    for warnings in [1, 0] {
        // A record of this size can stall a node, which then needs a round trip to regain quorum.
        voted(&world.running).await;
        let rotated = world.running[0].rotate_secret(false, drop).await.unwrap();
        assert_eq!(rotated.skipped.len(), RECORDED_MAX);
        assert!(rotated.skipped.iter().all(|it| it.node != names[0]));
        assert_eq!(rotated.warnings.len(), warnings, "{:?}", rotated.warnings);
    }
}

#[tokio::test]
async fn a_damaged_record_is_set_aside_and_fetched_again() {
    let mut world = World::new(3).await;
    let reaped = world.stop(2, true).await;
    world.reap(&reaped).await;
    world.add().await;
    let late = world.stop(2, true).await;
    fs::write(world.data_dir(&late).join("absent.json"), "{").unwrap();
    world.start(&late).await;
    let warnings = world.running[2].warnings().concat();
    assert!(warnings.contains("absent.json.damaged"), "{warnings}");
    world.settle().await;
}

#[tokio::test]
async fn the_record_survives_the_quick_replacement_of_every_disk() {
    let mut world = World::new(4).await;
    let reaped = world.stop(3, true).await;
    world.reap(&reaped).await;
    for _ in 0..3 {
        let name = world.stop(0, true).await;
        fs::remove_dir_all(world.data_dir(&name)).unwrap();
        world.start(&name).await;
    }
    world.settle().await;
}
