//! Failed voters yield their seats, so a cluster keeps quorum while its hosts vanish or are replaced.

use std::time::Duration;

use convoke_core::config::{QuorumRule, QuorumTie, SplitBrain};
use convoke_core::sim::report::Net;
use convoke_core::sim::{Disk, Health};
use convoke_core::voting::{Bootstrap, LEASE_DEFAULT, NoQuorum};
use convoke_core::{Config, Event};

use super::large_fleets::fleet;
use super::nonvoters::voters;
use super::voting::{ever_lost_quorum, with_quorum};
use super::{World, group, ms, s, seeded, settled};

/// When the successors start, relative to the crashes.
#[derive(Clone, Copy, Debug)]
enum Order {
    Before,
    Together,
    After,
}

type Step<'a> = &'a dyn Fn(&mut World);

const ORDERS: [Order; 3] = [Order::Before, Order::Together, Order::After];

fn cluster(seed: u64, size: usize) -> World {
    fleet(seed, size, Net::Lan, |_| true)
}

fn add(world: &mut World, by: usize) -> usize {
    let new = world.add_down();
    world.nodes[new].bootstrap = Bootstrap::JoinOnly;
    world.start(new);
    world.begin_join(new, by);
    new
}

fn epoch(world: &World, node: usize) -> Option<u64> {
    world.nodes[node].engine().quorum_status().epoch()
}

/// Crashes and replaces the `count` oldest nodes in every `period`, until all and two more waves are replaced.
/// Returns whether the nodes that kept running never lost quorum, and all have it in the end.
fn survives(mut world: World, disk: Disk, count: usize, period: Duration, order: Order) -> bool {
    let began = world.now;
    for _ in 0..world.running().len() / count + 2 {
        let running = world.running();
        let (going, staying) = running.split_at(count);
        let crash = |world: &mut World| going.iter().for_each(|&node| world.crash(node));
        let start = |world: &mut World| staying[..count].iter().for_each(|&by| _ = add(world, by));
        let (first, gap, second): (Step<'_>, _, Step<'_>) = match order {
            Order::Before => (&start, period / 4, &crash),
            Order::Together => (&crash, Duration::ZERO, &start),
            Order::After => (&crash, period / 2, &start),
        };
        for (step, time) in [(first, gap), (second, period - gap)] {
            step(&mut world);
            world
                .running()
                .into_iter()
                .for_each(|node| world.set_disk(node, disk));
            world.run_for(time);
        }
    }
    world.run_for(world.config.suspicion_max);
    let mut events = world.nodes.iter().flat_map(|node| &node.events);
    !events.any(|(at, event)| *at > began && *event == Event::QuorumLost)
        && with_quorum(&world) == world.running()
}

#[track_caller]
fn assert_survives(seeds: u64, count: usize, period: Duration, build: impl Fn(u64) -> World) {
    for (seed, order) in (0..seeds).flat_map(|seed| ORDERS.map(|order| (seed, order))) {
        let world = build(seed);
        let size = world.nodes.len();
        assert!(
            survives(world, Disk::Fast, count, period, order),
            "{size} members, {order:?}, seed {seed}"
        );
    }
}

#[test]
fn ten_voters_keep_quorum_when_a_host_vanishes_every_fifteen_seconds() {
    for seed in 0..4 {
        let mut world = cluster(seed, 10);
        let mut hosts = group(0, 10);
        seeded::rng(seed).shuffle(&mut hosts);
        for &host in &hosts[2..] {
            world.crash(host);
            world.run_for(s(15));
            let running = world.running();
            assert_eq!(with_quorum(&world), running, "seed {seed}");
            assert_eq!(voters(&world).len(), running.len() | 1, "seed {seed}");
        }
        let has_lapsed = |&host: &usize| ever_lost_quorum(&world, host);
        assert!(!hosts[..2].iter().any(has_lapsed), "seed {seed}");
    }
}

