//! Joins, and merges of clusters.

use std::assert_matches;

use convoke_core::message::Refusal;
use convoke_core::output::{Change, JoinError, Keys};
use convoke_core::{ClusterId, Signal, Target};

use super::voting::with_quorum;
use super::{World, group, ms, partitions_detected, s, seeded};
use convoke_core::sim::Health;
use convoke_core::sim::report::Net;

#[test]
fn a_joiner_knows_everyone_when_its_join_ends_and_everyone_soon_knows_it() {
    let mut world = seeded::cluster(1, 40);
    // Wait until the members no longer count as recent joiners.
    world.run_for(s(10));
    let joiner = world.add();
    let begun = world.now;
    assert_eq!(world.join(joiner, 17), Ok(()));
    assert_eq!(
        world.nodes[joiner].engine().size(),
        41,
        "{}",
        world.describe()
    );
    assert!(
        world.now.since(begun) < ms(500),
        "{:?}",
        world.now.since(begun)
    );
    let known = world.run_until(ms(200), World::is_converged);
    assert!(known.is_some(), "{}", world.describe());
}

/// With high latency, the joiner often checks for isolation between the join grant and the
/// cluster's first packet.
#[test]
fn time_spent_alone_before_a_join_is_not_isolation() {
    for seed in 0..60 {
        let mut world = seeded::new(seed);
        world.config.autoheal = seed % 2 == 0;
        world.network.travel(Net::Wan);
        world.add_many(6);
        world.run_for(s(30));
        let since = world.now;
        // Several join a lone seed at once, and the others join that cluster.
        (1..4).for_each(|joiner| world.begin_join(joiner, 0));
        for joiner in 4..6 {
            world.run_for(s(5));
            assert_eq!(world.join(joiner, 0), Ok(()), "seed {seed}");
        }
        world.run_for(s(5));
        let alarms = (
            partitions_detected(&world, since),
            world.count("failed", since),
        );
        assert_eq!(alarms, (0, 0), "seed {seed}: {}", world.describe());
        assert!(world.is_converged(), "seed {seed}: {}", world.describe());
    }
}

#[test]
fn a_program_is_asked_to_prepare_before_a_join_and_told_to_resume_after_it() {
    let mut world = seeded::cluster(2, 3);
    let joiner = world.add();
    world.join(joiner, 0).expect("a join");
    world.run_for(s(1));
    let told = |signal: Signal| {
        world.nodes[joiner]
            .signals
            .iter()
            .position(|(_, s)| *s == signal)
    };
    let prepared = told(Signal::Prepare(Change::Join)).expect("prepare is signalled");
    let resumed = told(Signal::Resume(Change::Join)).expect("resume is signalled");
    let ended = told(Signal::JoinEnded(Ok(Keys::Replaced))).expect("the end is signalled");
    assert!(prepared < resumed && prepared < ended);
}

#[test]
fn a_pause_does_not_count_against_the_join_timeout() {
    let mut world = seeded::new(9);
    world.add_many(2);
    world.pause(0);
    world.begin_join(1, 0);
    world.run_for(s(1));
    world.pause(1);
    world.run_for(s(12));
    world.resume(1);
    let ended = |world: &World| {
        let signals = &world.nodes[1].signals;
        let mut signals = signals.iter().map(|(_, signal)| signal);
        signals.any(|signal| matches!(signal, Signal::JoinEnded(Err(_))))
    };
    world.run_for(s(4));
    assert!(!ended(&world), "only 5 s of the 10 s timeout have counted");
    world.run_for(s(10));
    assert!(ended(&world), "nobody answers");
}

#[test]
fn all_members_are_of_the_targets_cluster() {
    let mut world = seeded::new(3);
    world.add_many(5);
    let target = world.nodes[0].engine().membership().cluster;
    for joiner in 1..5 {
        world.join(joiner, joiner - 1).expect("a join");
    }
    world
        .run_until(s(1), World::is_converged)
        .expect("they converge");
    for node in &world.nodes {
        assert_eq!(node.engine().membership().cluster, target);
        assert_eq!(
            node.memory.membership,
            node.engine().membership(),
            "it was persisted"
        );
    }
}

#[test]
fn joining_oneself_or_a_fellow_member_is_no_join() {
    let mut world = seeded::cluster(4, 3);
    assert_eq!(world.join(1, 1), Err(JoinError::Myself));
    assert_eq!(world.join(1, 2), Err(JoinError::AlreadyInCluster));
    world.run_for(s(1));
    assert!(world.is_converged());
}

