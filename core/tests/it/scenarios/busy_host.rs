//! The cost of restarts in a large fleet, and failure detection when all nodes share one busy host
//! with a fair scheduler.

use std::ops::Range;
use std::time::Duration;

use convoke_core::sim::{Health, Machine, SharedHost};
use convoke_core::{Config, Departure, Signal};

use super::{World, ms, reset_packet_counters, s, settled};

/// A settled fleet on two cores that are `slowness` times slower than the measured ones.
fn fleet(seed: u64, size: usize, slowness: u32) -> World {
    let mut world = settled(seed, size, Config::lan());
    world.machine = Machine {
        packet: Duration::from_micros(60) * slowness,
        handshake: Machine::CROWDED.handshake * slowness,
        ..Machine::CROWDED
    };
    let mut host = SharedHost::AGENTS;
    for cost in [
        &mut host.start,
        &mut host.wake,
        &mut host.event,
        &mut host.write,
    ] {
        *cost *= slowness;
    }
    world.host = Some(host);
    world
}

fn set_other_processes(world: &mut World, count: usize) {
    world.host.as_mut().expect("a shared host").others = count;
}

fn run_until(world: &mut World, limit: Duration, holds: impl Fn(&World) -> bool) -> bool {
    let end = world.now + limit;
    while !holds(world) && world.now < end {
        world.run_for(ms(100));
    }
    holds(world)
}

/// Stops these nodes together, starts them again, and waits until all views agree.
fn restart(world: &mut World, nodes: Range<usize>) {
    let began = world.now;
    for node in nodes.clone() {
        let left = world.tell(node, |engine, now| engine.leave(now, Departure::Shutdown));
        left.expect("a shutdown always starts");
    }
    let mut stopping: Vec<_> = nodes.clone().collect();
    while !stopping.is_empty() {
        world.run_for(ms(10));
        let has_ended = |node: &mut usize| {
            let mut signals = world.nodes[*node].signals.iter();
            signals.any(|(at, signal)| *at >= began && *signal == Signal::LeaveEnded)
        };
        for node in stopping.extract_if(.., has_ended).collect::<Vec<_>>() {
            world.crash(node);
        }
    }
    nodes.for_each(|node| world.start(node));
    assert!(run_until(world, s(300), World::is_converged));
}

#[test]
fn a_wave_of_restarts_needs_no_vote() {
    let mut world = settled(1, 384, Config::lan());
    let epoch = |world: &World| world.nodes[383].engine().quorum_status().epoch();
    let before = epoch(&world);
    for wave in 0..3 {
        restart(&mut world, wave * 25..(wave + 1) * 25);
    }
    assert_eq!(epoch(&world), before);
}

#[test]
fn only_voters_write_for_a_vote() {
    let mut world = settled(1, 200, Config::lan());
    let voters = |world: &World| -> Vec<_> {
        let status = world.nodes[0].engine().quorum_status();
        status.voters().cloned().collect()
    };
    let before = voters(&world);
    let is_voter = |&node: &usize| before.contains(&world.nodes[node].name);
    let leaver = (1..200).find(is_voter).unwrap();
    world.shut_down(leaver);
    let writes: Vec<_> = world.nodes.iter().map(|node| node.vote_writes).collect();
    world.run_for(s(40));
    let after = voters(&world);
    assert_ne!(after, before);
    for node in world.running() {
        let (name, engine) = (&world.nodes[node].name, world.nodes[node].engine());
        assert!(engine.quorum_status().voters().eq(&after));
        let has_written = world.nodes[node].vote_writes > writes[node];
        assert_eq!(has_written, before.contains(name) || after.contains(name));
    }
}

#[test]
fn a_busy_host_still_detects_a_killed_process_at_once_and_a_frozen_one() {
    // The detector tolerates about 25 s of silence on a host with 60 other processes, and its maximum
    // of 60 s with 200.
    for (seed, others, limit) in [(1, 60, 45), (2, 60, 45), (3, 200, 120), (4, 200, 120)] {
        let mut world = fleet(seed, 32, 2);
        set_other_processes(&mut world, others);
        world.run_for(s(20));
        world.kill(0);
        let is_known = |node| move |world: &World| world.all_hold(node, Health::Failed);
        assert!(run_until(&mut world, s(3), is_known(0)), "seed {seed}");
        world.pause(1);
        assert!(run_until(&mut world, s(limit), is_known(1)), "seed {seed}");
    }
}

