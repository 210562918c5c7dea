//! A cluster forms once, and a node that does not know its cluster says so.

use std::assert_matches;
use std::iter::repeat;

use convoke_core::config::QuorumRule;
use convoke_core::sim::chaos::quorum::{Haste, formation};
use convoke_core::voting::{Bootstrap, NoQuorum};
use convoke_core::{ClusterId, Config, DiscoveryStep, Hazard, SeedFault, Target, Uncertainty};

use super::voting::{discover, start_discovering, with_quorum};
use super::{World, group, ms, s, seeded, settled};

fn uncertainty(world: &World, node: usize) -> Option<Uncertainty> {
    world.nodes[node].engine().uncertainty()
}

fn hazards(world: &World, node: usize) -> &[Hazard] {
    world.nodes[node].engine().hazards()
}

fn cluster_of(world: &World, node: usize) -> ClusterId {
    world.nodes[node].engine().membership().cluster
}

fn with_rule(quorum: QuorumRule) -> Config {
    Config {
        quorum,
        ..Config::lan()
    }
}

pub(super) fn start_new(world: &mut World, count: usize, bootstrap: &Bootstrap) -> Vec<usize> {
    let nodes: Vec<_> = (0..count).map(|_| world.add_down()).collect();
    for &node in &nodes {
        start_discovering(world, node, bootstrap.clone());
    }
    nodes
}

/// Adds a host on which no node runs.
fn add_closed(world: &mut World) {
    let host = world.add();
    world.kill(host);
}

/// One discovery pass on each node.
fn list(world: &mut World, nodes: &[usize], seeds: &[usize]) {
    for &node in nodes {
        seeds.iter().for_each(|&seed| discover(world, node, seed));
        end_pass(world, node);
    }
}

pub(super) fn end_pass(world: &mut World, node: usize) {
    let step = DiscoveryStep::Answered(0);
    world.tell(node, |engine, now| engine.handle_discovery(now, step));
}

/// Runs `passes` discovery passes at the default interval.
pub(super) fn keep_listing(world: &mut World, nodes: &[usize], seeds: &[usize], passes: u32) {
    for _ in 0..passes {
        list(world, nodes, seeds);
        world.run_for(s(5));
    }
}

/// Forms a cluster by discovery or by manual joins. With discovery, the cluster's id is derived
/// from its name.
fn form(world: &mut World, size: usize, by_discovery: bool) -> Vec<usize> {
    if by_discovery {
        let nodes = start_new(world, size, &Bootstrap::Expect(size as u32));
        keep_listing(world, &nodes, &nodes, 1);
        return nodes;
    }
    let nodes: Vec<_> = (0..size).map(|_| world.add()).collect();
    for &node in &nodes[1..] {
        world.join(node, nodes[0]).expect("the request is valid");
    }
    world.run_for(s(2));
    nodes
}

#[test]
fn the_formation_campaign_passes() {
    // Rare seeds, which cover: members met during the first vote, new nodes that move between two cluster
    // ids, chained seeds, and a restarted node whose quorum is confirmed before it has the member list.
    let rare = [39, 57, 149, 170, 536, 823, 1288, 1292];
    for seed in seeded::first(super::chaos::seeds()).chain(rare) {
        let report = formation(seed, None);
        let log = report.log;
        assert_eq!(report.violation, None, "tests/chaos --replay {seed}\n{log}");
    }
}

#[test]
fn each_checker_rejects_a_node_that_does_not_wait() {
    for (haste, words) in [
        (Haste::Forms, "second history"),
        (Haste::Answers, "has not reached"),
    ] {
        let mut violations =
            seeded::first(100).filter_map(|seed| formation(seed, Some(haste)).violation);
        assert!(violations.any(|it| it.contains(words)), "{haste:?}");
    }
}

