//! Saturated hosts and links: the fleet does less work, and recovers by itself.

use convoke_core::message::{Message, Suspect};
use convoke_core::sim::report::{Contender, Cut, Net, Params, Resource, Scenario, Setup};
use convoke_core::sim::{self, Health, Machine};
use convoke_core::voting::NoQuorum;
use convoke_core::{Class, Config, Instant};

use super::limits::{With, Without, assert_means, limit};
use super::voting::with_quorum;
use super::{World, group, ms, reset_packet_counters, s, scaled, seeded, settled, sum};

pub(super) fn setup(scenario: Scenario, nodes: usize, params: Params) -> Setup {
    Setup {
        scenario,
        protocol: Contender::Convoke,
        nodes,
        loss: 0.0,
        net: Net::Lan,
        config: Config::lan(),
        params,
    }
}

fn expect_recovery(starved: Resource, nodes_max: usize) {
    let cases = [
        (5, 60, 1),
        (16, 60, 2),
        (64, 60, 3),
        (128, 300, 4),
        (256, 60, 5),
    ];
    for (nodes, seconds, seed) in cases.into_iter().filter(|case| case.0 <= nodes_max) {
        let params = Params {
            duration: Some(s(seconds)),
            checks: nodes <= 64,
            ..Params::default()
        };
        let setup = setup(Scenario::Steady, nodes, params);
        let run = sim::run_overload(&setup, starved, seeded::shift(seed), &mut |_| {});
        assert!(run.converged, "{nodes} nodes: {:?}", run.differences);
        assert_eq!(run.violations, [""; 0]);
        // Longer starvation also closes connections, which the dial budget reopens slowly.
        let limit = s(120 + seconds / 2);
        assert!(run.healed[0] < limit, "{nodes} nodes: {:?}", run.healed);
        assert_eq!(run.false_failed_members, 0, "{nodes} nodes");
    }
}

#[test]
fn a_fleet_returns_to_idle_after_cpu_starvation() {
    expect_recovery(Resource::Cpu, 256);
}

#[test]
fn a_fleet_returns_to_idle_after_bandwidth_starvation() {
    expect_recovery(Resource::Bandwidth, scaled(64, 256));
}

/// Such a link drops packets instead of delaying them, so it may slow nobody.
#[test]
fn a_fleet_returns_to_idle_on_saturated_links_with_short_queues() {
    let bytes_in_a_minute = |world: &mut World| {
        reset_packet_counters(world);
        world.run_for(s(60));
        sum(world, |(sent, _)| sent.bytes)
    };
    for (seed, size) in (0..).zip([3, 13, 32]) {
        let mut world = settled(seed, size, Config::lan());
        let idle = bytes_in_a_minute(&mut world);
        world.set_bandwidth(Some(100), 20);
        world.run_for(s(60));
        assert!(sum(&world, |(_, dropped)| dropped.uplink) > 0);
        // The link stays narrow, and its queue holds less than a late ack would wait.
        world.set_bandwidth(Some(20_000), 2000);
        world.run_for(s(120));
        assert!(world.is_converged(), "{size} nodes");
        assert_eq!(with_quorum(&world), group(0, size));
        assert!(bytes_in_a_minute(&mut world) < idle * 3 / 2, "{size} nodes");
    }
}

#[test]
fn hosts_with_heavy_loss_fail_no_other_member() {
    let params = Params {
        cut: Some(Cut::Lossy),
        ..Params::default()
    };
    for seed in 1..=scaled(2, 6) {
        let run = sim::run(
            &setup(Scenario::Partition, 37, params.clone()),
            seeded::shift(seed),
            &mut |_| {},
        );
        assert!(run.converged && run.false_failed_events == 0, "seed {seed}");
    }
}

