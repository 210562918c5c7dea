//! What joins, leaves and votes cost in a settled cluster, and that updates still spread quickly
//! under packet loss.

use std::time::Duration;

use convoke_core::{Config, Departure, NodeId};

use super::limits::{With, Without, assert_means, limit};
use super::{World, ms, reset_packet_counters, s, settled, sum};

const SIZE: usize = 128;

/// The time until every running node lists the member, or none does.
fn spread(world: &mut World, id: NodeId, is_listed: bool) -> Duration {
    let all_agree = |world: &World| {
        let running = world.nodes.iter().filter(|node| node.is_running());
        let mut members = running.map(|node| node.engine().member(id));
        members.all(|member| member.is_some_and(|it| it.is_present()) == is_listed)
    };
    world.run_until(s(10), all_agree).expect("views converge")
}

fn join(world: &mut World) -> Duration {
    let joiner = world.add();
    world.begin_join(joiner, 0);
    let id = world.nodes[joiner].name.id();
    let is_admitted = |world: &World| world.nodes[0].engine().member(id).is_some();
    world.run_until(s(10), is_admitted).expect("it joins");
    spread(world, id, true)
}

fn leave(world: &mut World, leaver: usize) -> Duration {
    let begun = world.tell(leaver, |engine, now| engine.leave(now, Departure::Shutdown));
    begun.expect("a shutdown always starts");
    let time = spread(world, world.nodes[leaver].name.id(), false);
    world.run_for(ms(900));
    world.crash(leaver);
    time
}

fn stale_rumors(world: &World) -> u64 {
    let running = world.nodes.iter().filter(|node| node.is_running());
    running.map(|node| node.engine().stats().stale_rumors).sum()
}

#[test]
fn a_join_reaches_each_member_twice_and_opens_only_connections_that_last() {
    let duplicates = limit("duplicates per node", 1.25, With(1.07), Without(3.0));
    assert_means(3, [duplicates], |seed| {
        let mut world = settled(seed, SIZE, Config::lan());
        let before = stale_rumors(&world);
        assert!(join(&mut world) < ms(60));
        world.run_for(s(5));
        let handshakes = world.nodes[SIZE].sent.handshakes;
        assert!(handshakes <= 11, "the seed and ten neighbors: {handshakes}");
        [(stale_rumors(&world) - before) as f64 / SIZE as f64]
    });
}

/// Replaces one member a second. Returns the bytes per node and second, and the number of votes.
fn replace_twenty(world: &mut World) -> (f64, u64) {
    let epoch = |world: &World| {
        world.nodes[0]
            .engine()
            .quorum_status()
            .epoch()
            .expect("a set")
    };
    let (began, before) = (world.now, epoch(world));
    reset_packet_counters(world);
    for leaver in 1..=20 {
        join(world);
        world.run_for(ms(80));
        assert!(leave(world, leaver) < ms(5));
    }
    assert_eq!(world.wrong_failures(began).len(), 0);
    let node_seconds = world.now.since(began).as_secs_f64() * SIZE as f64;
    let bytes = sum(world, |(sent, _)| sent.bytes) as f64;
    (bytes / node_seconds, epoch(world) - before)
}

#[test]
fn one_replacement_a_second_costs_a_node_under_three_kilobytes_a_second() {
    let (rate, votes) = replace_twenty(&mut settled(1, SIZE, Config::lan()));
    // The rate is about 2,110, and differs by less than 1% between seeds.
    assert!(rate < 2800.0, "{rate} B/s");
    assert!(votes > 0, "votes are included");
}

#[test]
fn dead_members_add_little_to_the_cost_of_churn() {
    // Without autoclean, the dead keep their seats through all votes.
    for autoclean in [Config::lan().autoclean, None] {
        let ratio = limit("times the traffic", 1.25, With(1.0), Without(1.8));
        let votes = limit("votes", 8.0, With(2.0), Without(18.0));
        assert_means(2, [ratio, votes], |seed| {
            let [(usual, _), (bytes, votes)] = [0, 3].map(|dead| {
                let mut world = settled(
                    seed,
                    SIZE,
                    Config {
                        autoclean,
                        ..Config::lan()
                    },
                );
                (SIZE - dead..SIZE).for_each(|node| world.kill(node));
                world.run_for(s(5));
                replace_twenty(&mut world)
            });
            [bytes / usual, votes as f64]
        });
    }
}

#[test]
fn under_loss_updates_do_not_wait_for_anti_entropy() {
    let slow = limit("updates of 24 above 0.1 s", 0.8, With(0.0), Without(4.0));
    assert_means(4, [slow], |seed| {
        let mut world = settled(seed, SIZE, Config::lan());
        let loss = [0.005, 0.02, 0.05, 0.1][seed as usize];
        world.network.loss = loss;
        world.run_for(s(60));
        let mut slow = 0;
        for leaver in 1..=12 {
            let times = [join(&mut world), leave(&mut world, leaver)];
            slow += times.into_iter().filter(|&time| time > ms(100)).count();
            world.run_for(s(2));
        }
        // One run in twenty has one slow update. Without the rule, there are 5 at a loss of 5%, and 10
        // at 10%.
        assert!(slow <= 1, "{slow} slow updates at a loss of {loss}");
        [slow as f64]
    });
}

#[test]
fn a_join_during_a_mass_failure_reaches_the_survivors_before_the_failures_do() {
    for (seed, delay) in [(1, ms(0)), (2, ms(500)), (3, s(2))] {
        let mut world = settled(seed, SIZE, Config::lan());
        (1..SIZE).step_by(3).for_each(|node| world.crash(node));
        world.run_for(delay);
        let time = join(&mut world);
        assert!(time < s(3), "{delay:?}: {time:?}");
    }
}

#[test]
fn a_voter_that_the_proposer_cannot_reach_gets_the_set_from_its_neighbors() {
    let mut world = settled(1, 40, Config::lan());
    let epoch = |world: &World, node: usize| world.nodes[node].engine().quorum_status().epoch();
    let before = epoch(&world, 0);
    let oldest = (0..40).min_by_key(|&node| {
        let profile = world.nodes[node].engine().profile();
        (profile.instance.started_ms(), profile.id())
    });
    let proposer = oldest.unwrap();
    let unreached: Vec<_> = (0..40).filter(|&n| n != proposer).step_by(8).collect();
    for &node in &unreached {
        world.network.cut_pair(proposer, node);
    }
    let joiner = world.add();
    world.begin_join(joiner, proposer);
    let has_voted = |world: &World| epoch(world, proposer) > before;
    world.run_until(s(30), has_voted).expect("a vote");
    assert!(unreached.iter().all(|&node| epoch(&world, node) == before));
    let all_have_it = |world: &World| (0..40).all(|node| epoch(world, node) > before);
    assert!(world.run_until(s(5), all_have_it).is_some());
}
