//! SWIM from end to end. `core/docs/architecture.md` names the function for each step.

use convoke_core::sim::Health;

use super::{World, s, seeded};

const A: usize = 0;
const B: usize = 1;
const C: usize = 2;

#[test]
fn a_suspect_that_refutes_stays_and_one_that_cannot_fails() {
    let mut world = seeded::cluster(1, 3);
    let began = world.now;
    let incarnation = |world: &World| {
        let member = world.nodes[A].engine().member(world.nodes[C].id());
        member.expect("A lists C").standing.life.incarnation
    };
    let first = incarnation(&world);

    // Probe. The members ping each other, and nothing happens while the acks arrive.
    let probes = |world: &World| -> u64 {
        world
            .nodes
            .iter()
            .map(|node| node.engine().stats().probes)
            .sum()
    };
    let before = probes(&world);
    world.run_for(s(5));
    assert!(probes(&world) > before && world.all_hold(C, Health::Alive));

    // Suspicion. C freezes, so it answers neither a direct ping nor one through a relay.
    world.pause(C);
    until_both_see(&mut world, Health::Suspect);

    // Refutation. C wakes in time, and announces a higher incarnation, which outranks the suspicion.
    world.resume(C);
    until_both_see(&mut world, Health::Alive);
    let second = incarnation(&world);
    assert!(second > first);

    // Failure. C crashes, and the next suspicion times out. At one incarnation, failed outranks alive.
    world.run_for(s(5));
    world.crash(C);
    until_both_see(&mut world, Health::Failed);
    assert_eq!(incarnation(&world), second);
    assert_eq!(
        world.history(A, C, began),
        ["suspected", "refuted", "suspected", "failed"]
    );
}

fn until_both_see(world: &mut World, health: Health) {
    let sees = |world: &World| [A, B].map(|node| world.health(node, C)) == [health; 2];
    assert!(
        world.run_until(s(15), sees).is_some(),
        "C never becomes {health:?}"
    );
}
