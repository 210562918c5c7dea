//! Markers reach every member that supports them, as fast as updates do, and change nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use convoke_core::marker::{Marker, MarkerPacket};
use convoke_core::{Config, Event, Instant, codec};

use super::{World, ms, s, seeded, settled};

const STEP: Duration = Duration::from_micros(500);

/// Sends a marker from node 0 and delivers its packets for `time`, except when `is_lost` returns
/// true for the recipient. Returns the recipient of each packet.
fn spread(
    world: &mut World,
    run: u64,
    time: Duration,
    mut is_lost: impl FnMut(usize) -> bool,
) -> Vec<usize> {
    // Retransmissions of an earlier marker may still be queued.
    for node in world.running() {
        world.nodes[node].markers.clear();
    }
    let marker = Marker { run, index: 0 };
    world.tell(0, |engine, now| engine.send_marker(now, marker));
    let (end, mut recipients) = (world.now + time, Vec::new());
    while world.now < end {
        world.run_for(STEP);
        for from in world.running() {
            for (to, packet) in std::mem::take(&mut world.nodes[from].markers) {
                let to = world
                    .nodes
                    .iter()
                    .position(|it| it.name == to.name)
                    .expect("a node");
                let packet = codec::decode_marker(&codec::encode_marker(&packet));
                let (packet, from) = (
                    packet.ok().flatten().expect("a marker"),
                    world.nodes[from].contact(),
                );
                recipients.push(to);
                if !is_lost(to) {
                    world.tell(to, |engine, now| engine.handle_marker(now, &from, packet));
                }
            }
        }
    }
    recipients
}

fn has_seen(world: &World, node: usize, run: u64) -> bool {
    world.nodes[node].engine().markers_seen(run).count() == 1
}

fn events_since(world: &World, since: Instant) -> impl Iterator<Item = &(Instant, Event)> {
    let events = world.nodes.iter().flat_map(|node| &node.events);
    events.filter(move |(at, _)| *at >= since)
}

#[test]
fn a_marker_reaches_every_member_and_changes_nothing() {
    for seed in 0..12 {
        let mut rng = seeded::rng(seed);
        let size = rng.usize(2..40);
        let mut world = settled(seed, size, Config::lan());
        world.run_for(s(5));
        let (since, fingerprint) = (world.now, world.nodes[0].engine().fingerprint());
        // Nothing repairs the loss of all copies, so each member loses at most one.
        let mut losers = BTreeSet::new();
        let is_lost = |to| rng.f64() < 0.03 && losers.insert(to);
        let recipients = spread(&mut world, seed, ms(900), is_lost);
        assert!(recipients.len() <= size * 8, "seed {seed}");
        for node in 0..size {
            assert!(has_seen(&world, node, seed), "seed {seed}: {node}");
            assert_eq!(world.nodes[node].engine().fingerprint(), fingerprint);
        }
        assert_eq!(events_since(&world, since).next(), None, "seed {seed}");
    }
}

#[test]
fn a_marker_spreads_like_a_change_of_tags() {
    let mut world = settled(1, 48, Config::lan());
    world.run_for(s(100));
    let (mut markers, mut tags) = (Duration::ZERO, Duration::ZERO);
    for run in 0..6 {
        let since = world.now;
        let copies = spread(&mut world, run, ms(100), |_| false).len();
        assert!(copies <= 4 + 2 * 47, "{copies} copies");
        let seen = (world.nodes.iter()).flat_map(|node| node.engine().markers_seen(run));
        markers += seen.map(|(_, at)| at - since).sum();
        world.run_for(s(2));
        let (since, new) = (world.now, BTreeMap::from([("run".into(), run.to_string())]));
        (world.tell(0, |engine, now| engine.set_tags(now, new))).unwrap();
        world.run_for(s(2));
        tags += events_since(&world, since).map(|(at, _)| *at - since).sum();
    }
    let ratio = markers.div_duration_f64(tags);
    assert!((0.8..1.25).contains(&ratio), "{markers:?} and {tags:?}");
}

#[test]
fn a_flood_of_markers_is_bounded_and_counted() {
    let mut world = settled(1, 2, Config::lan());
    let flood = |world: &mut World, run| {
        for index in 0..1100 {
            world.tell(0, |engine, now| {
                engine.send_marker(now, Marker { run, index });
            });
        }
        world.nodes[0].engine().markers_seen(run).count()
    };
    assert_eq!(flood(&mut world, 1), 1024);
    assert_eq!(world.nodes[0].engine().stats().rumors_dropped, 76);
    world.run_for(s(61));
    assert_eq!(flood(&mut world, 2), 1024);
}

#[test]
fn a_marker_of_another_cluster_is_ignored_and_other_decoders_skip_it() {
    let mut world = settled(1, 2, Config::lan());
    let packet = MarkerPacket {
        cluster: convoke_core::ClusterId(1).tag(),
        marker: Marker { run: 2, index: 3 },
    };
    let bytes = codec::encode_marker(&packet);
    assert_eq!(
        bytes[codec::HEADER_BYTES..],
        [18, 9, 2, 0, 0, 0, 0, 0, 0, 0, 3]
    );
    let with_identity = [&bytes[..], &[19, 0]].concat();
    assert!(codec::decode(&with_identity).unwrap().messages.is_empty());
    assert!(codec::decode_marker(&bytes[..bytes.len() - 1]).is_err());
    let from = world.nodes[1].contact();
    world.tell(0, |engine, now| engine.handle_marker(now, &from, packet));
    assert!(!has_seen(&world, 0, 2));
}
