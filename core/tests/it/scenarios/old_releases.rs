//! A node joins no cluster that has a member of a release before 0.2.0.

use convoke_core::Config;
use convoke_core::message::Refusal;
use convoke_core::output::JoinError;

use super::{World, s, settled};

fn announce(world: &mut World, node: usize, version: &str) {
    world.tell(node, |engine, now| engine.set_version(now, version));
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
        announce(&mut world, old, "0.1.11+keys");
        world.run_for(s(2));
        let new = world.add();
        assert!(is_refused_as_old(&world.join(new, 0)));
        world.run_for(s(20));
        assert_eq!(world.nodes[new].engine().size(), 1);
    }
}