#[test]
fn crashes_and_partitions_slow_nobody() {
    let mut world = settled(1, 64, Config::lan());
    world.machine = Machine::MEASURED;
    (0..8).for_each(|node| world.crash(node));
    world.network.cut_into(&[group(8, 24), group(24, 64)]);
    let is_slowed = |world: &World| (8..64).any(|node| world.nodes[node].engine().slowdown() > 1);
    assert_eq!(world.run_until(s(40), is_slowed), None);
}

/// While the node is blocked, its neighbors take over starting every probe. Afterwards it only
/// answers pings, so its slowdown must end without any acks.
#[test]
fn the_slowdown_ends_on_a_node_that_starts_no_probes() {
    let slowdown = |world: &World| world.nodes[0].engine().slowdown();
    let mut slowed = 0;
    for seed in 0..24 {
        let mut world = settled(seed, 5, Config::lan());
        world.block(0);
        world.run_for(s(35));
        let usual = world.network.delay.clone();
        delay(&mut world, 400);
        world.resume(0);
        // Not every run ends with enough late acks to slow the node.
        if world.run_until(s(5), |it| slowdown(it) > 1).is_some() {
            world.network.delay = usual;
            slowed += 1;
            let ended = world.run_until(s(45), |it| slowdown(it) == 1);
            assert!(ended.is_some(), "seed {seed}: {}", slowdown(&world));
        }
    }
    assert!(slowed >= 12, "{slowed} runs slowed the node");
}

/// Delays every packet by this many milliseconds from now on.
pub(super) fn delay(world: &mut World, millis: u64) {
    world.network.delay = sim::Delay::Uniform(ms(millis), ms(millis));
}

#[test]
fn a_slowed_fleet_keeps_quorum_and_still_detects_a_crash() {
    let mut world = settled(1, 32, Config::lan());
    delay(&mut world, 400);
    world.run_for(s(30));
    for node in &world.nodes {
        assert!(node.engine().slowdown() > 1 && node.engine().has_quorum());
    }
    world.ledger.watch(0, Health::Failed, world.now);
    world.crash(0);
    world.run_for(s(40));
    assert!(world.ledger.watch_of(0).unwrap().known_by(1..32).is_some());
    assert_eq!(world.ledger.false_failed_events, 0);
}

/// A report of a closed port shortens the suspicion timeout, so there is no time to resend a lost
/// refutation. The suspect may still be alive, because the ICMP error can be forged.
#[test]
fn a_slowed_node_refutes_a_closed_port_over_a_stream() {
    for refused in [false, true] {
        let mut world = settled(1, 16, Config::lan());
        delay(&mut world, 400);
        world.run_for(s(30));
        let (node, before) = (&world.nodes[0], world.nodes[0].sent.reliable);
        assert!(node.engine().slowdown() > 1);
        let (id, life) = (node.id(), node.engine().profile().life);
        let packet = node
            .engine()
            .packet(vec![Message::Suspect(Suspect { id, life, refused })]);
        let reporter = world.nodes[1].contact();
        world.tell(0, |engine, now| {
            engine.handle_packet(now, &reporter, Class::Datagram, packet);
        });
        assert_eq!(world.nodes[0].sent.reliable - before, u64::from(refused));
    }
}

#[test]
fn a_saturated_node_withholds_quorum_and_sends_little_more_than_probes() {
    let messages = limit("times the idle messages", 2.5, With(1.98), Without(6.8));
    assert_means(4, [messages], |seed| {
        let mut world = settled(seed, 32, Config::lan());
        reset_packet_counters(&mut world);
        world.run_for(s(30));
        let idle = sum(&world, |(sent, _)| sent.messages());
        delay(&mut world, 1500);
        world.run_for(s(30));
        reset_packet_counters(&mut world);
        world.run_for(s(30));
        let statuses = || world.nodes.iter().map(|node| node.engine().quorum_status());
        assert!(statuses().all(|status| status.reason().is_some()));
        assert!(statuses().any(|status| status.reason() == Some(&NoQuorum::Overloaded)));
        [sum(&world, |(sent, _)| sent.messages()) as f64 / idle as f64]
    });
}

