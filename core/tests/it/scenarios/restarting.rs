//! Restarts, with and without stored state.

use convoke_core::{ClusterId, Departure};

use super::{World, ms, s, seeded};
use convoke_core::sim::Health;

#[test]
fn a_crash_and_a_restart_are_seen_as_failed_and_joined() {
    let mut world = seeded::cluster(1, 12);
    let since = world.now;
    let before = world.nodes[4].engine().profile().life;
    world.crash(4);
    world
        .run_until(s(20), |w| w.all_hold(4, Health::Failed))
        .expect("the crash is detected");
    world.start(4);
    let back = world.run_until(s(2), World::is_converged);
    assert!(back.is_some(), "{}", world.describe());
    world.run_for(s(10));
    let after = world.nodes[4].engine().profile().life;
    assert!(after > before && after.admission == before.admission);
    for number in world.running().into_iter().filter(|&n| n != 4) {
        let mut history = world.history(number, 4, since);
        history.retain(|word| *word != "suspected");
        assert_eq!(history, ["failed", "joined"], "seen by n{number}");
    }
}

#[test]
fn one_of_a_fleet_that_is_restarted_alone_has_no_quorum_until_enough_are_back() {
    let mut world = seeded::cluster(31, 6);
    world.run_for(s(10));
    (0..6).for_each(|number| world.crash(number));
    world.start(0);
    world.run_for(s(8));
    let alone = world.nodes[0].engine();
    assert!(!alone.has_quorum());
    assert!(alone.partition().is_some(), "it hears nobody");
    (1..3).for_each(|number| world.start(number));
    world
        .run_until(s(15), |w| w.agree(&[0, 1, 2]))
        .expect("they find each other");
    assert!(!world.nodes[0].engine().has_quorum(), "three of six");
    // A previous member can be removed even if no node has seen it since the restart.
    let gone = world.nodes[5].name.clone();
    world
        .remove_without_quorum(0, &gone)
        .expect("it is remembered");
    world.start(3);
    world
        .run_until(s(15), |w| w.agree(&[0, 1, 2, 3]))
        .expect("they find each other");
    // After a long isolation, contact with one member does not restore quorum at once.
    let quorum = |world: &World| world.nodes[0].engine().has_quorum();
    assert!(world.run_until(s(3), quorum).is_some(), "four of five");
    world.start(5);
    world.run_for(s(15));
    assert!(world.agree(&[0, 1, 2, 3]), "{}", world.describe());
    assert_eq!(world.nodes[5].engine().size(), 1);
}

#[test]
fn a_restart_that_is_faster_than_the_detector_is_never_failed() {
    // A closed port is detected sooner than a silent host. Hints are blocked, because they are
    // faster than any restart.
    for (seed, refuses, down) in [
        (2, true, ms(0)),
        (3, true, ms(200)),
        (4, false, ms(1500)),
        (5, true, ms(300)),
    ] {
        let mut world = seeded::cluster(seed, 12);
        world.network.tcp_blocked = true;
        let since = world.now;
        if refuses {
            world.kill(4);
        } else {
            world.crash(4);
        }
        world.run_for(down);
        world.start(4);
        let back = world.run_until(s(5), World::is_converged);
        assert!(back.is_some(), "{}", world.describe());
        world.run_for(s(20));
        assert_eq!(world.count("failed", since), 0, "down for {down:?}");
        assert!(world.is_converged(), "{}", world.describe());
    }
}

#[test]
fn a_killed_node_that_starts_again_is_known_in_its_new_incarnation_within_two_seconds() {
    for seed in 0..12 {
        let mut world = seeded::cluster(seed, 8);
        let down = ms(1 << (seed % 10));
        world.kill(7);
        world.run_for(down);
        world.start(7);
        let (id, life) = (world.nodes[7].id(), world.nodes[7].engine().profile().life);
        let known = world.run_until(s(2) - down, |w| {
            let mut held = (0..7).map(|n| w.nodes[n].engine().member(id));
            w.is_converged() && held.all(|it| it.is_some_and(|it| it.profile.life >= life))
        });
        assert!(known.is_some(), "seed {seed}: {}", world.describe());
    }
}

#[test]
fn a_node_that_shut_down_is_left_and_returns_by_itself_without_a_seed() {
    let mut world = seeded::cluster(5, 12);
    let since = world.now;
    world.shut_down(4);
    let known = world.run_until(ms(100), |w| w.all_hold(4, Health::Left));
    assert!(known.is_some(), "{}", world.describe());
    world.run_for(s(30));
    world.start(4);
    let back = world.run_until(s(5), World::is_converged);
    assert!(back.is_some(), "{}", world.describe());
    world.run_for(s(10));
    for number in world.running().into_iter().filter(|&n| n != 4) {
        assert_eq!(
            world.history(number, 4, since),
            ["left", "joined"],
            "seen by n{number}"
        );
    }
}

#[test]
fn a_node_that_left_does_not_return_at_its_next_start() {
    let mut world = seeded::cluster(6, 6);
    world.leave(4, Departure::Leave);
    world.crash(4);
    world.run_for(s(10));
    world.start(4);
    world.run_for(s(30));
    assert_eq!(world.nodes[4].engine().size(), 1);
    assert!(world.agree(&[0, 1, 2, 3, 5]), "{}", world.describe());
}

