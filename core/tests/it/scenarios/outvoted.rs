//! A node without quorum removes nobody, except in a cluster of two or if the operator insists.

use convoke_core::Config;
use convoke_core::config::{QuorumRule, QuorumTie};
use convoke_core::output::ForceLeaveError;
use convoke_core::voting::{Bootstrap, Removal};

use super::voting::with_quorum;
use super::{World, group, ms, s, settled};

fn remove(world: &mut World, by: usize, node: usize) -> Result<Removal, ForceLeaveError> {
    let name = world.nodes[node].name.clone();
    world.remove(by, &name)
}

fn without_quorum(world: &World) -> Vec<usize> {
    let mut nodes = world.running();
    nodes.retain(|&node| world.nodes[node].engine().lacks_quorum_to_remove());
    nodes
}

/// The first `near` nodes have been cut off from the others for a minute.
fn split(size: usize, near: usize, config: Config) -> World {
    let mut world = settled(1, size, config);
    world.network.cut_into(&[group(0, near), group(near, size)]);
    world.run_for(s(60));
    world
}

#[test]
fn only_a_side_with_quorum_or_half_of_a_pair_removes_members() {
    use QuorumRule::{Majority, Static};
    for (size, near, quorum, expected) in [
        (2, 1, Majority, 0..0),
        (3, 1, Majority, 0..1),
        (4, 2, Majority, 0..4),
        (5, 2, Majority, 0..2),
        (13, 1, Majority, 0..1),
        (13, 6, Majority, 0..6),
        (2, 1, Static(2), 0..0),
        (3, 1, Static(2), 0..1),
        (3, 1, Static(3), 0..3),
        (3, 1, Static(1), 0..0),
        (3, 1, QuorumRule::None, 0..0),
    ] {
        let case = format!("{near} of {size}, {quorum:?}");
        let mut world = split(
            size,
            near,
            Config {
                quorum,
                ..Config::lan()
            },
        );
        assert_eq!(
            without_quorum(&world),
            group(expected.start, expected.end),
            "{case}"
        );
        let result = remove(&mut world, 0, size - 1);
        if expected.is_empty() {
            assert_eq!(result, Ok(Removal::Asserted), "{case}");
            continue;
        }
        assert_eq!(result, Err(ForceLeaveError::NoQuorum), "{case}");
        world.network.mend();
        world.run_for(s(60));
        assert!(world.agree(&group(0, size)), "{case}");
        assert_eq!(without_quorum(&world), [0; 0], "{case}");
    }
}

#[test]
fn half_of_the_voters_need_the_override_after_a_power_cut() {
    let mut world = settled(4, 6, Config::lan());
    (0..6).for_each(|node| world.crash(node));
    world.start(0);
    world.run_for(s(8));
    assert_eq!(without_quorum(&world), [0]);
    (1..3).for_each(|node| world.start(node));
    world.run_for(s(30));
    assert_eq!(remove(&mut world, 0, 5), Err(ForceLeaveError::NoQuorum));
    let name = world.nodes[5].name.clone();
    let insisted = world.remove_without_quorum(0, &name);
    assert_eq!(insisted, Ok(Removal::Asserted));
    world.run_for(s(10));
    assert_eq!(with_quorum(&world), group(0, 3));
}

#[test]
fn a_command_without_quorum_reports_wrong_names_and_removes_nobody() {
    let mut world = split(4, 2, Config::lan());
    let stranger = world.add_down();
    let names = [0, stranger, 2, 3].map(|node| world.nodes[node].name.clone());
    let mut remove =
        |without_quorum| world.tell(0, |it, now| it.remove(now, &names, without_quorum));
    let wrong = [ForceLeaveError::Myself, ForceLeaveError::NotInCluster].map(Err);
    let refused = remove(false);
    assert_eq!(refused[..2], wrong);
    assert_eq!(refused[2..], vec![Err(ForceLeaveError::NoQuorum); 2]);
    let insisted = remove(true);
    assert_eq!(insisted[..2], wrong);
    assert_eq!(insisted[2], Ok(Removal::Asserted));
    assert!(insisted[3].is_ok());
}

#[test]
fn the_survivor_of_a_pair_needs_no_override_after_its_restart() {
    let mut world = settled(4, 2, Config::lan());
    (0..2).for_each(|node| world.crash(node));
    world.start(0);
    world.run_for(s(8));
    assert_eq!(remove(&mut world, 0, 1), Ok(Removal::Asserted));
}

#[test]
fn the_half_that_loses_a_tie_has_no_quorum() {
    for size in [2, 4] {
        let config = Config {
            quorum_tie: QuorumTie::Oldest,
            ..Config::lan()
        };
        let world = split(size, size / 2, config);
        let mut losers = group(0, size);
        losers.retain(|node| !with_quorum(&world).contains(node));
        assert_eq!(losers.len(), size / 2);
        assert_eq!(without_quorum(&world), losers);
    }
}

/// In a large cluster, the host loses quorum while it still lists most of the voters.
#[test]
fn a_cut_off_host_removes_nobody_at_any_moment() {
    for size in [3, 13, 40] {
        let mut world = settled(2, size, Config::lan());
        world.network.cut_into(&[group(0, 1), group(1, size)]);
        for step in 0..160 {
            let result = remove(&mut world, 0, 1 + step % (size - 1));
            let is_held_back = matches!(
                result,
                Ok(Removal::Pending) | Err(ForceLeaveError::NoQuorum)
            );
            assert!(is_held_back, "{size} members, step {step}: {result:?}");
            world.run_for(ms(250));
        }
        assert!(world.nodes[0].engine().tombstones().is_empty());
    }
}

/// Three voters, and the workers 3 to 6.
fn with_workers() -> World {
    let mut world = settled(3, 3, Config::lan());
    for _ in 0..4 {
        let worker = world.add_down();
        world.nodes[worker].voter = false;
        world.nodes[worker].bootstrap = Bootstrap::JoinOnly;
        world.start(worker);
        world.join(worker, 0).expect("a join");
    }
    world.run_for(s(10));
    world
}

#[test]
fn workers_are_removed_with_one_vote() {
    for by in [0, 3] {
        let mut world = with_workers();
        let epoch = |world: &World| world.nodes[1].engine().quorum_status().epoch().unwrap();
        let before = epoch(&world);
        for worker in 4..7 {
            assert_eq!(remove(&mut world, by, worker), Ok(Removal::Pending));
        }
        world.run_for(s(1));
        assert!((4..7).all(|worker| world.all_rid_of(worker)));
        world.run_for(s(30));
        assert_eq!(epoch(&world), before + 1);
    }
}

#[test]
fn a_node_that_has_not_noticed_a_cut_removes_no_worker() {
    for by in [0, 3] {
        let mut world = with_workers();
        world.network.unplug(by);
        assert_eq!(remove(&mut world, by, 6), Ok(Removal::Pending));
        world.run_for(s(30));
        let ended = world.ended_removals(by, &world.nodes[6].name);
        assert_eq!(ended, [Removal::Unconfirmed]);
        assert_eq!(remove(&mut world, by, 6), Err(ForceLeaveError::NoQuorum));
        world.network.mend();
        world.run_for(s(60));
        assert!(world.agree(&group(0, 7)));
    }
}
