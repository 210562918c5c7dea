//! Many nodes share two cores, so that each node's work delays all others.

use std::time::Duration;

use convoke_core::sim::Machine;
use convoke_core::{Config, Stats};

use super::limits::{With, Without, assert_means, limit};
use super::{World, ms, reset_packet_counters, s, seeded, settled, sum};

/// All of `size` nodes on two cores join node 0 at once. Also returns the time to converge.
fn join_storm(seed: u64, size: usize) -> (World, Option<Duration>) {
    joins_apart(seed, size, Duration::ZERO)
}

/// The same with a `gap` after each join. The time counts from the last one.
fn joins_apart(seed: u64, size: usize, gap: Duration) -> (World, Option<Duration>) {
    let mut world = seeded::new(seed);
    world.machine = Machine::CROWDED;
    world.add_many(size);
    for joiner in 1..size {
        world.send_join(joiner, 0);
        if !gap.is_zero() {
            world.run_for(gap);
        }
    }
    let took = world.run_until(s(60), World::is_converged);
    (world, took)
}

fn all(world: &World, of: impl Fn(&Stats) -> u64) -> u64 {
    let nodes = world.nodes.iter();
    nodes.map(|node| of(node.engine().stats())).sum()
}

/// Number of handshakes. Both ends count each one.
fn handshakes(world: &World) -> u64 {
    sum(world, |(sent, _)| sent.handshakes) / 2
}

#[test]
fn a_join_storm_on_two_cores_converges_with_few_handshakes() {
    let at_once = limit("handshakes per node", 3.6, With(2.95), Without(3.09));
    let in_turn = limit("with joins 3 ms apart", 3.6, With(2.97), Without(7.09));
    assert_means(4, [at_once, in_turn], |seed| {
        let (size, within) = [(128, ms(1000)), (256, ms(2000))][usize::from(seed == 0)];
        [ms(0), ms(3)].map(|gap| {
            let (world, took) = joins_apart(seed, size, gap);
            assert!(took.is_some_and(|took| took < within), "{size}: {took:?}");
            handshakes(&world) as f64 / size as f64
        })
    });
}

#[test]
fn the_handshakes_of_a_join_storm_cause_no_suspicion() {
    for seed in 3..6 {
        let (mut world, took) = join_storm(seed, 256);
        assert!(took.is_some(), "{}", world.describe());
        world.run_for(s(30));
        assert!(world.is_converged(), "{}", world.describe());
        let found = (
            all(&world, |stats| stats.suspicions),
            all(&world, |stats| stats.failure_declarations),
        );
        assert_eq!(found, (0, 0), "seed {seed}");
        // By then all nodes have connected to their ring neighbors.
        let each = handshakes(&world) / 256;
        assert!((5..=10).contains(&each), "{each} handshakes a node");
    }
}

#[test]
fn a_join_storm_converges_although_processes_pause() {
    for seed in 0..100 {
        let mut world = seeded::new(seed);
        world.machine = Machine::CROWDED;
        world.add_many(16);
        (1..16).for_each(|joiner| world.begin_join(joiner, 0));
        for part in 0..3 {
            world.run_for(ms(2 + seed % 20));
            let stopped: Vec<usize> = (0..16).filter(|number| number % 3 != part).collect();
            stopped.iter().for_each(|&number| world.pause(number));
            world.run_for(ms(100 + seed * 7));
            stopped.iter().for_each(|&number| world.resume(number));
        }
        let took = world.run_until(s(5), World::is_converged);
        assert!(took.is_some(), "seed {seed}: {}", world.describe());
    }
}

#[test]
fn a_cluster_that_was_paused_as_a_whole_is_idle_again_at_once() {
    let size = 1000;
    let mut world = settled(1, size, Config::lan());
    // At this cost, any excess traffic delays acks enough to cause suspicions.
    world.machine = Machine {
        packet: Duration::from_micros(160),
        ..Machine::CROWDED
    };
    world.run_for(s(10));
    let since = world.now;
    (0..size).for_each(|number| world.pause(number));
    world.run_for(ms(2500));
    (0..size).for_each(|number| world.resume(number));
    world.run_for(s(2));
    reset_packet_counters(&mut world);
    world.run_for(s(10));
    let sent = sum(&world, |(sent, _)| sent.datagrams + sent.reliable);
    // Each member sends one ping and one ack per second.
    assert!(sent < 25_000, "{sent}");
    assert_eq!(world.count("suspected", since), 0);
}
