//! Quorum by dynamic voting: at most one side has it, and a connected cluster keeps it.

use std::assert_matches;

use convoke_core::config::{QuorumRule, SplitBrain};
use convoke_core::sim::chaos::quorum::{
    Rule, operations, partitions, replacements, static_partitions,
};
use convoke_core::voting::{Bootstrap, NoQuorum, Seed, VOTERS_MAX};
use convoke_core::{ClusterId, Config, Departure, Event, Incarnation, Membership, Target};

use super::{World, group, ms, reset_packet_counters, s, seeded, settled, sum};

pub(super) fn with_quorum(world: &World) -> Vec<usize> {
    let mut nodes = world.running();
    nodes.retain(|&node| world.nodes[node].engine().has_quorum());
    nodes
}

fn down(world: &World) -> Vec<usize> {
    let mut nodes = world.running();
    nodes.retain(|&node| world.nodes[node].engine().downed().is_some());
    nodes
}

pub(super) fn voters(world: &World, node: usize) -> usize {
    world.nodes[node].engine().quorum_status().voters().count()
}

pub(super) fn ever_lost_quorum(world: &World, node: usize) -> bool {
    world.nodes[node]
        .events
        .iter()
        .any(|(_, event)| *event == Event::QuorumLost)
}

fn quick_autoclean() -> Config {
    Config {
        autoclean: Some(s(5)),
        ..Config::lan()
    }
}

/// Starts a new node with discovery enabled.
pub(super) fn start_discovering(world: &mut World, node: usize, bootstrap: Bootstrap) {
    world.nodes[node].memory.membership =
        Membership::founding(ClusterId::from_name("convoke"), Incarnation(0), true);
    world.nodes[node].bootstrap = bootstrap;
    world.start(node);
}

pub(super) fn discover(world: &mut World, node: usize, seed: usize) {
    let target = Target::Node(world.nodes[seed].contact());
    world.tell(node, |engine, now| engine.propose(now, target));
}

#[test]
fn the_quorum_campaign_passes() {
    // In this one, a set of three arrives after two of its voters have begun to stop.
    let rare = [385];
    let seeds = seeded::first(super::chaos::seeds()).map(super::chaos::vary);
    for seed in seeds.chain(rare) {
        for report in [
            partitions(seed, Rule::Voting),
            replacements(seed, Rule::Voting),
            operations(seed, Rule::Voting),
        ] {
            assert_eq!(
                report.violation, None,
                "tests/chaos --replay {seed}\n{}",
                report.log
            );
        }
    }
}

#[test]
fn the_static_quorum_campaign_passes() {
    for seed in seeded::first(super::chaos::seeds() / 2).map(super::chaos::vary) {
        let report = static_partitions(seed);
        assert_eq!(
            report.violation, None,
            "tests/chaos --replay {seed}\n{}",
            report.log
        );
    }
}

/// Eight of eleven members are removed at once, and the remaining three are not due to probe each
/// other for seconds.
#[test]
fn a_node_whose_neighbors_are_removed_does_not_take_itself_for_isolated() {
    let report = operations(3465, Rule::Voting);
    assert_eq!(report.violation, None, "{}", report.log);
}

/// Most voters are removed at once, and a throttled node hears of that before it gets the new set.
#[test]
fn a_removal_that_overtakes_its_voter_set_takes_no_quorum() {
    let report = operations(936, Rule::Voting);
    assert_eq!(report.violation, None, "{}", report.log);
}

/// Six of eight voters are removed at once, and the other survivor gets the new set long before gossip
/// would tell it of the removals.
#[test]
fn voters_that_were_just_removed_are_not_seated_again() {
    let report = operations(4_000_961, Rule::Voting);
    assert_eq!(report.violation, None, "{}", report.log);
}

/// Two stale nodes get seats beside two voters, before the proposer hears of their history.
#[test]
fn stale_nodes_with_half_of_the_seats_do_not_block_the_vote() {
    let report = operations(3531, Rule::Voting);
    assert_eq!(report.violation, None, "{}", report.log);
}

