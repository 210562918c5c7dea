//! Removal of members by an operator, and name conflicts.

use convoke_core::message::{Message, Rumor};
use convoke_core::output::{Change, ForceLeaveError};
use convoke_core::{Event, Signal, Target};

use super::{World, ms, s, seeded};
use convoke_core::sim::Health;

fn force_leave(world: &mut World, by: usize, subject: usize) -> Result<(), ForceLeaveError> {
    let name = world.nodes[subject].name.clone();
    world.remove(by, &name).map(drop)
}

/// Removes a member even without quorum.
fn insist(world: &mut World, by: usize, subject: usize) -> Result<(), ForceLeaveError> {
    let name = world.nodes[subject].name.clone();
    world.remove_without_quorum(by, &name).map(drop)
}

fn was_removed(world: &World, number: usize) -> bool {
    world.nodes[number]
        .signals
        .iter()
        .any(|(_, signal)| *signal == Signal::Removed)
}

#[test]
fn a_failed_member_is_removed_everywhere_at_once() {
    let mut world = seeded::cluster(1, 32);
    world.crash(5);
    world
        .run_until(s(20), |w| w.all_hold(5, Health::Failed))
        .expect("the crash is detected");
    let since = world.now;
    assert_eq!(force_leave(&mut world, 2, 5), Ok(()));
    let took = world.run_until(s(2), |w| w.all_rid_of(5));
    assert!(
        took.is_some_and(|t| t < ms(100)),
        "{took:?}\n{}",
        world.describe()
    );
    world.run_for(s(30));
    assert!(
        world.all_rid_of(5) && world.is_converged(),
        "{}",
        world.describe()
    );
    for number in world.running() {
        assert_eq!(
            world.history(number, 5, since),
            ["removed"],
            "seen by n{number}"
        );
    }
}

#[test]
fn a_running_member_is_told_and_goes_on_alone() {
    let mut world = seeded::cluster(2, 16);
    world.tell(5, |engine, _| engine.set_discovery(true));
    let before = world.nodes[5].engine().membership();
    let since = world.now;
    assert_eq!(force_leave(&mut world, 2, 5), Ok(()));
    let others: Vec<usize> = (0..16).filter(|&n| n != 5).collect();
    let took = world.run_until(s(2), |w| w.agree(&others) && was_removed(w, 5));
    assert!(
        took.is_some_and(|t| t < ms(200)),
        "{took:?}\n{}",
        world.describe()
    );
    let after = world.nodes[5].engine().membership();
    assert_ne!(after.cluster, before.cluster);
    assert!(!after.discovery && !after.admitted);
    assert_eq!(world.nodes[5].engine().size(), 1);
    let prepare = Signal::Prepare(Change::Removed);
    assert!(
        world.nodes[5]
            .signals
            .iter()
            .any(|(_, signal)| *signal == prepare)
    );
    for _ in 0..4 {
        let seed = Target::Address(world.nodes[0].address);
        world.tell(5, |engine, now| engine.propose(now, seed));
        world.run_for(s(10));
    }
    assert!(
        world.agree(&others),
        "it does not come back by itself:\n{}",
        world.describe()
    );
    assert_eq!(world.count("failed", since), 0);
}

#[test]
fn an_unknown_name_and_oneself_are_not_removed() {
    let mut world = seeded::cluster(3, 3);
    let stranger = world.add();
    assert_eq!(
        force_leave(&mut world, 0, stranger),
        Err(ForceLeaveError::NotInCluster)
    );
    assert_eq!(force_leave(&mut world, 0, 0), Err(ForceLeaveError::Myself));
    world.run_for(s(1));
    assert!(world.agree(&[0, 1, 2]));
}

#[test]
fn one_that_was_removed_while_it_was_down_learns_it_when_it_returns() {
    let mut world = seeded::cluster(4, 8);
    world.crash(5);
    world
        .run_until(s(20), |w| w.all_hold(5, Health::Failed))
        .expect("the crash is detected");
    force_leave(&mut world, 2, 5).expect("it is removed");
    world.run_for(s(60));
    let since = world.now;
    let before = world.nodes[5].memory.membership.cluster;
    world.start(5);
    let told = world.run_until(s(10), |w| was_removed(w, 5));
    assert!(told.is_some(), "{}", world.describe());
    world.run_for(s(20));
    assert_eq!(world.nodes[5].engine().size(), 1);
    assert_ne!(world.nodes[5].memory.membership.cluster, before);
    assert!(world.agree(&[0, 1, 2, 3, 4, 6, 7]), "{}", world.describe());
    assert_eq!(
        world.count("joined", since),
        0,
        "no node readmits the removed member"
    );
}

