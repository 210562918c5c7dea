//! Clusters with one name and one secret never merge, and nodes that have nothing to lose find one cluster.

use std::assert_matches;

use convoke_core::output::Keys;
use convoke_core::release::{AnnouncedState, Version};
use convoke_core::voting::{Bootstrap, NoQuorum};
use convoke_core::{ClusterId, Config, Departure, DiscoveryStep, Hazard, Identity, Signal, State};

use super::formation::{end_pass, keep_listing, start_new};
use super::voting::{discover, start_discovering, with_quorum};
use super::{World, group, ms, s, seeded};

/// Nodes with discovery, each with its own seeds.
pub(super) struct Fleet {
    pub(super) world: World,
    pub(super) seeds: Vec<Vec<usize>>,
    pub(super) rng: fastrand::Rng,
}

impl Fleet {
    pub(super) fn new(seed: u64, config: Config) -> Self {
        Self {
            world: seeded::empty(seed, config),
            seeds: Vec::new(),
            rng: seeded::rng(seed),
        }
    }

    /// Starts nodes that list nobody yet.
    fn add(&mut self, count: usize, bootstrap: &Bootstrap) -> Vec<usize> {
        self.seeds.resize(self.seeds.len() + count, Vec::new());
        start_new(&mut self.world, count, bootstrap)
    }

    /// Forms a cluster whose first three nodes are its seeds.
    pub(super) fn form(&mut self, size: usize) -> Vec<usize> {
        let nodes = self.add(size, &Bootstrap::Expect(size as u32));
        self.list(&nodes, &nodes[..size.min(3)]);
        keep_listing(&mut self.world, &nodes, &nodes, 1);
        nodes
    }

    /// Starts nodes that are each ready alone.
    fn singletons(&mut self, count: usize) -> Vec<usize> {
        let nodes = self.add(count, &Bootstrap::Alone);
        keep_listing(&mut self.world, &nodes, &[], 1);
        nodes
    }

    pub(super) fn list(&mut self, nodes: &[usize], seeds: &[usize]) {
        for &node in nodes {
            self.seeds[node] = seeds.to_vec();
            self.rng.shuffle(&mut self.seeds[node]);
        }
    }

    pub(super) fn store_key(&mut self, node: usize) {
        let state = AnnouncedState {
            holds_keys: true,
            ..AnnouncedState::default()
        };
        (self.world).tell(node, |engine, now| {
            engine.set_version(now, Version::local(state));
        });
    }

    /// Gives a host an empty disk and these seeds.
    pub(super) fn reimage(&mut self, node: usize, seeds: &[usize]) {
        self.world.kill(node);
        self.world.forget(node, ClusterId::from_name("convoke"));
        start_discovering(&mut self.world, node, Bootstrap::Expect(3));
        self.list(&[node], seeds);
    }

    pub(super) fn pass(&mut self, node: usize) {
        if self.world.running().contains(&node) {
            for &seed in &self.seeds[node] {
                discover(&mut self.world, node, seed);
            }
            end_pass(&mut self.world, node);
        }
    }

    /// Runs a pass on each node every 5 s. The nodes' turns are at most `spread` milliseconds apart.
    fn run_in_step(&mut self, passes: u32, spread: u64) {
        let nodes = 0..self.seeds.len();
        let mut turns: Vec<_> = nodes.map(|node| (self.rng.u64(..spread), node)).collect();
        turns.sort_unstable();
        for _ in 0..passes {
            let mut at = 0;
            for &(turn, node) in &turns {
                self.world.run_for(ms(turn - at));
                self.pass(node);
                at = turn;
            }
            self.world.run_for(ms(5000 - at));
        }
    }

    pub(super) fn run(&mut self, passes: u32) {
        self.run_in_step(passes, 5000);
    }

    pub(super) fn identity(&self, node: usize) -> Option<Identity> {
        self.world.nodes[node].engine().identity()
    }

    fn hazards(&self, node: usize) -> &[Hazard] {
        self.world.nodes[node].engine().hazards()
    }

