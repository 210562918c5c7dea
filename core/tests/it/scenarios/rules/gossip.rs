//! Rules that make updates spread faster or with less traffic.

use convoke_core::sim::{Delay, Machine, SharedHost};

use super::*;

#[test]
fn a_mass_failure_of_400_is_batched() {
    let time = limit("seconds", 7.3, With(6.73), Without(6.73));
    let kilobytes = limit("KB per node", 48.3, With(44.3), Without(52.3));
    assert_means(3, [time, kilobytes], |seed| {
        let mut world = cluster_on(seed, 400, measured_cpu);
        let time = detect(&mut world, seed, 140, World::crash);
        [time, kilobytes_per_node(&world)]
    });
}

#[test]
fn a_burst_of_tag_changes_is_batched() {
    let kilobytes = limit("KB per node", 40.5, With(37.2), Without(43.8));
    assert_means(3, [kilobytes], |seed| {
        let mut world = cluster_on(seed, 64, measured_cpu);
        let mut rng = seeded::rng(seed);
        for _ in 0..300 {
            set_tag(&mut world, rng.usize(..64), rng.u32(..));
            world.run_for(ms(2));
        }
        seconds_until(&mut world, have_one_fingerprint);
        world.run_for(s(2));
        [kilobytes_per_node(&world)]
    });
}

#[test]
fn busy_hosts_batch_sustained_tag_changes_for_longer() {
    let kilobytes = limit("KB per node", 17.2, With(15.2), Without(19.4));
    assert_means(3, [kilobytes], |seed| {
        let mut world = cluster(seed, 32);
        for step in 1..=240 {
            pause_for(&mut world, 0..32, ms(90));
            if step % 4 == 0 {
                set_tag(&mut world, 0, u32::MAX - step);
            }
            world.run_for(ms(10));
        }
        [kilobytes_per_node(&world)]
    });
}

#[test]
fn an_update_at_the_onset_of_loss_is_retransmitted_to_those_that_lack_it() {
    let time = limit("seconds", 0.22, With(0.14), Without(0.29));
    assert_means(150, [time], |seed| {
        let mut world = cluster(seed, 48);
        world.network.loss = 0.1;
        set_tag(&mut world, seed as usize % 48, 0);
        [seconds_until(&mut world, have_one_fingerprint)]
    });
}

#[test]
fn updates_under_heavy_loss_rarely_need_a_retransmission() {
    let time = limit("seconds", 0.075, With(0.033), Without(0.135));
    assert_means(8, [time], |seed| {
        let mut world = cluster(seed, 64);
        world.network.loss = 0.25;
        world.run_for(s(30));
        let times = (0..15).map(|node| {
            world.run_for(s(1));
            set_tag(&mut world, node, 0);
            seconds_until(&mut world, have_one_fingerprint)
        });
        [times.sum::<f64>() / 15.0]
    });
}

#[test]
fn halves_merge_quickly_and_cheaply() {
    let time = limit("seconds", 0.2, With(0.1), Without(0.38));
    let kilobytes = limit("KB per node", 55.0, With(35.7), Without(74.4));
    assert_means(6, [time, kilobytes], |seed| {
        let mut world = cluster(seed, 128);
        isolate(&mut world, 0..64);
        world.run_for(s(12));
        reset_packet_counters(&mut world);
        world.network.mend();
        let time = seconds_until(&mut world, World::is_converged);
        world.run_for(ms(500));
        [time, kilobytes_per_node(&world)]
    });
}

#[test]
fn a_rack_returns_to_a_busy_fleet_with_few_handshakes() {
    let handshakes = limit("handshakes per node", 12.0, With(5.6), Without(34.6));
    assert_means(2, [handshakes], |seed| {
        // A rack that keeps quorum does not take back its verdicts.
        let mut world = cluster_on(seed, 200, |world| {
            world.config.quorum = convoke_core::config::QuorumRule::None;
        });
        isolate(&mut world, 194..200);
        world.run_for(s(25));
        (world.machine, world.host) = (Machine::CROWDED, Some(SharedHost::AGENTS));
        world.machine.packet *= 2;
        world.machine.handshake *= 2;
        reset_packet_counters(&mut world);
        world.network.mend();
        world.run_for(s(8));
        [world
            .nodes
            .iter()
            .map(|node| node.sent.handshakes)
            .sum::<u64>() as f64
            / 200.0]
    });
}

/// Seconds until all agree, after these nodes changed a tag while a join was `under_way` for some time.
fn update_during_join(mut world: World, under_way: Duration, nodes: &[usize]) -> f64 {
    let joiner = world.add();
    world.send_join(joiner, 0);
    world.run_for(under_way);
    nodes.iter().for_each(|&node| set_tag(&mut world, node, 0));
    seconds_until(&mut world, have_one_fingerprint)
}

#[test]
fn a_joiner_receives_concurrent_updates_at_once() {
    let near = limit("seconds", 0.03, With(0.019), Without(0.021));
    let far = limit(
        "seconds with 10 ms delay",
        0.12,
        With(0.079),
        Without(0.171),
    );
    assert_means(40, [near, far], |seed| {
        let delay = |world: &mut World| world.network.delay = Delay::Uniform(ms(10), ms(12));
        [
            update_during_join(cluster(seed, 32), random_ms(seed, 1..6), &[1, 11, 21, 31]),
            update_during_join(cluster_on(seed, 32, delay), random_ms(seed, 20..60), &[1]),
        ]
    });
}

/// All nodes join the first at once. Also returns the seconds until they converge.
fn join_storm(seed: u64, size: usize, machine: Machine) -> (World, f64) {
    let mut world = seeded::new(seed);
    world.machine = machine;
    world.add_many(size);
    (1..size).for_each(|joiner| world.send_join(joiner, 0));
    let time = seconds_until(&mut world, World::is_converged);
    (world, time)
}

#[test]
fn no_joiner_of_a_storm_waits_for_anti_entropy() {
    let time = limit("seconds", 0.182, With(0.162), Without(0.203));
    assert_means(40, [time], |seed| {
        [join_storm(seed, 64, Machine::default()).1]
    });
}

#[test]
fn a_join_storm_on_slow_cores_causes_few_suspicions() {
    let machine = Machine {
        packet: Duration::from_micros(300),
        handshake: ms(16),
        ..Machine::CROWDED
    };
    let suspicions = limit("suspicions", 5.0, With(0.8), Without(23.0));
    let kilobytes = limit("KB per node", 86.0, With(79.4), Without(88.0));
    assert_means(8, [suspicions, kilobytes], |seed| {
        let (mut world, _) = join_storm(seed, 100, machine);
        world.run_for(s(15));
        [world.ledger.suspicions as f64, kilobytes_per_node(&world)]
    });
}
