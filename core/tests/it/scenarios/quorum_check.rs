//! The quorum check: each of its parts, its status, and its edges. See also `short_timers`.

use convoke_core::config::{QuorumRule, QuorumTie, SplitBrain};
use convoke_core::voting::NoQuorum;
use convoke_core::{Config, Event};

use super::blips::{has_quorum_within, split_after_delay};
use super::overload::delay;
use super::short_timers::configs;
use super::split_brain::oldest;
use super::voting::{ever_lost_quorum, with_quorum};
use super::{World, group, ms, s, seeded, settled};

#[track_caller]
fn assert_quorum_was_kept(world: &World, case: &str) {
    let mut lapsed = world.running();
    lapsed.retain(|&node| ever_lost_quorum(world, node));
    assert_eq!(lapsed, [0; 0], "{case}");
}

#[test]
fn on_slow_links_only_the_minority_loses_quorum() {
    for (seed, config) in (0..).zip(configs()) {
        let mut world = settled(seed, 13, config);
        delay(&mut world, 450);
        world.run_for(s(20));
        world.network.cut_into(&[group(0, 4), group(4, 13)]);
        world.run_for(world.config.quorum_overlap_max());
        assert!(!has_quorum_within(&mut world, &group(0, 4), 20));
        assert!(!(4..13).any(|node| ever_lost_quorum(&world, node)));
    }
}

#[test]
fn a_lapsed_node_names_the_silent_voters() {
    for quorum in [QuorumRule::Majority, QuorumRule::Static(3)] {
        // Probes are so rare that the check lapses before the detector finds the cut.
        let config = Config {
            probe_interval: s(30),
            quorum,
            ..configs()[0].clone()
        };
        let mut world = settled(0, 5, config);
        world.network.cut_into(&[group(0, 2), group(2, 5)]);
        world.run_for(world.config.quorum_overlap_max());
        let silent: Vec<_> = world.nodes[2..].iter().map(|it| it.name.clone()).collect();
        let status = world.nodes[0].engine().quorum_status();
        assert_eq!(status.reason(), Some(&NoQuorum::Unanswered(silent.clone())));
        let text = status.reason().unwrap().to_string();
        assert!(silent.iter().all(|it| text.contains(it.as_str())), "{text}");
        assert!(!text.contains("force"), "{text}");

        world.network.mend();
        assert!(has_quorum_within(&mut world, &[0], 5));
    }
}

#[test]
fn a_lapsed_side_goes_down_in_time() {
    let config = Config {
        split_brain: SplitBrain::KeepMajority,
        ..configs()[0].clone()
    };
    for seed in 0..3 {
        let mut world = settled(seed, 33, config.clone());
        let mut minority = split_after_delay(&mut world, 750, seed);
        world.run_for(world.config.stable_after + s(2));
        let mut down = world.running();
        down.retain(|&node| world.nodes[node].engine().downed().is_some());
        minority.sort_unstable();
        assert_eq!(down, minority, "seed {seed}");
    }
}

#[test]
fn a_slowed_node_dials_the_voters_that_it_needs() {
    let [config, _] = configs();
    let mut world = settled(0, 63, config);
    delay(&mut world, 150);
    world.run_for(s(6));
    (0..31).for_each(|node| world.crash(node));
    world.run_for(s(20));
    assert_quorum_was_kept(&world, "31 crashes");
}

#[test]
fn lost_datagrams_do_not_make_the_check_lapse() {
    let [config, _] = configs();
    let mut world = settled(0, 41, config);
    (1..41).for_each(|node| world.network.cut_datagrams(0, node));
    world.run_for(s(30));
    assert_quorum_was_kept(&world, "no datagrams");
}

