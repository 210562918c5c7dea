//! Split-brain policies: all nodes on the losing side of a partition go down.

use std::assert_matches;

use convoke_core::config::{QuorumTie, SplitBrain};
use convoke_core::message::Refusal;
use convoke_core::output::{JoinError, Signal};
use convoke_core::{Config, Event, Instant};

use super::World;
use super::{group, ms, s, settled};

fn config(policy: SplitBrain) -> Config {
    Config {
        split_brain: policy,
        ..Config::lan()
    }
}

pub(super) fn is_down(world: &World, number: usize) -> bool {
    world.nodes[number].engine().downed().is_some()
}

/// The times of a node's `Downed` events, and those of its `Restored` events.
fn told(world: &World, number: usize) -> (Vec<Instant>, Vec<Instant>) {
    let when = |wanted: fn(&Event) -> bool| {
        let events = world.nodes[number].events.iter();
        let events = events.filter(|(_, event)| wanted(event));
        events.map(|(at, _)| *at).collect()
    };
    (
        when(|e| matches!(e, Event::Downed(_))),
        when(|e| matches!(e, Event::Restored)),
    )
}

/// Partitions the network for a minute, and returns which sides are down. Asserts that the nodes of
/// a side decide alike, within two seconds of each other.
fn downed(world: &mut World, sides: &[Vec<usize>]) -> Vec<bool> {
    let since = world.now;
    world.network.cut_into(sides);
    world.run_for(s(60));
    let down = sides.iter().map(|side| {
        let down: Vec<_> = side.iter().map(|&n| is_down(world, n)).collect();
        assert!(down.iter().all(|d| *d == down[0]), "{side:?}: {down:?}");
        let mut at: Vec<_> = side.iter().flat_map(|&n| told(world, n).0).collect();
        at.retain(|at| *at >= since);
        at.sort_unstable();
        if down[0] {
            assert_eq!(at.len(), side.len(), "each node goes down once");
            assert!(at[at.len() - 1] - at[0] <= s(2), "{at:?}");
        }
        down[0]
    });
    down.collect()
}

pub(super) fn oldest(world: &World) -> usize {
    let age = |n: &usize| {
        let profile = world.nodes[*n].engine().profile();
        (profile.life.incarnation, profile.id())
    };
    (0..world.nodes.len())
        .min_by_key(age)
        .expect("there are nodes")
}

/// Heals the network, and asserts that every node is up and has reported each change.
fn comes_up(world: &mut World) {
    world.network.mend();
    let took = world.run_until(s(10), World::is_converged);
    assert!(took.is_some(), "{}", world.describe());
    world.run_for(s(2));
    for number in 0..world.nodes.len() {
        assert!(!is_down(world, number), "n{number}");
        let (down, up) = told(world, number);
        assert_eq!(down.len(), up.len(), "n{number}");
        let signals = world.nodes[number]
            .signals
            .iter()
            .filter_map(|(_, s)| match s {
                Signal::Down(down) => Some(*down),
                _ => None,
            });
        let expected = [true, false].repeat(down.len());
        assert_eq!(signals.collect::<Vec<_>>(), expected, "n{number}");
    }
}

#[test]
fn the_side_without_a_majority_goes_down_and_comes_up_with_the_network() {
    for (seed, size) in [(1, 5), (2, 12), (3, 64)] {
        let mut world = settled(seed, size, config(SplitBrain::KeepMajority));
        let sides = [group(0, size / 2 + 1), group(size / 2 + 1, size)];
        assert_eq!(downed(&mut world, &sides), [false, true], "of {size}");
        comes_up(&mut world);
    }
}

#[test]
fn of_an_even_split_both_sides_go_down_unless_the_oldest_decides() {
    let mut world = settled(4, 12, config(SplitBrain::KeepMajority));
    let halves = [group(0, 6), group(6, 12)];
    assert_eq!(downed(&mut world, &halves), [true, true]);
    let tie = Config {
        quorum_tie: QuorumTie::Oldest,
        ..config(SplitBrain::KeepMajority)
    };
    let mut world = settled(5, 12, tie);
    let with_oldest = oldest(&world) < 6;
    assert_eq!(downed(&mut world, &halves), [!with_oldest, with_oldest]);
    comes_up(&mut world);
}

