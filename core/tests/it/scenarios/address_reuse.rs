//! Reuse of node names and addresses.

use std::net::SocketAddr;

use convoke_core::sim::Health;
use convoke_core::{ClusterId, Redial, Signal};

use super::{World, s, seeded};

/// Seconds between a crash and the reuse of its name or address.
const GAPS: [u64; 3] = [0, 2, 10];

fn checked(seed: u64, size: usize) -> World {
    let mut world = seeded::cluster(seed, size);
    world.checks = true;
    world
}

fn is_one_and_stays_so(world: &mut World, seconds: u64) {
    let took = world.run_until(s(seconds), World::is_converged);
    assert!(took.is_some(), "{}", world.describe());
    world.run_for(s(20));
    assert!(world.is_converged(), "{}", world.describe());
    assert_eq!(world.checked.violations, []);
}

#[test]
fn a_newcomer_at_the_address_of_a_dead_member_is_a_member_of_its_own() {
    for gap in GAPS {
        let mut world = checked(1, 8);
        let address = world.nodes[4].address;
        world.crash(4);
        world.run_for(s(gap));
        let since = world.now;
        let joiner = world.add_named("joiner@10.7.7.7".parse().unwrap(), address);
        assert_eq!(world.join(joiner, 0), Ok(()));
        is_one_and_stays_so(&mut world, 8);
        assert!(
            world.all_hold(4, Health::Failed),
            "the crashed node stays failed"
        );
        assert_eq!(world.wrong_failures(since).len(), 0);
    }
}

#[test]
fn an_address_is_rarely_dialed_under_its_old_name_while_a_member_has_it() {
    let mut world = checked(1, 6);
    let address = world.nodes[4].address;
    world.crash(4);
    let joiner = world.add_named("joiner@10.7.7.7".parse().unwrap(), address);
    assert_eq!(world.join(joiner, 0), Ok(()));
    let dials = |world: &World| {
        world
            .nodes
            .iter()
            .map(|node| node.sent.dials + node.sent.reset_probes)
            .sum::<u64>()
    };
    for (state, wait) in [("failed", s(40)), ("reaped", s(200))] {
        world.run_for(wait);
        let before = dials(&world);
        world.run_for(s(100));
        // At the full rate, the six members would dial 120 times.
        let count = dials(&world) - before;
        assert!(count <= 12, "{count} dials of the {state} member");
    }
    let redial = |world: &World| {
        world.nodes[0]
            .engine()
            .reaped(world.now)
            .next()
            .map(|(_, redial)| redial)
    };
    assert_eq!(redial(&world), Some(Redial::Rarely));
    world.crash(joiner);
    world.run_for(s(20));
    assert_eq!(redial(&world), Some(Redial::Often));
}

#[test]
fn two_that_swap_their_addresses_are_found_at_the_new_ones() {
    for gap in GAPS {
        let mut world = checked(2, 8);
        let (a, b) = (world.nodes[4].address, world.nodes[5].address);
        world.crash(4);
        world.crash(5);
        (world.nodes[4].address, world.nodes[5].address) = (b, a);
        world.run_for(s(gap));
        world.start(4);
        world.start(5);
        is_one_and_stays_so(&mut world, 5);
    }
}

#[test]
fn a_fleet_that_restarts_with_each_others_addresses_converges() {
    // Small groups may form first. A lone node looks for peers at once, but a group does so only
    // periodically.
    for (seed, gap) in (3..13).flat_map(|seed| GAPS.map(|gap| (seed, gap))) {
        let mut world = checked(seed, 8);
        restart_moved(&mut world, gap);
        is_one_and_stays_so(&mut world, 45);
    }
}

/// Crashes all eight nodes, and after `gap` seconds restarts each at the next one's address.
fn restart_moved(world: &mut World, gap: u64) {
    let addresses: Vec<SocketAddr> = world.nodes.iter().map(|node| node.address).collect();
    for number in 0..8 {
        world.crash(number);
        world.nodes[number].address = addresses[(number + 1) % 8];
    }
    world.run_for(s(gap));
    (0..8).for_each(|number| world.start(number));
}

