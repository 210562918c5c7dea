//! Rules that make failure detection faster or cheaper.

use convoke_core::sim::Delay;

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
    let [time] = mean(30, |seed| detect_killed(seed, 16, 1, |_| {}));
    assert_below("seconds", time, 1.35);
}

#[test]
fn five_killed_processes_take_no_longer_than_one() {
    let [time] = mean(20, |seed| detect_killed(seed, 16, 5, |_| {}));
    assert_below("seconds", time, 1.35);
}

#[test]
fn a_cluster_of_two_detects_as_fast_as_a_large_one() {
    let [time] = mean(300, |seed| detect_killed(seed, 2, 1, |_| {}));
    assert_below("seconds", time, 1.02);
}

#[test]
fn wan_settings_detect_quickly_between_nearby_hosts() {
    let prepare = |world: &mut World| {
        world.config = Config::wan();
        world.network.delay = Delay::Uniform(ms(1), ms(1));
    };
    let [time] = mean(60, |seed| detect_killed(seed, 16, 3, prepare));
    assert_below("seconds", time, 2.25);
}

#[test]
fn a_member_that_receives_nothing_is_detected_like_a_crash() {
    let [late] = mean(100, |seed| {
        let mut world = cluster(seed, 16);
        world.run_for(random_ms(seed, 0..1000));
        world.network.host_loss.push((0, 0.0, 1.0));
        let time = seconds_until(&mut world, |world| world.all_hold(0, Health::Failed));
        [f64::from(time > 6.0)]
    });
    assert_below("share of runs above 6 s", late, 0.08);
}

#[test]
fn five_of_eight_crashed_members_are_detected_in_five_seconds() {
    let [time] = mean(40, |seed| {
        [detect(&mut cluster(seed, 8), seed, 5, World::crash)]
    });
    assert_below("seconds", time, 5.25);
}

#[test]
fn a_crash_of_most_members_is_detected_quickly_and_cheaply() {
    let [time, messages] = mean(12, |seed| {
        let mut world = cluster(seed, 48);
        let time = detect(&mut world, seed, 34, World::crash);
        [time, per_node(&world, Sent::messages)]
    });
    assert_below("seconds", time, 9.5);
    assert_below("messages per node", messages, 147.0);
}

#[test]
fn a_mass_failure_of_128_opens_few_connections() {
    let [time, dials] = mean(6, |seed| {
        let mut world = cluster_on(seed, 128, measured_cpu);
        let time = detect(&mut world, seed, 51, World::crash);
        [time, per_node(&world, |sent| sent.dials)]
    });
    assert_below("seconds", time, 6.65);
    assert_below("dials per node", dials, 2.8);
}

#[test]
fn heavy_loss_causes_few_suspicions() {
    let [suspicions] = mean(2, |seed| {
        let mut world = cluster(seed, 32);
        let since = world.now;
        world.network.loss = 0.3;
        world.run_for(s(60));
        [world.count("suspected", since) as f64]
    });
    assert_below("suspicions", suspicions, 300.0);
}

#[test]
fn a_partial_partition_causes_few_suspicions() {
    let [suspicions] = mean(6, |seed| {
        let mut world = cluster(seed, 30);
        for a in 0..10 {
            (10..20).for_each(|b| world.network.cut_pair(a, b));
        }
        world.run_for(s(30));
        let since = world.now;
        world.run_for(s(60));
        [world.count("suspected", since) as f64]
    });
    assert_below("suspicions", suspicions, 272.0);
}
