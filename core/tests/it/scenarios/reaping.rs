//! All nodes reap failed members, including nodes that joined later or were paused.

use super::limits::{With, Without, assert_means, limit};
use super::{World, group, ms, s, seeded};
use convoke_core::Config;
use convoke_core::absentees::Absentee;
use convoke_core::config::{QuorumRule, SplitBrain};
use convoke_core::sim::Health;

fn cleaning_after_30_s(seed: u64, size: usize) -> World {
    let mut world = seeded::new(seed);
    world.config.autoclean = Some(s(30));
    world.grow(size);
    world
}

#[test]
fn a_node_that_was_paused_through_a_failure_and_its_reaping_learns_of_it() {
    for (seed, sleep) in [(1, 25), (2, 60)] {
        let mut world = cleaning_after_30_s(seed, 26);
        world.run_for(s(10));
        world.pause(3);
        world.run_for(s(1));
        world.crash(9);
        world.run_for(s(sleep));
        world.resume(3);
        let awake = world.run_until(s(15), World::is_converged);
        assert!(awake.is_some(), "{}", world.describe());
        assert_ne!(world.health(3, 9), Health::Alive);
    }
}

/// No side has quorum, so all lost members are overdue when the first of them return.
#[test]
fn a_side_that_regains_quorum_reaps_only_the_members_that_stay_away() {
    for seed in 0..24 {
        let mut world = cleaning_after_30_s(seed, 12);
        world.run_for(s(10));
        let width = if seed % 2 == 0 { 6 } else { 4 };
        let sides = (0..12).step_by(width).map(|at| group(at, at + width));
        let since = world.now;
        world.network.cut_into(&sides.collect::<Vec<_>>());
        world.run_for(s(60) + ms(seed * 83));
        world.crash(11);
        world.network.mend();
        let is_reaped = |w: &World| w.is_converged() && w.all_hold(11, Health::Unknown);
        assert!(world.run_until(s(60), is_reaped).is_some(), "seed {seed}");
        assert_eq!(world.count("forgotten", since), 11, "seed {seed}");
    }
}

#[test]
fn reaping_waits_for_sides_that_reconnect_rarely() {
    for seed in 0..24 {
        let mut world = seeded::new(seed);
        world.config.autoclean = Some(s(300));
        world.config.heal_interval = s(120);
        world.grow(3);
        world.run_for(s(30));
        let since = world.now;
        world
            .network
            .cut_into(&[group(0, 1), group(1, 2), group(2, 3)]);
        world.run_for(s(400));
        world.network.mend();
        let merged = world.run_until(s(400), World::is_converged);
        assert!(merged.is_some(), "seed {seed}");
        assert_eq!(world.count("forgotten", since), 0, "seed {seed}");
    }
}

#[test]
fn joiners_do_not_delay_reaping() {
    let mut world = cleaning_after_30_s(3, 6);
    world.crash(4);
    world
        .run_until(s(20), |w| w.all_hold(4, Health::Failed))
        .expect("the crash is detected");
    let since = world.now;
    for _ in 0..8 {
        let joiner = world.add();
        assert_eq!(world.join(joiner, 0), Ok(()));
        world.run_for(s(8));
    }
    assert!(world.all_hold(4, Health::Unknown), "{}", world.describe());
    for number in (0..6).filter(|&n| n != 4) {
        assert_eq!(world.history(number, 4, since), ["forgotten"], "n{number}");
    }
}

#[test]
fn a_joiner_lists_the_failed_members_too() {
    let mut world = cleaning_after_30_s(4, 6);
    world.crash(4);
    world
        .run_until(s(20), |w| w.all_hold(4, Health::Failed))
        .expect("the crash is detected");
    let joiner = world.add();
    assert_eq!(world.join(joiner, 0), Ok(()));
    let shown = world.run_until(s(10), |w| w.health(joiner, 4) == Health::Failed);
    assert!(shown.is_some(), "{}", world.describe());
    let told = &world.nodes[joiner].changed;
    assert!(
        told.contains(&world.nodes[4].id()),
        "the joiner reports the member as changed"
    );
}

