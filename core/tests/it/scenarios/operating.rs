//! Quorum under routine operations: stops, restarts, failing disks and removals.

use std::time::Duration;

use convoke_core::config::{QuorumRule, SplitBrain};
use convoke_core::message::{Message, Rumor};
use convoke_core::sim::Disk;
use convoke_core::voting::{QuorumStatus, Removal, UnsafeStop};
use convoke_core::{ClusterId, Config, Departure};

use super::voting::{ever_lost_quorum, voters, with_quorum};
use super::{World, group, ms, s, seeded, settled};

fn status(world: &World, node: usize) -> QuorumStatus {
    world.nodes[node].engine().quorum_status()
}

fn remove(world: &mut World, by: usize, node: usize) -> Removal {
    let name = world.nodes[node].name.clone();
    world.remove(by, &name).expect("it is a member")
}

fn remove_without_quorum(world: &mut World, by: usize, node: usize) -> Removal {
    let name = world.nodes[node].name.clone();
    world
        .remove_without_quorum(by, &name)
        .expect("it is a member")
}

fn ended(world: &World, by: usize, node: usize) -> Vec<Removal> {
    world.ended_removals(by, &world.nodes[node].name)
}

#[test]
fn a_rolling_restart_takes_no_vote_and_no_node_connects_to_all_voters() {
    for size in [12, 128] {
        let mut world = settled(1, size, Config::lan());
        let epoch = status(&world, 0).epoch();
        for node in 0..size.min(12) {
            world.shut_down(node);
            world.run_for(s(2));
            world.start(node);
            world.run_for(s(2));
            assert_eq!(with_quorum(&world), group(0, size));
        }
        world.run_for(s(30));
        assert_eq!(status(&world, 0).epoch(), epoch, "{size} nodes");
        assert!(world.nodes.iter().all(|node| node.sent.handshakes < 100));
    }
}

#[test]
fn a_voter_that_stays_away_loses_its_seat() {
    let mut world = settled(2, 13, Config::lan());
    world.shut_down(12);
    world.run_for(s(20));
    assert_eq!(voters(&world, 0), 13);
    world.run_for(s(10));
    assert_eq!(voters(&world, 0), 12);
}

#[test]
fn a_stop_that_would_cost_margin_takes_a_vote() {
    let mut world = settled(3, 4, Config::lan());
    world.shut_down(3);
    assert_eq!(
        (voters(&world, 0), status(&world, 0).margin()),
        (3, Some(1))
    );
}

#[test]
fn most_of_a_large_cluster_may_stop_at_once() {
    for (seed, gap) in [ms(0), ms(1), ms(20)].into_iter().enumerate() {
        let mut world = settled(seed as u64, 128, Config::lan());
        let end_stopped = |world: &mut World| {
            world.run_for(ms(1));
            for node in world.running() {
                let mut signals = world.nodes[node].signals.iter();
                if signals.any(|(_, signal)| *signal == convoke_core::Signal::LeaveEnded) {
                    world.kill(node);
                }
            }
        };
        for node in 8..128 {
            let stop = world.tell(node, |engine, now| engine.leave(now, Departure::Shutdown));
            stop.unwrap();
            (0..gap.as_millis()).for_each(|_| end_stopped(&mut world));
        }
        (0..15_000).for_each(|_| end_stopped(&mut world));
        world.run_for(s(30));
        assert_eq!(with_quorum(&world), group(0, 8), "{gap:?} apart");
        assert!(!(0..8).any(|node| ever_lost_quorum(&world, node)));
    }
}

#[test]
fn the_only_voter_may_stop_at_any_moment_after_it_granted_a_join() {
    for micros in (0..4000).step_by(100) {
        let mut world = seeded::new(micros);
        world.add_many(2);
        world.begin_join(1, 0);
        world.run_for(Duration::from_micros(micros));
        world.shut_down(0);
        world.run_for(s(30));
        assert_eq!(with_quorum(&world), [1], "after {micros} µs");
    }
}