    /// What the engine has told the node to do with its keys.
    pub(super) fn entries(&self, node: usize) -> Vec<Keys> {
        let signals = self.world.nodes[node].signals.iter();
        let keys = signals.filter_map(|(_, signal)| match signal {
            Signal::Entered(keys) => Some(*keys),
            _ => None,
        });
        keys.collect()
    }

    pub(super) fn is_cluster(&self, nodes: &[usize]) -> bool {
        nodes.iter().all(|&node| {
            let engine = self.world.nodes[node].engine();
            engine.size() == nodes.len()
                && engine.has_quorum()
                && engine.identity() == self.identity(nodes[0])
        })
    }

    #[track_caller]
    fn expect_cluster(&self, nodes: &[usize], case: impl std::fmt::Debug) {
        let identities: Vec<_> = nodes.iter().map(|&node| self.identity(node)).collect();
        let world = self.world.describe();
        assert!(self.is_cluster(nodes), "{case:?}: {identities:?}\n{world}");
    }
}

/// Staging is nodes 0 to 3, and production 4 to 6. Both are past their first minute.
fn two_clusters(seed: u64) -> Fleet {
    let mut fleet = Fleet::new(seed, Config::lan());
    fleet.form(4);
    fleet.form(3);
    fleet.run(13);
    fleet
}

#[test]
fn a_host_with_the_seeds_of_another_cluster_stays_and_says_so() {
    for restarts in [false, true] {
        let mut fleet = two_clusters(1);
        if restarts {
            fleet.world.shut_down(3);
            fleet.world.start(3);
        }
        fleet.list(&[3], &[4]);
        fleet.run(24);
        fleet.expect_cluster(&group(0, 4), restarts);
        fleet.expect_cluster(&group(4, 7), restarts);
        let seed = fleet.world.nodes[4].name.clone();
        assert_eq!(fleet.hazards(3), [Hazard::ForeignSeed(seed)]);
    }
}

#[test]
fn a_reimaged_host_follows_its_seeds_and_not_the_cluster_that_misses_it() {
    for seed in 0..8 {
        let host = [2, 3][seed as usize % 2];
        let mut fleet = two_clusters(seed);
        fleet.reimage(host, &[4, 5, 6]);
        if seed >= 4 {
            fleet.pass(0);
            fleet.world.run_for(ms(200));
        }
        fleet.pass(host);
        fleet.run(8);
        fleet.expect_cluster(&[0, 1, 5 - host], seed);
        fleet.expect_cluster(&[host, 4, 5, 6], seed);
        let member = fleet.world.nodes[0]
            .engine()
            .member(fleet.world.nodes[host].id());
        assert_eq!(
            member.unwrap().standing.state,
            State::Failed,
            "it never left"
        );
    }
}

#[test]
fn a_cluster_binds_at_its_first_key_or_after_a_minute() {
    for (has_key, passes, is_bound) in [(false, 0, false), (true, 0, true), (false, 12, true)] {
        let mut fleet = Fleet::new(1, Config::lan());
        let older = fleet.form(3);
        fleet.run(12);
        let younger = fleet.form(3);
        if has_key {
            fleet.store_key(younger[2]);
        }
        fleet.run(passes + 1);
        fleet.list(&younger, &group(0, 6));
        fleet.run(4);
        let first = fleet.identity(older[0]);
        let stays = |&node: &usize| (fleet.identity(node) != first) == is_bound;
        assert!(younger.iter().all(stays), "{has_key} {passes}");
    }
}

#[test]
fn a_wrong_seed_draws_neither_a_singleton_with_keys_nor_nodes_that_were_joined_by_hand() {
    let mut fleet = two_clusters(1);
    let single = fleet.singletons(1);
    fleet.store_key(single[0]);
    let pair = [fleet.world.add(), fleet.world.add()];
    fleet.world.join(pair[1], pair[0]).unwrap();
    fleet.list(&[0], &[single[0], pair[0], pair[1]]);
    fleet.run(6);
    fleet.expect_cluster(&single, "the singleton");
    fleet.expect_cluster(&pair, "the pair");
    assert_matches!(fleet.hazards(0), [Hazard::ForeignSeed(_)]);
}

