//! A secret rotation names every node that was admitted, is not running, and was not removed.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use convoke::security::Secrets;
use convoke::testing::{Cluster, Host};
use convoke::{Node, NodeName, Secret};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::common::*;

const RECORDED_MAX: usize = 4096;
/// Enough for the longest history.
const HOSTS: usize = 14;

/// A cluster, and the names that a rotation has to report.
struct World {
    cluster: Cluster,
    running: Vec<Node>,
    absent: BTreeSet<NodeName>,
    created: usize,
}

impl World {
    async fn new(size: usize) -> Self {
        let mut world = Self {
            cluster: hosts(HOSTS),
            running: Vec::new(),
            absent: BTreeSet::new(),
            created: 0,
        };
        for _ in 0..size {
            world.add().await;
        }
        world
    }

    fn host(&self, name: &NodeName) -> &Host {
        let mut hosts = self.cluster.hosts().iter();
        hosts.find(|host| host.name() == *name).unwrap()
    }

    fn data_dir(&self, name: &NodeName) -> PathBuf {
        data_dir(self.host(name))
    }

    async fn add(&mut self) {
        self.created += 1;
        self.start(&self.cluster[self.created - 1].name()).await;
    }

    async fn start(&mut self, name: &NodeName) {
        let file_of = |name| self.data_dir(name).with_file_name("secret");
        let (host, file) = (self.host(name), file_of(name));
        if !file.exists() {
            Secret::load_or_create(&file).unwrap();
        }
        if let Some(member) = self.running.first() {
            fs::copy(file_of(member.name()), &file).unwrap();
        }
        host.configure(|options| {
            options.security.secrets = Secrets::File(file);
            options.engine.autoclean = Some(secs(1));
            // Each start is on new ports.
            (options.listen, options.rpc_listen) = (Some(host.address()), Some(host.address()));
        });
        let node = host.start().await.unwrap();
        // A node that kept its disk may rejoin by itself, and then refuses this join.
        within(secs(3), async {
            while let Some(seed) = self.running.first().filter(|_| node.view().size() == 1) {
                let _ = node.join(&address(seed)).await;
                sleep(ms(20)).await;
            }
        })
        .await;
        self.absent.remove(name);
        self.running.push(node);
        // A member that the first copies of a join miss gets it in the next gossip round, 200 ms later.
        converged(ms(300), &self.running).await;
        if self.running.len() > 1 {
            self.voted().await;
        }
    }

    /// Waits until all running nodes are voters. Absent ones keep their seats down to three.
    async fn voted(&self) {
        until(ms(100), "the running nodes are the voters", || {
            self.running.iter().find_map(|node| {
                let view = node.view();
                let status = view.quorum_status();
                let present = status.voters().filter(|it| !self.absent.contains(*it));
                let is_right = view.quorum()
                    && present.count() == self.running.len()
                    && status.voters().count() <= self.running.len().max(3);
                (!is_right).then(|| format!("{node:?} has {status:?}"))
            })
        })
        .await;
    }

    async fn stop(&mut self, index: usize, is_graceful: bool) -> NodeName {
        let node = self.running.remove(index);
        match is_graceful {
            true => self.host(node.name()).stop().await,
            false => self.host(node.name()).kill().await,
        }
        self.absent.insert(node.name().clone());
        node.name().clone()
    }

    async fn reap(&self, name: &NodeName) {
        all_hold(secs(12), &self.running, name, None).await;
        self.voted().await;
    }

    /// Waits until every node's own record lists exactly the absent members.
    async fn settle(&self) {
        let (began, limit) = (Instant::now(), ms(500));
        for node in &self.running {
            loop {
                let found = BTreeSet::from_iter(node.absent_members().await);
                if found == self.absent {
                    break;
                }
                assert!(
                    began.elapsed() < limit,
                    "{node:?} has {found:?}, not {:?}",
                    self.absent
                );
                sleep(ms(20)).await;
            }
        }
    }