#[test]
fn a_rebuilt_cluster_keeps_quorum_when_stale_nodes_return_together() {
    for (rebuilt, stale) in [(2, 2), (2, 4), (3, 3), (3, 6)] {
        for (seed, are_running) in [(0, false), (1, false), (2, false), (3, true), (4, true)] {
            let mut world = settled(seed, 13, Config::lan());
            let cluster = world.nodes[0].engine().membership().cluster;
            let first_killed = if are_running { stale } else { 0 };
            (first_killed..13).for_each(|node| world.kill(node));
            world.run_for(s(30));
            let new: Vec<_> = (0..rebuilt).map(|_| world.add_down()).collect();
            world.forget(new[0], cluster);
            for &node in &new {
                world.start(node);
                if node != new[0] {
                    world.send_join(node, new[0]);
                }
                world.run_for(s(2));
            }
            for node in 0..stale {
                if !are_running {
                    world.start(node);
                }
                world.send_join(node, new[rebuilt - 1]);
            }
            world.run_for(s(30));
            let case = format!("{rebuilt} and {stale}, seed {seed}");
            assert_eq!(with_quorum(&world), world.running(), "{case}");
            assert!(
                !new.iter().any(|&node| ever_lost_quorum(&world, node)),
                "{case}"
            );
        }
    }
}

#[test]
fn only_overload_takes_quorum_while_many_stalling_hosts_are_replaced() {
    let report = replacements(3462, Rule::Voting);
    assert_eq!(report.violation, None, "{}", report.log);
}

#[test]
fn a_stale_member_list_does_not_supply_a_static_quorum() {
    let report = partitions(6131, Rule::Voting);
    assert_eq!(report.violation, None, "{}", report.log);
}

#[test]
fn both_checkers_reject_counting_members() {
    let unsafe_runs =
        || seeded::first(200).filter_map(|seed| partitions(seed, Rule::MemberCount).violation);
    assert!(unsafe_runs().any(|violation| violation.contains("both have quorum")));
    assert!(unsafe_runs().any(|violation| violation.contains("both up")));
    assert!(
        seeded::first(200).any(|seed| replacements(seed, Rule::MemberCount).violation.is_some())
    );
}

#[test]
fn a_growing_partition_leaves_one_quorum_and_the_reaped_side_heals() {
    let mut world = settled(1, 5, quick_autoclean());
    for size in [4, 3, 2] {
        world.network.cut_into(&[group(0, size), group(size, 5)]);
        world.run_for(s(40));
        assert_eq!(with_quorum(&world), group(0, size));
        assert_eq!(world.nodes[0].engine().members().count(), size);
    }
    world.network.mend();
    world.run_for(s(30));
    assert_eq!((with_quorum(&world), voters(&world, 4)), (group(0, 5), 5));
}

#[test]
fn every_policy_acts_on_a_partition_that_rejects() {
    for split_brain in [
        SplitBrain::KeepMajority,
        SplitBrain::StaticQuorum(3),
        SplitBrain::KeepOldest,
        SplitBrain::DownAll,
    ] {
        let mut world = seeded::empty(
            2,
            Config {
                split_brain,
                ..Config::lan()
            },
        );
        world.grow(1);
        world.grow(4);
        world.network.cuts_reject = true;
        world.network.cut_into(&[group(0, 3), group(3, 5)]);
        world.run_for(s(45));
        let first = if split_brain == SplitBrain::DownAll {
            0
        } else {
            3
        };
        assert_eq!(down(&world), group(first, 5), "{split_brain:?}");
    }
}

