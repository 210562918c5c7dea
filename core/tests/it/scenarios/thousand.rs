//! The faults of the 12-host network tests, in a large cluster with invariant checks. It has 1,000
//! nodes if `TESTS_LONG` is 1, and otherwise 128 so that the tests take seconds.

use std::time::Duration;

use convoke_core::output::PartitionKind;
use convoke_core::sim::Health;
use convoke_core::{Config, Event};

use super::partition_kinds::{agrees, none_failed_by_its_own, splits_and_heals, splits_for};
use super::{World, group, s, scaled, settled};

fn size() -> usize {
    scaled(128, 1000)
}

fn large(seed: u64) -> World {
    let mut world = settled(seed, size(), Config::lan());
    world.checks = true;
    world
}

/// Heals the network, and asserts that the cluster converges `within` this time.
fn comes_together(world: &mut World, within: Duration) {
    world.network.mend();
    let took = world.run_until(s(30), World::is_converged);
    assert!(took.is_some_and(|took| took <= within), "{took:?}");
    world.run_for(s(10));
    assert!(world.is_converged(), "{}", world.describe());
    assert_eq!(world.checked.violations, []);
}

#[test]
fn halves() {
    let size = size();
    splits_and_heals(1, &[group(0, size / 2), group(size / 2, size)]);
}

#[test]
fn halves_for_ten_minutes() {
    let size = size();
    splits_for(s(600), 14, &[group(0, size / 2), group(size / 2, size)]);
}

#[test]
fn nine_tenths_and_one() {
    let (size, few) = (size(), size() / 10);
    splits_and_heals(2, &[group(0, size - few), group(size - few, size)]);
}

#[test]
fn two_that_are_each_alone() {
    let size = size();
    let alone = |n| group(n, n + 1);
    splits_and_heals(3, &[group(0, size - 2), alone(size - 2), alone(size - 1)]);
}

#[test]
fn three_thirds() {
    let (size, third) = (size(), size() / 3);
    let sides = [
        group(0, third),
        group(third, 2 * third),
        group(2 * third, size),
    ];
    splits_and_heals(4, &sides);
}

#[test]
fn a_half_and_two_quarters() {
    let size = size();
    let (half, quarter) = (size / 2, size / 4);
    let sides = [
        group(0, half),
        group(half, half + quarter),
        group(half + quarter, size),
    ];
    splits_and_heals(9, &sides);
}

#[test]
fn one_that_is_cut_off() {
    let size = size();
    splits_and_heals(5, &[group(0, size - 1), group(size - 1, size)]);
}

#[test]
fn a_half_that_hears_the_other_and_is_not_heard() {
    let mut world = large(6);
    let (since, half) = (world.now, size() / 2);
    let (deaf, heard) = (group(0, half), group(half, size()));
    let sides = [deaf.clone(), heard.clone()];
    world.network.cut_into_one_way(&sides);
    world.run_for(s(60));
    agrees(&world, &heard, &deaf, PartitionKind::OneWay, since);
    agrees(&world, &deaf, &heard, PartitionKind::Cut, since);
    comes_together(&mut world, s(2));
    none_failed_by_its_own(&world, &sides, since);
}

/// One node is cut off in one direction. Only it reports a partition, of this `kind`.
fn one_is_lost_one_way(seed: u64, sides: &[Vec<usize>; 2], kind: PartitionKind) {
    let mut world = large(seed);
    let (since, one) = (world.now, size() - 1);
    world.network.cut_into_one_way(sides);
    world.run_for(s(60));
    let others = || world.nodes[..one].iter().map(|node| node.engine());
    assert!(others().all(|other| other.has_quorum() && other.partition().is_none()));
    let lost = world.nodes[one].engine();
    let partition = lost.partition().map(|it| (it.kind, it.unreachable.len()));
    assert_eq!(partition, Some((kind, one)));
    assert!(!lost.has_quorum());
    comes_together(&mut world, s(2));
    none_failed_by_its_own(&world, sides, since);
}

