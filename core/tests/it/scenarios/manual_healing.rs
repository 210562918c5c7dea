//! Manual healing: without `autoheal`, the sides of a partition wait for an operator's join.

use std::time::Duration;

use convoke_core::output::Target;
use convoke_core::sim::Health;
use convoke_core::voting::Bootstrap;
use convoke_core::{ClusterId, Config, Departure, Event};

use super::{World, group, s, seeded, settled};

/// A cluster whose sides declared each other failed, on a network that has just been repaired.
fn parted(seed: u64, sides: &[Vec<usize>]) -> World {
    let config = Config {
        autoheal: false,
        ..Config::lan()
    };
    let size = sides.iter().map(Vec::len).sum();
    let mut world = settled(seed, size, config);
    world.network.cut_into(sides);
    world.run_for(s(60));
    world.network.mend();
    world
}

fn halves(seed: u64, size: usize) -> (World, [Vec<usize>; 2]) {
    let sides = [group(0, size / 2), group(size / 2, size)];
    (parted(seed, &sides), sides)
}

/// Joins a node to the other side, and asserts that this merges the whole cluster.
fn heal(world: &mut World, joiner: usize, target: usize) {
    let since = world.now;
    assert_eq!(world.join(joiner, target), Ok(()));
    let one = world.run_until(s(3), World::is_converged);
    assert!(one.is_some(), "{}", world.describe());
    world.run_for(s(20));
    assert!(world.is_converged(), "diverged again: {}", world.describe());
    for number in world.running() {
        let mut events = world.nodes[number].events.iter();
        let healed = events.any(|(at, event)| {
            *at >= since && matches!(event, Event::PartitionHealed { sides: 2, .. })
        });
        assert!(healed, "n{number}");
    }
}

#[test]
fn sides_wait_for_a_join_and_one_join_merges_them() {
    for (seed, size) in [(1, 4), (2, 8), (3, 32), (4, 128)] {
        let (mut world, sides) = halves(seed, size);
        world.run_for(s(120));
        for side in &sides {
            assert!(world.agree(side), "{size}: {}", world.describe());
        }
        heal(&mut world, 0, size / 2);
    }
}

/// A single node is a side like any other. Its join does not merge the other sides, which each need
/// their own.
#[test]
fn single_nodes_wait_for_a_join_as_well() {
    for seed in 50..54 {
        for sizes in [&[1, 1][..], &[3, 1], &[11, 1], &[5, 4, 1, 1], &[32, 1]] {
            let mut first = 0;
            let sides = sizes.iter().map(|size| {
                first += size;
                group(first - size, first)
            });
            let sides: Vec<_> = sides.collect();
            let mut world = parted(seed, &sides);
            world.run_for(s(120));
            for side in &sides {
                assert!(world.agree(side), "{sizes:?}: {}", world.describe());
            }
            for side in &sides[1..] {
                assert_eq!(world.join(side[0], 0), Ok(()), "{sizes:?}");
                world.run_for(s(3));
            }
            let one = world.run_until(s(3), World::is_converged);
            assert!(one.is_some(), "{sizes:?}: {}", world.describe());
        }
    }
}

#[test]
fn a_join_to_the_other_side_ends_when_the_joiner_lists_all_of_it() {
    let (mut world, _) = halves(5, 8);
    assert_eq!(world.join(0, 4), Ok(()));
    let engine = world.nodes[0].engine();
    for other in 4..8 {
        let id = world.nodes[other].name.id();
        let member = engine.member(id).expect("it is known");
        assert!(member.is_present(), "n{other}");
    }
}

#[test]
fn a_partition_ends_when_one_side_leaves() {
    let (mut world, sides) = halves(6, 8);
    for &number in &sides[1] {
        let since = world.now;
        world
            .tell(number, |engine, now| engine.leave(now, Departure::Leave))
            .expect("it is a member");
        // The side's last node is alone, and would rejoin the other side if it had time.
        let healed = world.run_until(s(3), |world| {
            world.nodes[number].events.iter().any(|(at, event)| {
                *at >= since && matches!(event, Event::PartitionHealed { sides: 1, .. })
            })
        });
        assert!(healed.is_some(), "n{number} reports no heal");
    }
    world.run_for(s(20));
    for &number in &sides[0] {
        let engine = world.nodes[number].engine();
        assert!(engine.partition().is_none(), "{}", world.describe());
        for &other in &sides[1] {
            assert!(
                world.health(number, other) == Health::Left,
                "n{number}, n{other}"
            );
        }
    }
}

/// Starts a new node that waits for its cluster. A cluster of one would not join a side without quorum.
fn start_without_quorum(world: &mut World, node: usize) {
    world.nodes[node].memory.membership.discovery = true;
    world.nodes[node].bootstrap = Bootstrap::Expect(8);
    world.start(node);
}

/// Repeatedly proposes one seed of each side to all nodes, with the delay `apart` between them.
/// Asserts that the sides stay separate, and that the new node joins one of them.
fn discover(world: &mut World, sides: &[Vec<usize>; 2], joiner: usize, apart: Duration) {
    let seeds = [0, 4].map(|seed| Target::Address(world.nodes[seed].address));
    for number in 0..=joiner {
        world.tell(number, |engine, _| engine.set_discovery(true));
    }
    for round in 0..10 {
        for seed in &seeds {
            for number in 0..=joiner {
                world.tell(number, |engine, now| engine.propose(now, seed.clone()));
            }
            world.run_for(apart);
        }
        world.run_for(s(3));
        let own = |one: usize| {
            let mut own = sides[one].clone();
            own.push(joiner);
            own
        };
        let on = |one: usize| world.agree(&own(one)) && world.agree(&sides[1 - one]);
        assert!(on(0) || on(1), "{round}, {apart:?}: {}", world.describe());
    }
}