#[test]
fn a_node_of_another_cluster_name_is_refused_and_nothing_of_it_is_seen() {
    let mut world = seeded::cluster(5, 4);
    let stranger = world.add();
    world.crash(stranger);
    world.nodes[stranger].cluster_name = "other".into();
    world.start(stranger);
    let before = world.nodes[stranger].engine().membership();
    let result = world.join(stranger, 2);
    assert_matches!(
        &result,
        Err(JoinError::Refused {
            refusal: Refusal::ClusterName { .. },
            ..
        })
    );
    world.run_for(s(20));
    assert!(world.all_hold(stranger, Health::Unknown));
    assert_eq!(world.nodes[stranger].engine().size(), 1);
    assert_eq!(world.nodes[stranger].engine().membership(), before);
    let refused = |(_, signal): &(_, Signal)| matches!(signal, Signal::Refused { .. });
    assert!(
        world.nodes[2].signals.iter().any(refused),
        "the member that refused says so"
    );
}

#[test]
fn a_join_of_a_silent_target_fails_within_its_limit_and_changes_nothing() {
    for refuses in [false, true] {
        let mut world = seeded::cluster(6, 3);
        world.grow(1);
        let lone = world.add();
        world.run_for(s(1));
        if refuses {
            world.kill(3);
        } else {
            world.crash(3);
        }
        let before = world.nodes[lone].engine().membership();
        let begun = world.now;
        let result = world.join(lone, 3);
        assert_matches!(
            result,
            Err(JoinError::Unreachable(_) | JoinError::Timeout(_))
        );
        assert!(
            world.now.since(begun) <= ms(10_100),
            "{:?}",
            world.now.since(begun)
        );
        assert_eq!(world.nodes[lone].engine().membership(), before);
    }
}

#[test]
fn a_refused_join_leaves_a_member_in_its_cluster() {
    let mut world = seeded::cluster(7, 4);
    let other = world.add();
    world.crash(other);
    world.nodes[other].cluster_name = "other".into();
    world.start(other);
    let since = world.now;
    assert_matches!(world.join(2, other), Err(JoinError::Refused { .. }));
    world.run_for(s(10));
    assert!(world.agree(&[0, 1, 2, 3]), "{}", world.describe());
    assert_eq!(world.count("left", since) + world.count("failed", since), 0);
}

#[test]
fn a_member_of_one_cluster_leaves_it_gracefully_to_join_another() {
    let mut world = seeded::cluster(8, 5);
    let first = world.nodes.len();
    world.add_many(4);
    for joiner in first + 1..first + 4 {
        world.join(joiner, first).expect("a join");
    }
    world.run_for(s(3));
    let since = world.now;
    world.join(1, first).expect("a join across clusters");
    world
        .run_until(s(1), |w| w.agree(&[0, 2, 3, 4]))
        .expect("the old cluster goes on without it");
    world.run_for(s(20));
    for stayed in [0, 2, 3, 4] {
        assert_eq!(
            world.history(stayed, 1, since),
            ["left"],
            "seen by n{stayed}"
        );
    }
    assert!(world.agree(&[1, 5, 6, 7, 8]), "{}", world.describe());
}

#[test]
fn a_live_members_name_is_not_given_to_another_address() {
    let mut world = seeded::cluster(9, 5);
    let name = world.nodes[2].name.clone();
    let twin = world.add_named(name, "10.1.0.1:4370".parse().unwrap());
    let result = world.join(twin, 0);
    assert_matches!(
        &result,
        Err(JoinError::Refused {
            refusal: Refusal::NameInUse { .. },
            ..
        })
    );
    world.run_for(s(10));
    assert!(world.agree(&[0, 1, 2, 3, 4]), "{}", world.describe());
    assert_eq!(world.nodes[twin].engine().size(), 1);
}

#[test]
fn a_dead_members_name_is_given_to_a_newcomer_at_another_address() {
    let mut world = seeded::cluster(10, 5);
    world.crash(2);
    let name = world.nodes[2].name.clone();
    let heir = world.add_named(name, "10.1.0.1:4370".parse().unwrap());
    assert_eq!(world.join(heir, 0), Ok(()));
    world
        .run_until(s(2), World::is_converged)
        .expect("the joiner took its place");
    for number in world.running() {
        let member = world.nodes[number]
            .engine()
            .member(world.nodes[heir].id())
            .unwrap();
        assert_eq!(member.profile.address, world.nodes[heir].address);
    }
    let since = world.now;
    world.run_for(s(20));
    assert_eq!(world.wrong_failures(since).len(), 0);
}

#[test]
fn a_storm_of_joins_on_one_seed_converges() {
    for (size, limit) in [(64, ms(1000)), (128, ms(1500)), (256, ms(2500))] {
        let mut world = seeded::new(11);
        world.add_many(size);
        (1..size).for_each(|joiner| world.begin_join(joiner, 0));
        let took = world.run_until(limit, World::is_converged);
        assert!(took.is_some(), "{size} nodes:\n{}", world.describe());
        world.run_for(s(15));
        for node in &world.nodes[1..] {
            let well = |(_, s): &(_, Signal)| *s == Signal::JoinEnded(Ok(Keys::Replaced));
            assert!(
                node.signals.iter().any(well),
                "{}: {:?}",
                node.name,
                node.signals
            );
        }
        assert_eq!(world.count("failed", Default::default()), 0, "{size} nodes");
    }
}