#[test]
fn the_oldest_keeps_its_age_through_tag_changes_and_may_restart_after_winning() {
    let config = Config {
        split_brain: SplitBrain::KeepOldest,
        quorum: QuorumRule::None,
        ..Config::lan()
    };
    let mut world = seeded::empty(3, config);
    world.add();
    world.run_for(ms(2));
    world.grow(4);
    for value in 0..20 {
        let tags = [("key".to_owned(), value.to_string())].into();
        world
            .tell(0, |engine, now| engine.set_tags(now, tags))
            .unwrap();
    }
    world.run_for(s(2));
    world.network.cut_into(&[group(0, 3), group(3, 5)]);
    world.run_for(s(45));
    assert_eq!(down(&world), [3, 4]);
    world.shut_down(0);
    world.start(0);
    world.run_for(s(60));
    assert_eq!(down(&world), [3, 4]);
}

#[test]
fn a_crash_at_any_moment_after_the_joins_leaves_at_most_one_quorum() {
    for delay in 0..120 {
        let mut world = seeded::new(delay);
        world.add_many(5);
        (1..5).for_each(|node| world.join(node, 0).unwrap());
        world.run_for(ms(delay));
        (0..2).for_each(|node| world.kill(node));
        world.network.cut_into(&[group(0, 2), group(2, 5)]);
        (0..2).for_each(|node| world.start(node));
        world.run_for(world.config.quorum_overlap_max());
        let holders = with_quorum(&world);
        assert!(
            holders.iter().all(|&node| (node < 2) == (holders[0] < 2)),
            "after {delay} ms: {holders:?}"
        );
    }
}

#[test]
fn a_paused_node_has_no_quorum_until_it_is_answered() {
    let mut world = settled(4, 3, Config::lan());
    world.pause(2);
    world.run_for(s(15));
    world.network.cut_into(&[group(0, 2), vec![2]]);
    world.resume(2);
    assert_eq!(
        world.run_until(s(30), |world| with_quorum(world) != [0, 1]),
        None
    );
}

#[test]
fn new_nodes_wait_for_a_majority_of_their_seeds_or_of_the_expected_size() {
    for by_seeds in [true, false] {
        let mut world = seeded::new(5);
        let nodes = [(); 3].map(|()| world.add_down());
        let seeds = nodes.map(|node| Seed::Name(world.nodes[node].name.clone()));
        let bootstrap = if by_seeds {
            Bootstrap::Seeds(seeds.into())
        } else {
            Bootstrap::Expect(3)
        };
        for node in nodes {
            start_discovering(&mut world, node, bootstrap.clone());
        }
        discover(&mut world, 0, 1);
        world.kill(2);
        world.start(2);
        world.run_for(s(5));
        assert_eq!(with_quorum(&world), [0, 1]);
        let status = world.nodes[2].engine().quorum_status();
        assert_matches!(
            status.reason(),
            Some(NoQuorum::Bootstrap {
                met: 1,
                needed: 2,
                ..
            }),
            "{status:?}"
        );
        discover(&mut world, 2, 0);
        world.run_for(s(1));
        assert_eq!(with_quorum(&world), nodes);
    }
}

#[test]
fn new_nodes_that_discover_a_minority_do_not_give_it_quorum() {
    let mut world = seeded::new(6);
    for _ in 0..9 {
        let node = world.add_down();
        let bootstrap = match node {
            0..4 => Bootstrap::JoinOnly,
            _ => Bootstrap::Alone,
        };
        start_discovering(&mut world, node, bootstrap);
        world.run_for(s(1));
    }
    (4..8).for_each(|node| discover(&mut world, node, 8));
    world.run_for(s(10));
    world.network.cut_into(&[group(0, 6), group(6, 9)]);
    world.run_for(s(20));
    (0..4).for_each(|node| discover(&mut world, node, 4));
    world.run_for(s(20));
    // With them, the minority is the larger side.
    assert_eq!(world.nodes[0].engine().size(), 6);
    assert_eq!(with_quorum(&world), group(6, 9));
}