#[test]
fn one_that_was_removed_while_it_was_down_is_not_let_in_by_discovery_either() {
    let mut world = seeded::cluster(14, 8);
    for number in 0..8 {
        world.tell(number, |engine, _| engine.set_discovery(true));
    }
    world.crash(5);
    world
        .run_until(s(20), |w| w.all_hold(5, Health::Failed))
        .expect("the crash is detected");
    force_leave(&mut world, 2, 5).expect("it is removed");
    // Wait until the remover stops trying to notify it.
    world.run_for(s(30));
    // Without an address book, only discovery can lead it back.
    world.nodes[5].memory.contacts.clear();
    world.start(5);
    world.run_for(s(5));
    assert!(!was_removed(&world, 5), "nobody knows that it is back");
    for _ in 0..4 {
        let seed = Target::Address(world.nodes[0].address);
        world.tell(5, |engine, now| engine.propose(now, seed));
        world.run_for(s(5));
        assert_eq!(world.nodes[5].engine().size(), 1, "{}", world.describe());
    }
    assert!(was_removed(&world, 5), "the node learns of its removal");
    assert!(world.agree(&[0, 1, 2, 3, 4, 6, 7]), "{}", world.describe());
}

#[test]
fn one_that_was_removed_while_it_was_cut_off_learns_it_when_the_cut_ends() {
    let mut world = seeded::cluster(5, 12);
    let others: Vec<usize> = (0..12).filter(|&n| n != 5).collect();
    world.network.cut_into(&[vec![5], others.clone()]);
    world.run_for(s(20));
    force_leave(&mut world, 2, 5).expect("it is removed");
    world.run_for(s(40));
    world.network.mend();
    let told = world.run_until(s(20), |w| was_removed(w, 5));
    assert!(told.is_some(), "{}", world.describe());
    world.run_for(s(20));
    assert!(world.agree(&others), "{}", world.describe());
    assert_eq!(world.nodes[5].engine().size(), 1);
}

#[test]
fn no_rumor_of_a_removed_admission_brings_the_member_back() {
    let mut world = seeded::cluster(6, 8);
    let profile = world.nodes[5].engine().profile().clone();
    force_leave(&mut world, 2, 5).expect("it is removed");
    world.run_for(s(5));
    let mut later = (*profile).clone();
    later.life = later.life.above(convoke_core::Incarnation(1 << 50));
    for rumor in [Rumor::Alive(profile), Rumor::Alive(later.into())] {
        world.forge(
            3,
            4,
            vec![Message::Records(vec![rumor.clone()]), Message::Rumor(rumor)],
        );
        world.run_for(s(2));
        assert!(world.agree(&[0, 1, 2, 3, 4, 6, 7]), "{}", world.describe());
    }
}

#[test]
fn one_that_was_removed_comes_back_by_a_new_join() {
    let mut world = seeded::cluster(7, 8);
    let old = world.nodes[5].engine().membership().admission;
    force_leave(&mut world, 2, 5).expect("it is removed");
    world.run_for(s(5));
    assert_eq!(world.join(5, 3), Ok(()));
    assert!(world.nodes[5].engine().membership().admission > old);
    let took = world.run_until(s(2), World::is_converged);
    assert!(took.is_some(), "{}", world.describe());
    world.run_for(s(20));
    assert!(world.is_converged(), "{}", world.describe());
}

#[test]
fn removals_on_both_sides_of_a_cut_hold_after_it() {
    let mut world = seeded::cluster(8, 16);
    let (one, two): (Vec<usize>, Vec<usize>) = ((0..8).collect(), (8..16).collect());
    world.network.cut_into(&[one, two]);
    world.run_for(s(25));
    insist(&mut world, 0, 12).expect("it is removed by the other side");
    insist(&mut world, 8, 3).expect("it is removed by the other side");
    world.run_for(s(5));
    world.network.mend();
    let stay: Vec<usize> = (0..16).filter(|n| ![3, 12].contains(n)).collect();
    let took = world.run_until(s(20), |w| w.agree(&stay));
    assert!(took.is_some(), "{}", world.describe());
    world.run_for(s(20));
    assert!(was_removed(&world, 3) && was_removed(&world, 12));
    assert!(world.agree(&stay), "{}", world.describe());
}