/// The seed may be storing the vote that seats the joiner, and any one packet may be lost.
#[test]
fn a_joiner_may_stop_at_any_moment() {
    for seed in 0..600 {
        let (mut rng, mut world) = (seeded::rng(seed), seeded::new(seed));
        world.add_many(2);
        let write = rng.choice([2, 20, 70]).unwrap();
        world.set_disk(0, Disk::Slow(ms(write)));
        world.join(1, 0).unwrap();
        world.run_for(ms(rng.u64(..30 + 2 * write)));
        // Only the packets that the leave begins with are at risk.
        world.network.loss = rng.choice([0.0, 0.4]).unwrap();
        let stop = world.tell(1, |engine, now| engine.leave(now, Departure::Shutdown));
        stop.unwrap();
        world.run_for(Duration::from_micros(1));
        world.network.loss = 0.0;
        let has_ended = |world: &World| {
            let mut signals = world.nodes[1].signals.iter();
            signals.any(|(_, signal)| *signal == convoke_core::Signal::LeaveEnded)
        };
        world.run_until(s(2), has_ended).expect("the leave ends");
        world.kill(1);
        world.run_for(s(15));
        assert_eq!(with_quorum(&world), [0], "seed {seed}");
    }
}

/// Nodes 1 and 2 replace the voter set. Node 1 then loses its record, and joins node 0 on the other
/// side of a partition.
#[test]
fn a_voter_that_restarts_without_its_record_does_not_keep_a_replaced_set_alive() {
    let mut world = settled(4, 3, Config::lan());
    world.network.cut_into(&[vec![0], vec![1, 2]]);
    world.add();
    world.add();
    world.network.cut_into(&[vec![0], group(1, 5)]);
    (3..5).for_each(|node| world.join(node, 2).unwrap());
    world
        .run_until(s(2), |world| voters(world, 2) == 5)
        .unwrap();
    world.kill(1);
    world.forget(1, ClusterId(99));
    world.network.cut_into(&[vec![0, 1], group(2, 5)]);
    world.start(1);
    world.join(1, 0).unwrap();
    world.run_for(s(10));
    assert_eq!(with_quorum(&world), group(0, 5), "the overlap has begun");
    world.run_for(world.config.quorum_overlap_max() - s(10));
    assert_eq!(with_quorum(&world), group(2, 5));
}

#[test]
fn a_removal_is_announced_only_after_the_vote() {
    let mut world = settled(5, 5, Config::lan());
    assert_eq!(remove(&mut world, 0, 4), Removal::Pending);
    world.run_for(s(1));
    assert_eq!(ended(&world, 0, 4), [Removal::Done]);
    assert_eq!(voters(&world, 1), 4);
    world.network.cut_into(&[group(0, 2), group(2, 5)]);
    assert_eq!(remove(&mut world, 0, 3), Removal::Pending);
    world.run_for(world.config.suspicion_max);
    assert_eq!(ended(&world, 0, 3), [Removal::Unconfirmed]);
    assert_eq!(world.nodes[0].engine().tombstones().len(), 1);
    assert_eq!(remove_without_quorum(&mut world, 0, 3), Removal::Asserted);
    world.run_for(s(2));
    assert_eq!(with_quorum(&world), [0, 1]);
}

#[test]
fn one_signal_ends_a_repeated_removal_at_the_first_deadline() {
    let mut world = settled(5, 3, Config::lan());
    world.network.unplug(0);
    for _ in 0..2 {
        assert_eq!(remove(&mut world, 0, 2), Removal::Pending);
        world.run_for(ms(500));
    }
    world.run_for(world.config.suspicion_max - ms(900));
    assert_eq!(ended(&world, 0, 2), [Removal::Unconfirmed]);
    world.run_for(s(30));
    assert_eq!(ended(&world, 0, 2), [Removal::Unconfirmed]);
}

#[test]
fn a_removal_ends_at_once_when_its_node_is_removed() {
    let mut world = settled(5, 3, Config::lan());
    (0..3).for_each(|node| world.set_disk(node, Disk::Slow(s(5))));
    assert_eq!(remove(&mut world, 0, 2), Removal::Pending);
    let id = world.nodes[0].id();
    let admission = world.nodes[0].engine().membership().admission;
    world.forge(1, 0, vec![Message::Rumor(Rumor::Removed { id, admission })]);
    world.run_for(s(1));
    assert_eq!(ended(&world, 0, 2), [Removal::Unconfirmed]);
}