#[test]
fn a_join_by_address_alone_reaches_whoever_listens_there() {
    let mut world = seeded::cluster(12, 3);
    let joiner = world.add();
    let target = Target::Address(world.nodes[1].address);
    world
        .tell(joiner, |engine, now| engine.join(now, target))
        .expect("the join is begun");
    assert_eq!(world.join_ended(joiner), Ok(()));
    world
        .run_until(s(1), World::is_converged)
        .expect("they converge");
}

#[test]
fn nodes_that_discovery_brings_together_form_one_cluster() {
    let mut world = seeded::new(13);
    world.add_many(6);
    for number in 0..6 {
        world.crash(number);
        world.forget(number, ClusterId::from_name("convoke"));
        world.nodes[number].memory.membership.discovery = true;
        world.start(number);
    }
    for number in 0..6 {
        for seed in [0, 3] {
            let seed = Target::Address(world.nodes[seed].address);
            world.tell(number, |engine, now| engine.propose(now, seed));
        }
    }
    world
        .run_until(s(5), World::is_converged)
        .unwrap_or_else(|| panic!("{}", world.describe()));
    world.run_for(s(15));
    assert!(world.is_converged(), "{}", world.describe());
}

#[test]
fn a_node_with_seeds_finds_a_founder_that_does_not_look_for_others() {
    for seed in 0..16 {
        let mut world = seeded::new(100 + seed);
        world.add_many(2);
        world.tell(1, |engine, _| engine.set_discovery(true));
        let founder = Target::Address(world.nodes[0].address);
        world.tell(1, |engine, now| engine.propose(now, founder));
        world
            .run_until(s(2), World::is_converged)
            .unwrap_or_else(|| panic!("seed {seed}: {}", world.describe()));
    }
}

/// Clusters of five and of three, after half a minute in which each node has listed the first node of
/// both. They had run for `age` before that.
fn two_clusters_with_discovery(age: std::time::Duration) -> World {
    let mut world = seeded::cluster(14, 5);
    let first = world.nodes.len();
    world.add_many(3);
    world.join(first + 1, first).expect("a join");
    world.join(first + 2, first).expect("a join");
    world.run_for(age);
    let since = world.now;
    for number in world.running() {
        world.tell(number, |engine, _| engine.set_discovery(true));
    }
    // Discovery repeats its proposals every 5 s.
    for _ in 0..6 {
        for number in world.running() {
            for seed in [0, first] {
                let seed = Target::Address(world.nodes[seed].address);
                world.tell(number, |engine, now| engine.propose(now, seed));
            }
        }
        world.run_for(s(5));
    }
    assert_eq!(world.wrong_failures(since).len(), 0);
    world
}

#[test]
fn of_two_young_clusters_that_discovery_brings_together_the_later_one_joins_the_earlier() {
    let earlier = seeded::cluster(14, 5).nodes[0]
        .engine()
        .membership()
        .cluster;
    let world = two_clusters_with_discovery(s(3));
    assert!(world.is_converged(), "{}", world.describe());
    for node in &world.nodes {
        assert_eq!(node.engine().membership().cluster, earlier);
    }
}

#[test]
fn established_clusters_that_list_each_other_stay_apart() {
    let world = two_clusters_with_discovery(s(61));
    for side in [group(0, 5), group(5, 8)] {
        assert!(world.agree(&side), "{}", world.describe());
    }
}

#[test]
fn a_join_response_stays_within_the_wire_limit() {
    let mut world = seeded::new(1);
    world.config.join_members_max = 4096;
    world.settle_cluster(convoke_core::codec::GRANTED_MEMBERS_MAX + 10);
    let joiner = world.add();
    assert_eq!(world.join(joiner, 0), Ok(()));
}

/// The joiner reaches only its seed, which loses its data before it has sent the voter set.
#[test]
fn a_joiner_stays_in_the_cluster_if_its_seed_is_erased() {
    for size in [2, 3, 13] {
        for cut in [s(2), s(30)] {
            let mut world = seeded::cluster(1, size);
            world.run_for(s(10));
            let joiner = world.add();
            (1..size).for_each(|member| world.network.cut_pair(joiner, member));
            world.send_join(joiner, 0);
            let deadline = world.now + s(1);
            while world.nodes[joiner].engine().size() <= size {
                assert!(world.now < deadline, "it is not admitted");
                world.run_for(ms(1) / 20);
            }
            world.kill(0);
            world.forget(0, ClusterId(99));
            world.start(0);
            world.run_for(cut);
            world.network.mend();
            world.run_for(s(30));

            let case = format!("{size} members, {cut:?}: {}", world.describe());
            assert_eq!(world.nodes[0].engine().size(), 1, "{case}");
            assert!(world.agree(&group(1, size + 1)), "{case}");
            assert_eq!(with_quorum(&world).contains(&joiner), size > 2, "{case}");
        }
    }
}