#[test]
fn static_quorum_keeps_the_side_that_has_it_and_keep_oldest_the_smaller_side() {
    let mut world = settled(6, 9, config(SplitBrain::StaticQuorum(4)));
    let sides = [group(0, 4), group(4, 6), group(6, 9)];
    assert_eq!(downed(&mut world, &sides), [false, true, true]);
    comes_up(&mut world);
    let mut world = settled(7, 9, config(SplitBrain::KeepOldest));
    let first = oldest(&world);
    let other = (first + 1) % 9;
    let small = vec![first, other];
    let rest: Vec<_> = (0..9).filter(|n| !small.contains(n)).collect();
    assert_eq!(downed(&mut world, &[small, rest]), [false, true]);
    comes_up(&mut world);
}

#[test]
fn the_oldest_that_is_alone_gives_up_and_a_dead_oldest_does_not_count() {
    let mut world = settled(8, 9, config(SplitBrain::KeepOldest));
    let first = oldest(&world);
    let rest: Vec<_> = (0..9).filter(|n| *n != first).collect();
    assert_eq!(
        downed(&mut world, &[vec![first], rest.clone()]),
        [true, false]
    );
    comes_up(&mut world);
    world.crash(first);
    world.run_for(s(60));
    let age = |n: &usize| world.nodes[*n].engine().profile().life.incarnation;
    let second = *rest.iter().min_by_key(|n| age(n)).expect("there is one");
    let three = rest.iter().copied().filter(|n| *n != second).take(2);
    let with: Vec<_> = three.chain([second]).collect();
    let without: Vec<_> = rest.iter().copied().filter(|n| !with.contains(n)).collect();
    assert_eq!(downed(&mut world, &[with, without]), [false, true]);
}

#[test]
fn down_all_downs_all_and_a_single_failure_downs_nobody() {
    let mut world = settled(9, 9, config(SplitBrain::DownAll));
    assert_eq!(downed(&mut world, &[group(0, 8), vec![8]]), [false, true]);
    world.network.mend();
    world
        .run_until(s(10), World::is_converged)
        .expect("it heals");
    world.run_for(s(2));
    assert_eq!(
        downed(&mut world, &[group(0, 6), group(6, 9)]),
        [true, true]
    );
    // Downed nodes reap no members, so the partition does not end by itself.
    world.run_for(s(600));
    assert!((0..9).all(|n| is_down(&world, n)));
    comes_up_at_last(&mut world);
}

fn comes_up_at_last(world: &mut World) {
    world.network.mend();
    let up = world.run_until(s(30), |w| (0..w.nodes.len()).all(|n| !is_down(w, n)));
    assert!(up.is_some(), "{}", world.describe());
}

/// Neither side can tell whether a member that crashed just before the partition is on the other side.
#[test]
fn a_crash_before_the_partition_keeps_nobody_down_after_the_heal() {
    for (seed, policy) in [(20, SplitBrain::KeepOldest), (21, SplitBrain::DownAll)] {
        let mut world = settled(seed, 9, config(policy));
        let dead = oldest(&world);
        world.crash(dead);
        world.run_for(s(9));
        let rest: Vec<_> = (0..9).filter(|n| *n != dead).collect();
        let sides = [rest[..4].to_vec(), rest[4..].to_vec()];
        assert_eq!(downed(&mut world, &sides), [true, true], "{policy:?}");
        world.network.mend();
        let up = world.run_until(s(60), |w| rest.iter().all(|&n| !is_down(w, n)));
        assert!(up.is_some(), "{policy:?}: {}", world.describe());
    }
}

#[test]
fn the_others_go_on_without_an_oldest_that_is_left_alone_when_it_has_given_up() {
    let mut world = settled(22, 9, config(SplitBrain::KeepOldest));
    let first = oldest(&world);
    let mate = (first + 1) % 9;
    let rest: Vec<_> = (0..9).filter(|n| ![first, mate].contains(n)).collect();
    let sides = [vec![first, mate], rest.clone()];
    assert_eq!(downed(&mut world, &sides), [false, true]);
    world.network.mend();
    let others = (0..9).filter(|&n| n != first).collect();
    world.network.cut_into(&[vec![first], others]);
    let up = world.run_until(s(90), |w| rest.iter().any(|&n| !is_down(w, n)));
    assert!(up.is_some(), "{}", world.describe());
    assert!(is_down(&world, first));
}

