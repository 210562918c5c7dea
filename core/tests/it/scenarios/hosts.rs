//! A node's requirements for CPU time and socket buffers.

use std::time::Duration;

use convoke_core::Config;
use convoke_core::config::ProbeTargets;
use convoke_core::sim::{Health, Machine};

use super::World;
use super::limits::{With, Without, assert_means, limit};
use super::{false_failures_by_subject, group, ms, reset_packet_counters, s, settled, sum};

/// The simulator charges a fixed cost for each packet and handshake, so this limits their number. It
/// does not show code that has become slower; the benchmarks do.
#[test]
fn an_idle_member_needs_less_than_a_ten_thousandth_of_a_simulated_core() {
    const SPAN: Duration = s(120);
    let max = SPAN.as_secs_f64() * 1000.0 / 10_000.0;
    let cpu = limit("simulated ms of CPU", max, With(5.5), Without(50.0));
    assert_means(3, [cpu], |seed| {
        let mut world = settled(seed, 64, Config::lan());
        world.machine = Machine::MEASURED;
        reset_packet_counters(&mut world);
        world.run_for(SPAN);
        assert!(world.is_converged(), "{}", world.describe());
        assert!(world.nodes.iter().all(|node| !node.sent.cpu.is_zero()));
        let most = world.nodes.iter().map(|node| node.sent.cpu).max();
        [most.unwrap().as_secs_f64() * 1000.0]
    });
}

#[test]
fn an_idle_member_wakes_for_little_but_its_probes() {
    let mut world = settled(1, 64, Config::lan());
    reset_packet_counters(&mut world);
    world.run_for(s(60));
    let wakes = sum(&world, |(sent, _)| sent.wakes);
    assert!(wakes < 64 * 60 * 5 / 4, "{wakes} in a minute");
}

#[test]
fn a_cpu_that_takes_ten_milliseconds_a_packet_is_still_a_member() {
    // 1,000 times slower than the measured CPU.
    let mut world = settled(2, 64, Config::lan());
    world.machine = Machine {
        slow: Some((7, 1000)),
        ..Machine::MEASURED
    };
    let since = world.now;
    world.run_for(s(120));
    assert_eq!(false_failures_by_subject(&world, 7, since), (0, 0));
    assert!(world.is_converged(), "{}", world.describe());
}

#[test]
fn a_cpu_that_takes_a_tenth_of_a_second_a_packet_harms_itself_alone() {
    let mut world = settled(4, 64, Config::lan());
    world.machine = Machine {
        slow: Some((7, 10_000)),
        ..Machine::MEASURED
    };
    let since = world.now;
    world.run_for(s(120));
    let (about_it, about_others) = false_failures_by_subject(&world, 7, since);
    assert!(about_it > 0, "the overloaded node is declared failed");
    assert_eq!(about_others, 0);
}

#[test]
fn anti_entropy_repairs_the_socket_overflow_of_a_frozen_process() {
    let mut world = settled(4, 32, Config::lan());
    world.socket_packets_max = 4;
    world.add_many(24);
    reset_packet_counters(&mut world);
    world.pause(7);
    for joiner in 32..56 {
        world.begin_join(joiner, joiner % 6);
        world.run_for(ms(80));
    }
    assert!(sum(&world, |(_, dropped)| dropped.socket) > 20);
    assert!(world.health(7, 55) == Health::Unknown);
    world.resume(7);
    let took = world.run_until(s(10), World::is_converged);
    assert!(took.is_some_and(|t| t < s(1)), "{took:?}");
}

#[test]
fn few_packets_queue_for_a_frozen_process() {
    let mut world = settled(5, 64, Config::lan());
    world.socket_packets_max = 100;
    reset_packet_counters(&mut world);
    world.pause(7);
    world.run_for(s(120));
    assert_eq!(world.nodes[7].dropped.socket, 0);
    world.resume(7);
    let took = world.run_until(s(10), World::is_converged);
    assert!(took.is_some_and(|t| t < ms(100)), "{took:?}");
}

#[test]
fn a_host_that_pauses_for_three_seconds_and_loses_its_packets_stays_a_member() {
    for probe_targets in [ProbeTargets::Observed, ProbeTargets::All] {
        for seed in 0..10 {
            let config = Config {
                probe_targets,
                ..Config::lan()
            };
            let mut world = settled(seed, 12, config);
            world.run_for(ms(137 * seed));
            let since = world.now;
            world.pause(0);
            world.network.cut_into(&[group(0, 1), group(1, 12)]);
            world.run_for(s(3));
            world.network.mend();
            world.resume(0);
            world.run_for(s(10));
            assert_eq!(world.count("failed", since), 0, "seed {seed}");
        }
    }
}
