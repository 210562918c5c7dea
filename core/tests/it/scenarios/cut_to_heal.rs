//! A partition from end to end. `core/docs/architecture.md` names the function for each step.

use std::ops::Range;

use convoke_core::{Config, Engine, Event, Member, Uncertainty};

use super::{World, s, settled};

/// Roll calls and retractions take more than 64 members.
const SIZE: usize = 80;
const RACK: Range<usize> = 0..3;
const REST: Range<usize> = 3..SIZE;
/// One host of the rack does not survive the partition.
const DEAD: usize = 0;
const RETURNING: Range<usize> = 1..3;
const SURVIVORS: Range<usize> = 1..SIZE;

#[test]
fn a_rack_that_is_cut_off_loses_quorum_and_regains_it_at_the_heal() {
    let config = Config {
        autoclean: Some(s(100)),
        ..Config::lan()
    };
    let mut world = settled(1, SIZE, config);
    let began = world.now;
    let dead = world.nodes[DEAD].id();

    // Roll call. Too few voters answer the rack, so it gives up quorum before it has corrected its list.
    world.network.cut_into(&[RACK.collect(), REST.collect()]);
    until(&mut world, 10, RACK, |node| !node.has_quorum());
    assert!(engines(&world, RACK).all(|node| node.uncertainty() == Some(Uncertainty::CutOff)));

    // Failure declarations. Each side ends up listing only itself as alive, and reports the partition.
    world.crash(DEAD);
    world.run_for(s(60));
    assert!(engines(&world, RETURNING).all(|node| node.size() == RETURNING.len()));
    assert!(engines(&world, REST).all(|node| node.size() == REST.len()));
    assert!(engines(&world, SURVIVORS).all(|node| node.partition().is_some()));

    // Reconnection. Both sides keep pinging their failed members, so the repair needs no command.
    let by_rack = refutations(&world, RETURNING);
    let by_rest = refutations(&world, REST);
    world.network.mend();
    until(&mut world, 15, SURVIVORS, |node| {
        node.size() == SURVIVORS.len()
    });

    // Retraction and refutation. The rack has refuted the declarations about itself. It has taken
    // back its own, so hardly any of the rest had to refute.
    assert!(refutations(&world, RETURNING) >= by_rack + 2);
    assert!(refutations(&world, REST) <= by_rest + 2);

    // Quorum. The rack lists the voters again, and an inquiry confirms that. The rest never lost it.
    until(&mut world, 5, SURVIVORS, Engine::has_quorum);
    let mut events = world.nodes[REST].iter().flat_map(|node| &node.events);
    assert!(!events.any(|(at, event)| *at >= began && *event == Event::QuorumLost));

    // Autoclean. The dead host has stayed failed, and is reaped when its time is over.
    assert!(
        engines(&world, SURVIVORS).all(|node| node.member(dead).is_some_and(Member::is_failed))
    );
    until(&mut world, 100, SURVIVORS, |node| {
        node.member(dead).is_none()
    });
}

fn engines(world: &World, nodes: Range<usize>) -> impl Iterator<Item = &Engine> {
    nodes.map(|node| world.nodes[node].engine())
}

fn refutations(world: &World, nodes: Range<usize>) -> u64 {
    engines(world, nodes)
        .map(|node| node.stats().refutations)
        .sum()
}

#[track_caller]
fn until(world: &mut World, seconds: u64, nodes: Range<usize>, holds: impl Fn(&Engine) -> bool) {
    let all_hold = |world: &World| engines(world, nodes.clone()).all(&holds);
    assert!(world.run_until(s(seconds), all_hold).is_some());
}