/// The first node finds an empty source, and runs alone. The other empty ones meet a survivor first.
#[test]
fn a_cluster_recovers_from_an_outage_that_erased_most_disks() {
    for size in [2, 3, 5, 13] {
        let mut world = seeded::new(1);
        let nodes = start_new(&mut world, size, &Bootstrap::Alone);
        keep_listing(&mut world, &nodes, &[0], 3);
        assert_eq!(with_quorum(&world), nodes);
        nodes.iter().for_each(|&node| world.kill(node));
        for node in (0..size).step_by(2) {
            world.forget(node, ClusterId::from_name("convoke"));
        }
        start_discovering(&mut world, 0, Bootstrap::Alone);
        keep_listing(&mut world, &[0], &[], 1);
        assert_eq!(with_quorum(&world), [0]);
        (1..size).step_by(2).for_each(|node| world.start(node));
        for node in (2..size).step_by(2) {
            start_discovering(&mut world, node, Bootstrap::JoinOnly);
        }
        keep_listing(&mut world, &nodes[1..], &[1], 1);
        keep_listing(&mut world, &nodes, &nodes, 3);
        assert!(world.is_converged(), "{}", world.describe());
        assert_eq!(with_quorum(&world), nodes);
    }
}

#[test]
fn a_change_of_the_awaited_seeds_is_reported() {
    let mut world = seeded::new(1);
    let nodes = start_new(&mut world, 2, &Bootstrap::Expect(2));
    let silent = [world.add_down(), world.add_down()];
    for &node in &nodes {
        world.tell(node, |engine, now| engine.set_discovery_wait(now, s(60)));
    }
    discover(&mut world, 1, 0);
    world.run_for(s(5));
    let status = |world: &World| world.nodes[0].engine().quorum_status();
    assert_eq!(status(&world).reason(), Some(&NoQuorum::Seeds(Vec::new())));
    world.nodes[0].changed.clear();
    list(&mut world, &[0], &silent);
    world.run_for(s(3));
    let awaited = NoQuorum::Seeds(silent.map(|node| world.nodes[node].address).into());
    assert_eq!(status(&world).reason(), Some(&awaited));
    assert!(world.nodes[0].changed.contains(&world.nodes[0].id()));
}

#[test]
fn a_first_start_waits_only_for_a_seed_that_is_missing() {
    for missing in [0, 1] {
        let mut world = seeded::new(1);
        let nodes = start_new(&mut world, 3 - missing, &Bootstrap::Expect(3));
        (0..missing).for_each(|_| add_closed(&mut world));
        list(&mut world, &nodes, &group(0, 3));
        // Each is one of its own seeds, and listens for a second.
        world.run_for(ms(990));
        assert!(with_quorum(&world).is_empty());
        world.run_for(ms(200));
        assert_eq!(with_quorum(&world).is_empty(), missing == 1);
        let status = world.nodes[0].engine().quorum_status();
        let awaited = NoQuorum::Seeds(vec![world.nodes[2].address]);
        assert_eq!(status.reason() == Some(&awaited), missing == 1);
        world.run_for(world.config.suspicion_min + s(1));
        assert_eq!(with_quorum(&world), nodes);
    }
}

#[test]
fn missing_seeds_that_may_be_a_cluster_are_awaited_for_longer() {
    for bootstrap in [Bootstrap::Expect(1), Bootstrap::Expect(3)] {
        let mut world = seeded::new(1);
        let nodes = start_new(&mut world, 5, &bootstrap);
        (0..2).for_each(|_| match bootstrap {
            Bootstrap::Expect(1) => _ = world.add_down(),
            _ => add_closed(&mut world),
        });
        list(&mut world, &nodes, &group(0, 7));
        world.run_for(world.config.suspicion_max - s(1));
        assert!(with_quorum(&world).is_empty());
        world.run_for(s(5));
        assert_eq!(with_quorum(&world), nodes);
    }
}

