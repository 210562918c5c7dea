//! Members that send false or arbitrary messages.

use convoke_core::message::{Failed, Message, Rumor, Suspect};
use convoke_core::sim::Health;
use convoke_core::{Admission, Config, Incarnation};
use proptest::prelude::*;

use super::{World, ms, s, seeded, settled};

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn arbitrary_messages_from_a_member_cause_no_panic(
        said in prop::collection::vec((1..5usize, crate::messages::any_message()), 1..40),
    ) {
        let mut world = seeded::cluster(1, 5);
        for (to, message) in said {
            world.forge(0, to, vec![message]);
            world.run_for(ms(20));
        }
        world.run_for(s(30));
    }
}

#[test]
fn a_flood_of_invented_members_is_bounded() {
    let mut world = seeded::new(2);
    world.config.members_max = 64;
    world.grow(4);
    let rumors: Vec<_> = (0..500)
        .map(|n| crate::messages::profile(&format!("ghost{n}@10.66.0.1"), 1))
        .map(Rumor::Alive)
        .collect();
    world.forge(0, 1, vec![Message::Records(rumors)]);
    world.run_for(ms(100));
    let held = world.nodes[1].engine().members().count();
    assert!(held <= 64, "{held} members are held");
}

/// Sends a message from `liar` to all other nodes.
fn tell_all(world: &mut World, liar: usize, message: &Message) {
    for to in (0..world.nodes.len()).filter(|&to| to != liar) {
        world.forge(liar, to, vec![message.clone()]);
    }
}

#[test]
fn false_suspicions_fail_nobody_however_many_members_report_them() {
    for liars in [1, 2, 5] {
        let mut world = settled(3, 32, Config::lan());
        let (since, id) = (world.now, world.nodes[9].id());
        for _ in 0..20 {
            let life = world.nodes[9].engine().profile().life;
            for liar in 0..liars {
                tell_all(
                    &mut world,
                    liar,
                    &Message::Suspect(Suspect {
                        id,
                        life,
                        refused: false,
                    }),
                );
            }
            world.run_for(s(1));
        }
        assert_eq!(world.count("failed", since), 0, "{liars} liars");
        assert!(world.is_converged(), "{}", world.describe());
    }
}

/// A failure declaration about the current version of n9.
fn verdict(world: &World, reporters: u8) -> Message {
    Message::Rumor(Rumor::Failed(Failed {
        id: world.nodes[9].id(),
        life: world.nodes[9].engine().profile().life,
        by: world.nodes[0].id(),
        reporters,
        may_be_isolated: false,
        refused: false,
        heard: false,
    }))
}

#[test]
fn a_forged_declaration_is_refuted_before_any_node_accepts_it() {
    let mut world = settled(4, 64, Config::lan());
    let since = world.now;
    let alone = verdict(&world, 1);
    tell_all(&mut world, 0, &alone);
    world.run_for(s(10));
    assert_eq!(
        world.count("failed", since),
        0,
        "one reporter is not enough"
    );
    let claimed = verdict(&world, 200);
    tell_all(&mut world, 0, &claimed);
    world.run_for(s(10));
    assert_eq!(
        world.count("failed", since),
        0,
        "claimed reporters do not count"
    );
    // The declaration is not ignored: a member that does not refute it is marked failed.
    let claimed = verdict(&world, 200);
    world.crash(9);
    tell_all(&mut world, 0, &claimed);
    let known = world.run_until(s(3), |w| w.all_hold(9, Health::Failed));
    assert!(known.is_some(), "{}", world.describe());
}

#[test]
fn a_forged_version_is_superseded_by_its_owner() {
    let mut world = settled(5, 64, Config::lan());
    let mut invented = (**world.nodes[9].engine().profile()).clone();
    invented.address = "10.66.0.1:4370".parse().unwrap();
    invented.life.incarnation.0 += 1000 * 365 * 86_400_000;
    let rumor = Rumor::Alive(invented.into());
    tell_all(&mut world, 0, &Message::Rumor(rumor));
    let (id, address) = (world.nodes[9].id(), world.nodes[9].address);
    let right = |w: &World| {
        let others = (0..64).filter(|&n| n != 9);
        let mut held = others.map(|n| w.nodes[n].engine().member(id));
        held.all(|m| m.is_some_and(|m| m.is_present() && m.profile.address == address))
    };
    world.run_for(ms(1));
    assert!(!right(&world), "the forged address is accepted at first");
    let took = world.run_until(s(20), right);
    assert!(took.is_some_and(|t| t < s(10)), "{took:?}");
}

#[test]
fn no_incarnation_shuts_a_name_out() {
    // The ceiling starts at 2^52, and rises in steps of 2^24.
    let near = [0, 1, 1 << 24, 2 << 24].map(|above| (1 << 52) + above);
    for incarnation in near.into_iter().chain([1 << 63, u64::MAX - 1, u64::MAX]) {
        let mut world = settled(6, 16, Config::lan());
        let (id, mut life) = (world.nodes[9].id(), world.nodes[9].engine().profile().life);
        life.incarnation = Incarnation(incarnation);
        let refused = false;
        tell_all(&mut world, 0, &Message::Rumor(Rumor::Left { id, life }));
        tell_all(
            &mut world,
            0,
            &Message::Suspect(Suspect { id, life, refused }),
        );
        world.run_for(s(5));
        let back = world.run_until(s(60), World::is_converged);
        assert!(back.is_some(), "{incarnation}: {}", world.describe());
        assert!(world.nodes[9].engine().profile().life.incarnation.0 < 1 << 53);
    }
}

#[test]
fn no_admission_shuts_a_name_out() {
    // The ceiling starts at 2^20, and rises in steps of 4.
    for (admission, is_believed) in [
        (1 << 20, true),
        ((1 << 20) + 4, true),
        (1 << 31, false),
        (u32::MAX, false),
    ] {
        let mut world = settled(6, 16, Config::lan());
        let (id, admission) = (world.nodes[9].id(), Admission(admission));
        tell_all(
            &mut world,
            0,
            &Message::Rumor(Rumor::Removed { id, admission }),
        );
        world.run_for(s(5));
        assert_eq!(world.is_converged(), !is_believed, "{admission:?}");
        if is_believed {
            assert_eq!(world.join(9, 1), Ok(()));
            let back = world.run_until(s(60), World::is_converged);
            assert!(back.is_some(), "{admission:?}: {}", world.describe());
        }
    }
}

#[test]
fn invented_members_are_declared_failed_and_no_others() {
    let mut world = settled(7, 24, Config::lan());
    let since = world.now;
    let ghost = |n: u32| crate::messages::profile(&format!("ghost{n}@10.66.0.{}", n % 250 + 1), 1);
    let ghosts = (0..100).map(|n| {
        let mut ghost = (*ghost(n)).clone();
        ghost.address = format!("10.66.0.{}:4371", n + 1).parse().unwrap();
        Rumor::Alive(ghost.into())
    });
    let records = Message::Records(ghosts.collect());
    world.forge(0, 1, vec![records]);
    let believed = world.run_until(s(10), |w| w.nodes[5].engine().size() == 124);
    assert!(believed.is_some(), "the invented members are accepted");
    let gone = |w: &World| w.nodes.iter().all(|node| node.engine().size() == 24);
    let took = world.run_until(s(60), gone);
    let total = believed.zip(took).map(|(believed, took)| believed + took);
    assert!(total.is_some_and(|t| t < s(42)), "{total:?}");
    assert_eq!(world.wrong_failures(since).len(), 0);
}