#[test]
fn voters_that_restart_at_once_take_no_vote() {
    let mut world = cluster(1, 5);
    let before = epoch(&world, 4);
    (0..2).for_each(|node| world.kill(node));
    let is_known = |world: &World| (0..2).all(|node| world.all_hold(node, Health::Failed));
    assert!(world.run_until(s(10), is_known).is_some());
    world.run_for(s(1));
    (0..2).for_each(|node| world.start(node));
    world.run_for(s(30));
    assert_eq!(epoch(&world, 4), before);
}

#[test]
fn quorum_survives_a_replaced_crash_every_ten_seconds() {
    for size in [3, 4, 5, 13] {
        assert_survives(4, 1, s(10), |seed| cluster(seed, size));
    }
}

#[test]
fn quorum_survives_when_the_largest_minority_is_replaced_every_twenty_seconds() {
    for size in [5, 7, 9] {
        assert_survives(2, size / 2, s(20), |seed| cluster(seed, size));
    }
}

#[test]
fn prompt_successors_leave_the_same_margin_as_late_ones() {
    let margin = |size: usize, dead: usize, count: usize, delay: Duration| {
        let mut world = cluster(1, size);
        (0..dead).for_each(|node| world.crash(node));
        world.run_for(s(30));
        (dead..dead + count).for_each(|node| world.crash(node));
        world.run_for(delay);
        (0..count).for_each(|_| _ = add(&mut world, size - 1));
        world.run_for(s(30));
        let seats = voters(&world).len();
        world.running().len() - (seats / 2 + 1)
    };
    for size in 3..=9_usize {
        for lost in 1..size.div_ceil(2) {
            for dead in 0..lost {
                let [prompt, late] = [s(0), s(15)].map(|it| margin(size, dead, lost - dead, it));
                assert_eq!(prompt, late, "{lost} of {size} lost, {dead} not replaced");
            }
        }
    }
}

#[test]
fn thirteen_keep_quorum_when_a_third_are_replaced_every_fifteen_seconds() {
    assert_survives(4, 4, s(15), |seed| cluster(seed, 13));
}

#[test]
#[ignore = "takes a minute; tests/run --long runs it"]
fn three_hundred_keep_quorum_when_a_third_are_replaced_every_fifteen_seconds() {
    assert_survives(1, 100, s(15), |seed| cluster(seed, 300));
}

#[test]
fn quorum_survives_turnover_with_slow_disks_and_over_a_wan() {
    for size in [3, 5] {
        assert_survives(2, 1, s(30), |seed| fleet(seed, size, Net::Wan, |_| true));
        for order in ORDERS {
            let is_kept = survives(cluster(1, size), Disk::Slow(ms(500)), 1, s(15), order);
            assert!(is_kept, "{size} members, {order:?}");
        }
    }
}

#[test]
fn a_crash_among_three_or_five_voters_takes_no_vote() {
    let clusters = [
        cluster(1, 3),
        cluster(2, 5),
        fleet(3, 9, Net::Lan, |node| node < 5),
    ];
    for mut world in clusters {
        let before = epoch(&world, 1);
        world.crash(0);
        world.run_for(s(60));
        assert_eq!(epoch(&world, 1), before);
    }
}

/// Crashes and restarts random hosts, and checks that any majority of them has quorum.
#[track_caller]
fn assert_majorities_have_quorum(mut world: World, seed: u64) {
    let size = world.nodes.len();
    let mut rng = seeded::rng(seed);
    for step in 0..10 {
        let node = rng.usize(..size);
        if world.nodes[node].is_running() {
            world.crash(node);
        } else {
            world.start(node);
        }
        world.run_for(s(25));
        if world.running().len() * 2 > size {
            let running = world.running();
            assert_eq!(with_quorum(&world), running, "seed {seed}, step {step}");
        }
    }
}

#[test]
fn three_or_four_hosts_that_crash_and_return_have_quorum_whenever_most_of_them_run() {
    for seed in 0..40 {
        assert_majorities_have_quorum(cluster(seed, 3 + seed as usize % 2), seed);
    }
}

fn of_known_size(seed: u64, size: usize, intended_voters: u32) -> World {
    let config = Config {
        intended_voters,
        autoclean: Some(s(40)),
        ..Config::lan()
    };
    settled(seed, size, config)
}