#[test]
fn the_last_member_keeps_quorum_however_the_others_leave() {
    let ways: [fn(&mut World, usize); 3] = [
        World::shut_down,
        |world, node| world.leave(node, Departure::Leave),
        |world, node| {
            let other = world.add();
            world.join(node, other).unwrap();
        },
    ];
    for (way, leave) in ways.into_iter().enumerate() {
        let mut world = settled(7, 4, Config::lan());
        (1..4).for_each(|node| leave(&mut world, node));
        world.run_for(s(30));
        assert_eq!(
            (ever_lost_quorum(&world, 0), voters(&world, 0)),
            (false, 1),
            "way {way}"
        );
    }
}

#[test]
fn force_leave_of_the_named_voters_restores_quorum() {
    for graceful in [false, true] {
        let mut world = settled(8, 5, Config::lan());
        if graceful {
            (0..5).for_each(|node| world.shut_down(node));
            (0..2).for_each(|node| world.start(node));
        } else {
            (2..5).for_each(|node| world.crash(node));
        }
        world.run_for(s(60));
        assert!(with_quorum(&world).is_empty());
        let status = world.nodes[0].engine().quorum_status();
        assert!(
            status
                .reason()
                .unwrap()
                .to_string()
                .contains("Node::remove_member_without_quorum")
        );
        for name in status.unreachable() {
            world.remove_without_quorum(0, &name).unwrap();
        }
        world.run_for(s(5));
        assert_eq!((with_quorum(&world), voters(&world, 1)), (vec![0, 1], 2));
    }
}

/// Of three voters, one has crashed and one has returned with an empty disk.
fn with_one_intact_voter(seed: u64, quorum: QuorumRule) -> World {
    let config = Config {
        quorum,
        ..Config::lan()
    };
    let mut world = settled(seed, 3, config);
    (1..3).for_each(|node| world.crash(node));
    world.forget(1, ClusterId(99));
    world.start(1);
    world.join(1, 0).expect("the seed admits it");
    world
}

#[test]
fn force_leave_does_not_wait_for_the_votes_that_failed_before_it() {
    for seed in 0..16 {
        let mut world = with_one_intact_voter(seed, QuorumRule::Majority);
        world.run_for(s(40) + ms(seed * 700));
        assert!(with_quorum(&world).is_empty());
        let name = world.nodes[2].name.clone();
        let removed = world.remove_without_quorum(seed as usize % 2, &name);
        removed.unwrap();
        world.run_for(s(1));
        assert_eq!(with_quorum(&world), [0, 1], "seed {seed}");
    }
}

#[test]
fn a_static_quorum_counts_a_member_that_lost_its_disk() {
    let mut world = with_one_intact_voter(1, QuorumRule::Static(2));
    world.run_for(s(20));
    for _ in 0..60 {
        assert_eq!(with_quorum(&world), [0, 1]);
        world.run_for(s(1));
    }
}

#[test]
fn a_voter_that_lost_its_disk_does_not_sustain_a_quorum() {
    let mut world = settled(9, 3, Config::lan());
    world.network.cut_into(&[vec![0], vec![1, 2]]);
    world.crash(1);
    world.forget(1, ClusterId(99));
    world.start(1);
    world.join(1, 2).unwrap();
    world.run_for(world.config.quorum_overlap_max());
    assert!(with_quorum(&world).is_empty());
    world.network.mend();
    world.run_for(s(30));
    assert_eq!(with_quorum(&world), [0, 1, 2]);
}

#[test]
fn members_replaced_at_their_addresses_are_no_partition() {
    let mut world = settled(10, 5, Config::lan());
    for old in [3, 4] {
        world.crash(old);
        let new = world.add_down();
        world.nodes[new].address = world.nodes[old].address;
        world.start(new);
        world.join(new, 0).unwrap();
    }
    world.run_for(s(30));
    for node in world.running() {
        assert_eq!(world.nodes[node].engine().partition(), None, "n{node}");
    }
}

