//! Rules of overload control.

use convoke_core::sim;
use convoke_core::sim::report::{Params, Resource, Run, Scenario};

use super::super::overload::{delay, setup};
use super::*;

/// A cluster that 400 ms of delay on every link has slowed.
fn slowed(seed: u64, size: usize) -> World {
    let mut world = cluster(seed, size);
    delay(&mut world, 400);
    world.run_for(s(30));
    reset_packet_counters(&mut world);
    world
}

fn starve(seed: u64, resource: Resource) -> Run {
    let setup = setup(Scenario::Steady, 32, Params::default());
    sim::run_overload(&setup, resource, seed, &mut |_| {})
}

#[test]
fn loss_adds_little_traffic_to_a_slowed_cluster() {
    let [kilobytes] = mean(8, |seed| {
        let mut world = slowed(seed, 32);
        world.network.loss = 0.2;
        world.run_for(s(60));
        [kilobytes_per_node(&world)]
    });
    assert_below("KB per node", kilobytes, 78.5);
}

#[test]
fn a_mass_failure_in_a_slowed_cluster_opens_few_connections() {
    let [dials] = mean(4, |seed| {
        let mut world = slowed(seed, 32);
        detect(&mut world, seed, 10, World::crash);
        [per_node(&world, |sent| sent.dials)]
    });
    assert_below("dials per node", dials, 2.05);
}

#[test]
fn a_long_pause_in_a_slowed_cluster_is_refuted_promptly() {
    let [time] = mean(6, |seed| {
        let mut world = slowed(seed, 16);
        pause_for(&mut world, [0], s(13));
        let time = seconds_until(&mut world, World::is_converged);
        assert_eq!(failures(&world, |_, _| true), 0.0, "seed {seed}");
        [time]
    });
    assert_below("seconds", time, 1.8);
}

#[test]
fn handshakes_do_not_prolong_cpu_starvation() {
    let [time] = mean(6, |seed| {
        [starve(seed, Resource::Cpu).healed[0].as_secs_f64()]
    });
    assert_below("seconds", time, 105.0);
}

#[test]
fn bandwidth_starvation_causes_few_suspicions() {
    let [suspicions] = mean(3, |seed| {
        [starve(seed, Resource::Bandwidth).suspicions as f64]
    });
    assert_below("suspicions", suspicions, 200.0);
}

#[test]
fn a_host_that_drops_most_packets_slows_down() {
    let [kilobytes] = mean(4, |seed| {
        let mut world = cluster(seed, 12);
        world.network.host_loss.push((0, 0.85, 0.85));
        world.run_for(s(120));
        [kilobytes_per_node(&world)]
    });
    assert_below("KB per node", kilobytes, 330.0);
}

#[test]
fn one_pause_with_pings_in_flight_slows_nobody() {
    for seed in 0..40 {
        let mut world = cluster_on(seed, 12, |world| {
            delay(world, 20);
            world.network.tcp_blocked = true;
        });
        world.kill(1);
        await_suspicion(&mut world, 1);
        world.run_for(ms(10));
        let running = world.running();
        pause_for(&mut world, running.clone(), s(1));
        world.run_for(ms(500));
        let mut slowdowns = running.iter().map(|&n| world.nodes[n].engine().slowdown());
        assert!(slowdowns.all(|slowdown| slowdown == 1), "seed {seed}");
    }
}
