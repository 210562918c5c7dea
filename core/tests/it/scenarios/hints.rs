//! Crash hints: fast when they are true, and harmless when they are false or missing.

use std::time::Duration;

use convoke_core::decision_log::What;
use convoke_core::sim::Health;
use convoke_core::{Config, Engine};

use super::{World, ms, partitions_detected, s, seeded, settled};

/// Kills a member, and returns the time until all others know.
fn kill(world: &mut World, number: usize) -> Duration {
    world.kill(number);
    let took = world.run_until(s(20), |world| world.all_hold(number, Health::Failed));
    took.unwrap_or_else(|| panic!("{}", world.describe()))
}

fn hints(world: &World) -> u64 {
    let up = world.nodes.iter().filter(|node| node.is_up());
    up.map(|node| node.engine().stats().crash_hints).sum()
}

#[test]
fn a_crash_is_known_everywhere_in_milliseconds() {
    for size in [2, 3, 4, 5, 16, 128] {
        for seed in 0..8 {
            let mut world = settled(seed, size, Config::lan());
            let took = kill(&mut world, seed as usize % size);
            assert!(took <= ms(30), "of {size}, seed {seed}: {took:?}");
            assert_eq!(hints(&world), 4.min(size as u64 - 1));
        }
    }
}

#[test]
fn without_icmp_a_crash_takes_a_probe_timeout_and_a_short_time_to_refute() {
    for size in [2, 3, 5, 16, 128] {
        for seed in 0..4 {
            let mut world = settled(seed, size, Config::lan());
            world.network.icmp_blocked = true;
            let took = kill(&mut world, seed as usize % size);
            assert!((ms(300)..ms(400)).contains(&took), "of {size}: {took:?}");
        }
    }
}

#[test]
fn blocked_hints_and_disabled_hints_leave_detection_to_the_probes() {
    let off = Config {
        crash_hints: false,
        ..Config::lan()
    };
    for seed in 0..4 {
        let mut blocked = settled(seed, 16, Config::lan());
        blocked.network.tcp_blocked = true;
        let mut disabled = settled(seed, 16, off.clone());
        let took = kill(&mut blocked, 3);
        assert!((ms(300)..ms(2200)).contains(&took), "{took:?}");
        assert_eq!(kill(&mut disabled, 3), took);
        assert_eq!((hints(&blocked), hints(&disabled)), (0, 0));
    }
}

#[test]
fn a_member_of_unknown_version_is_not_watched() {
    for (version, watchers) in [("", 0), ("0.3.0+keys", 4)] {
        let mut world = settled(1, 16, Config::lan());
        world.tell(3, |engine, now| engine.set_version(now, version.into()));
        world.run_for(s(2));
        kill(&mut world, 3);
        assert_eq!(hints(&world), watchers, "{version}");
    }
}

#[test]
fn false_hints_raise_no_suspicion() {
    let mut world = settled(2, 24, Config::lan());
    let since = world.now;
    for number in 0..24 {
        world.forge_hints(number);
    }
    world.run_for(s(20));
    assert_eq!(hints(&world), 4 * 24);
    assert_eq!(world.count("suspected", since), 0);
    for what in [What::CRASH_HINT, What::Answered] {
        let findings = world.nodes[0].engine().findings();
        assert_eq!(findings.filter(|finding| finding.what == what).count(), 4);
    }
}

#[test]
fn false_hints_fail_nobody_under_packet_loss() {
    for (seed, loss) in [(1, 0.05), (2, 0.1), (3, 0.2), (4, 0.3)] {
        let mut world = settled(seed, 24, Config::lan());
        world.network.loss = loss;
        let since = world.now;
        for round in 0..240 {
            world.forge_hints(round % 24);
            world.run_for(ms(250));
        }
        assert!(hints(&world) > 100);
        assert_eq!(world.count("failed", since), 0, "{loss}");
    }
}

#[test]
fn a_pause_is_tolerated_after_a_false_hint() {
    let mut world = settled(5, 16, Config::lan());
    let since = world.now;
    for number in 0..16 {
        world.forge_hints(number);
        world.run_for(ms(10));
        world.pause(number);
        world.run_for(s(3));
        world.resume(number);
        world.run_for(s(5));
    }
    assert_eq!(world.count("failed", since), 0, "{}", world.describe());
}

/// The paused member is declared failed, because it looks like a dead one behind a firewall that
/// drops ICMP.
#[test]
fn a_member_that_is_paused_during_a_false_hint_is_back_as_soon_as_it_resumes() {
    let mut world = settled(6, 16, Config::lan());
    world.pause(5);
    world.forge_hints(5);
    world.run_for(s(1));
    assert_eq!(world.health(0, 5), Health::Failed);
    world.resume(5);
    assert!(world.run_until(s(1), World::is_converged).is_some());
}

#[test]
fn a_restart_right_after_a_crash_is_one_failure_and_no_partition() {
    for seed in 0..8 {
        let mut world = seeded::cluster(seed, 12);
        let since = world.now;
        world.kill(3);
        world.run_for(ms(1 << seed));
        world.start(3);
        world.run_for(s(5));
        assert!(world.is_converged(), "{}", world.describe());
        assert!(world.count("failed", since) <= 11);
        assert_eq!(partitions_detected(&world, since), 0);
    }
}

#[test]
fn a_hint_about_a_member_that_left_is_ignored() {
    let mut world = settled(7, 16, Config::lan());
    let since = world.now;
    world.shut_down(3);
    let at = world.nodes[3].contact();
    for number in world.running() {
        world.tell(number, |engine: &mut Engine, now| {
            engine.handle_crash_hint(now, &at);
        });
    }
    world.run_for(s(10));
    assert_eq!((hints(&world), world.count("failed", since)), (0, 0));
}