#[test]
fn of_sides_that_removed_each_other_one_joins_the_other_and_expels_nobody() {
    for (seed, one, all) in [(30, 3, 5), (31, 1, 2), (32, 4, 6)] {
        let mut world = seeded::cluster(seed, all);
        let (left, right) = (0..one, one..all);
        world
            .network
            .cut_into(&[left.clone().collect(), right.clone().collect()]);
        world.run_for(s(14));
        right
            .clone()
            .for_each(|n| force_leave(&mut world, 0, n).expect("it is failed"));
        left.clone()
            .for_each(|n| insist(&mut world, one, n).expect("it is failed"));
        world.run_for(s(1));
        world.network.mend();
        world.run_for(s(8));
        for number in right {
            assert_eq!(world.join(number, 0), Ok(()), "n{number}");
            let with: Vec<usize> = (0..=number).collect();
            let took = world.run_until(s(3), |w| w.agree(&with));
            assert!(took.is_some(), "n{number}: {}", world.describe());
        }
        world.run_for(s(20));
        assert!(world.is_converged(), "{}", world.describe());
        assert!(left.into_iter().all(|n| !was_removed(&world, n)));
    }
}

/// Two sides remove each other, and node 3 then joins the other side. A late sync from node 4, on its
/// former side, arrives before the new side's tombstones do. Node 4 then joins as well, through node
/// 0 or through node 3, which it has not removed.
#[test]
fn a_node_that_changes_sides_carries_no_removal_from_its_former_side() {
    for (seed, through) in [(40, 0), (41, 3), (42, 0), (43, 3)] {
        let mut world = seeded::cluster(seed, 5);
        world.network.cut_into(&[vec![0, 1, 2], vec![3, 4]]);
        world.run_for(s(14));
        for (by, subject) in [(0, 3), (0, 4), (3, 0), (3, 1), (3, 2)] {
            insist(&mut world, by, subject).expect("it is failed");
        }
        world.run_for(s(1));
        world.network.mend();
        world.run_for(s(8));

        let target = Target::Node(world.nodes[0].contact());
        let began = world.tell(3, |engine, now| engine.join(now, target));
        assert_eq!(began, Ok(()));
        let switched = world.run_until(s(3), |w| w.nodes[3].engine().size() > 2);
        assert!(switched.is_some(), "{}", world.describe());
        world.network.cut_into(&[vec![0, 1, 2], vec![3, 4]]);
        let removal = Rumor::Removed {
            id: world.nodes[0].id(),
            admission: world.nodes[0].engine().profile().life.admission,
        };
        let alive = Rumor::Alive(world.nodes[4].engine().profile().clone());
        world.forge(4, 3, vec![Message::Records(vec![alive, removal])]);
        world.run_for(s(2));
        world.network.mend();
        world.run_for(s(20));

        let is_intact = (0..4).all(|n| !was_removed(&world, n)) && world.agree(&[0, 1, 2, 3]);
        assert!(is_intact, "seed {seed}: {}", world.describe());
        assert_eq!(world.join(4, through), Ok(()), "seed {seed}");
        let merged = world.run_until(s(20), World::is_converged);
        assert!(merged.is_some(), "seed {seed}: {}", world.describe());
    }
}

#[test]
fn one_that_was_removed_joins_by_a_member_that_has_not_heard_of_that() {
    let mut world = seeded::cluster(33, 4);
    world.add_many(1);
    force_leave(&mut world, 0, 3).expect("it is a member");
    world.run_for(s(2));
    assert_eq!(world.join(4, 0), Ok(()));
    assert_eq!(world.join(3, 4), Ok(()));
    world.run_for(s(20));
    assert!(world.is_converged(), "{}", world.describe());
}

#[test]
fn a_removed_name_that_joined_anew_elsewhere_is_not_given_back() {
    // The old owner of the name either restarts after a crash, or resumes after a pause.
    for asleep in [false, true] {
        let mut world = seeded::cluster(20, 6);
        let (old, name) = (3, world.nodes[3].name.clone());
        if asleep {
            world.pause(old);
        } else {
            world.crash(old);
        }
        force_leave(&mut world, 0, old).expect("it is a member");
        world.run_for(s(1));
        let heir = world.add_named(name, "10.1.0.1:4370".parse().unwrap());
        world.send_join(heir, 1);
        let id = world.nodes[heir].id();
        let address = world.nodes[heir].address;
        let held_by_all = |w: &World| {
            [0, 1, 2, 4, 5].iter().all(|&n| {
                let member = w.nodes[n].engine().member(id);
                member.is_some_and(|m| m.is_present() && m.profile.address == address)
            })
        };
        let took = world.run_until(s(5), held_by_all);
        assert!(took.is_some(), "{}", world.describe());
        if asleep {
            world.resume(old);
        } else {
            world.start(old);
        }
        let apart = world.run_until(s(15), |w| was_removed(w, old));
        assert!(apart.is_some(), "asleep {asleep}:\n{}", world.describe());
        world.run_for(s(20));
        assert!(
            held_by_all(&world),
            "asleep {asleep}:\n{}",
            world.describe()
        );
        assert_eq!(world.nodes[old].engine().size(), 1, "asleep {asleep}");
        assert_eq!(world.nodes[heir].engine().size(), 6, "asleep {asleep}");
    }
}