/// The packets that all nodes send in the next 10 s.
fn traffic(world: &mut World) -> u64 {
    reset_packet_counters(world);
    world.run_for(s(10));
    let sent = world.nodes.iter().map(|node| &node.sent);
    sent.map(|sent| sent.datagrams + sent.reliable).sum()
}

fn have_quorum(world: &World, mut nodes: Range<usize>) -> bool {
    nodes.all(|node| world.nodes[node].engine().has_quorum())
}

/// Without the longer timeouts of a busy host (`Overload::patience`), each wave has hundreds of false
/// failure events: restarted members and the proposer fall behind by more than the suspicion timeout.
#[test]
fn restarts_on_a_saturated_host_fail_no_running_member_and_the_fleet_returns_to_idle() {
    for (seed, size, slowness) in [(1, 160, 8), (2, 100, 12)] {
        let mut world = fleet(seed, size, slowness);
        world.run_for(s(20));
        let (idle, began) = (traffic(&mut world), world.now);
        for wave in 0..2 {
            restart(&mut world, wave * 25..(wave + 1) * 25);
        }
        let is_idle = (0..12).any(|_| {
            traffic(&mut world) < idle * 3 / 2
                && world.is_converged()
                && have_quorum(&world, 0..size)
        });
        assert_eq!(world.wrong_failures(began).len(), 0, "{size} nodes");
        assert!(is_idle, "{size} nodes: {}", world.describe());
    }
}

#[test]
fn a_minority_on_a_busy_host_loses_quorum_in_time_and_the_majority_has_it_afterwards() {
    for others in [12, 40, 70, 150, 500] {
        for (size, minority) in [(16, 7), (48, 3), (48, 23)] {
            let mut world = fleet(others as u64, size, 1);
            set_other_processes(&mut world, others);
            world.run_for(s(20));
            let sides = [(0..minority).collect(), (minority..size).collect()];
            world.network.cut_into(&sides);
            world.run_for(world.config.quorum_overlap_max());
            let case = format!("{minority} of {size} beside {others} processes");
            let claims =
                |world: &World| (0..minority).any(|node| have_quorum(world, node..node + 1));
            assert!(!run_until(&mut world, s(20), claims), "{case}");
            set_other_processes(&mut world, 0);
            let serves = |world: &World| have_quorum(world, minority..size);
            assert!(run_until(&mut world, s(120), serves), "{case}");
        }
    }
}

/// A node sends about 40 packets for a wave, and would send 120 if leaves were not batched.
#[test]
fn a_busy_host_batches_the_leaves_of_a_wave() {
    let mut world = fleet(1, 384, 1);
    world.run_for(s(20));
    reset_packet_counters(&mut world);
    for wave in 0..3 {
        restart(&mut world, wave * 25..(wave + 1) * 25);
    }
    let sent = world.nodes[75..].iter().map(|node| &node.sent);
    let packets = sent.map(|sent| sent.datagrams + sent.reliable).sum::<u64>() / (309 * 3);
    assert!(packets < 75, "{packets}");
}

#[test]
fn a_minority_that_returns_takes_no_quorum_from_a_busy_majority() {
    for (seed, minority) in [(1, 2), (2, 2), (3, 4), (4, 4)] {
        let mut world = fleet(seed, 16, 1);
        set_other_processes(&mut world, 40);
        world.run_for(s(20));
        let sides = [(0..minority).collect(), (minority..16).collect()];
        world.network.cut_into(&sides);
        world.run_for(s(30));
        world.network.mend();
        let has_lost = |world: &World| !have_quorum(world, minority..16);
        assert!(!run_until(&mut world, s(30), has_lost), "seed {seed}");
        assert!(have_quorum(&world, 0..16), "seed {seed}");
    }
}
