//! Links that go down for seconds, or flap, are not taken for overload.

use convoke_core::config::QuorumRule;
use convoke_core::sim::Health;
use convoke_core::{Config, Event};

use super::overload::delay;
use super::voting::{ever_lost_quorum, with_quorum};
use super::{World, group, ms, s, seeded, settled};

fn is_any_slowed(world: &World) -> bool {
    let mut running = world.running().into_iter();
    running.any(|node| world.nodes[node].engine().slowdown() > 1)
}

fn unplug_for(world: &mut World, hosts: usize, millis: u64) {
    (0..hosts).for_each(|host| world.network.unplug(host));
    world.run_for(ms(millis));
    world.network.mend();
}

#[test]
fn a_switch_that_restarts_slows_nobody() {
    for (size, unplugged) in [(1, 1), (2, 2), (3, 3), (5, 5), (13, 1), (13, 4), (13, 13)] {
        for millis in [1000, 2000, 2500, 6000, 30_000] {
            for seed in 0..3 {
                let case = format!("{unplugged} of {size} for {millis} ms, seed {seed}");
                let mut world = settled(seed, size, Config::lan());
                unplug_for(&mut world, unplugged, millis);
                // So few members declare each other failed, and then wait for `heal_interval`.
                let recovery = if size <= 3 { s(8) } else { s(3) };
                assert_eq!(world.run_until(recovery, is_any_slowed), None, "{case}");
                assert_eq!(with_quorum(&world), group(0, size), "{case}");
            }
        }
    }
}

#[test]
fn a_crash_after_a_blip_is_detected_in_the_usual_time() {
    for seed in 0..8 {
        let mut world = settled(seed, 12, Config::lan());
        unplug_for(&mut world, 12, 2500);
        world.run_for(s(3));
        world.crash(0);
        let detected = world.run_until(s(8), |world| world.all_hold(0, Health::Failed));
        assert!(detected.is_some(), "seed {seed}");
    }
}

fn settled_under(seed: u64, size: usize, quorum: QuorumRule) -> World {
    settled(
        seed,
        size,
        Config {
            quorum,
            ..Config::lan()
        },
    )
}

/// The link to 5 of 15 nodes has failed three times, and now stays down.
fn with_flapping_zone(seed: u64, quorum: QuorumRule) -> World {
    let mut world = settled_under(seed, 15, quorum);
    let sides = [group(0, 5), group(5, 15)];
    for seconds_up in [5, 5, 4] {
        world.network.cut_into(&sides);
        world.run_for(s(3));
        world.network.mend();
        world.run_for(s(seconds_up));
    }
    world.network.cut_into(&sides);
    world
}

#[test]
fn a_zone_that_flaps_before_it_fails_costs_the_majority_no_quorum() {
    for seed in 0..8 {
        let mut world = with_flapping_zone(seed, QuorumRule::Majority);
        assert_eq!(world.run_until(s(40), is_any_slowed), None, "seed {seed}");
        assert_eq!(with_quorum(&world), group(5, 15), "seed {seed}");
        let has_lapsed = (5..15).any(|node| ever_lost_quorum(&world, node));
        assert!(!has_lapsed, "seed {seed}");
    }
}

#[test]
fn where_one_node_is_a_quorum_flapping_costs_none_but_a_choked_link_slows() {
    for quorum in [QuorumRule::None, QuorumRule::Static(1)] {
        for seed in 0..4 {
            let mut world = with_flapping_zone(seed, quorum);
            world.run_for(s(40));
            let has_lapsed = (5..15).any(|node| ever_lost_quorum(&world, node));
            assert!(!has_lapsed, "{quorum:?}, seed {seed}");

            let mut world = settled_under(seed, 11, quorum);
            world.network.loss = 0.5;
            world.set_bandwidth(Some(2000), 300);
            let slowed = world.run_until(s(120), is_any_slowed);
            assert!(slowed.is_some(), "{quorum:?}, seed {seed}");
        }
    }
}

#[test]
fn where_one_node_is_a_quorum_a_lone_survivor_soon_lists_only_itself() {
    for quorum in [QuorumRule::None, QuorumRule::Static(1)] {
        for (size, limit) in [(5, s(10)), (12, s(12)), (64, s(40))] {
            for seed in 0..4 {
                let mut world = settled_under(seed, size, quorum);
                (1..size).for_each(|node| world.crash(node));
                let took = world.run_until(limit, |world| world.agree(&[0]));
                assert!(took.is_some(), "{quorum:?}, {size}, seed {seed}");
            }
        }
    }
}