#[test]
fn a_removal_is_passed_on_though_the_remover_leaves_in_the_same_moment() {
    let mut world = seeded::cluster(21, 8);
    force_leave(&mut world, 0, 5).expect("it is a member");
    world
        .tell(0, |engine, now| {
            engine.leave(now, convoke_core::Departure::Leave)
        })
        .expect("it is in a cluster");
    let rest = [1, 2, 3, 4, 6, 7];
    let id = world.nodes[5].id();
    let rid = |w: &World| {
        rest.iter()
            .all(|&n| w.nodes[n].engine().member(id).is_none())
    };
    let took = world.run_until(s(2), rid);
    assert!(took.is_some(), "{}", world.describe());
}

#[test]
fn a_removal_on_an_isolated_node_reaches_the_first_peer_that_returns() {
    let mut world = seeded::cluster(22, 3);
    world.run_for(s(10));
    (0..3).for_each(|n| world.crash(n));
    world.start(0);
    world.run_for(s(1));
    insist(&mut world, 0, 2).expect("it was a member");
    world.start(1);
    let met = world.run_until(s(20), |w| w.health(0, 1) == Health::Alive);
    assert!(met.is_some(), "{}", world.describe());
    world.run_for(ms(50));
    world.crash(0);
    world.start(2);
    let told = world.run_until(s(20), |w| was_removed(w, 2));
    assert!(told.is_some(), "{}", world.describe());
}

#[test]
fn of_two_processes_of_one_name_the_one_that_started_later_goes_on_alone() {
    // A data directory was copied, so both processes claim to be the same member.
    for seed in 0..4 {
        let mut world = seeded::cluster(10 + seed, 6);
        let name = world.nodes[2].name.clone();
        let twin = world.add_named(name, "10.1.0.1:4370".parse().unwrap());
        world.crash(twin);
        world.nodes[twin].memory = world.nodes[2].memory.clone();
        world.nodes[twin].memory.contacts = world.nodes[0].engine().known_peers();
        let since = world.now;
        world.start(twin);
        let apart = world.run_until(s(20), |w| w.nodes[twin].engine().size() == 1);
        assert!(apart.is_some(), "seed {seed}:\n{}", world.describe());
        world.run_for(s(30));
        assert_eq!(
            world.nodes[twin].engine().size(),
            1,
            "seed {seed}: it goes on alone"
        );
        let told = |(at, signal): &(_, Signal)| {
            let told = matches!(signal, Signal::NameConflict { .. } | Signal::Refused { .. });
            *at >= since && told
        };
        assert!(
            world.nodes[twin].signals.iter().any(told),
            "seed {seed}: the duplicate learns of the conflict"
        );
        let mut ends = world.nodes[twin]
            .events
            .iter()
            .filter(|(at, _)| *at >= since);
        let removed = ends.any(|(_, event)| {
            matches!(event, Event::MemberRemoved(member) if member.name == world.nodes[twin].name)
        });
        assert!(!removed, "seed {seed}: no operator removed it");
        assert!(
            world.agree(&[0, 1, 2, 3, 4, 5]),
            "seed {seed}:\n{}",
            world.describe()
        );
        for number in [0, 1, 3, 4, 5] {
            let member = world.nodes[number]
                .engine()
                .member(world.nodes[2].id())
                .unwrap();
            assert_eq!(
                member.profile.address, world.nodes[2].address,
                "seed {seed}: n{number}"
            );
        }
    }
}

#[test]
fn a_node_that_learns_of_its_removal_keeps_no_members() {
    // The removal arrives with rumors about other members, in one message or in one packet.
    for together in [true, false] {
        let mut world = seeded::cluster(14, 6);
        let profile = |n: usize| Rumor::Alive(world.nodes[n].engine().profile().clone());
        let id = world.nodes[2].id();
        let admission = world.nodes[2].engine().profile().life.admission;
        let mut stranger = (**world.nodes[4].engine().profile()).clone();
        stranger.name = "n9@10.0.0.9".parse().unwrap();
        let said = [
            Rumor::Removed { id, admission },
            profile(3),
            Rumor::Alive(stranger.into()),
        ];
        let messages = if together {
            vec![Message::Records(said.to_vec())]
        } else {
            said.map(Message::Rumor).to_vec()
        };
        world.forge(0, 2, messages);
        let removed = world.run_until(s(1), |w| was_removed(w, 2));
        assert!(removed.is_some(), "{}", world.describe());
        let joined = world.run_until(s(5), |w| w.nodes[2].engine().members().count() > 1);
        assert!(joined.is_none(), "{}", world.describe());
    }
}
