//! Members that ask not to become voters.

use std::assert_matches;

use convoke_core::sim::report::Net;
use convoke_core::voting::{Bootstrap, NoQuorum};

use super::large_fleets::fleet;
use super::voting::{discover, start_discovering};
use super::{World, group, s, seeded};

/// Three voters and four workers.
fn mixed(seed: u64) -> World {
    fleet(seed, 7, Net::Lan, |node| node < 3)
}

/// The voters, on which all running nodes agree.
#[track_caller]
pub(super) fn voters(world: &World) -> Vec<usize> {
    let as_seen_by = |node: usize| {
        let status = world.nodes[node].engine().quorum_status();
        let is_voter = |&it: &usize| status.voters().any(|name| *name == world.nodes[it].name);
        Vec::from_iter((0..world.nodes.len()).filter(is_voter))
    };
    let all = Vec::from_iter(world.running().into_iter().map(as_seen_by));
    assert!(all.iter().all(|it| *it == all[0]), "{all:?}");
    all[0].clone()
}

fn with_quorum(world: &World) -> Vec<usize> {
    let running = world.running().into_iter();
    running
        .filter(|&it| world.nodes[it].engine().has_quorum())
        .collect()
}

fn restart(world: &mut World, node: usize, voter: bool) {
    world.shut_down(node);
    world.nodes[node].voter = voter;
    world.start(node);
    world.run_for(s(10));
}

#[test]
fn workers_form_no_cluster_and_do_not_count_towards_the_expected_size() {
    let mut world = seeded::new(1);
    world.voters = |node| node >= 4;
    for _ in 0..6 {
        world.add_down();
    }
    for node in 0..5 {
        start_discovering(&mut world, node, Bootstrap::Expect(3));
        discover(&mut world, node, 0);
    }
    world.run_for(s(30));
    assert!(world.is_converged() && with_quorum(&world).is_empty());
    let reason = |node: usize| world.nodes[node].engine().quorum_status().reason().cloned();
    assert_eq!(reason(0), Some(NoQuorum::JoinOnly));
    assert_matches!(
        reason(4),
        Some(NoQuorum::Bootstrap {
            met: 1,
            needed: 2,
            ..
        })
    );
    start_discovering(&mut world, 5, Bootstrap::Expect(3));
    discover(&mut world, 5, 0);
    world.run_for(s(5));
    assert_eq!(
        (voters(&world), with_quorum(&world)),
        (group(4, 6), group(0, 6))
    );
}

#[test]
fn workers_that_join_a_lone_node_leave_it_the_only_voter() {
    let mut world = seeded::new(2);
    world.voters = |node| node == 0;
    world.grow(4);
    assert_eq!(
        (voters(&world), with_quorum(&world)),
        (vec![0], group(0, 4))
    );
    assert!(
        world.nodes[0]
            .engine()
            .quorum_status()
            .check_stop()
            .is_err()
    );
    // The last voter keeps its seat when it stops, and the workers wait for it.
    world.shut_down(0);
    world.run_for(s(60));
    assert_eq!((voters(&world), with_quorum(&world)), (vec![0], vec![]));
    world.start(0);
    world.run_for(s(10));
    assert_eq!(
        (voters(&world), with_quorum(&world)),
        (vec![0], group(0, 4))
    );
}

#[test]
fn a_restart_with_the_other_setting_gives_or_takes_a_seat() {
    let mut world = mixed(3);
    restart(&mut world, 5, true);
    assert_eq!(voters(&world), [0, 1, 2, 5]);
    world.kill(0);
    world.nodes[0].voter = false;
    world.start(0);
    world.run_for(s(10));
    assert_eq!(voters(&world), [1, 2, 5]);
    // With only workers left, quorum must not depend on one of them.
    for node in [1, 2, 5] {
        restart(&mut world, node, false);
    }
    assert_eq!(
        (voters(&world), with_quorum(&world)),
        (group(0, 7), group(0, 7))
    );
}