/// After the restart, the addresses that a half has stored for the other half lead to its own
/// members. The halves must still merge.
#[test]
fn halves_at_each_others_addresses_converge() {
    for seed in 1..5 {
        let mut world = checked(seed, 8);
        let halves = [vec![0, 2, 4, 6], vec![1, 3, 5, 7]];
        world.network.cut_into(&halves);
        restart_moved(&mut world, 0);
        let apart = world.run_until(s(60), |w| halves.iter().all(|half| w.agree(half)));
        assert!(apart.is_some(), "{}", world.describe());
        world.network.mend();
        is_one_and_stays_so(&mut world, 45);
    }
}

#[test]
fn a_name_whose_host_and_disk_are_new_is_the_same_member() {
    for gap in GAPS {
        let mut world = checked(4, 8);
        world.crash(4);
        world.forget(4, ClusterId(99));
        world.nodes[4].address = "10.9.9.9:4370".parse().unwrap();
        world.run_for(s(gap));
        world.start(4);
        assert_eq!(world.join(4, 0), Ok(()));
        is_one_and_stays_so(&mut world, 1);
    }
}

#[test]
fn a_running_member_announces_its_new_address() {
    let mut world = seeded::cluster(5, 5);
    let address: SocketAddr = "10.9.9.9:4370".parse().unwrap();
    let id = world.nodes[4].name.id();
    world.tell(4, |engine, now| engine.set_address(now, address));
    let moved = world.run_until(s(2), |world| {
        let mut held = world.nodes.iter().map(|node| node.engine().member(id));
        held.all(|member| member.unwrap().profile.address == address)
    });
    assert!(moved.is_some(), "{}", world.describe());
}

#[test]
fn a_node_concedes_its_name_once_and_continues_alone() {
    let mut world = seeded::cluster(6, 3);
    for _ in 0..2 {
        world.tell(2, |engine, now| engine.concede_name(now));
        world.run_for(s(10));
    }
    let signals = world.nodes[2].signals.iter();
    let conflicts = signals.filter(|(_, signal)| matches!(signal, Signal::NameConflict { .. }));
    assert_eq!(conflicts.count(), 1);
    assert_eq!(world.nodes[2].engine().size(), 1);
    assert_eq!(world.nodes[0].engine().size(), 2);
}

#[test]
fn a_reaped_host_adds_at_most_half_to_the_idle_traffic() {
    let config = convoke_core::Config {
        autoclean: Some(s(15)),
        ..convoke_core::Config::lan()
    };
    let mut world = super::settled(1, 9, config);
    let bytes_per_node = |world: &mut World| {
        world.run_for(s(90));
        super::reset_packet_counters(world);
        world.run_for(s(900));
        super::sum(world, |(sent, _)| sent.bytes) / world.running().len() as u64
    };
    let idle = bytes_per_node(&mut world);
    world.crash(8);
    let later = bytes_per_node(&mut world);
    assert!(
        later * 2 <= idle * 3,
        "{idle} B before the crash, {later} B after it"
    );
}

#[test]
fn sides_that_have_reaped_each_other_merge_after_a_restart_at_shuffled_addresses() {
    for (apart, limit) in [(30, 30), (600, 600)] {
        let config = convoke_core::Config {
            autoclean: Some(s(15)),
            quorum: convoke_core::config::QuorumRule::None,
            ..convoke_core::Config::lan()
        };
        let mut world = super::settled(1, 4, config);
        world.network.cut_into(&[vec![0, 1], vec![2, 3]]);
        world.run_for(s(120));
        assert_eq!(world.nodes[0].engine().reaped(world.now).count(), 2);
        let addresses = [1, 0, 3, 2].map(|node| world.nodes[node].address);
        (0..4).for_each(|node| world.crash(node));
        for (node, address) in addresses.into_iter().enumerate() {
            world.nodes[node].address = address;
            world.start(node);
        }
        world.run_for(s(apart));
        world.network.mend();
        let merged = world.run_until(s(limit), World::is_converged);
        assert!(merged.is_some(), "after {apart} s: {}", world.describe());
    }
}