#[test]
fn the_oldest_is_not_alone_because_the_other_side_removed_its_peer() {
    let mut world = settled(23, 9, config(SplitBrain::KeepOldest));
    let first = oldest(&world);
    let mate = (first + 1) % 9;
    let rest: Vec<_> = (0..9).filter(|n| ![first, mate].contains(n)).collect();
    let sides = [vec![first, mate], rest.clone()];
    assert_eq!(downed(&mut world, &sides), [false, true]);
    let name = world.nodes[mate].name.clone();
    let removed = world.remove_without_quorum(rest[0], &name).map(drop);
    assert_eq!(removed, Ok(()));
    world.run_for(s(120));
    assert!(rest.iter().all(|&n| is_down(&world, n)));
}

#[test]
fn sides_that_are_a_majority_together_come_up_when_they_meet() {
    let mut world = settled(10, 10, config(SplitBrain::KeepMajority));
    let thirds = [group(0, 4), group(4, 7), group(7, 10)];
    assert_eq!(downed(&mut world, &thirds), [true, true, true]);
    world.network.mend();
    world.network.cut_into(&[group(0, 7), group(7, 10)]);
    world.run_for(s(20));
    assert!((0..7).all(|n| !is_down(&world, n)), "seven of ten");
    assert!((7..10).all(|n| is_down(&world, n)), "three of ten");
}

#[test]
fn a_partition_that_is_over_sooner_downs_nobody() {
    let mut world = settled(11, 12, config(SplitBrain::KeepMajority));
    for _ in 0..4 {
        world.network.cut_into(&[group(0, 9), group(9, 12)]);
        world.run_for(s(18));
        world.network.mend();
        world.run_for(s(12));
    }
    for number in 0..12 {
        assert_eq!(told(&world, number).0, [], "n{number}");
    }
}

#[test]
fn nodes_of_a_side_that_do_not_meet_each_other_decide_alike() {
    // Within the side of five, two pairs are connected only through the other members.
    let mut world = settled(12, 12, config(SplitBrain::KeepMajority));
    world.network.cut_pair(7, 8);
    world.network.cut_pair(9, 10);
    let sides = [group(0, 7), group(7, 12)];
    assert_eq!(downed(&mut world, &sides), [false, true]);
}

#[test]
fn one_way_cuts_are_decided_too_and_a_node_that_nobody_answers_goes_down() {
    let mut world = settled(13, 12, config(SplitBrain::KeepMajority));
    world.network.cut_into_one_way(&[group(0, 8), group(8, 12)]);
    world.run_for(s(60));
    (0..12).for_each(|n| assert_eq!(is_down(&world, n), n >= 8, "n{n}"));
    let mut world = settled(14, 12, config(SplitBrain::KeepMajority));
    world.network.cut_into_one_way(&[group(1, 12), vec![0]]);
    world.run_for(s(60));
    (0..12).for_each(|n| assert_eq!(is_down(&world, n), n == 0, "n{n}"));
}

#[test]
fn a_downed_side_admits_no_new_node() {
    let policies = [SplitBrain::KeepMajority, SplitBrain::KeepOldest];
    for (seed, policy) in (60..).zip(policies) {
        let mut world = settled(seed, 5, config(policy));
        let alone = oldest(&world);
        world.add_many(1);
        let rest = (0..5).filter(|&n| n != alone).collect();
        world.network.cut_into(&[vec![alone, 5], rest]);
        world.run_for(s(60));
        assert!(is_down(&world, alone));
        let refused = world.join(5, alone);
        let refusal = Refusal::Down;
        assert_matches!(&refused, Err(JoinError::Refused { refusal: r, .. }) if *r == refusal);
        world.run_for(s(20));
        assert!(is_down(&world, alone));
        world.network.mend();
        let up = |world: &World| (0..5).all(|number| !is_down(world, number));
        let all = world.run_until(s(20), |w| w.agree(&[0, 1, 2, 3, 4]) && up(w));
        assert!(all.is_some(), "{}", world.describe());
        assert_eq!(world.join(5, alone), Ok(()));
    }
}