#[test]
fn a_new_voter_takes_over_once_all_lost_voters_are_removed() {
    let mut world = mixed(5);
    (0..3).for_each(|voter| world.crash(voter));
    world.run_for(s(30));
    assert_eq!(with_quorum(&world), [0; 0]);
    let new = world.add_down();
    (world.nodes[new].voter, world.nodes[new].bootstrap) = (true, Bootstrap::JoinOnly);
    world.start(new);
    world.join(new, 3).expect("a join");
    world.run_for(s(5));
    for voter in 0..3 {
        let name = world.nodes[voter].name.clone();
        world.remove_without_quorum(3, &name).expect("a member");
    }
    world.run_for(s(15));
    assert_eq!(
        (voters(&world), with_quorum(&world)),
        (vec![new], group(3, 8))
    );
}

#[test]
fn workers_take_the_seats_once_every_voter_is_removed_and_give_them_to_a_new_one() {
    for is_running in [false, true] {
        let mut world = mixed(6);
        if !is_running {
            (0..3).for_each(|voter| world.crash(voter));
            world.run_for(s(30));
        }
        for voter in 0..3 {
            let name = world.nodes[voter].name.clone();
            world.remove_without_quorum(3, &name).expect("a member");
            world.run_for(s(2));
        }
        if is_running {
            (0..3).for_each(|voter| world.crash(voter));
        }
        world.run_for(s(15));
        assert_eq!(
            (voters(&world), with_quorum(&world)),
            (group(3, 7), group(3, 7))
        );
        let new = world.add_down();
        world.nodes[new].voter = true;
        world.start(new);
        world.join(new, 3).expect("a join");
        world.run_for(s(10));
        assert_eq!(voters(&world), [new]);
    }
}

#[test]
fn a_node_that_is_joined_by_hand_to_a_new_worker_becomes_the_voter() {
    let mut world = seeded::new(7);
    world.voters = |node| node == 2;
    world.grow(3);
    world.run_for(s(10));
    assert_eq!(
        (voters(&world), with_quorum(&world)),
        (vec![2], group(0, 3))
    );
}

#[test]
fn a_restart_of_all_without_one_worker_gives_the_others_no_seats() {
    for stop in [World::crash, World::kill, World::shut_down] {
        let mut world = mixed(8);
        (0..7).for_each(|node| stop(&mut world, node));
        (0..6).for_each(|node| world.start(node));
        world.run_for(s(40));
        assert_eq!(voters(&world), [0, 1, 2]);
        (3..6).for_each(|worker| world.kill(worker));
        world.run_for(s(30));
        assert_eq!(with_quorum(&world), [0, 1, 2]);
    }
}

#[test]
fn a_voter_that_remembers_a_reaped_worker_starts_no_votes() {
    let mut world = mixed(9);
    world.kill(0);
    world.kill(6);
    world.run_for(s(330));
    world.start(0);
    world.run_for(s(5));
    let epoch = |world: &World| world.nodes[0].engine().quorum_status().epoch();
    let settled = epoch(&world);
    world.run_for(s(60));
    assert_eq!((voters(&world), epoch(&world)), (vec![0, 1, 2], settled));
}

#[test]
fn workers_that_had_to_take_seats_get_successors() {
    for stop in [World::shut_down, World::crash] {
        let mut world = mixed(10);
        (0..3).for_each(|voter| world.crash(voter));
        world.run_for(s(30));
        for voter in 0..3 {
            let name = world.nodes[voter].name.clone();
            world.remove_without_quorum(3, &name).expect("a member");
        }
        world.run_for(s(15));
        for old in 3..7 {
            let new = world.add();
            world.join(new, old).expect("a join");
            world.run_for(s(5));
            stop(&mut world, old);
            world.run_for(s(10));
            assert_eq!(with_quorum(&world), world.running());
        }
        assert!(voters(&world).ends_with(&[7, 8, 9, 10]));
    }
}