#[test]
fn a_node_that_joins_a_member_without_quorum_forms_no_cluster_if_it_loses_that_member() {
    for (millis, restarts) in (0..12).flat_map(|millis| [(millis, false), (millis, true)]) {
        let mut world = settled(1, 3, Config::lan());
        (1..3).for_each(|node| world.crash(node));
        world.run_for(s(20));
        let new = [world.add(), world.add()];
        new.iter().for_each(|&node| world.begin_join(node, 0));
        world.run_for(ms(millis));
        world.crash(0);
        if restarts {
            new.iter().for_each(|&node| world.kill(node));
            new.iter().for_each(|&node| world.start(node));
        }
        world.run_for(s(60));
        let has_joined = |&node: &usize| world.nodes[node].engine().membership().admitted;
        assert!(!with_quorum(&world).iter().any(has_joined), "{millis} ms");
    }
}

#[test]
fn only_the_founder_forms_a_cluster_by_joining_a_node_that_waits() {
    for (bootstrap, forms) in [(Bootstrap::Alone, false), (Bootstrap::Founder, true)] {
        let mut world = seeded::new(1);
        let [joiner, waiting] = [bootstrap, Bootstrap::JoinOnly].map(|bootstrap| {
            let node = world.add_down();
            world.nodes[node].bootstrap = bootstrap;
            world.start(node);
            node
        });
        world.run_for(s(1));
        world.join(joiner, waiting).unwrap();
        world.run_for(s(60));
        assert_eq!(with_quorum(&world).contains(&waiting), forms);
    }
}

#[test]
fn a_lone_node_is_new_again_once_its_configuration_names_a_cluster() {
    for (bootstrap, discovery, resumes) in [
        (Bootstrap::Alone, false, true),
        (Bootstrap::JoinOnly, false, true),
        (Bootstrap::JoinOnly, true, false),
        (Bootstrap::Expect(3), false, false),
    ] {
        let mut world = seeded::new(1);
        let node = world.add();
        world.run_for(s(1));
        world.kill(node);
        world.nodes[node].memory.membership.discovery = discovery;
        world.nodes[node].bootstrap = bootstrap.clone();
        world.start(node);
        world.run_for(s(5));
        assert_eq!(with_quorum(&world) == [node], resumes, "{bootstrap:?}");
    }
}

#[test]
fn a_broken_link_does_not_keep_the_only_founder_from_forming() {
    let mut world = seeded::new(2);
    start_new(&mut world, 1, &Bootstrap::Expect(3));
    start_new(&mut world, 2, &Bootstrap::JoinOnly);
    world.network.cut_pair(0, 2);
    keep_listing(&mut world, &[0, 1, 2], &[0, 1, 2], 16);
    assert_eq!(with_quorum(&world), [0, 1, 2]);
}

#[test]
fn a_node_with_seeds_in_two_clusters_stays_in_one_and_says_so() {
    let shapes = [(3, 3), (2, 5), (5, 2), (1, 3)];
    for (seed, (near, far)) in (0..).zip(shapes) {
        for ways in [[false, false], [true, true], [false, true], [true, false]] {
            let mut world = seeded::new(seed);
            let clusters = [(near, ways[0]), (far, ways[1])];
            let [a, b] = clusters.map(|(size, way)| form(&mut world, size, way));
            world.run_for(s(60));
            let node = start_new(&mut world, 1, &Bootstrap::Expect(3))[0];
            // A singleton and this node are a young cluster at first.
            keep_listing(&mut world, &[node], &a[..1], 13);
            for _ in 0..2 {
                keep_listing(&mut world, &[node], &[b[0], a[0]], 3);
                let size = |node: usize| world.nodes[node].engine().size();
                assert_eq!([node, a[0], b[0]].map(size), [near + 1, near + 1, far]);
                assert_eq!(cluster_of(&world, node), cluster_of(&world, a[0]));
                let foreign = Hazard::ForeignSeed(world.nodes[b[0]].name.clone());
                assert_eq!(hazards(&world, node), [foreign], "{near} {far} {ways:?}");
                world.kill(node);
                world.start(node);
            }
        }
    }
}

