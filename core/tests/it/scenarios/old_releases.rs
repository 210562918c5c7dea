//! A release with other rules for votes never shares a cluster with this one.

use convoke_core::message::Refusal;
use convoke_core::output::JoinError;
use convoke_core::remedy::{self, Circumstances};
use convoke_core::{Config, Hazard, Signal};

use super::voting::{voters, with_quorum};
use super::{World, group, s, settled};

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
fn an_old_node_cannot_join_until_it_is_upgraded() {
    let mut world = settled(1, 3, Config::lan());
    let old = world.add();
    announce(&mut world, old, "0.1.6");
    assert!(is_refused_as_old(&world.join(old, 0)));
    assert!(world.nodes[0].signals.iter().any(|(_, signal)| matches!(
        signal,
        Signal::Refused { by_us: true, refusal, .. } if refusal.to_string().contains("0.1.11")
    )));
    assert_eq!(world.nodes[0].engine().size(), 3);
    announce(&mut world, old, "0.1.11");
    assert_eq!(world.join(old, 0), Ok(()));
}

#[test]
fn a_node_does_not_join_a_cluster_with_an_old_member() {
    for old in [0, 2] {
        let mut world = settled(1, 3, Config::lan());
        announce(&mut world, old, "0.1.6+keys");
        world.run_for(s(2));
        let new = world.add();
        assert!(is_refused_as_old(&world.join(new, 0)));
        world.run_for(s(20));
        assert_eq!(world.nodes[new].engine().size(), 1);
    }
}

#[test]
fn an_old_member_halts_votes_until_it_stops() {
    let mut world = settled(1, 4, Config::lan());
    let hazards = |world: &World| world.nodes[0].engine().hazards().to_vec();
    announce(&mut world, 3, "0.1.6");
    world.run_for(s(2));
    let name = world.nodes[3].name.clone();
    assert_eq!(hazards(&world), [Hazard::VotingSuspended(name)]);

    // An upgraded node stays without quorum, which stops a rollout.
    world.kill(0);
    world.start(0);
    world.run_for(s(30));
    let engine = world.nodes[0].engine();
    let (status, known) = (engine.quorum_status(), hazards(&world));
    let known = Circumstances {
        hazards: &known,
        ..Circumstances::default()
    };
    let remedy = remedy::of_wait(status.reason().expect("it has no quorum"), &known);
    assert!(remedy.starts_with("Run 0.1.11 on this node"), "{remedy}");

    world.crash(3);
    world.run_for(s(60));
    assert_eq!(hazards(&world), []);
    assert_eq!(with_quorum(&world), group(0, 3));
    let new = world.add();
    world.join(new, 0).expect("a join");
    world.run_for(s(10));
    assert!(with_quorum(&world).contains(&new) && voters(&world, 0) >= 4);
}
