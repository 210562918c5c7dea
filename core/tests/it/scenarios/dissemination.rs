//! Dissemination of tags, and reproducibility of runs.

use std::collections::BTreeMap;

use super::{World, group, ms, s, seeded};

fn tags(role: &str) -> BTreeMap<String, String> {
    [("role".to_owned(), role.to_owned())].into()
}

#[test]
fn a_change_of_tags_is_one_event_everywhere() {
    let mut world = seeded::cluster(1, 32);
    let since = world.now;
    world
        .tell(6, |engine, now| engine.set_tags(now, tags("db")))
        .expect("tags fit");
    let id = world.nodes[6].id();
    let known = |w: &World| {
        w.nodes
            .iter()
            .all(|node| node.engine().member(id).unwrap().profile.tags == tags("db"))
    };
    let took = world.run_until(s(1), known);
    assert!(took.is_some_and(|t| t < ms(50)), "{took:?}");
    world.run_for(s(30));
    for number in (0..32).filter(|&n| n != 6) {
        assert_eq!(
            world.history(number, 6, since),
            ["tags"],
            "seen by n{number}"
        );
    }
    assert!(world.is_converged());
}

#[test]
fn many_changes_of_tags_at_once_are_known_as_fast_as_one() {
    let mut world = seeded::cluster(3, 64);
    for number in 0..32 {
        world
            .tell(number, |engine, now| engine.set_tags(now, tags("db")))
            .expect("tags fit");
    }
    let since = world.now;
    let told = |world: &World| (0..32).all(|node| world.history(63, node, since) == ["tags"]);
    let took = world.run_until(s(1), told);
    assert!(took.is_some_and(|took| took < ms(60)), "{took:?}");
}

#[test]
fn tag_changes_during_a_partition_survive_compact_refutations() {
    for seed in 1..=8 {
        let mut world = seeded::cluster(seed, 48);
        let says = |world: &mut World, number: usize, role: &str| {
            let said = world.tell(number, |engine, now| engine.set_tags(now, tags(role)));
            said.expect("tags fit");
        };
        world.network.cut_into(&[group(0, 24), group(24, 48)]);
        world.run_for(s(9));
        for number in (0..48).step_by(5) {
            says(&mut world, number, "apart");
        }
        world.run_for(s(9));
        world.network.loss = 0.1;
        world.network.mend();
        for number in (0..48).step_by(7) {
            world.run_for(ms(20));
            says(&mut world, number, "together");
        }
        let heard = |world: &World| {
            let profiles = world.nodes.iter().map(|node| node.engine().profile());
            let mut profiles = profiles.map(|profile| (profile.id(), profile));
            profiles.all(|(id, profile)| {
                let mut held = world.nodes.iter().map(|node| node.engine().member(id));
                held.all(|held| held.is_some_and(|member| member.profile == *profile))
            })
        };
        assert!(world.run_until(s(3), heard).is_some(), "seed {seed}");
    }
}

#[test]
fn tags_that_are_too_large_are_refused_and_change_nothing() {
    let mut world = seeded::cluster(2, 2);
    let before = world.nodes[0].engine().profile().clone();
    let large = tags(&"x".repeat(600));
    assert!(
        world
            .tell(0, |engine, now| engine.set_tags(now, large))
            .is_err()
    );
    assert_eq!(*world.nodes[0].engine().profile(), before);
}

#[test]
fn the_same_seed_is_the_same_run_and_another_one_is_not() {
    let run = |seed| {
        let mut world = seeded::cluster(seed, 24);
        world.network.loss = 0.05;
        world.crash(7);
        world.pause(9);
        world.run_for(s(8));
        world.resume(9);
        world
            .network
            .cut_into(&[(0..6).collect(), (10..24).collect()]);
        world.run_for(s(20));
        world.network.mend();
        world.start(7);
        world.run_for(s(20));
        world.trace()
    };
    assert_eq!(run(1), run(1));
    assert_ne!(run(1), run(2));
}

#[test]
fn a_wake_up_before_its_time_changes_nothing() {
    let mut world = seeded::cluster(3, 8);
    let before: Vec<_> = world
        .nodes
        .iter()
        .map(|node| node.engine().stats().clone())
        .collect();
    let now = world.now;
    for _ in 0..50 {
        for number in 0..8 {
            world.tell(number, |engine, now| engine.handle_timeout(now));
        }
    }
    assert_eq!(world.now, now);
    let after: Vec<_> = world
        .nodes
        .iter()
        .map(|node| node.engine().stats().clone())
        .collect();
    assert_eq!(after, before);
}