#[test]
fn three_of_five_hosts_have_quorum_after_outages_in_any_order() {
    for seed in 0..20 {
        assert_majorities_have_quorum(of_known_size(seed, 5, 5), seed);
    }
}

#[test]
fn a_fleet_above_its_intended_size_outlasts_hosts_that_vanish_down_to_a_majority_of_that_size() {
    let mut world = of_known_size(1, 10, 5);
    for host in 0..7 {
        world.crash(host);
        world.run_for(s(15));
        assert_eq!(with_quorum(&world), world.running());
    }
    assert_eq!(voters(&world), group(5, 10));
}

#[test]
fn successors_take_the_seats_of_a_cluster_of_known_size() {
    assert_survives(2, 1, s(10), |seed| of_known_size(seed, 5, 5));
}

#[test]
fn a_lower_intended_size_frees_the_seats_of_failed_voters() {
    let mut world = of_known_size(1, 5, 5);
    (0..2).for_each(|host| world.crash(host));
    world.run_for(s(20));
    assert_eq!(voters(&world).len(), 5);
    world.tell(4, |engine, _| engine.set_intended_voters(3));
    world.run_for(s(15));
    assert_eq!(voters(&world), group(2, 5));
}

#[test]
fn an_unseated_voter_cannot_restore_quorum_and_the_status_names_those_that_can() {
    let mut world = cluster(1, 5);
    for node in 0..4 {
        world.crash(node);
        world.run_for(s(20));
    }
    (0..2).for_each(|node| world.start(node));
    world.run_for(s(30));
    let awaited =
        NoQuorum::VotersUnreachable([2, 3].map(|node| world.nodes[node].name.clone()).into());
    for node in world.running() {
        assert_eq!(
            world.nodes[node].engine().quorum_status().reason(),
            Some(&awaited)
        );
    }
    world.start(2);
    world.run_for(s(20));
    assert_eq!(with_quorum(&world), [0, 1, 2, 4]);
}

#[test]
fn without_autoclean_a_failed_voter_keeps_its_seat() {
    let mut world = settled(
        1,
        3,
        Config {
            autoclean: None,
            ..Config::lan()
        },
    );
    world.crash(0);
    add(&mut world, 1);
    world.run_for(s(60));
    assert_eq!(voters(&world), group(0, 4));
}

/// A node without autoclean keeps failed voters in the sets that it proposes.
#[test]
fn the_set_settles_beside_a_proposer_that_keeps_failed_voters() {
    let mut world = cluster(1, 3);
    world.tell(0, |engine, now| engine.set_autoclean(now, None));
    world.crash(2);
    add(&mut world, 1);
    world.run_for(s(20));
    let before = epoch(&world, 0);
    world.run_for(s(60));
    assert_eq!((voters(&world), epoch(&world, 0)), (vec![0, 1, 3], before));
}

#[test]
fn down_all_still_downs_everyone_after_two_crashes() {
    let mut world = settled(
        1,
        6,
        Config {
            split_brain: SplitBrain::DownAll,
            ..Config::lan()
        },
    );
    for node in [0, 1] {
        world.crash(node);
        add(&mut world, 5);
    }
    world.run_for(s(60));
    assert!((2..6).all(|node| world.nodes[node].engine().downed().is_some()));
}

#[test]
fn unseated_hosts_behind_a_cut_gain_neither_quorum_nor_a_lease() {
    let (mut world, job) = (cluster(1, 3), "job".parse().expect("a name"));
    let campaign = |world: &mut World, node| {
        world
            .campaign(node, &job, LEASE_DEFAULT)
            .expect("a campaign");
    };
    campaign(&mut world, 0);
    world.run_for(s(5));
    for node in [0, 1] {
        campaign(&mut world, node + 1);
        world.crash(node);
        add(&mut world, 2);
        world.run_for(s(20));
    }
    world.network.cut_into(&[group(0, 2), group(2, 5)]);
    for node in [0, 1] {
        world.start(node);
        campaign(&mut world, node);
    }
    let changed = world.run_until(s(60), |world| with_quorum(world) != group(2, 5));
    assert_eq!(changed, None);
    let leaders: Vec<_> = world.terms.iter().map(|term| term.node).collect();
    assert_eq!(leaders, [0, 1, 2]);
    assert!(
        world
            .terms
            .is_sorted_by(|a, b| a.ended <= b.began && a.token < b.token)
    );
}

