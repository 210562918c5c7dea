//! A node joins no cluster that has a member of a release before 0.3.0.

use convoke_core::Config;
use convoke_core::message::Refusal;
use convoke_core::output::JoinError;

use super::{World, s, settled};

fn announce(world: &mut World, node: usize, version: &str) {
    world.tell(node, |engine, now| engine.set_version(now, version.into()));
}

fn is_refused_as_old(result: &Result<(), JoinError>) -> bool {
    matches!(
        result,
        Err(JoinError::Refused {
            refusal: Refusal::OldRelease,
            ..
        })
    )
}

#[test]
fn a_node_does_not_join_a_cluster_with_an_old_member() {
    for old in [0, 2] {
        let mut world = settled(1, 3, Config::lan());
        announce(&mut world, old, "0.2.0+keys");
        world.run_for(s(2));
        let new = world.add();
        let joined = world.join(new, 0);
        assert!(is_refused_as_old(&joined));
        let message = joined.unwrap_err().to_string();
        let step = "upgrade every member to 0.3.0 first";
        assert!(message.contains(step), "{message}");
        world.run_for(s(20));
        assert_eq!(world.nodes[new].engine().size(), 1);
    }
}

#[test]
fn a_node_joins_a_cluster_of_the_previous_release() {
    let mut world = settled(1, 3, Config::lan());
    for node in 0..3 {
        announce(&mut world, node, "0.3.0+keys");
    }
    world.run_for(s(2));
    let new = world.add();
    world.join(new, 0).unwrap();
    world.run_for(s(2));
    assert_eq!(world.nodes[new].engine().size(), 4);
}