#[test]
fn a_member_may_be_removed_at_any_moment_of_the_vote_that_seats_it() {
    for millis in (0..200).step_by(5) {
        let mut world = seeded::new(millis);
        world.add_many(2);
        world.set_disk(0, Disk::Slow(ms(30)));
        world.join(1, 0).unwrap();
        // The join can end while the joiner's profile is still on its way to the seed.
        world.run_until(s(1), World::is_converged).unwrap();
        world.run_for(ms(millis));
        let begun = remove(&mut world, 0, 1);
        world.run_for(s(30));
        // The only voter takes no vote on a member that it has yet to propose.
        let expected = (begun == Removal::Pending).then_some(Removal::Done);
        assert_eq!(
            ended(&world, 0, 1),
            expected.as_slice(),
            "after {millis} ms"
        );
        assert_eq!(world.nodes[0].engine().tombstones().len(), 1);
        assert_eq!((ever_lost_quorum(&world, 0), voters(&world, 0)), (false, 1));
    }
}

#[test]
fn the_removals_of_a_recovery_may_be_run_on_any_nodes_of_the_side() {
    let mut world = settled(6, 7, Config::lan());
    (2..7).for_each(|node| world.crash(node));
    world.run_for(s(30));
    let joiner = world.add();
    world.join(joiner, 0).unwrap();
    for (by, node) in [(0, 2), (1, 3), (0, 4), (joiner, 5)] {
        world.run_for(s(2));
        assert!(with_quorum(&world).is_empty());
        assert_eq!(
            remove_without_quorum(&mut world, by, node),
            Removal::Asserted
        );
    }
    world.run_for(s(5));
    assert_eq!(with_quorum(&world), [0, 1, joiner]);
}

#[test]
fn every_member_learns_of_a_full_disk_and_of_its_recovery() {
    let mut world = settled(7, 41, Config::lan());
    for (disk, margin, unwritable) in [(Disk::Full, 19, 1), (Disk::Fast, 20, 0)] {
        world.set_disk(3, disk);
        world.run_for(s(3));
        for status in (0..41).map(|node| status(&world, node)) {
            assert_eq!(status.margin(), Some(margin));
            assert_eq!(status.unwritable().len(), unwritable);
        }
    }
}

#[test]
fn the_margin_follows_the_rule_and_the_policy() {
    for (quorum, split_brain, margin) in [
        (QuorumRule::Majority, SplitBrain::Off, 3),
        (QuorumRule::Majority, SplitBrain::DownAll, 1),
        (QuorumRule::Static(5), SplitBrain::Off, 2),
        (QuorumRule::None, SplitBrain::KeepOldest, 1),
    ] {
        let config = Config {
            quorum,
            split_brain,
            ..Config::lan()
        };
        let world = settled(8, 7, config.clone());
        assert_eq!(status(&world, 0).margin(), Some(margin), "{split_brain:?}");
        assert_eq!(status(&world, 0).check_stop(), Ok(()));
        // The margin is that of the worst group, which under `keep-oldest` includes the oldest.
        let ids: Vec<_> = world.nodes.iter().map(|it| it.name.id()).collect();
        let may_stop = |group: &[_]| status(&world, 0).check_stop_of(group, &config).is_ok();
        assert!(ids.windows(margin).all(may_stop));
        assert!(!ids.windows(margin + 1).all(may_stop));
        let has_larger_group = ids.windows(margin + 1).any(may_stop);
        assert_eq!(has_larger_group, split_brain == SplitBrain::KeepOldest);
    }
}

#[test]
fn stopping_is_unsafe_without_margin_or_quorum() {
    let mut world = settled(9, 3, Config::lan());
    world.crash(2);
    world.run_for(s(15));
    let failed = vec![world.nodes[2].name.clone()];
    assert_eq!(
        status(&world, 0).check_stop(),
        Err(UnsafeStop::NoMargin(failed))
    );
    world.crash(1);
    world.run_for(s(15));
    assert_eq!(status(&world, 0).check_stop(), Err(UnsafeStop::NoQuorum));
    assert_eq!(status(&world, 0).margin(), None);
}
