//! Port checks: a running host reports the port of a killed process as closed.

use convoke_core::sim::Health;
use convoke_core::{Config, Event};

use super::{World, ms, s, seeded, settled};

/// Kills these nodes with crash hints blocked, and returns the time until all others know.
fn kill(world: &mut World, killed: &[usize]) -> std::time::Duration {
    world.network.tcp_blocked = true;
    killed.iter().for_each(|&number| world.kill(number));
    let known = |w: &World| {
        killed
            .iter()
            .all(|&number| w.all_hold(number, Health::Failed))
    };
    let took = world.run_until(s(20), known);
    took.unwrap_or_else(|| panic!("{}", world.describe()))
}

/// Counts events after `since`: failures with a closed port, other failures, and partitions.
fn verdicts(world: &World, since: convoke_core::Instant) -> (usize, usize, usize) {
    let told = world.nodes.iter().flat_map(|node| &node.events);
    let mut counts = (0, 0, 0);
    for (_, event) in told.filter(|(at, _)| *at >= since) {
        match event {
            Event::MemberFailed { refused: true, .. } => counts.0 += 1,
            Event::MemberFailed { refused: false, .. } => counts.1 += 1,
            Event::PartitionDetected(_) => counts.2 += 1,
            _ => {}
        }
    }
    counts
}

#[test]
fn a_killed_process_is_failed_everywhere_within_two_seconds() {
    for (size, seeds) in [(2, 4), (3, 4), (4, 4), (5, 4), (12, 8), (128, 15)] {
        let mut all = Vec::new();
        for seed in 0..seeds {
            let mut world = settled(seed, size, Config::lan());
            world.run_for(ms(97) * seed as u32);
            let since = world.now;
            all.push(kill(&mut world, &[seed as usize % size]));
            world.run_for(s(5));
            let (refused, silent, _) = verdicts(&world, since);
            assert_eq!((refused, silent), (size - 1, 0), "of {size}, seed {seed}");
            assert!(world.is_converged(), "{}", world.describe());
        }
        all.sort();
        assert!(all[all.len() / 2] < ms(1700), "of {size}: {all:?}");
        assert!(all[all.len() - 1] < ms(2200), "of {size}: {all:?}");
    }
}

#[test]
fn a_third_that_is_killed_at_once_is_no_partition() {
    for (size, seeds, usual) in [(12, 15, ms(1200)), (48, 7, ms(2600))] {
        let mut all = Vec::new();
        for seed in 0..seeds {
            let mut world = settled(seed, size, Config::lan());
            world.run_for(ms(97) * seed as u32);
            let since = world.now;
            let third: Vec<usize> = (0..size / 3).collect();
            all.push(kill(&mut world, &third));
            world.run_for(s(10));
            let (_, silent, partitions) = verdicts(&world, since);
            assert_eq!((silent, partitions), (0, 0), "of {size}, seed {seed}");
            assert!(world.is_converged(), "{}", world.describe());
        }
        all.sort();
        assert!(all[all.len() / 2] < usual, "of {size}: {all:?}");
        assert!(all[all.len() - 1] < s(3), "of {size}: {all:?}");
    }
}

#[test]
fn a_rack_that_restarts_is_no_partition() {
    let mut world = seeded::cluster(4, 24);
    let since = world.now;
    for number in 8..16 {
        world.kill(number);
    }
    world.run_for(s(4));
    for number in 8..16 {
        world.start(number);
    }
    let took = world.run_until(s(10), World::is_converged);
    assert!(took.is_some(), "{}", world.describe());
    assert_eq!(verdicts(&world, since).2, 0);
}

#[test]
fn without_hints_a_process_that_is_back_at_its_port_at_once_stays_a_member() {
    for seed in 0..4 {
        let mut world = seeded::cluster(5 + seed, 12);
        world.network.tcp_blocked = true;
        world.run_for(ms(250) * seed as u32);
        let since = world.now;
        world.kill(3);
        world.run_for(ms(100));
        world.start(3);
        let took = world.run_until(s(5), World::is_converged);
        assert!(took.is_some(), "{}", world.describe());
        world.run_for(s(10));
        let (refused, silent, partitions) = verdicts(&world, since);
        assert_eq!((refused, silent, partitions), (0, 0, 0), "seed {seed}");
    }
}

