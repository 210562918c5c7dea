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
    sim::run_overload(&setup, resource, seeded::shift(seed), &mut |_| {})
}

#[test]
fn loss_adds_little_traffic_to_a_slowed_cluster() {
    let kilobytes = limit("KB per node", 97.5, With(90.3), Without(104.7));
    assert_means(12, [kilobytes], |seed| {
        let mut world = slowed(seed, 32);
        world.network.loss = 0.2;
        world.run_for(s(60));
        [kilobytes_per_node(&world)]
    });
}

#[test]
fn a_mass_failure_in_a_slowed_cluster_opens_few_connections() {
    let dials = limit("dials per node", 2.05, With(1.55), Without(3.0));
    assert_means(4, [dials], |seed| {
        let mut world = slowed(seed, 32);
        detect(&mut world, seed, 10, World::crash);
        [per_node(&world, |sent| sent.dials)]
    });
}

#[test]
fn a_long_pause_in_a_slowed_cluster_is_refuted_promptly() {
    let time = limit("seconds", 1.8, With(1.03), Without(3.23));
    assert_means(30, [time], |seed| {
        let mut world = slowed(seed, 16);
        pause_for(&mut world, [0], s(13));
        let time = seconds_until(&mut world, World::is_converged);
        assert_eq!(failures(&world, |_, _| true), 0.0, "seed {seed}");
        [time]
    });
}

#[test]
fn handshakes_do_not_prolong_cpu_starvation() {
    let time = limit("seconds", 105.0, With(79.0), Without(132.0));
    assert_means(30, [time], |seed| {
        [starve(seed, Resource::Cpu).healed[0].as_secs_f64()]
    });
}

#[test]
fn bandwidth_starvation_causes_few_suspicions() {
    let suspicions = limit("suspicions", 200.0, With(40.0), Without(583.0));
    assert_means(3, [suspicions], |seed| {
        [starve(seed, Resource::Bandwidth).suspicions as f64]
    });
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

#[test]
fn a_lossy_link_with_a_short_queue_slows_the_nodes_that_lose_quorum() {
    let failures = limit("false failure events", 62.0, With(43.0), Without(80.0));
    assert_means(6, [failures], |seed| {
        let mut world = cluster(seed, 32);
        world.network.loss = 0.3;
        world.set_bandwidth(Some(2000), 300);
        world.run_for(s(60));
        [world.ledger.false_failed_events as f64]
    });
}

#[test]
fn probes_that_waited_through_a_long_cut_fail_no_healthy_member() {
    for seed in 0..4 {
        let mut world = cluster(seed, 6);
        for round in 0..27 {
            if round == 7 {
                world.network.cut_into(&[vec![0], (1..6).collect()]);
            }
            world.pause(0);
            world.run_for(ms(2200));
            world.resume(0);
            world.run_for(ms(100));
        }
        world.network.mend();
        let before = world.nodes[0].engine().stats().suspicions;
        world.run_for(s(35));
        assert_eq!(
            world.nodes[0].engine().stats().suspicions,
            before,
            "seed {seed}"
        );
    }
}