#[test]
fn a_newcomer_to_one_that_is_cut_off_has_no_quorum() {
    let mut world = settled(62, 5, Config::lan());
    world.add_many(1);
    world.network.cut_into(&[vec![4, 5], group(0, 4)]);
    world.run_for(s(8));
    assert!(!world.nodes[4].engine().has_quorum());
    world.begin_join(5, 4);
    world.run_for(ms(50));
    assert_eq!(world.nodes[5].engine().size(), 6);
    for step in 0..400 {
        assert!(
            !world.nodes[5].engine().has_quorum(),
            "{step}: {}",
            world.describe()
        );
        world.run_for(ms(50));
    }
    world.network.mend();
    let whole = |w: &World| w.is_converged() && (0..6).all(|n| w.nodes[n].engine().has_quorum());
    let all = world.run_until(s(20), whole);
    assert!(all.is_some(), "{}", world.describe());
}

#[test]
fn an_isolated_node_does_not_come_up_on_hearing_one_peer() {
    for (seed, restarted) in [(20, false), (21, true)] {
        let mut world = settled(seed, 5, config(SplitBrain::KeepMajority));
        world.network.cut_into(&[group(0, 3), vec![3], vec![4]]);
        world.run_for(s(60));
        assert!(is_down(&world, 3) && is_down(&world, 4));
        if restarted {
            world.kill(4);
            world.start(4);
            world.run_for(s(8));
        }
        world.network.cut_into(&[group(0, 3), group(3, 5)]);
        for second in 0..120 {
            world.run_for(ms(500));
            for number in [3, 4] {
                let engine = world.nodes[number].engine();
                assert!(!engine.has_quorum(), "n{number}, {second}");
                assert!(is_down(&world, number), "n{number}, {second}");
            }
        }
        let cut = world.nodes[3].engine().partition().expect("there is one");
        assert_eq!(cut.unreachable.len(), 3);
        world.network.mend();
        let up = |world: &World| (0..5).all(|number| !is_down(world, number));
        let all = world.run_until(s(20), |world| world.is_converged() && up(world));
        assert!(all.is_some(), "{}", world.describe());
    }
}

#[test]
fn a_brief_failure_downs_nobody_however_long_a_partition_lasts() {
    // Without autoclean, the voters behind the cut keep their seats.
    let config = Config {
        autoclean: None,
        ..config(SplitBrain::KeepMajority)
    };
    let mut world = settled(22, 5, config);
    world.network.cut_into(&[group(0, 2), group(2, 5)]);
    world.run_for(s(60));
    world.kill(2);
    world.run_for(s(6));
    assert!(!world.nodes[3].engine().has_quorum(), "two of five");
    world.start(2);
    world.run_for(s(40));
    for number in [3, 4] {
        assert_eq!(told(&world, number).0, [], "n{number}");
    }
    // A lasting failure does take them down.
    world.kill(2);
    world.run_for(s(40));
    assert!(is_down(&world, 3) && is_down(&world, 4));
}

#[test]
fn a_node_that_changes_sides_does_not_make_the_others_reap_missing_members() {
    let config = Config {
        autoclean: Some(s(10)),
        ..config(SplitBrain::KeepMajority)
    };
    let mut world = settled(23, 5, config);
    world.network.cut_into(&[group(0, 2), group(2, 5)]);
    world.run_for(s(60));
    world.network.cut_into(&[group(0, 3), group(3, 5)]);
    world.run_for(s(12));
    world.network.cut_into(&[group(0, 2), group(2, 5)]);
    // Wait until the first side detects the loss of node 2.
    world.run_for(s(10));
    for _ in 0..100 {
        world.run_for(ms(500));
        let with_quorum = (0..5).filter(|n| world.nodes[*n].engine().has_quorum());
        let with_quorum: Vec<_> = with_quorum.collect();
        assert_eq!(with_quorum, [2, 3, 4]);
    }
    world.network.mend();
    let one = world.run_until(s(15), World::is_converged);
    assert!(one.is_some(), "{}", world.describe());
}
