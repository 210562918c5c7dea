//! Scenarios that fail without one of the rules listed in `../README.md`.
//!
//! `tests/without-rule` verifies this. It turns each rule off with an edit from `switches.txt`.

mod detection;
mod false_failures;
mod gossip;
mod slowdown;

use std::collections::BTreeMap;
use std::time::Duration;

use convoke_core::sim::{Health, Machine, Sent};
use convoke_core::{Config, Event};

use super::limits::{With, Without, assert_means, limit};
use super::{World, ms, reset_packet_counters, s, seeded, sum};

/// A settled cluster with the LAN defaults, whose traffic is counted from now on.
fn cluster(seed: u64, size: usize) -> World {
    cluster_on(seed, size, |_| {})
}

/// The same, on hosts or a network that `prepare` sets up.
fn cluster_on(seed: u64, size: usize, prepare: impl FnOnce(&mut World)) -> World {
    let mut world = seeded::empty(seed, Config::lan());
    prepare(&mut world);
    world.settle_cluster(size);
    world.run_for(s(20));
    reset_packet_counters(&mut world);
    world
}

/// A random time in this range of milliseconds.
fn random_ms(seed: u64, range: std::ops::Range<u64>) -> Duration {
    ms(seeded::rng(seed).u64(range))
}

/// Seconds until a condition holds.
#[track_caller]
fn seconds_until(world: &mut World, holds: impl Fn(&World) -> bool) -> f64 {
    let took = world.run_until(s(200), holds);
    took.expect("the condition holds in time").as_secs_f64()
}

/// Stops `count` random members, and returns them.
fn stop_some(
    world: &mut World,
    seed: u64,
    count: usize,
    stop: fn(&mut World, usize),
) -> Vec<usize> {
    let mut victims = world.running();
    seeded::rng(seed).shuffle(&mut victims);
    victims.truncate(count);
    victims.iter().for_each(|&victim| stop(world, victim));
    victims
}

/// Seconds until all others have marked these members failed.
fn await_failures(world: &mut World, victims: &[usize]) -> f64 {
    seconds_until(world, |world| {
        (victims.iter()).all(|&victim| world.all_hold(victim, Health::Failed))
    })
}

/// Stops `count` random members, and returns the seconds until all others have marked them failed.
fn detect(world: &mut World, seed: u64, count: usize, stop: fn(&mut World, usize)) -> f64 {
    let victims = stop_some(world, seed, count, stop);
    await_failures(world, &victims)
}

/// Disconnects these nodes from all others.
fn isolate(world: &mut World, nodes: std::ops::Range<usize>) {
    let (inside, outside) = (0..world.nodes.len()).partition(|node| nodes.contains(node));
    world.network.cut_into(&[inside, outside]);
}

fn pause_for(world: &mut World, nodes: impl IntoIterator<Item = usize> + Clone, time: Duration) {
    nodes.clone().into_iter().for_each(|node| world.pause(node));
    world.run_for(time);
    nodes.into_iter().for_each(|node| world.resume(node));
}

fn await_suspicion(world: &mut World, subject: usize) {
    seconds_until(world, |world| {
        let mut others = world.running().into_iter().filter(|&node| node != subject);
        others.any(|node| world.health(node, subject) != Health::Alive)
    });
}

fn set_tag(world: &mut World, node: usize, value: u32) {
    let tags = BTreeMap::from([("k".to_owned(), value.to_string())]);
    let set = world.tell(node, |engine, now| engine.set_tags(now, tags));
    set.expect("one tag fits");
}

fn have_one_fingerprint(world: &World) -> bool {
    let first = world.nodes[0].engine().fingerprint();
    (world.nodes.iter()).all(|node| node.engine().fingerprint() == first)
}

/// Number of failure events for which `counts(observer, member)` holds. Unlike
/// [`World::wrong_failures`], it includes those about paused members.
fn failures(world: &World, counts: impl Fn(usize, usize) -> bool) -> f64 {
    let index = |name| world.nodes.iter().position(|node| node.name == name);
    let nodes = world.nodes.iter().enumerate();
    let events = nodes.flat_map(|(by, node)| node.events.iter().map(move |(_, it)| (by, it)));
    let counted = events.filter(|(by, event)| match event {
        Event::MemberFailed { member, .. } => {
            index(member.name.clone()).is_some_and(|about| counts(*by, about))
        }
        _ => false,
    });
    counted.count() as f64
}

fn per_node(world: &World, of: impl Fn(&Sent) -> u64) -> f64 {
    sum(world, |(sent, _)| of(sent)) as f64 / world.nodes.len() as f64
}

fn kilobytes_per_node(world: &World) -> f64 {
    per_node(world, |sent| sent.bytes) / 1000.0
}

fn measured_cpu(world: &mut World) {
    world.machine = Machine::MEASURED;
}