#[test]
fn a_node_returns_at_a_new_address() {
    for (seed, gracefully) in [(7, true), (8, false)] {
        let mut world = seeded::cluster(seed, 8);
        if gracefully {
            world.shut_down(4);
        } else {
            world.crash(4);
        }
        world.run_for(s(10));
        world.nodes[4].address = "10.9.9.9:5000".parse().unwrap();
        world.start(4);
        let back = world.run_until(s(10), World::is_converged);
        assert!(
            back.is_some(),
            "gracefully {gracefully}:\n{}",
            world.describe()
        );
        world.run_for(s(20));
        assert!(
            world.is_converged(),
            "gracefully {gracefully}:\n{}",
            world.describe()
        );
        for number in world.running() {
            let member = world.nodes[number]
                .engine()
                .member(world.nodes[4].id())
                .unwrap();
            assert_eq!(member.profile.address, world.nodes[4].address);
        }
    }
}

#[test]
fn a_node_that_crashes_and_restarts_elsewhere_at_once_is_accepted() {
    let mut world = seeded::cluster(9, 8);
    world.crash(4);
    world.nodes[4].address = "10.9.9.9:5000".parse().unwrap();
    world.start(4);
    let back = world.run_until(s(20), World::is_converged);
    assert!(back.is_some(), "{}", world.describe());
    world.run_for(s(20));
    assert!(world.is_converged(), "{}", world.describe());
    let member = world.nodes[0].engine().member(world.nodes[4].id()).unwrap();
    assert_eq!(member.profile.address, world.nodes[4].address);
}

#[test]
fn a_node_that_lost_its_data_rejoins_with_a_higher_version() {
    let mut world = seeded::cluster(10, 8);
    let before = world.nodes[4].engine().profile().life;
    world.crash(4);
    world.forget(4, ClusterId(99));
    world.run_for(s(1));
    world.start(4);
    assert_eq!(
        world.join(4, 0),
        Ok(()),
        "the previous process no longer answers, so the name is free"
    );
    let back = world.run_until(s(5), World::is_converged);
    assert!(back.is_some(), "{}", world.describe());
    assert!(world.nodes[4].engine().profile().life > before);
    world.run_for(s(20));
    assert!(world.is_converged(), "{}", world.describe());
}

#[test]
fn all_nodes_restart_at_once_and_are_one_cluster_again() {
    for (seed, size) in [(11, 2), (12, 16), (13, 64)] {
        let mut world = seeded::cluster(seed, size);
        let cluster = world.nodes[0].engine().membership().cluster;
        (0..size).for_each(|number| world.crash(number));
        world.run_for(s(30));
        (0..size).for_each(|number| world.start(number));
        let took = world.run_until(s(20), World::is_converged);
        assert!(
            took.is_some_and(|t| t < s(10)),
            "{size}: {took:?}\n{}",
            world.describe()
        );
        assert_eq!(world.nodes[0].engine().membership().cluster, cluster);
        let since = world.now;
        world.run_for(s(20));
        assert!(world.is_converged(), "{size}:\n{}", world.describe());
        assert_eq!(world.count("failed", since), 0, "{size}");
    }
}

#[test]
fn a_rolling_restart_fails_nobody() {
    let mut world = seeded::cluster(14, 16);
    let since = world.now;
    for number in 0..16 {
        world.shut_down(number);
        world.run_for(ms(500));
        world.start(number);
        world.run_for(s(3));
    }
    world.run_for(s(20));
    assert!(world.is_converged(), "{}", world.describe());
    assert_eq!(world.count("failed", since), 0);
}

#[test]
fn a_fleet_that_restarts_as_a_whole_does_not_wait_for_reaped_members() {
    let mut world = seeded::new(32);
    world.config.autoclean = Some(s(30));
    world.grow(8);
    // Crash one node at a time, so that the others keep quorum and reap it.
    for dead in 3..8 {
        world.crash(dead);
        let forgotten = world.run_until(s(60), |w| w.all_hold(dead, Health::Unknown));
        assert!(forgotten.is_some(), "{}", world.describe());
    }
    world.run_for(s(10));
    (0..3).for_each(|number| world.crash(number));
    (0..3).for_each(|number| world.start(number));
    let one = world.run_until(s(15), |w| w.agree(&[0, 1, 2]));
    assert!(one.is_some(), "{}", world.describe());
    // The voters' confirmation takes one more round trip.
    world.run_for(ms(1));
    for number in 0..3 {
        assert!(world.nodes[number].engine().has_quorum(), "n{number}");
    }
    // A reaped member is a member again when it restarts.
    world.start(5);
    let back = world.run_until(s(15), |w| w.agree(&[0, 1, 2, 5]));
    assert!(back.is_some(), "{}", world.describe());
}

/// The member that admits a replacement may itself be new, and not know the process that it replaces.
#[test]
fn the_record_of_an_ended_process_does_not_take_the_name_from_its_replacement() {
    use convoke_core::member::{Admission, Instance, Standing, State};
    use convoke_core::message::{Message, Rumor};

    for state in [State::Left, State::Failed] {
        let mut world = seeded::cluster(30, 3);
        let mut former = (**world.nodes[2].engine().profile()).clone();
        former.life.admission = Admission(former.life.admission.0 + 2);
        (former.instance, former.address) = (Instance::new(1, 1), "10.1.0.1:4370".parse().unwrap());
        let record = Rumor::Absent {
            standing: Standing {
                life: former.life,
                state,
            },
            profile: former.into(),
            age: 2,
            refused: false,
            heard: false,
        };
        for node in [0, 2] {
            world.forge(1, node, vec![Message::Rumor(record.clone())]);
        }
        world.run_for(s(5));
        assert_eq!(world.nodes[2].engine().size(), 3, "{state:?}");
        assert!(world.is_converged(), "{state:?}: {}", world.describe());
    }
}
