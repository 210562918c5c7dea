//! The detector meets its `detect_within` and `tolerate_pause` settings.

use std::time::Duration;

use convoke_core::Config;
use convoke_core::config::Tuning;
use convoke_core::release::{AnnouncedState, Pause, Version};
use convoke_core::sim::Health;

use super::{World, ms, s, scaled, seeded};

/// Cluster sizes, each with its number of seeds.
fn sizes() -> [(usize, u64); 4] {
    [(3, 12), (8, 12), (32, scaled(2, 8)), (128, scaled(1, 3))]
}

/// The LAN preset with several tunings: its own, faster ones, the fastest possible, and slower
/// ones.
fn settings() -> Vec<Config> {
    let knobs: [(Option<u64>, Option<u64>); 6] = [
        (Some(5000), Some(3000)),
        (Some(2500), None),
        (Some(2500), Some(1600)),
        (Some(1480), None),
        (None, Some(6000)),
        (Some(15_000), Some(10_000)),
    ];
    let tuned = |(within, pause): (Option<u64>, Option<u64>)| {
        let tuning = Tuning {
            detect_within: within.map(ms),
            tolerate_pause: pause.map(ms),
        };
        Config::lan().tuned(tuning).expect("it is possible")
    };
    knobs.into_iter().map(tuned).collect()
}

/// An idle cluster, at some moment between two probes. After a boot, the probes take a few rounds
/// to become evenly spaced.
fn at_rest(config: &Config, size: usize, seed: u64) -> World {
    let mut world = seeded::new(seed);
    world.config = config.clone();
    world.grow(size);
    world.run_for(config.probe_interval * 25 + ms(997 * seed));
    world
}

fn each_world(mut look: impl FnMut(&Config, World, usize, &str)) {
    for config in settings() {
        let (within, pause) = (config.detect_within(), config.tolerate_pause());
        for (size, seeds) in sizes() {
            for seed in 0..seeds {
                let subject = (seed as usize * 7 + 1) % size;
                let case = format!("{within:?} {pause:?}, n{subject} of {size}, seed {seed}");
                look(&config, at_rest(&config, size, seed), subject, &case);
            }
        }
    }
}

/// Asserts that `holds` is true in at least 98% of the worlds.
fn assert_usually(mut holds: impl FnMut(&Config, World, usize, &str) -> bool) {
    let (mut worlds, mut exceptions) = (0, Vec::new());
    each_world(|config, world, subject, case| {
        worlds += 1;
        if !holds(config, world, subject, case) {
            exceptions.push(case.to_owned());
        }
    });
    assert!(
        exceptions.len() * 50 <= worlds,
        "{exceptions:#?} of {worlds}"
    );
}

#[test]
fn a_silent_crash_is_known_everywhere_within_the_time_that_was_asked_for_and_never_much_later() {
    assert_usually(|config, mut world, victim, case| {
        world.crash(victim);
        let within = config.detect_within();
        let took = world.run_until(within * 3 / 2, |w| w.all_hold(victim, Health::Failed));
        let took = took.unwrap_or_else(|| panic!("{case}:\n{}", world.describe()));
        took <= within
    });
}

#[test]
fn a_pause_that_is_tolerated_fails_nobody() {
    each_world(|config, mut world, sleeper, case| {
        let since = world.now;
        pause(&mut world, sleeper, config.tolerate_pause());
        assert_eq!(world.count("failed", since), 0, "{case}");
        assert!(world.is_converged(), "{case}:\n{}", world.describe());
    });
}

#[test]
fn a_pause_as_long_as_detection_takes_is_taken_for_a_crash() {
    assert_usually(|config, mut world, sleeper, _| {
        let since = world.now;
        pause(&mut world, sleeper, config.detect_within());
        world.count("failed", since) > 0
    });
}

/// Four members that tolerate and announce a pause of 10 s, and `defaults` members with default timers.
fn mixed(seed: u64, defaults: usize) -> World {
    let tuning = Tuning {
        detect_within: None,
        tolerate_pause: Some(s(10)),
    };
    let mut world = seeded::new(seed);
    world.config = Config::lan().tuned(tuning).expect("it is possible");
    world.grow(4);
    let state = AnnouncedState {
        pause: Pause::of(&world.config),
        ..AnnouncedState::default()
    };
    for node in 0..4 {
        world.tell(node, |engine, now| {
            engine.set_version(now, Version::local(state));
        });
    }
    world.config = Config::lan();
    for _ in 0..defaults {
        let node = world.add();
        world.join(node, 0).expect("the network is whole");
    }
    world.run_for(s(25) + ms(997 * seed));
    world
}

#[test]
fn members_with_default_timers_tolerate_the_pause_that_another_announces() {
    for (seed, defaults) in (0..4).flat_map(|seed| [(seed, 1), (seed, 20)]) {
        let mut world = mixed(seed, defaults);
        let since = world.now;
        pause(&mut world, 2, s(10));
        assert_eq!(world.count("failed", since), 0, "{defaults}, seed {seed}");
    }
}

#[test]
fn an_announced_pause_delays_only_the_silent_crash_of_its_own_member() {
    let crash: fn(&mut World, usize) = World::crash;
    for (stop, node, limit) in [(crash, 2, s(13)), (crash, 9, s(6)), (World::kill, 2, s(1))] {
        let mut world = mixed(1, 20);
        stop(&mut world, node);
        let took = world.run_until(limit, |w| w.all_hold(node, Health::Failed));
        assert!(took.is_some(), "n{node} within {limit:?}");
    }
}

fn pause(world: &mut World, sleeper: usize, time: Duration) {
    world.pause(sleeper);
    world.run_for(time);
    world.resume(sleeper);
    world.run_for(s(10));
}
