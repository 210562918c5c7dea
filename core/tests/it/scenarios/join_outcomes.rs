//! What the engine says that a join has done.

use std::assert_matches;

use convoke_core::message::Refusal;
use convoke_core::output::{JoinError, Keys};
use convoke_core::{Config, Signal, Target};

use super::identity::Fleet;
use super::voting::with_quorum;
use super::{World, group, ms, s, seeded};

/// The signals of a node about its keys and its joins, from the `first` on.
fn transcript(world: &World, node: usize, first: usize) -> Vec<Signal> {
    let signals = world.nodes[node].signals[first..].iter();
    let signals = signals.map(|(_, signal)| signal.clone());
    let about_joins = signals.filter(|it| matches!(it, Signal::Entered(_) | Signal::JoinEnded(_)));
    about_joins.collect()
}

fn join(world: &mut World, node: usize, target: usize) -> Vec<Signal> {
    let first = world.nodes[node].signals.len();
    world.begin_join(node, target);
    world.run_for(s(15));
    transcript(world, node, first)
}

const MOVED: [Signal; 2] = [
    Signal::Entered(Keys::Replaced),
    Signal::JoinEnded(Ok(Keys::Replaced)),
];

#[test]
fn a_join_into_another_cluster_moves_one_node_and_replaces_its_keys() {
    let mut fleet = Fleet::new(1, Config::lan());
    for cluster in [fleet.form(3), fleet.form(3)] {
        fleet.store_key(cluster[0]);
    }
    assert_eq!(join(&mut fleet.world, 2, 3), MOVED);
    fleet.run(4);
    assert!(fleet.is_cluster(&[0, 1]) && fleet.is_cluster(&group(2, 6)));
}

/// The close of all connections after a removal is reported for each of them, and for each stream.
#[test]
fn a_join_outlasts_any_number_of_reports_that_its_connection_was_severed() {
    let mut fleet = Fleet::new(1, Config::lan());
    for cluster in [fleet.form(3), fleet.form(3)] {
        fleet.store_key(cluster[0]);
    }
    let world = &mut fleet.world;
    let first = world.nodes[2].signals.len();
    let target = Target::Node(world.nodes[3].contact());
    world.tell(2, |engine, now| {
        engine.join(now, target.clone()).expect("it is idle");
        (0..3).for_each(|_| engine.handle_severed(now, &target));
    });
    world.run_for(s(15));
    assert_eq!(transcript(world, 2, first), MOVED);
}

#[test]
fn a_join_that_heals_a_partition_merges_the_keys() {
    let config = Config {
        autoheal: false,
        ..Config::lan()
    };
    let mut fleet = Fleet::new(1, config);
    let all = fleet.form(5);
    fleet.store_key(0);
    fleet.world.network.cut_into(&[group(0, 3), group(3, 5)]);
    fleet.run(6);
    fleet.world.network.mend();
    let merged = [Signal::JoinEnded(Ok(Keys::Merged))];
    assert_eq!(join(&mut fleet.world, 4, 0), merged);
    assert!(fleet.is_cluster(&all));
}

#[test]
fn a_member_adds_a_single_host_unless_that_has_keys() {
    for has_keys in [false, true] {
        let mut fleet = Fleet::new(1, Config::lan());
        fleet.form(3);
        let host = fleet.world.add();
        if has_keys {
            fleet.store_key(host);
        }
        let refused = JoinError::Refused {
            by: fleet.world.nodes[host].name.clone(),
            refusal: Refusal::WrongDirection,
        };
        let result = if has_keys {
            Err(refused)
        } else {
            Ok(Keys::Kept)
        };
        assert_eq!(join(&mut fleet.world, 0, host), [Signal::JoinEnded(result)]);
        assert!(fleet.is_cluster(&group(0, if has_keys { 3 } else { 4 })));
    }
}

#[test]
fn a_join_that_fails_while_discovery_finds_the_cluster_replaces_no_key() {
    let mut fleet = Fleet::new(1, Config::lan());
    let cluster = fleet.form(3);
    let node = super::formation::start_new(&mut fleet.world, 1, &Default::default())[0];
    let nobody = Target::Address("10.9.9.9:4370".parse().unwrap());
    (fleet
        .world
        .tell(node, |engine, now| engine.join(now, nobody)))
    .unwrap();
    super::formation::keep_listing(&mut fleet.world, &[0, node], &[0, node], 4);
    assert!(fleet.is_cluster(&[cluster, vec![node]].concat()));
    let told = transcript(&fleet.world, node, 0);
    assert_matches!(
        told[..],
        [Signal::JoinEnded(Err(_)), Signal::Entered(Keys::Demoted)],
        "{told:?}"
    );
}

#[test]
fn a_join_that_the_news_of_a_removal_interrupts_starts_again() {
    let mut world = seeded::cluster(1, 3);
    world.crash(2);
    world.run_for(s(20));
    let name = world.nodes[2].name.clone();
    world.remove(0, &name).unwrap();
    world.run_for(s(5));
    world.start(2);
    assert_eq!(join(&mut world, 2, 0).last(), MOVED.last());
    assert!(world.is_converged(), "{}", world.describe());
}

/// Each node joins the next, at nearly the same time.
#[test]
fn a_ring_of_joins_leaves_every_node_with_quorum() {
    // With this seed, all three nodes move at once, and each is left alone in another's cluster.
    for seed in seeded::first(super::chaos::seeds() * 8).chain([1107]) {
        let (mut world, mut rng) = seeded::replay(seed, Config::lan());
        let size = rng.usize(2..=5);
        let mut nodes: Vec<_> = (0..size).map(|_| world.add()).collect();
        let gap_max = [1, 3, 10][rng.usize(..3)];
        rng.shuffle(&mut nodes);
        for &node in &nodes {
            let target = Target::Node(world.nodes[(node + 1) % size].contact());
            let _ = world.tell(node, |engine, now| engine.join(now, target));
            world.run_for(ms(rng.u64(..=gap_max)));
        }
        world.run_for(s(15));
        assert_eq!(
            with_quorum(&world),
            group(0, size),
            "seed {seed}\n{}",
            world.describe()
        );
    }
}