/// The refusals are forged by an on-path attacker, so the transport cannot reject them.
#[test]
fn forged_refusals_fail_no_running_member() {
    // The last two seeds are regression cases: three observers' probes end within a millisecond, or
    // the only notification to the suspect is lost.
    for (seed, size, loss) in [
        (1, 24, 0.0),
        (2, 24, 0.1),
        (3, 24, 0.2),
        (4, 24, 0.3),
        (217, 12, 0.3),
        (114, 24, 0.3),
    ] {
        let mut world = settled(seed, size, Config::lan());
        world.network.refusals_forged = true;
        world.network.loss = loss;
        let since = world.now;
        world.run_for(s(60));
        assert_eq!(world.count("failed", since), 0, "{loss}");
        let refusals = world.nodes.iter().map(|n| n.engine().stats().refusals);
        assert_eq!(refusals.sum::<u64>() > 0, loss > 0.0, "{loss}");
    }
}

#[test]
fn forged_refusals_do_not_fail_a_briefly_paused_process() {
    let mut world = settled(7, 24, Config::lan());
    world.network.refusals_forged = true;
    let since = world.now;
    for _ in 0..20 {
        world.pause(5);
        world.run_for(ms(300));
        world.resume(5);
        world.run_for(s(2));
    }
    assert_eq!(world.count("failed", since), 0, "{}", world.describe());
}

/// The timers and the loss of the process test `forged_refusals_fail_nobody`, on a machine that stalls.
#[test]
fn with_forged_refusals_the_probe_timeout_decides_which_pause_is_survived() {
    let failures = |timeout: std::time::Duration, seed| {
        let config = Config {
            probe_interval: timeout,
            probe_timeout_min: timeout,
            probe_timeout_max: timeout,
            silence_min: timeout * 3 / 2,
            ..Config::lan()
        };
        let mut world = settled(seed, 12, config);
        world.network.refusals_forged = true;
        world.network.loss = 0.2;
        let since = world.now;
        world.run_for(s(15) + ms(300 * seed));
        world.pause(5);
        world.run_for(ms(2900));
        world.resume(5);
        world.run_for(s(12));
        world.count("failed", since)
    };
    assert!((0..20).any(|seed| failures(s(1), seed) > 0));
    for seed in 0..20 {
        assert_eq!(failures(s(6), seed), 0, "seed {seed}");
    }
}

/// With refusals forged on the path, a paused process looks like a killed one. It refutes as soon
/// as it resumes. The transport rejects refusals from off-path attackers.
#[test]
fn a_paused_process_that_on_path_refusals_fail_returns_at_once() {
    let mut world = settled(10, 24, Config::lan());
    world.network.refusals_forged = true;
    let since = world.now;
    for _ in 0..20 {
        world.pause(5);
        world.run_for(ms(2500));
        world.resume(5);
        let back = world.run_until(s(1), World::is_converged);
        assert!(back.is_some(), "{}", world.describe());
        world.run_for(s(2));
    }
    assert!(
        world.count("failed", since) > 0,
        "the paused node was failed"
    );
}

#[test]
fn a_partition_is_still_reported_as_a_partition() {
    let mut world = settled(8, 24, Config::lan());
    let since = world.now;
    let sides: Vec<Vec<usize>> = vec![(0..16).collect(), (16..24).collect()];
    world.network.cut_into(&sides);
    let apart = world.run_until(s(30), |w| sides.iter().all(|side| w.agree(side)));
    assert!(apart.is_some(), "{}", world.describe());
    world.run_for(s(5));
    let (refused, silent, partitions) = verdicts(&world, since);
    assert!(refused == 0 && silent > 0 && partitions >= 24);
}

#[test]
fn a_host_that_drops_what_it_would_refuse_takes_the_usual_time() {
    let mut world = settled(9, 12, Config::lan());
    let since = world.now;
    world.crash(3);
    let took = world.run_until(s(20), |w| w.all_hold(3, Health::Failed));
    assert!(took.is_some_and(|t| t > s(3)), "{took:?}");
    assert_eq!(verdicts(&world, since), (0, 11, 0));
    let knocks = world.nodes.iter().filter(|node| node.is_up());
    let knocks = knocks.map(|node| node.engine().stats().port_checks);
    assert!(knocks.sum::<u64>() > 0);
}