/// It cannot tell its isolation from the death of the others, and so declares them failed.
#[test]
fn where_one_node_is_a_quorum_a_node_that_reconnects_fails_nobody_for_the_others() {
    for (size, seconds) in [5, 12, 32]
        .into_iter()
        .flat_map(|size| (1..=20).map(move |n| (size, n * 2)))
    {
        let mut world = settled_under(seconds, size, QuorumRule::None);
        let since = world.now;
        world.network.cut_into(&[group(0, 1), group(1, size)]);
        world.run_for(s(seconds));
        world.network.mend();
        world.run_for(s(15));
        assert!(world.is_converged(), "{size} members, {seconds} s");
        let is_wrong = |(at, event): &(_, Event)| match event {
            Event::MemberFailed { member, .. } => {
                *at >= since && member.name != world.nodes[0].name
            }
            _ => false,
        };
        let mut events = world.nodes[1..].iter().flat_map(|node| &node.events);
        assert!(!events.any(is_wrong), "{size} members, {seconds} s");
    }
}

/// The delay is just long enough to saturate the nodes, and only for a while.
#[test]
fn a_minority_that_is_cut_off_just_after_a_sudden_delay_loses_quorum_in_time() {
    for (minority, size, seeds) in [(1, 2, 2), (1, 3, 2), (4, 9, 16), (5, 11, 16), (6, 13, 4)] {
        for seed in 0..seeds {
            let mut world = settled(seed, size, Config::lan());
            delay(&mut world, 750);
            world.run_for(ms(2500));
            world
                .network
                .cut_into(&[group(0, minority), group(minority, size)]);
            world.run_for(world.config.quorum_overlap_max());
            let has_quorum = |it: &World| (0..minority).any(|n| it.nodes[n].engine().has_quorum());
            let late = world.run_until(s(20), has_quorum);
            assert_eq!(late, None, "{minority} of {size}, seed {seed}");
        }
    }
}

/// Delays all packets, cuts off just under half of the nodes, and waits for the bound. Returns those nodes.
pub(super) fn split_after_delay(world: &mut World, millis: u64, seed: u64) -> Vec<usize> {
    delay(world, millis);
    world.run_for(ms(2500));
    let mut minority = group(0, world.nodes.len());
    seeded::rng(seed).shuffle(&mut minority);
    let majority = minority.split_off(world.nodes.len() / 2);
    world.network.cut_into(&[minority.clone(), majority]);
    world.run_for(world.config.quorum_overlap_max());
    minority
}

pub(super) fn has_quorum_within(world: &mut World, side: &[usize], seconds: u64) -> bool {
    let has_quorum = |it: &World| side.iter().any(|&n| it.nodes[n].engine().has_quorum());
    world.run_until(s(seconds), has_quorum).is_some()
}

#[test]
fn a_large_minority_stays_without_quorum_when_it_adapts_to_a_delay() {
    for seed in 1..3 {
        let mut world = settled(seed, 81, Config::lan());
        let minority = split_after_delay(&mut world, 850, seed);
        assert!(!has_quorum_within(&mut world, &minority, 12), "seed {seed}");
    }
}

#[test]
fn a_small_minority_stays_without_quorum_when_a_long_delay_ends() {
    for (size, seed, seconds) in [(9, 16, 29), (11, 7, 25), (11, 14, 15), (11, 16, 29)] {
        let mut world = settled(seed, size, Config::lan());
        let usual = world.network.delay.clone();
        let minority = split_after_delay(&mut world, 1250, seed);
        assert!(
            !has_quorum_within(&mut world, &minority, seconds),
            "seed {seed}"
        );
        world.network.delay = usual;
        assert!(!has_quorum_within(&mut world, &minority, 30), "seed {seed}");
    }
}

/// The guard withholds quorum only while failures keep being found, and one overlooked member decides
/// a split of 20 against 21.
#[test]
fn a_slowed_minority_finds_the_last_unreachable_member() {
    for seed in [3, 9, 10, 26, 39] {
        let mut world = settled(seed, 41, Config::lan());
        let minority = split_after_delay(&mut world, 750, seed);
        assert!(!has_quorum_within(&mut world, &minority, 60), "seed {seed}");
        for &node in &minority {
            assert_eq!(world.nodes[node].engine().size(), 20, "seed {seed}");
        }
    }
}