/// Delays between the proposals of the two seeds: none, during the first join response, during the
/// member list transfer, and long after it.
fn pauses() -> impl Iterator<Item = Duration> {
    [0, 1, 2, 5, 20, 100, 400, 1500]
        .into_iter()
        .map(Duration::from_millis)
}

#[test]
fn discovery_adds_new_nodes_without_merging_the_sides() {
    for (seed, apart) in (20..).zip(pauses()) {
        let (mut world, sides) = halves(seed, 8);
        let joiner = world.add_down();
        start_without_quorum(&mut world, joiner);
        discover(&mut world, &sides, joiner, apart);
        world
            .join(0, 4)
            .or_else(|_| world.join(4, 0))
            .expect("one of them joins");
        let one = world.run_until(s(3), World::is_converged);
        assert!(one.is_some(), "{}", world.describe());
    }
}

#[test]
fn discovery_of_a_node_that_lost_its_data_does_not_merge_the_sides() {
    for (seed, apart) in (40..).zip(pauses()) {
        let (mut world, sides) = halves(seed, 8);
        // Both sides know its name and its address.
        let lost = 7;
        world.kill(lost);
        // Wait until the node is declared failed. A peer that still listed it as live would mistake
        // the new process at that address for the old one.
        world.run_for(s(6));
        let cluster = ClusterId(u128::from(seed));
        world.forget(lost, cluster);
        start_without_quorum(&mut world, lost);
        let sides = [sides[0].clone(), group(4, lost)];
        discover(&mut world, &sides, lost, apart);
    }
}

#[test]
fn a_restarted_node_returns_to_its_own_side() {
    for seed in 6..14 {
        let (mut world, sides) = halves(seed, 8);
        for number in 0..8 {
            world.tell(number, |engine, _| engine.set_discovery(true));
        }
        for number in [0, 5] {
            world.kill(number);
            world.run_for(s(3));
            world.start(number);
            for other in (0..8).filter(|&other| other != number) {
                let found = Target::Address(world.nodes[other].address);
                world.tell(number, |engine, now| engine.propose(now, found));
            }
            let back = world.run_until(s(5), |w| sides.iter().all(|side| w.agree(side)));
            assert!(back.is_some(), "{seed}: {}", world.describe());
        }
        world.run_for(s(60));
        for side in &sides {
            assert!(world.agree(side), "{seed}: {}", world.describe());
        }
        heal(&mut world, 0, 4);
    }
}

/// The leave message goes to the other side too, which must not answer it.
#[test]
fn a_graceful_restart_does_not_merge_the_sides() {
    for seed in 0..120 {
        let mut rng = seeded::rng(seed);
        let size = rng.usize(4..=8);
        let sides = [group(0, size - 2), group(size - 2, size)];
        let mut world = parted(seed, &sides);
        if seed >= 60 {
            // The sides reap each other.
            world.run_for(s(340));
        }
        for _ in 0..4 {
            let number = rng.usize(..size);
            world.shut_down(number);
            world.run_for(Duration::from_millis([0, 100, 3000][rng.usize(..3)]));
            world.start(number);
            world.run_for(s(10));
            let apart = sides.iter().all(|side| world.agree(side));
            assert!(apart, "seed {seed}, n{number}: {}", world.describe());
        }
    }
}

#[test]
fn a_side_that_restarts_as_a_whole_stays_apart() {
    for seed in 14..18 {
        let (mut world, sides) = halves(seed, 8);
        for &number in &sides[0] {
            world.kill(number);
        }
        world.run_for(s(3));
        for &number in &sides[0] {
            world.start(number);
        }
        world.run_for(s(60));
        for side in &sides {
            assert!(world.agree(side), "{seed}: {}", world.describe());
        }
        // They have lost no member since the restart, so they report no healed partition.
        assert_eq!(world.join(0, 4), Ok(()));
        let one = world.run_until(s(3), World::is_converged);
        assert!(one.is_some(), "{}", world.describe());
    }
}

#[test]
fn a_paused_node_returns_without_a_join() {
    for (seed, size) in [(60, 2), (61, 4), (62, 12)] {
        for pause in [s(8), s(60), s(200)] {
            let mut world = parted(seed, &[group(0, size)]);
            world.pause(1);
            world.run_for(pause);
            world.resume(1);
            let one = world.run_until(s(5), World::is_converged);
            assert!(one.is_some(), "{size}, {pause:?}: {}", world.describe());
        }
    }
}

/// A recent joiner has bootstrap peers on the other side, and forwards join rumors to them.
#[test]
fn recent_joiners_do_not_lead_a_new_node_to_the_other_side() {
    let config = Config {
        autoheal: false,
        ..Config::lan()
    };
    for seed in 70..90 {
        let mut world = seeded::empty(seed, config.clone());
        (0..4).for_each(|_| _ = world.add());
        for number in 1..4 {
            assert_eq!(world.join(number, 0), Ok(()));
        }
        let sides = [group(0, 2), group(2, 4)];
        world.network.cut_into(&sides);
        let apart = world.run_until(s(8), |w| sides.iter().all(|side| w.agree(side)));
        assert!(apart.is_some(), "{seed}: {}", world.describe());
        // Let the packets in transit expire.
        world.run_for(s(2));
        world.network.mend();
        let joiner = world.add();
        assert_eq!(world.join(joiner, 0), Ok(()));
        world.run_for(s(20));
        let own = [0, 1, joiner];
        let still = world.agree(&own) && world.agree(&sides[1]);
        assert!(still, "{seed}: {}", world.describe());
    }
}
