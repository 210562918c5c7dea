//! Rules that make failure detection faster or cheaper.

use convoke_core::sim::{Burden, Delay};

use super::*;

/// Seconds to detect `count` killed processes without crash hints, at a random probe phase.
fn detect_killed(seed: u64, size: usize, count: usize, prepare: fn(&mut World)) -> [f64; 1] {
    let mut world = cluster_on(seed, size, |world| {
        world.network.tcp_blocked = true;
        prepare(world);
    });
    world.run_for(random_ms(seed, 0..3000));
    [detect(&mut world, seed, count, World::kill)]
}

#[test]
fn one_killed_process_is_detected_in_about_a_second() {
    let time = limit("seconds", 1.35, With(1.01), Without(1.62));
    assert_means(30, [time], |seed| detect_killed(seed, 16, 1, |_| {}));
}

#[test]
fn five_killed_processes_take_no_longer_than_one() {
    let time = limit("seconds", 1.35, With(0.88), Without(1.83));
    assert_means(20, [time], |seed| detect_killed(seed, 16, 5, |_| {}));
}

#[test]
fn a_cluster_of_two_detects_as_fast_as_a_large_one() {
    let time = limit("seconds", 1.02, With(0.96), Without(1.11));
    assert_means(300, [time], |seed| detect_killed(seed, 2, 1, |_| {}));
}

#[test]
fn wan_settings_detect_quickly_between_nearby_hosts() {
    let prepare = |world: &mut World| {
        world.config = Config::wan();
        world.network.delay = Delay::Uniform(ms(1), ms(1));
    };
    let time = limit("seconds", 2.25, With(1.92), Without(2.67));
    assert_means(120, [time], |seed| detect_killed(seed, 16, 3, prepare));
}

#[test]
fn a_member_that_receives_nothing_is_detected_like_a_crash() {
    let late = limit("share of runs above 6 s", 0.08, With(0.0), Without(0.18));
    assert_means(100, [late], |seed| {
        let mut world = cluster(seed, 16);
        world.run_for(random_ms(seed, 0..1000));
        world.network.host_loss.push((0, 0.0, 1.0));
        let time = seconds_until(&mut world, |world| world.all_hold(0, Health::Failed));
        [f64::from(time > 6.0)]
    });
}

#[test]
fn five_of_eight_crashed_members_are_detected_in_five_seconds() {
    let time = limit("seconds", 5.33, With(5.02), Without(5.64));
    assert_means(160, [time], |seed| {
        [detect(&mut cluster(seed, 8), seed, 5, World::crash)]
    });
}

#[test]
fn a_crash_of_most_members_is_detected_quickly() {
    let time = limit("seconds", 9.5, With(7.7), Without(14.2));
    let messages = limit("messages per node", 177.0, With(164.0), Without(192.0));
    assert_means(12, [time, messages], |seed| {
        let mut world = cluster(seed, 48);
        let time = detect(&mut world, seed, 34, World::crash);
        [time, per_node(&world, Sent::messages)]
    });
}

#[test]
fn a_mass_failure_of_128_opens_few_connections() {
    let tail = limit(
        "seconds for the last gossip",
        0.35,
        With(0.13),
        Without(0.13),
    );
    let dials = limit("dials per node", 2.8, With(2.37), Without(3.44));
    // This and `tail` catch slower detection from any cause.
    let total = limit("seconds in all", 6.8, With(6.24), Without(6.1));
    assert_means(6, [tail, dials, total], |seed| {
        let mut world = cluster_on(seed, 128, measured_cpu);
        let victims = stop_some(&mut world, seed, 51, World::crash);
        let (time, survivors) = (world.now, world.running());
        seconds_until(&mut world, |world| {
            let is_declared = |&victim: &usize| {
                (survivors.iter()).any(|&node| world.health(node, victim) == Health::Failed)
            };
            victims.iter().all(is_declared)
        });
        let tail = await_failures(&mut world, &victims);
        let total = world.now.since(time).as_secs_f64();
        assert!(total < 10.0, "seed {seed}");
        [tail, per_node(&world, |sent| sent.dials), total]
    });
}

#[test]
fn heavy_loss_causes_few_suspicions() {
    let suspicions = limit("suspicions", 300.0, With(84.0), Without(1174.0));
    assert_means(2, [suspicions], |seed| {
        let mut world = cluster(seed, 32);
        let since = world.now;
        world.network.loss = 0.3;
        world.run_for(s(60));
        [world.count("suspected", since) as f64]
    });
}

#[test]
fn a_partial_partition_causes_few_suspicions() {
    let suspicions = limit("suspicions", 272.0, With(209.0), Without(318.0));
    assert_means(10, [suspicions], |seed| {
        let mut world = cluster(seed, 30);
        for a in 0..10 {
            (10..20).for_each(|b| world.network.cut_pair(a, b));
        }
        world.run_for(s(30));
        let since = world.now;
        world.run_for(s(60));
        [world.count("suspected", since) as f64]
    });
}

/// Late timers slow these nodes down, and a slowed node uses only one relay.
#[test]
fn nodes_that_reach_only_three_members_keep_their_working_relays() {
    let suspicions = limit("suspicions", 230.0, With(114.0), Without(363.0));
    assert_means(5, [suspicions], |seed| {
        let mut world = cluster(seed, 12);
        world.burdens = vec![Burden::None; 12];
        world.burdens[3..].fill(Burden::Slack(ms(300)));
        for a in 3..12 {
            (3..a).for_each(|b| world.network.cut_pair(a, b));
        }
        world.run_for(s(60));
        let since = world.now;
        world.run_for(s(120));
        [world.count("suspected", since) as f64]
    });
}