#[test]
fn young_clusters_become_one() {
    for seed in 0..12 {
        let mut fleet = Fleet::new(seed, Config::lan());
        let sizes = [2, 3, 2 + seed as usize % 4];
        let all: Vec<_> = sizes
            .into_iter()
            .flat_map(|size| fleet.form(size))
            .collect();
        fleet.list(&all, &all);
        fleet.run_in_step(6, [5000, 3][seed as usize % 2]);
        fleet.expect_cluster(&all, seed);
    }
}

#[test]
fn singletons_become_one_cluster_and_keep_their_keys() {
    for seed in seeded::first(super::chaos::seeds() * 2) {
        let mut fleet = Fleet::new(seed, Config::lan());
        let size = fleet.rng.usize(2..=12);
        let mut all = fleet.singletons(size);
        let holders = fleet.rng.usize(..=size);
        (0..holders).for_each(|node| fleet.store_key(node));
        let late = fleet.rng.usize(..3);
        all.extend(fleet.add(late, &Bootstrap::Expect(size as u32 * 2)));
        fleet.list(&all, &all);
        // Discovery begins with a pass.
        all[size..].iter().for_each(|&node| fleet.pass(node));
        let spread = [5000, 3, 30][fleet.rng.usize(..3)];
        fleet.run_in_step(6, spread);
        fleet.expect_cluster(&all, (seed, size, holders, late, spread));
        let keeps_keys = |node| !fleet.entries(node).contains(&Keys::Replaced);
        assert!((0..holders).all(keeps_keys), "seed {seed}");
    }
}

#[test]
fn singletons_with_keys_that_list_only_the_youngest_become_one_cluster() {
    for seed in 0..15 {
        let mut fleet = Fleet::new(seed, Config::lan());
        let all: Vec<_> = (0..2 + seed % 5)
            .flat_map(|_| fleet.singletons(1))
            .collect();
        all.iter().for_each(|&node| fleet.store_key(node));
        fleet.list(&all, &all[all.len() - 1..]);
        fleet.run_in_step(6, [5000, 3, 30][seed as usize % 3]);
        fleet.expect_cluster(&all, seed);
    }
}

#[test]
fn new_hosts_behind_a_firewall_wait_for_the_listed_nodes() {
    let mut fleet = Fleet::new(1, Config::lan());
    let old = fleet.form(3);
    let new = fleet.add(3, &Bootstrap::Expect(3));
    fleet.world.network.cut_into(&[old.clone(), new.clone()]);
    fleet.list(&group(0, 6), &group(0, 6));
    fleet.run(30);
    assert_eq!(with_quorum(&fleet.world), old);
    let silent = old.iter().map(|&node| fleet.world.nodes[node].address);
    let status = fleet.world.nodes[new[0]].engine().quorum_status();
    assert_eq!(status.reason(), Some(&NoQuorum::Seeds(silent.collect())));
    fleet.world.network.mend();
    fleet.run(2);
    fleet.expect_cluster(&group(0, 6), ());
}

#[test]
fn a_first_start_goes_on_without_a_host_that_is_closed_or_no_longer_listed() {
    for is_closed in [true, false] {
        let mut fleet = Fleet::new(1, Config::lan());
        let nodes = fleet.add(3, &Bootstrap::Expect(3));
        if is_closed {
            fleet.world.kill(2);
        } else {
            fleet.world.crash(2);
        }
        keep_listing(
            &mut fleet.world,
            &nodes[..2],
            &nodes,
            if is_closed { 1 } else { 20 },
        );
        assert_eq!(fleet.is_cluster(&nodes[..2]), is_closed);
        for node in 0..2 {
            (fleet.world).tell(node, |engine, now| engine.handle_seeds_replaced(now));
        }
        keep_listing(&mut fleet.world, &nodes[..2], &nodes[..2], 2);
        fleet.expect_cluster(&nodes[..2], is_closed);
    }
}

