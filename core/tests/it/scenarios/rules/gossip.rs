//! Rules that make updates spread faster or with less traffic.

use super::*;

#[test]
fn a_mass_failure_of_400_is_batched() {
    let [time, kilobytes, messages] = mean(3, |seed| {
        let mut world = cluster_on(seed, 400, measured_cpu);
        let time = detect(&mut world, seed, 140, World::crash);
        [
            time,
            kilobytes_per_node(&world),
            per_node(&world, Sent::messages),
        ]
    });
    assert_below("seconds", time, 7.3);
    assert_below("KB per node", kilobytes, 37.0);
    assert_below("messages per node", messages, 154.0);
}

#[test]
fn a_burst_of_tag_changes_is_batched() {
    let [kilobytes] = mean(3, |seed| {
        let mut world = cluster_on(seed, 64, measured_cpu);
        let mut rng = fastrand::Rng::with_seed(seed);
        for _ in 0..300 {
            set_tag(&mut world, rng.usize(..64), rng.u32(..));
            world.run_for(ms(2));
        }
        seconds_until(&mut world, have_one_fingerprint);
        world.run_for(s(2));
        [kilobytes_per_node(&world)]
    });
    assert_below("KB per node", kilobytes, 42.0);
}

#[test]
fn busy_hosts_batch_sustained_tag_changes_for_longer() {
    let [kilobytes] = mean(3, |seed| {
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
    assert_below("KB per node", kilobytes, 16.9);
}

#[test]
fn an_update_at_the_onset_of_loss_is_retransmitted_to_those_that_lack_it() {
    let [time] = mean(150, |seed| {
        let mut world = cluster(seed, 48);
        world.network.loss = 0.1;
        set_tag(&mut world, seed as usize % 48, 0);
        [seconds_until(&mut world, have_one_fingerprint)]
    });
    assert_below("seconds", time, 0.22);
}

#[test]
fn updates_under_heavy_loss_rarely_need_a_retransmission() {
    let [time] = mean(8, |seed| {
        let mut world = cluster(seed, 64);
        world.network.loss = 0.25;
        world.run_for(s(30));
        mean(15, |round| {
            world.run_for(s(1));
            set_tag(&mut world, round as usize, 0);
            [seconds_until(&mut world, have_one_fingerprint)]
        })
    });
    assert_below("seconds", time, 0.075);
}

#[test]
fn halves_merge_quickly_and_cheaply() {
    let [time, kilobytes] = mean(6, |seed| {
        let mut world = cluster(seed, 128);
        isolate(&mut world, 0..64);
        world.run_for(s(12));
        reset_packet_counters(&mut world);
        world.network.mend();
        let time = seconds_until(&mut world, World::is_converged);
        world.run_for(ms(500));
        [time, kilobytes_per_node(&world)]
    });
    assert_below("seconds", time, 0.115);
    assert_below("KB per node", kilobytes, 55.0);
}

#[test]
fn a_joiner_receives_concurrent_updates_at_once() {
    let [time] = mean(40, |seed| {
        let mut world = cluster(seed, 32);
        let joiner = world.add();
        world.send_join(joiner, 0);
        world.run_for(random_ms(seed, 1..6));
        for node in [1, 11, 21, 31] {
            set_tag(&mut world, node, 0);
        }
        [seconds_until(&mut world, have_one_fingerprint)]
    });
    assert_below("seconds", time, 0.03);
}

/// All nodes join the first at once. Also returns the seconds until they converge.
fn join_storm(seed: u64, size: usize, machine: Machine) -> (World, f64) {
    let mut world = World::new(seed);
    world.machine = machine;
    world.add_many(size);
    (1..size).for_each(|joiner| world.send_join(joiner, 0));
    let time = seconds_until(&mut world, World::is_converged);
    (world, time)
}

#[test]
fn no_joiner_of_a_storm_waits_for_anti_entropy() {
    let [time] = mean(40, |seed| [join_storm(seed, 64, Machine::default()).1]);
    assert_below("seconds", time, 0.185);
}

#[test]
fn a_join_storm_on_slow_cores_causes_few_suspicions() {
    let machine = Machine {
        packet: Duration::from_micros(300),
        handshake: ms(16),
        ..Machine::CROWDED
    };
    let [suspicions, kilobytes] = mean(8, |seed| {
        let (mut world, _) = join_storm(seed, 100, machine);
        world.run_for(s(15));
        [world.ledger.suspicions as f64, kilobytes_per_node(&world)]
    });
    assert_below("suspicions", suspicions, 5.0);
    assert_below("KB per node", kilobytes, 74.0);
}