#[test]
fn loss_adds_no_retries_to_the_deep_queues_of_a_large_fleet() {
    let messages = limit("messages per node", 150.0, With(76.0), Without(311.0));
    assert_means(2, [messages], |seed| {
        let mut world = settled(seed, 72, Config::lan());
        delay(&mut world, 1500);
        world.run_for(s(30));
        reset_packet_counters(&mut world);
        world.network.loss = 0.3;
        world.run_for(s(30));
        [sum(&world, |(sent, _)| sent.messages()) as f64 / 72.0]
    });
}

#[test]
fn a_slowed_minority_loses_quorum_in_time() {
    let large =
        [(250, 3), (400, 30), (600, 12), (1500, 30)].map(|(millis, side)| (millis, side, 64));
    let small = [(2, 5), (2, 11), (5, 11)]
        .into_iter()
        .flat_map(|(side, size)| [250, 400, 600, 900].map(|millis| (millis, side, size)));
    for (millis, minority, size) in large.into_iter().chain(small) {
        let mut world = settled(millis, size, Config::lan());
        delay(&mut world, millis);
        world.run_for(s(30));
        world
            .network
            .cut_into(&[group(0, minority), group(minority, size)]);
        world.run_for(Config::lan().quorum_overlap_max());
        let has_quorum =
            |world: &World| (0..minority).any(|node| world.nodes[node].engine().has_quorum());
        assert_eq!(
            world.run_until(s(60), has_quorum),
            None,
            "{millis} ms, {minority} of {size}"
        );
    }
}

/// A cut-off node gets no more late acks, so its slowdown ends during the partition.
#[test]
fn a_minority_does_not_regain_quorum_when_its_slowdown_ends() {
    for seed in 0..8 {
        let mut world = settled(seed, 64, Config::lan());
        delay(&mut world, 250);
        world.run_for(s(30));
        world.network.cut_into(&[group(0, 3), group(3, 64)]);
        world.run_for(Config::lan().quorum_overlap_max());
        let has_quorum = |world: &World| (0..3).any(|node| world.nodes[node].engine().has_quorum());
        assert_eq!(world.run_until(s(20), has_quorum), None, "seed {seed}");
    }
}

#[test]
fn a_slowed_survivor_detects_the_crash_of_its_only_peer() {
    let is_slowed = |world: &World| world.nodes[0].engine().slowdown() > 1;
    let mut slowed = 0;
    for seed in 0..24 {
        let mut world = settled(seed, 2, Config::lan());
        while !is_slowed(&world) && world.now.since(Instant::ORIGIN) < s(120) {
            world.pause(0);
            world.run_for(ms(900));
            world.resume(0);
            world.run_for(ms(10));
        }
        // Not every run has enough late timers to slow the node.
        slowed += usize::from(is_slowed(&world));
        world.crash(1);
        let detected = world.run_until(s(25), |world| world.nodes[0].engine().size() == 1);
        assert!(detected.is_some(), "seed {seed}");
    }
    assert!(slowed >= 4, "{slowed} runs slowed the node");
}

#[test]
fn a_rolling_boot_is_batched_and_needs_few_votes() {
    let messages = limit("messages per node", 175.0, With(120.0), Without(228.0));
    assert_means(3, [messages], |seed| {
        let mut world = seeded::new(seed);
        world.add();
        for _ in 1..128 {
            let joiner = world.add();
            world.send_join(joiner, 0);
            world.run_for(ms(100));
        }
        assert!(world.run_until(s(10), World::is_converged).is_some());
        let all_vote =
            |world: &World| world.nodes[127].engine().quorum_status().voters().count() == 127;
        assert!(world.run_until(s(30), all_vote).is_some());
        let votes = world.nodes[0].engine().quorum_status().epoch().unwrap();
        assert!(votes < 20, "{votes} votes");
        [sum(&world, |(sent, _)| sent.messages()) as f64 / 128.0]
    });
}