#[test]
fn autoclean_can_be_changed_on_running_nodes() {
    let mut world = seeded::new(5);
    world.config.autoclean = None;
    world.grow(6);
    let set = |world: &mut World, autoclean| {
        for number in world.running() {
            world.tell(number, |engine, now| engine.set_autoclean(now, autoclean));
        }
    };
    world.crash(4);
    world.run_for(s(900));
    assert!(world.all_hold(4, Health::Failed), "{}", world.describe());
    set(&mut world, Some(s(600)));
    world.run_for(s(5));
    assert!(world.all_hold(4, Health::Unknown), "{}", world.describe());
    world.crash(5);
    world.run_for(s(400));
    set(&mut world, None);
    world.run_for(s(900));
    assert!(world.all_hold(5, Health::Failed), "{}", world.describe());
    set(&mut world, Some(s(30)));
    let forgotten = world.run_until(s(5), |w| w.all_hold(5, Health::Unknown));
    assert!(forgotten.is_some(), "{}", world.describe());
    // The reaped member must not come back from another node's list.
    let since = world.now;
    world.run_for(s(60));
    assert_eq!(world.count("joined", since), 0);
}

#[test]
fn idle_traffic_returns_to_normal_after_workers_came_and_went() {
    let config = Config {
        autoclean: Some(s(2)),
        ..Config::lan()
    };
    let bytes_in = |world: &mut World, time| {
        super::reset_packet_counters(world);
        world.run_for(time);
        super::sum(world, |(sent, _)| sent.bytes)
    };
    let growth = limit("times the earlier traffic", 1.25, With(1.12), Without(5.8));
    assert_means(10, [growth], |seed| {
        let mut world = super::settled(seed, 3, config.clone());
        let before = bytes_in(&mut world, s(600));
        for worker in 0..50 {
            let node = world.add();
            world.join(node, 0).unwrap();
            world.run_for(s(1));
            match worker % 10 {
                0 => world.kill(node),
                _ => world.shut_down(node),
            }
        }
        world.run_for(s(60));
        [bytes_in(&mut world, s(600)) as f64 / before as f64]
    });
}

#[test]
fn a_partition_of_three_days_heals_in_seconds_under_every_rule() {
    let settings = [
        (QuorumRule::Majority, SplitBrain::Off),
        (QuorumRule::None, SplitBrain::Off),
        (QuorumRule::Static(2), SplitBrain::Off),
        (QuorumRule::Static(2), SplitBrain::StaticQuorum(2)),
        (QuorumRule::None, SplitBrain::KeepMajority),
        (QuorumRule::None, SplitBrain::KeepOldest),
        (QuorumRule::None, SplitBrain::DownAll),
    ];
    for (seed, setting) in (0..).zip(settings) {
        let mut world = seeded::new(seed);
        (world.config.quorum, world.config.split_brain) = setting;
        world.config.autoclean = Some(s(30));
        world.run_for(s(3 * 86_400));
        world.grow(5);
        world.network.cut_into(&[group(0, 3), group(3, 5)]);
        world.run_for(s(90));
        for node in 0..5 {
            world.tell(node, |engine, now| {
                let aged = engine.reaped_record().0.iter().map(|it| Absentee {
                    listed: now.before(s(3 * 86_400)),
                    ..it.clone()
                });
                engine.restore_reaped(now, aged.collect(), None);
            });
        }
        if setting == (QuorumRule::Majority, SplitBrain::Off) {
            let reaped = world.nodes[0].engine().reaped(world.now);
            let redials: Vec<_> = reaped.map(|(_, redial)| redial).collect();
            assert_eq!(redials, [convoke_core::Redial::Rarely; 2]);
        }
        world.run_for(s(40));
        world.network.mend();
        let healed = world.run_until(s(15), World::is_converged);
        assert!(healed.is_some(), "{setting:?}: {}", world.describe());
    }
}