#[test]
fn new_nodes_that_have_met_do_not_merge_the_two_clusters_that_they_enter() {
    for seed in 0..8 {
        let mut world = seeded::new(seed);
        let [a, b] = [3, 3].map(|size| form(&mut world, size, true));
        world.run_for(s(60));
        let new = start_new(&mut world, 2, &Bootstrap::JoinOnly);
        keep_listing(&mut world, &new, &new, 1);
        list(&mut world, &new[..1], &[a[0], b[0]]);
        list(&mut world, &new[1..], &[b[0], a[0]]);
        keep_listing(&mut world, &new, &[a[0], b[0]], 3);
        let sizes = [a[0], b[0]].map(|node| world.nodes[node].engine().size());
        assert_eq!(sizes[0] + sizes[1], 8, "seed {seed}");
        assert_eq!(with_quorum(&world), group(0, 8), "seed {seed}");
    }
}

/// Runs discovery passes in which each of these seeds has a fault.
fn keep_failing(world: &mut World, nodes: &[usize], seeds: &[usize], fault: SeedFault) {
    for _ in 0..20 {
        for (&node, &seed) in nodes.iter().flat_map(|node| repeat(node).zip(seeds)) {
            let seed = Target::Address(world.nodes[seed].address);
            world.tell(node, |engine, now| {
                engine.propose(now, seed.clone());
                engine.handle_seed_fault(now, &seed, fault);
            });
        }
        keep_listing(world, nodes, nodes, 1);
    }
}

#[test]
fn a_seed_with_the_local_name_keeps_a_cluster_from_forming_while_it_runs() {
    let mut world = seeded::new(4);
    let nodes = start_new(&mut world, 1, &Bootstrap::Alone);
    let other = world.add_down();
    keep_failing(&mut world, &nodes, &[other], SeedFault::SameName);
    assert_eq!(uncertainty(&world, nodes[0]), Some(Uncertainty::NotReached));
    let hazard = Hazard::NameInUse(world.nodes[other].address);
    assert_eq!(hazards(&world, nodes[0]), [hazard]);
    keep_listing(&mut world, &nodes, &nodes, 2);
    assert_eq!(with_quorum(&world), nodes);
}

#[test]
fn seeds_with_other_credentials_are_awaited_if_they_may_be_a_cluster() {
    for (strangers, forms) in [(1, true), (2, false), (3, false)] {
        let mut world = seeded::new(7);
        let nodes = start_new(&mut world, 2, &Bootstrap::Expect(3));
        let seeds: Vec<_> = (0..strangers).map(|_| world.add_down()).collect();
        keep_failing(&mut world, &nodes, &seeds, SeedFault::Mismatch);
        assert_eq!(with_quorum(&world) == nodes, forms, "{strangers}");
    }
}

#[test]
fn a_node_that_is_evicted_before_it_has_a_cluster_does_not_become_one() {
    for bootstrap in [Bootstrap::Alone, Bootstrap::Expect(3)] {
        let mut world = seeded::new(8);
        let nodes = start_new(&mut world, 2, &bootstrap);
        let silent = world.add_down();
        keep_listing(&mut world, &nodes, &[0, 1, silent], 1);
        let name = world.nodes[1].name.clone();
        let removed = world.remove(0, &name);
        removed.expect("the node is a member");
        world.run_for(s(60));
        assert_eq!(hazards(&world, 1), [Hazard::Withdrawn]);
        assert_eq!(uncertainty(&world, 1), Some(Uncertainty::NotReached));
    }
}

#[test]
fn a_lone_node_without_quorum_is_certain_only_if_it_knows_that_the_others_ended() {
    type Stop = fn(&mut World, usize);
    let ways: [(Stop, _); 3] = [
        (World::shut_down, None),
        (World::kill, None),
        (World::crash, Some(Uncertainty::Isolated)),
    ];
    for rule in [QuorumRule::Majority, QuorumRule::None] {
        for (stop, expected) in ways {
            let mut world = settled(5, 2, with_rule(rule));
            stop(&mut world, 1);
            world.run_for(s(30));
            let expected = expected.filter(|_| rule == QuorumRule::Majority);
            assert_eq!(uncertainty(&world, 0), expected, "{rule:?}");
            world.start(1);
            world.run_for(s(10));
            assert_eq!([0, 1].map(|node| uncertainty(&world, node)), [None; 2]);
        }
    }
}