/// One side has most of the old voters, and the other has the joiners. Each can hold a quorum of another set.
#[test]
fn joins_during_a_cut_on_slow_links_keep_a_short_bound() {
    for seed in 0..60 {
        let size = [3, 5, 9][seed as usize % 3];
        let mut world = settled(seed, size, configs()[seed as usize % 2].clone());
        let mut rng = seeded::rng(seed);
        let round_trip = rng.u64(300..1300);
        delay(&mut world, round_trip / 2);
        for _ in 0..=size {
            let joiner = world.add();
            world.send_join(joiner, 0);
        }
        world.run_for(ms(rng.u64(round_trip * 2..round_trip * 6 + 1000)));
        let mut old = group(0, size);
        rng.shuffle(&mut old);
        let mut new = old.split_off(size / 2 + 1);
        new.extend(size..world.nodes.len());
        let sides = [old, new];
        world.network.cut_into(&sides);
        world.run_for(world.config.quorum_overlap_max());

        let cluster = world.nodes[0].engine().membership().cluster;
        let overlap = world.run_until(s(16), |world| {
            let serves = |&node: &usize| {
                let engine = world.nodes[node].engine();
                engine.has_quorum() && engine.membership().cluster == cluster
            };
            sides.iter().all(|side| side.iter().any(serves))
        });
        assert_eq!(overlap, None, "seed {seed}");
    }
}

#[test]
fn a_cluster_grows_past_64_members_and_shrinks_again_with_quorum() {
    let idle_bytes = |world: &mut World| {
        world.run_for(s(20));
        let before = world.nodes[0].sent.bytes;
        world.run_for(s(15));
        world.nodes[0].sent.bytes - before
    };
    let [config, _] = configs();
    let mut world = settled(0, 63, config);
    let checked = idle_bytes(&mut world);
    world.grow(4);
    let unchecked = idle_bytes(&mut world);
    assert!(unchecked * 4 < checked, "{unchecked} and {checked} bytes");
    (63..67).for_each(|node| world.shut_down(node));
    assert!(idle_bytes(&mut world) > unchecked * 4);
    assert_quorum_was_kept(&world, "63, 67 and 63 members");

    let minority = group(0, 31);
    delay(&mut world, 450);
    world.network.cut_into(&[minority.clone(), group(31, 67)]);
    world.run_for(world.config.quorum_overlap_max());
    assert!(!has_quorum_within(&mut world, &minority, 8));
}

#[test]
fn an_even_split_leaves_quorum_only_to_the_side_that_wins_the_tie() {
    for size in [2, 4, 12] {
        for quorum_tie in [Config::lan().quorum_tie, QuorumTie::Oldest] {
            let config = Config {
                quorum_tie,
                ..configs()[0].clone()
            };
            let mut world = settled(0, size, config);
            let sides = [group(0, size / 2), group(size / 2, size)];
            world.network.cut_into(&sides);
            world.run_for(world.config.quorum_overlap_max());
            let serving = with_quorum(&world);
            if quorum_tie == QuorumTie::Oldest {
                assert!(sides.contains(&serving), "{serving:?} of {size}");
                world.run_for(s(20));
                assert!(!serving.iter().any(|&node| ever_lost_quorum(&world, node)));
            } else {
                assert_eq!(serving, [0; 0], "{size} members");
            }
        }
    }
}

#[test]
fn under_keep_oldest_a_winning_minority_loses_quorum_in_time_and_stays_up() {
    // Probes are so rare that the check alone decides.
    let config = Config {
        split_brain: SplitBrain::KeepOldest,
        probe_interval: s(30),
        stable_after: s(4),
        ..configs()[0].clone()
    };
    for seed in 0..4 {
        let mut world = settled(seed, 5, config.clone());
        let mut minority = group(0, 5);
        minority.swap(0, oldest(&world));
        let majority = minority.split_off(2);
        world
            .network
            .cut_into(&[minority.clone(), majority.clone()]);
        world.run_for(world.config.quorum_overlap_max());
        assert_eq!(with_quorum(&world), [0; 0], "seed {seed}");
        world.run_for(s(6));
        let is_down = |&node: &usize| world.nodes[node].engine().downed().is_some();
        assert!(!minority.iter().any(is_down), "seed {seed}");
        assert!(majority.iter().all(is_down), "seed {seed}");
    }
}

/// The size of its side that each down node reports, by node.
fn down_sides(world: &World) -> Vec<(usize, usize)> {
    let side = |node: usize| Some((node, world.nodes[node].engine().downed()?.present));
    world.running().into_iter().filter_map(side).collect()
}