#[test]
fn one_node_receives_nothing() {
    let (others, one) = (group(0, size() - 1), group(size() - 1, size()));
    one_is_lost_one_way(15, &[one, others], PartitionKind::Isolated);
}

#[test]
fn one_node_reaches_nobody() {
    let (others, one) = (group(0, size() - 1), group(size() - 1, size()));
    one_is_lost_one_way(16, &[others, one], PartitionKind::OneWay);
}

#[test]
fn single_pairs_that_do_not_meet_make_nobody_suspect() {
    let mut world = large(7);
    let since = world.now;
    for n in (0..size() - 1).step_by(2) {
        world.network.cut_pair(n, n + 1);
    }
    world.run_for(s(60));
    assert_eq!(world.count("suspected", since), 0);
    comes_together(&mut world, s(1));
    assert_eq!(world.count("suspected", since), 0);
    assert_eq!(world.count("failed", since), 0);
}

#[test]
fn halves_that_come_and_go_every_five_seconds() {
    let mut world = large(8);
    let (since, half) = (world.now, size() / 2);
    let sides = [group(0, half), group(half, size())];
    for _ in 0..scaled(4, 12) {
        world.network.cut_into(&sides);
        world.run_for(s(5));
        world.network.mend();
        world.run_for(s(5));
    }
    comes_together(&mut world, s(2));
    // A refutation occasionally misses the grace period. Without that period, there would be
    // hundreds of false failures.
    let mut wrong = world.wrong_failures(since);
    wrong.retain(|wrong| (wrong.by < half) == (wrong.about < half));
    assert!(wrong.len() <= 3, "{wrong:?}");
}

#[test]
fn a_third_that_is_killed_at_once_is_a_crash_and_comes_back() {
    let mut world = large(10);
    let (since, killed) = (world.now, 0..size() / 3);
    killed.clone().for_each(|number| world.kill(number));
    let known = world.run_until(s(30), World::is_converged);
    assert!(known.is_some_and(|took| took <= s(10)), "{known:?}");
    world.run_for(s(20));
    killed.for_each(|number| world.start(number));
    comes_together(&mut world, s(3));
    let told = world.nodes.iter().flat_map(|node| &node.events);
    let mut told = told.filter(|(at, _)| *at >= since);
    let partition = told.find(|(_, event)| matches!(event, Event::PartitionDetected(_)));
    assert_eq!(partition, None);
    assert_eq!(world.wrong_failures(since).len(), 0);
}

/// Applies this packet loss for a minute, and asserts that no member is declared failed.
fn nobody_is_failed_at_a_loss_of(loss: f64, seed: u64) {
    let mut world = large(seed);
    let since = world.now;
    world.network.loss = loss;
    world.run_for(s(60));
    world.network.loss = 0.0;
    comes_together(&mut world, s(13));
    assert_eq!(world.count("failed", since), 0);
}

#[test]
fn a_fifth_of_all_packets_is_lost_and_nobody_is_failed() {
    nobody_is_failed_at_a_loss_of(0.2, 11);
}

#[test]
fn three_tenths_of_all_packets_are_lost_and_nobody_is_failed() {
    nobody_is_failed_at_a_loss_of(0.3, 12);
}

#[test]
fn reaped_members_return_with_any_clock() {
    const HOUR_MS: i64 = 3_600_000;
    let config = Config {
        autoclean: Some(s(10)),
        ..Config::lan()
    };
    let mut world = settled(13, size(), config);
    world.checks = true;
    for offset in [0, -HOUR_MS, HOUR_MS] {
        let gone = 5;
        world.crash(gone);
        let failed = world.run_until(s(30), |w| w.all_hold(gone, Health::Failed));
        assert!(failed.is_some(), "{}", world.describe());
        let forgotten = world.run_until(s(30), |w| w.all_hold(gone, Health::Unknown));
        assert!(forgotten.is_some_and(|took| took <= s(15)), "{forgotten:?}");
        world.run_for(s(45));
        assert!(
            world.all_hold(gone, Health::Unknown),
            "nothing brings it back"
        );
        world.nodes[gone].wall_offset_ms = offset;
        world.start(gone);
        comes_together(&mut world, s(3));
    }
}
