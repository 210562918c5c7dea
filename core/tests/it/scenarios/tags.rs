//! Tag changes that coincide with other membership changes.

use std::collections::BTreeMap;

use convoke_core::sim::Health;
use convoke_core::{Config, Departure, Event};

use super::{World, ms, s, settled};

pub(super) fn set_tags(world: &mut World, node: usize) {
    let tags = BTreeMap::from([("role".to_owned(), "cache".to_owned())]);
    assert_eq!(
        world.tell(node, |engine, now| engine.set_tags(now, tags)),
        Ok(())
    );
}

#[test]
fn a_tag_change_of_a_suspected_member_is_reported() {
    let mut world = settled(1, 3, Config::lan());
    world.network.cut_into(&[vec![0, 1], vec![2]]);
    world
        .run_until(s(10), |world| world.health(0, 2) == Health::Suspect)
        .unwrap();
    world.network.mend();
    set_tags(&mut world, 2);
    world.run_for(s(5));
    let events = world.nodes[0].events.iter();
    assert_eq!(
        events
            .filter(|(_, event)| matches!(event, Event::TagsChanged(_)))
            .count(),
        1
    );
}

#[test]
fn a_tag_change_during_shutdown_does_not_revive_the_node() {
    let mut world = settled(2, 3, Config::lan());
    world
        .tell(2, |engine, now| engine.leave(now, Departure::Shutdown))
        .unwrap();
    set_tags(&mut world, 2);
    world.run_for(ms(500));
    assert_eq!([world.health(0, 2), world.health(2, 2)], [Health::Left; 2]);
}