/// Probes are so rare that the detector alone would miss the bound.
fn with_rare_probes(quorum: QuorumRule, split_brain: SplitBrain) -> Config {
    Config {
        quorum,
        split_brain,
        probe_interval: s(5),
        stable_after: s(4),
        ..configs()[0].clone()
    }
}

/// Cuts off the first `losers` nodes. Exactly those go down, in time, and each reports the size of its side.
#[track_caller]
fn assert_only_losers_go_down(world: &mut World, losers: usize, case: &str) {
    let size = world.nodes.len();
    let since = world.now;
    world
        .network
        .cut_into(&[group(0, losers), group(losers, size)]);
    world.run_for(world.config.quorum_overlap_max() + world.config.stable_after);
    let expected: Vec<_> = (0..losers).map(|node| (node, losers)).collect();
    assert_eq!(down_sides(world), expected, "{case}");
    world.run_for(s(20));
    assert_eq!(down_sides(world), expected, "{case}");
    for node in losers..size {
        let mut events = world.nodes[node].events.iter();
        let went_down = events.any(|(at, event)| *at >= since && matches!(event, Event::Downed(_)));
        assert!(!went_down, "{case}: n{node}");
    }
    world.network.mend();
    let healed = world.run_until(s(60), |world| down_sides(world).is_empty());
    assert!(healed.is_some(), "{case}");
}

#[test]
fn keep_majority_keeps_the_majority_under_every_quorum_rule() {
    for (size, losers) in [(3, 1), (5, 2), (13, 3), (13, 6)] {
        let statics = [1, 2, size / 2 + 1, size - 1, size].map(|n| QuorumRule::Static(n as u32));
        for quorum in statics
            .into_iter()
            .chain([QuorumRule::Majority, QuorumRule::None])
        {
            for seed in 0..3 {
                let config = with_rare_probes(quorum, SplitBrain::KeepMajority);
                let mut world = settled(seed, size, config);
                world.run_for(s(9 + seed));
                let case = format!("{losers} of {size}, {quorum:?}, seed {seed}");
                assert_only_losers_go_down(&mut world, losers, &case);
            }
        }
    }
}

#[test]
fn the_static_policy_counts_its_own_number_of_members() {
    for (quorum, least, losers) in [
        (QuorumRule::Static(5), 3, 2),
        (QuorumRule::Static(2), 3, 2),
        (QuorumRule::Majority, 2, 1),
    ] {
        let config = with_rare_probes(quorum, SplitBrain::StaticQuorum(least));
        let mut world = settled(0, 5, config);
        world.run_for(s(9));
        assert_only_losers_go_down(&mut world, losers, &format!("{quorum:?}, {least}"));
    }
}

#[test]
fn a_down_node_counts_the_workers_of_its_side() {
    let config = with_rare_probes(QuorumRule::Majority, SplitBrain::KeepMajority);
    let mut world = seeded::empty(0, config);
    world.voters = |node| node % 4 == 0;
    world.grow(12);
    world.run_for(s(20));
    assert_only_losers_go_down(&mut world, 4, "one voter and three workers");
}

#[test]
fn a_policy_does_not_delay_the_quorum_of_a_restarted_node() {
    for (size, quorum) in [
        (3, QuorumRule::Static(3)),
        (5, QuorumRule::Static(4)),
        (5, QuorumRule::Majority),
    ] {
        for split_brain in [
            SplitBrain::KeepMajority,
            SplitBrain::KeepOldest,
            SplitBrain::DownAll,
        ] {
            for seed in 0..4 {
                let config = Config {
                    suspicion_max: s(12),
                    stable_after: s(12),
                    ..with_rare_probes(quorum, split_brain)
                };
                let mut world = settled(seed, size, config);
                world.kill(1);
                world.run_for(s(2));
                world.start(1);
                // A round of the check takes 2.25 s.
                let took = world.run_until(s(1), |world| world.nodes[1].engine().has_quorum());
                assert!(took.is_some(), "{quorum:?}, {split_brain:?}, seed {seed}");
            }
        }
    }
}