#[test]
fn a_lone_node_trusts_one_closed_port_but_not_two() {
    type Stop = fn(&mut World, usize);
    let ways: [(Stop, _); 2] = [
        (World::shut_down, None),
        (World::kill, Some(Uncertainty::Isolated)),
    ];
    for (stop, expected) in ways {
        let mut world = settled(5, 3, Config::lan());
        stop(&mut world, 1);
        world.run_for(s(30));
        world.kill(2);
        world.run_for(s(30));
        assert_eq!(uncertainty(&world, 0), expected);
    }
}

#[test]
fn a_minority_with_others_is_certain_and_an_isolated_node_is_not() {
    for rejects in [false, true] {
        let mut world = settled(6, 7, Config::lan());
        world.network.cuts_reject = rejects;
        world.network.cut_into(&[vec![0], vec![1, 2], group(3, 7)]);
        world.run_for(s(40));
        let found = [0, 1, 3].map(|node| uncertainty(&world, node));
        assert_eq!(found, [Some(Uncertainty::Isolated), None, None]);
    }
}

#[test]
fn force_leave_lets_a_restarted_node_answer_without_the_members_that_it_remembers() {
    let mut world = settled(7, 2, Config::lan());
    (0..2).for_each(|node| world.crash(node));
    world.start(0);
    world.run_for(s(60));
    assert_eq!(uncertainty(&world, 0), Some(Uncertainty::NotReached));
    let name = world.nodes[1].name.clone();
    world.remove(0, &name).unwrap();
    world.run_for(s(1));
    assert_eq!(uncertainty(&world, 0), None);
}

#[test]
fn voters_that_lose_their_disks_after_a_leave_recover_as_if_the_leaver_were_voted_out() {
    for (size, lost) in [(4, 1), (5, 2), (7, 3), (11, 5), (12, 4)] {
        let mut world = settled(8, size, Config::lan());
        world.shut_down(size - 1);
        world.run_for(s(10));
        for node in 1..=lost {
            world.kill(node);
            world.forget(node, ClusterId(node as u128 + 100));
            world.nodes[node].bootstrap = Bootstrap::JoinOnly;
        }
        for node in 1..=lost {
            world.start(node);
            world.begin_join(node, 0);
        }
        world.run_for(s(40));
        assert_eq!(with_quorum(&world), group(0, size - 1), "{lost} of {size}");
    }
}

/// The stopped voter keeps its seat, and one that has lost its votes counts only if all voters answer.
#[test]
fn one_of_three_that_loses_its_disk_during_a_reboot_has_quorum_after_the_reboot() {
    let mut world = settled(8, 3, Config::lan());
    world.shut_down(2);
    world.run_for(s(10));
    world.kill(1);
    world.forget(1, ClusterId(101));
    world.nodes[1].bootstrap = Bootstrap::JoinOnly;
    world.start(1);
    world.begin_join(1, 0);
    world.run_for(s(40));
    assert_eq!(with_quorum(&world), [0; 0]);
    world.start(2);
    world.run_for(s(10));
    assert_eq!(with_quorum(&world), group(0, 3));
}

#[test]
fn different_rules_are_reported_until_all_members_agree() {
    let mut world = settled(9, 3, Config::lan());
    world.config.quorum = QuorumRule::Static(1);
    for node in 0..3 {
        world.shut_down(node);
        world.start(node);
        world.run_for(s(5));
        let differs = |hazard: &Hazard| matches!(hazard, Hazard::RulesDiffer(_));
        let reports = (0..3).filter(|&node| hazards(&world, node).iter().any(differs));
        assert_eq!(reports.count(), if node < 2 { 3 } else { 0 });
    }
    let reported = hazards(&world, 0);
    assert_matches!(reported, [Hazard::StaticQuorum { least: 1, .. }]);
}