    /// Rotates the secret, and returns the members that are reported as locked out.
    async fn named_by(&self, leader: &Node) -> BTreeSet<NodeName> {
        let (began, limit) = (Instant::now(), secs(1));
        loop {
            match leader.rotate_secret(false, drop).await {
                Ok(rotated) => return rotated.skipped.into_iter().map(|it| it.node).collect(),
                // A restarted node may still list a member that the others have reaped.
                Err(error) => assert!(began.elapsed() < limit, "{leader:?}: {error}"),
            }
            sleep(ms(100)).await;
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
                world.running[index].remove_member(&name).await.unwrap();
                world.absent.remove(&name);
                world.settle().await;
            }
            (2 | 3, Some(_)) => {
                let epoch = |node: &Node| node.view().quorum_status().epoch();
                let before = world.running.iter().map(epoch).max().flatten();
                let name = world.stop(index, rng.bool()).await;
                if action == 3 {
                    world.host(&name).erase();
                }
                world.start(&name).await;
                // Until it is voted in again, a voter without its record counts as crashed.
                until(ms(100), "the wiped voter is voted in again", || {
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

#[tokio::test(start_paused = true)]
async fn the_absent_members_are_named_exactly_in_random_histories() {
    for seed in history_seeds(if is_long() { 24 } else { 4 }) {
        history(seed).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_record_outlives_every_node_that_saw_the_member() {
    let mut world = World::new(3).await;
    let reaped = world.stop(2, true).await;
    world.reap(&reaped).await;
    for _ in 0..2 {
        world.add().await;
        world.settle().await;
        let witness = world.stop(0, true).await;
        world.reap(&witness).await;
        world.running[0].remove_member(&witness).await.unwrap();
        world.absent.remove(&witness);
        world.settle().await;
    }
    // Only `absent.json` has the name now.
    for node in &world.running {
        let file = world.data_dir(node.name()).join("absent.json");
        until(ms(100), "the record is stored", || {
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

#[tokio::test(start_paused = true)]
async fn a_node_that_leaves_its_cluster_drops_the_record() {
    let mut world = World::new(3).await;
    let reaped = world.stop(2, true).await;
    world.reap(&reaped).await;
    world.running[1].leave().await.unwrap();
    assert_eq!(world.running[1].absent_members().await, []);
}

/// Two nodes, of which the second has recorded this many departures. Also returns their names, oldest first.
async fn with_departures(count: usize) -> (World, Vec<NodeName>) {
    let mut world = World::new(2).await;
    let cluster_id = world.running[0].view().cluster_id().to_string();
    let holder = world.stop(1, true).await;
    let names = (0..count).map(|n| name(&format!("gone{n}@host{n}.example.org")));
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
    (world, names)
}

#[tokio::test(start_paused = true)]
async fn a_long_record_is_written_late_for_a_departure_but_soon_for_a_removal_or_a_stop() {
    let (mut world, names) = with_departures(1000).await;
    let file = world.data_dir(world.running[1].name()).join("absent.json");
    let is_stored = |name: &NodeName| {
        fs::read_to_string(&file)
            .unwrap()
            .contains(&format!("\"{name}\""))
    };
    for cause in ["time", "removal", "stop"] {
        world.add().await;
        let gone = world.stop(2, true).await;
        world.reap(&gone).await;
        sleep(secs(30)).await;
        assert!(!is_stored(&gone), "before the {cause}");
        match cause {
            "time" => sleep(secs(170)).await,
            "removal" => _ = world.running[1].remove_member(&names[0]).await.unwrap(),
            _ => drop(world.stop(1, true).await),
        }
        sleep(ms(100)).await;
        assert!(is_stored(&gone), "after the {cause}");
    }
    assert!(!is_stored(&names[0]));
}

#[tokio::test(start_paused = true)]
async fn a_full_record_is_sent_in_pages_and_its_overflow_is_reported_once() {
    let (world, names) = with_departures(RECORDED_MAX + 1).await;
    within(ms(100), async {
        while world.running[1].absent_members().await.len() != RECORDED_MAX {
            sleep(ms(100)).await;
        }
    })
    .await;

    for warnings in [1, 0] {
        let rotated = world.running[0].rotate_secret(false, drop).await.unwrap();
        assert_eq!(rotated.skipped.len(), RECORDED_MAX);
        assert!(rotated.skipped.iter().all(|it| it.node != names[0]));
        assert_eq!(rotated.warnings.len(), warnings, "{:?}", rotated.warnings);
    }
}

#[tokio::test(start_paused = true)]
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

#[tokio::test(start_paused = true)]
async fn the_record_survives_the_quick_replacement_of_every_disk() {
    let mut world = World::new(4).await;
    let reaped = world.stop(3, true).await;
    world.reap(&reaped).await;
    for _ in 0..3 {
        let name = world.stop(0, true).await;
        world.host(&name).erase();
        world.start(&name).await;
    }
    world.settle().await;
}