#[test]
fn seeds_that_are_replaced_together_return_to_their_cluster() {
    for seed in 0..6 {
        let mut fleet = Fleet::new(seed, Config::lan());
        let all = fleet.form(5);
        fleet.list(&all, &[0, 1]);
        fleet.run(13);
        let identity = fleet.identity(4);
        (0..2).for_each(|node| fleet.reimage(node, &[0, 1]));
        (0..2).for_each(|node| fleet.pass(node));
        fleet.run(6);
        fleet.expect_cluster(&all, seed);
        assert_eq!(fleet.identity(0), identity);
    }
}

#[test]
fn sides_reunite_after_autoclean_unless_autoheal_is_off() {
    for autoheal in [true, false] {
        let config = Config {
            autoclean: Some(s(10)),
            autoheal,
            ..Config::lan()
        };
        let mut fleet = Fleet::new(1, config);
        let all = fleet.form(3);
        fleet.world.network.cut_into(&[vec![0, 1], vec![2]]);
        fleet.run(20);
        fleet.world.network.mend();
        fleet.run(8);
        assert_eq!(fleet.is_cluster(&all), autoheal);
        assert_eq!(fleet.is_cluster(&[0, 1]), !autoheal);
    }
}

#[test]
fn a_host_that_returns_cannot_evict_its_successor() {
    for case in 0..8 {
        let [has_rebooted, is_successor_down, is_reaped] = [1, 2, 4].map(|bit| case & bit != 0);
        let config = Config {
            autoclean: Some(s(if is_reaped { 10 } else { 300 })),
            ..Config::lan()
        };
        let mut fleet = Fleet::new(case, config);
        fleet.form(4);
        let world = &mut fleet.world;
        world.network.unplug(3);
        world.run_for(s(40));
        let new = world.add_named(
            world.nodes[3].name.clone(),
            "10.9.9.9:4370".parse().unwrap(),
        );
        world.join(new, 0).unwrap();
        world.run_for(s(10));
        if is_successor_down {
            world.shut_down(new);
        }
        if has_rebooted {
            world.kill(3);
            world.start(3);
        }
        world.network.mend();
        world.run_for(s(30));
        if is_successor_down {
            world.start(new);
        }
        world.run_for(s(30));
        fleet.expect_cluster(&[0, 1, 2, new], case);
        assert_eq!(fleet.hazards(3), [Hazard::Withdrawn], "case {case}");
    }
}

#[test]
fn a_removed_node_has_no_quorum_until_it_leaves() {
    let mut world = seeded::cluster(1, 3);
    let name = world.nodes[2].name.clone();
    world.remove(0, &name).unwrap();
    for _ in 0..2 {
        world.run_for(s(10));
        assert_eq!(with_quorum(&world), [0, 1]);
        world.kill(2);
        world.start(2);
    }
    world.leave(2, Departure::Leave);
    assert_eq!(with_quorum(&world), [0, 1, 2]);
}

#[test]
fn a_node_that_has_left_waits_after_a_restart_with_discovery_and_returns_without_its_keys() {
    let mut fleet = Fleet::new(1, Config::lan());
    let all = fleet.form(3);
    fleet.world.leave(2, Departure::Leave);
    assert_eq!(with_quorum(&fleet.world), all);
    fleet.world.kill(2);
    fleet.world.start(2);
    let configured = DiscoveryStep::Configured;
    (fleet.world).tell(2, |engine, now| engine.handle_discovery(now, configured));
    assert_eq!(with_quorum(&fleet.world), [0, 1]);
    fleet.run(4);
    assert_eq!(with_quorum(&fleet.world), [0, 1]);
    fleet.world.tell(2, |engine, _| engine.set_discovery(true));
    fleet.run(2);
    fleet.expect_cluster(&all, ());
    assert_eq!(fleet.entries(2).last(), Some(&Keys::Replaced));
}
