//! The cost of restarts in a large fleet, and failure detection when all nodes share one busy host
//! with a fair scheduler.

use std::ops::Range;
use std::time::Duration;

use convoke_core::config::{QuorumRule, SplitBrain, Tuning};
use convoke_core::sim::{Health, Machine, SharedHost};
use convoke_core::{Config, Departure, Signal};

use super::limits::{With, Without, assert_means, limit};
use super::{World, group, ms, reset_packet_counters, s, seeded, settled};

/// A settled fleet on two cores that are `slowness` times slower than the measured ones.
fn fleet(seed: u64, size: usize, slowness: u32) -> World {
    on_shared_host(settled(seed, size, Config::lan()), slowness)
}

pub(super) fn on_shared_host(mut world: World, slowness: u32) -> World {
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

pub(super) fn set_other_processes(world: &mut World, count: usize) {
    world.host.as_mut().expect("a shared host").others = count;
}

/// A fleet that has run for a while beside this many other processes.
fn busy_fleet(seed: u64, size: usize, config: Config, others: usize) -> World {
    let mut world = on_shared_host(settled(seed, size, config), 1);
    set_other_processes(&mut world, others);
    world.run_for(s(20));
    world
}

pub(super) fn run_until(
    world: &mut World,
    limit: Duration,
    holds: impl Fn(&World) -> bool,
) -> bool {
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
    // The starvation grace is 12 s. Beside 200 other processes, every step of the detector waits as well.
    for (seed, others, limit) in [(1, 60, 16), (2, 60, 16), (3, 200, 30), (4, 200, 30)] {
        let mut world = fleet(seed, 32, 2);
        set_other_processes(&mut world, others);
        world.run_for(s(20));
        world.kill(0);
        let is_known = |node| move |world: &World| world.all_hold(node, Health::Failed);
        assert!(run_until(&mut world, s(3), is_known(0)), "seed {seed}");
        world.pause(1);
        assert!(run_until(&mut world, s(limit), is_known(1)), "seed {seed}");
        world.pause(2);
        world.run_for(s(3));
        world.kill(2);
        assert!(run_until(&mut world, s(3), is_known(2)), "seed {seed}");
        // By then its host has answered, so its observers give it the grace.
        world.pause(3);
        world.run_for(s(9));
        world.kill(3);
        assert!(run_until(&mut world, s(3), is_known(3)), "seed {seed}");
    }
}

/// The packets that all nodes send in the next 10 s.
fn traffic(world: &mut World) -> u64 {
    reset_packet_counters(world);
    world.run_for(s(10));
    let sent = world.nodes.iter().map(|node| &node.sent);
    sent.map(|sent| sent.datagrams + sent.reliable).sum()
}

pub(super) fn have_quorum(world: &World, mut nodes: Range<usize>) -> bool {
    nodes.all(|node| world.nodes[node].engine().has_quorum())
}

/// Without the longer timeouts of a busy host (`Overload::starvation_grace`), each wave has hundreds of false
/// failure events: restarted members and the proposer fall behind by more than the suspicion timeout.
/// On the two slower hosts they fall behind by more than the default `suspicion_max` too.
#[test]
fn restarts_on_a_saturated_host_fail_no_running_member_and_the_fleet_returns_to_idle() {
    for (seed, size, slowness, pause) in [(1, 160, 6, 3), (2, 160, 8, 6), (3, 100, 12, 6)] {
        let tuning = Tuning {
            tolerate_pause: Some(s(pause)),
            ..Tuning::default()
        };
        let config = Config::lan().tuned(tuning).unwrap();
        let mut world = on_shared_host(settled(seed, size, config), slowness);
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
            let mut world = busy_fleet(others as u64, size, Config::lan(), others);
            world.network.cuts_pass_tcp = true;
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

/// One or two silent voters whose hosts answer look starved, but may be the ones that decide quorum.
#[test]
fn a_busy_side_that_narrowly_loses_its_majority_notices_in_time() {
    for seed in 0..16 {
        let mut rng = seeded::rng(seed);
        let (size, others) = (rng.usize(20..=40), rng.usize(40..=120));
        let mut config = rng.choice([Config::lan(), Config::local()]).unwrap();
        let majority = size / 2 + 1;
        if rng.bool() {
            config.quorum = QuorumRule::Static(majority as u32);
        }
        // In every other history, the side first keeps its majority and then loses a few more nodes.
        let mut kept = vec![size - majority];
        if seed % 2 == 0 {
            kept.insert(0, majority + rng.usize(0..2));
            // The voters behind the first cut must keep their seats for that majority to be narrow.
            config.autoclean = None;
        }
        let mut world = busy_fleet(seed, size, config, others);
        world.network.cuts_pass_tcp = true;
        for &kept in &kept {
            let sides = [(0..kept).collect(), (kept..size).collect()];
            world.network.mend();
            world.network.cut_into(&sides);
            world.run_for(world.config.quorum_overlap_max());
            let losers = if kept < majority { 0..kept } else { kept..size };
            let claims = |world: &World| losers.clone().any(|n| have_quorum(world, n..n + 1));
            let case = format!("seed {seed}: {kept} of {size} beside {others} processes");
            assert!(!run_until(&mut world, s(40), claims), "{case}");
        }
        set_other_processes(&mut world, 0);
        let serves = |world: &World| have_quorum(world, size - majority..size);
        assert!(run_until(&mut world, s(120), serves), "seed {seed}");
    }
}

#[test]
fn a_frozen_voter_that_decides_quorum_gets_no_grace() {
    for seed in 0..3 {
        // Without autoclean, the crashed voters keep their seats.
        let config = Config {
            autoclean: None,
            ..Config::lan()
        };
        let mut world = busy_fleet(seed, 33, config, 60);
        (17..33).for_each(|node| world.crash(node));
        world.run_for(s(60));
        assert!(have_quorum(&world, 0..17), "seed {seed}");
        world.pause(0);
        let has_ended = |world: &World| !(1..17).any(|n| have_quorum(world, n..n + 1));
        assert!(run_until(&mut world, s(10), has_ended), "seed {seed}");
    }
}

#[test]
fn a_busy_side_without_the_oldest_member_goes_down_in_time() {
    for seed in 0..6 {
        let mut rng = seeded::rng(seed);
        let (size, others) = (rng.usize(12..=32), rng.usize(60..=150));
        let config = Config {
            split_brain: SplitBrain::KeepOldest,
            ..Config::lan()
        };
        let mut world = busy_fleet(seed, size, config, others);
        world.network.cuts_pass_tcp = true;
        let oldest = super::split_brain::oldest(&world);
        let winners = vec![oldest, (oldest + 1) % size];
        let losers: Vec<_> = (0..size).filter(|node| !winners.contains(node)).collect();
        world.network.cut_into(&[winners.clone(), losers.clone()]);
        world.run_for(world.config.quorum_overlap_max() + world.config.stable_after);
        let is_down = |&node: &usize| super::split_brain::is_down(&world, node);
        assert!(losers.iter().all(is_down), "seed {seed}");
        assert!(!winners.iter().any(is_down), "seed {seed}");
    }
}

/// Cuts off the first `minority` nodes, and returns the last moment at which one of them had quorum.
fn seconds_until_quorum_is_lost(mut world: World, minority: usize) -> f64 {
    let (began, mut last) = (world.now, world.now);
    let sides = [group(0, minority), group(minority, world.nodes.len())];
    world.network.cut_into(&sides);
    while world.now.since(began) < world.config.quorum_overlap_max() * 3 / 2 {
        world.run_for(ms(100));
        if (0..minority).any(|node| have_quorum(&world, node..node + 1)) {
            last = world.now;
        }
    }
    last.since(began).as_secs_f64()
}

#[test]
fn a_busy_minority_across_regions_loses_quorum_well_within_the_bound() {
    for seed in 0..3 {
        let mut world = busy_fleet(seed, 37, Config::wan(), 250);
        world.network.cuts_pass_tcp = true;
        let seconds = seconds_until_quorum_is_lost(world, 18);
        assert!(seconds < 51.0, "seed {seed}: {seconds} of 64 s");
    }
}

/// Every host answers its checks, so the other side looks starved.
#[test]
fn a_busy_minority_behind_a_udp_firewall_loses_quorum_soon() {
    let time = limit("seconds with quorum", 11.3, With(9.35), Without(13.3));
    assert_means(4, [time], |seed| {
        let mut world = busy_fleet(seed, 48, Config::lan(), 110);
        world.network.cuts_pass_tcp = true;
        [seconds_until_quorum_is_lost(world, 23)]
    });
}

#[test]
fn a_rolling_boot_needs_few_syncs() {
    let syncs = limit("syncs per node", 8.0, With(6.1), Without(10.2));
    assert_means(3, [syncs], |seed| {
        let mut world = on_shared_host(seeded::new(seed), 1);
        world.add();
        for _ in 1..100 {
            let joiner = world.add();
            world.send_join(joiner, 0);
            world.run_for(ms(200));
        }
        assert!(world.run_until(s(20), World::is_converged).is_some());
        let stats = world.nodes.iter().map(|node| node.engine().stats());
        [stats.map(|stats| stats.reconciliations).sum::<u64>() as f64 / 100.0]
    });
}

#[test]
fn a_busy_host_keeps_two_copies_of_a_waves_updates() {
    let packets = limit("packets per wave", 207.0, With(187.0), Without(228.0));
    assert_means(8, [packets], |seed| {
        let mut world = fleet(seed, 100, 6);
        world.run_for(s(20));
        reset_packet_counters(&mut world);
        restart(&mut world, 0..25);
        restart(&mut world, 25..50);
        let bystanders = world.nodes[50..].iter().map(|node| &node.sent);
        let sent: u64 = bystanders.map(|sent| sent.datagrams + sent.reliable).sum();
        [sent as f64 / 50.0 / 2.0]
    });
}

/// If each proposer had only the usual time, the next would interrupt it, and no vote would finish.
#[test]
fn a_vote_among_127_finishes_on_a_saturated_host() {
    for seed in 0..2 {
        let mut world = fleet(seed, 127, 8);
        set_other_processes(&mut world, 20);
        world.run_for(s(20));
        let voters = |world: &World| -> Vec<_> {
            let status = world.nodes[0].engine().quorum_status();
            status.voters().cloned().collect()
        };
        let (before, leaver) = (voters(&world), world.nodes[1].name.clone());
        assert_eq!((before.len(), before.contains(&leaver)), (127, true));
        world.shut_down(1);
        let is_voted_out = |world: &World| !voters(world).contains(&leaver);
        assert!(run_until(&mut world, s(120), is_voted_out), "seed {seed}");
        assert_eq!(voters(&world).len(), 126, "seed {seed}");
    }
}

#[test]
fn a_minority_that_returns_takes_no_quorum_from_a_busy_majority() {
    for (seed, minority) in [(1, 2), (2, 2), (3, 4), (4, 4)] {
        let mut world = busy_fleet(seed, 16, Config::lan(), 40);
        let sides = [(0..minority).collect(), (minority..16).collect()];
        world.network.cut_into(&sides);
        world.run_for(s(30));
        world.network.mend();
        let has_lost = |world: &World| !have_quorum(world, minority..16);
        assert!(!run_until(&mut world, s(30), has_lost), "seed {seed}");
        assert!(have_quorum(&world, 0..16), "seed {seed}");
    }
}