/// The four that were cut off first still hold the set of nine, and their new side has a majority of it.
#[test]
fn after_a_set_has_shrunk_only_a_majority_of_the_new_set_has_quorum() {
    for seed in 0..8 {
        let mut world = cluster(seed, 9);
        world.network.cut_into(&[group(0, 5), group(5, 9)]);
        world.run_for(s(30));
        world.network.mend();
        world.network.cut_into(&[group(0, 3), group(3, 9)]);
        world.run_for(world.config.quorum_overlap_max());
        let wrong = world.run_until(s(30), |world| with_quorum(world) != group(0, 3));
        assert_eq!(wrong, None, "seed {seed}");
    }
}

#[test]
#[ignore = "takes a minute; tests/run --long runs it"]
fn a_cut_that_moves_between_zones_leaves_quorum_with_the_majority() {
    let mut world = cluster(1, 300);
    for zone in [0, 1, 2, 0] {
        let (cut_off, rest): (Vec<_>, Vec<_>) = (0..300).partition(|node| node % 3 == zone);
        world.network.mend();
        world.network.cut_into(&[cut_off, rest.clone()]);
        world.run_for(s(60));
        assert_eq!(with_quorum(&world), rest, "zone {zone}");
    }
}

#[test]
fn a_restart_of_a_voter_unseats_nobody_in_a_sample() {
    let mut world = cluster(1, 150);
    let seated = voters(&world);
    seated[..10].iter().for_each(|&node| world.crash(node));
    world.run_for(s(20));
    world.shut_down(seated[10]);
    world.start(seated[10]);
    world.run_for(s(90));
    assert_eq!(voters(&world), seated);
}

#[test]
fn where_the_oldest_breaks_ties_four_voters_survive_any_two_crashes_in_a_row() {
    for (first, second) in (0..4).flat_map(|first| (1..4).map(move |by| (first, (first + by) % 4)))
    {
        let mut world = settled(1, 4, tie_to_oldest());
        for node in [first, second] {
            world.crash(node);
            world.run_for(s(20));
        }
        assert_eq!(with_quorum(&world), world.running(), "{first}, {second}");
    }
    assert_survives(4, 1, s(10), |seed| settled(seed, 3, tie_to_oldest()));
}

/// The voter that is cut off still holds the set of four, in which it may win a tie with any other voter.
#[test]
fn a_voter_that_has_yielded_its_seat_wins_no_tie() {
    for (unseated, partner) in (0..4).flat_map(|node| (1..4).map(move |by| (node, (node + by) % 4)))
    {
        let mut world = settled(1, 4, tie_to_oldest());
        let without = |side: &[usize]| (0..4).filter(|node| !side.contains(node)).collect();
        world
            .network
            .cut_into(&[vec![unseated], without(&[unseated])]);
        world.run_for(s(20));
        let pair = vec![unseated, partner];
        let rest: Vec<usize> = without(&pair);
        world.network.mend();
        world.network.cut_into(&[pair, rest.clone()]);
        world.run_for(world.config.quorum_overlap_max());
        let wrong = world.run_until(s(30), |world| with_quorum(world) != rest);
        assert_eq!(wrong, None, "{unseated} and {partner}");
    }
}

fn tie_to_oldest() -> Config {
    Config {
        quorum_tie: QuorumTie::Oldest,
        ..Config::lan()
    }
}

#[test]
fn a_static_quorum_of_fixed_hosts_returns_as_soon_as_enough_of_them_run() {
    let config = Config {
        quorum: QuorumRule::Static(3),
        ..Config::lan()
    };
    let mut world = settled(1, 4, config);
    let steps: [Step<'_>; 3] = [&|it| it.crash(3), &|it| it.shut_down(2), &|it| it.crash(1)];
    for step in steps {
        step(&mut world);
        world.run_for(s(20));
    }
    world.start(2);
    world.start(3);
    world.run_for(s(5));
    assert_eq!(with_quorum(&world), [0, 2, 3]);
}