#[test]
fn voting_starts_when_all_nodes_start_from_state_without_a_voting_record() {
    let mut world = seeded::new(11);
    world.voting = false;
    world.grow(5);
    (0..5).for_each(|node| world.kill(node));
    world.voting = true;
    (0..5).for_each(|node| world.start(node));
    world.run_for(s(10));
    assert_eq!((with_quorum(&world), voters(&world, 2)), (group(0, 5), 5));
}

#[test]
#[ignore = "the large_fleets scenarios stand in for it; tests/run --long runs it"]
fn a_minority_of_a_large_cluster_loses_quorum_within_the_bound() {
    for minority in [2, 5, 15, 40, 100] {
        let mut world = settled(12, 400, Config::lan());
        assert_eq!(voters(&world, 0), VOTERS_MAX);
        world
            .network
            .cut_into(&[group(0, minority), group(minority, 400)]);
        let took = world.run_until(world.config.quorum_overlap_max(), |world| {
            (0..minority).all(|node| !world.nodes[node].engine().has_quorum())
        });
        assert!(took.is_some(), "a side of {minority}");
        assert!(
            (minority..400).all(|node| !ever_lost_quorum(&world, node)),
            "a side of {minority}"
        );
    }
}

#[test]
fn an_idle_cluster_sends_no_more_than_without_voting() {
    let [without, with] = [false, true].map(|voting| {
        let mut world = seeded::new(13);
        world.voting = voting;
        world.settle_cluster(200);
        world.run_for(s(30));
        reset_packet_counters(&mut world);
        world.run_for(s(60));
        sum(&world, |(sent, _)| sent.messages())
    });
    assert!(with * 100 <= without * 102, "{with} against {without}");
}

#[test]
fn a_restarted_minority_counts_members_beyond_the_address_book() {
    for voting in [false, true] {
        let mut world = seeded::empty(
            14,
            Config {
                address_book_max: 3,
                ..Config::lan()
            },
        );
        world.voting = voting;
        world.settle_cluster(9);
        world.network.cut_into(&[group(0, 5), group(5, 9)]);
        (5..9).for_each(|node| world.kill(node));
        (5..9).for_each(|node| world.start(node));
        world.run_for(s(60));
        assert_eq!(with_quorum(&world), group(0, 5));
    }
}

/// Lost datagrams let the set that seats them overtake the gossip of their joins.
#[test]
fn members_that_return_take_no_quorum_from_a_voter_that_has_not_heard_of_it() {
    for seed in 0..4 {
        let mut world = settled(seed, 5, Config::lan());
        for node in 2..5 {
            world.shut_down(node);
            world.run_for(s(1));
        }
        world.run_for(s(15));
        world.network.cut_datagrams(0, 1);
        for node in 2..5 {
            world.forget(node, ClusterId(99));
            world.start(node);
            world.send_join(node, 0);
            world.run_for(ms(40));
        }
        world.run_for(ms(400));
        world.network.mend();
        world.run_for(s(5));
        assert_eq!(voters(&world, 1), 5, "seed {seed}");
        assert!(!ever_lost_quorum(&world, 1), "seed {seed}");
    }
}

#[test]
fn a_scaled_down_side_goes_down_in_time_after_its_first_failure() {
    let report = partitions(1_000_000_000_553, Rule::Voting);
    assert_eq!(report.violation, None, "{}", report.log);
}

#[test]
fn a_voter_that_was_removed_without_quorum_is_unreachable_but_not_awaited() {
    let mut world = settled(1, 5, Config::lan());
    (1..5).for_each(|node| world.crash(node));
    world.run_for(s(30));
    let removed = world.nodes[1].name.clone();
    let removal = world.remove_without_quorum(0, &removed);
    removal.unwrap();
    world.run_for(s(5));
    let status = world.nodes[0].engine().quorum_status();
    assert_eq!(status.voters().count() - status.unreachable().len(), 1);
    let Some(NoQuorum::VotersUnreachable(awaited)) = status.reason() else {
        panic!("{status:?}");
    };
    assert!(awaited.len() == 3 && !awaited.contains(&removed));
}
