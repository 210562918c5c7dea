//! The report of members that run, but answer only through others.

use convoke_core::Config;
use convoke_core::sim::report::Net;

use super::large_fleets::fleet;
use super::{World, group, s, settled};

fn named_by(world: &World, node: usize) -> Vec<usize> {
    let names = world.nodes[node].engine().blocked_peers();
    let all = 0..world.nodes.len();
    all.filter(|&other| names.contains(&world.nodes[other].name))
        .collect()
}

#[track_caller]
fn nobody_is_named_for(world: &mut World, seconds: u64) {
    for _ in 0..seconds {
        world.run_for(s(1));
        for node in world.running() {
            assert_eq!(world.nodes[node].engine().blocked_peers(), [], "at {node}");
        }
    }
}

#[test]
fn a_worker_without_a_path_to_the_voters_names_them_until_it_has_one() {
    for (seed, net) in [(1, Net::Lan), (2, Net::Lan), (3, Net::Wan)] {
        let mut world = fleet(seed, 6, net, |node| node < 3);
        (0..3).for_each(|voter| world.network.cut_pair(voter, 5));
        world.run_for(world.config.suspicion_max * 4);
        for _ in 0..120 {
            let named: Vec<_> = (0..6).map(|node| named_by(&world, node)).collect();
            assert_eq!(named, [&[5][..], &[5], &[5], &[], &[], &[0, 1, 2]]);
            world.run_for(s(1));
        }
        world.network.mend();
        world.run_for(world.config.suspicion_max * 2);
        nobody_is_named_for(&mut world, 10);
    }
}

#[test]
fn a_crash_or_a_restart_ends_the_report() {
    let mut world = settled(1, 5, Config::lan());
    (1..3).for_each(|other| world.network.cut_pair(0, other));
    world.run_for(s(40));
    assert_eq!(named_by(&world, 0), [1, 2]);
    world.kill(1);
    world.kill(2);
    world.start(2);
    world.run_for(s(15));
    nobody_is_named_for(&mut world, 1);
    world.run_for(s(30));
    assert_eq!(named_by(&world, 0), [2]);
}

#[test]
fn crashes_heals_and_rolling_restarts_name_nobody() {
    for (seed, size) in [(1, 3), (2, 12), (3, 40)] {
        let mut world = settled(seed, size, Config::lan());
        world.crash(1);
        nobody_is_named_for(&mut world, 40);
        world.start(1);
        nobody_is_named_for(&mut world, 10);
        for (side, seconds) in [(1, 40), (2, 18), (size / 2, 5), (size / 2, 40)] {
            world.network.cut_into(&[group(0, side), group(side, size)]);
            nobody_is_named_for(&mut world, seconds);
            world.network.mend();
            nobody_is_named_for(&mut world, 20);
        }
        for node in 0..size {
            world.shut_down(node);
            world.start(node);
            nobody_is_named_for(&mut world, 3);
        }
    }
}

#[test]
fn thirty_percent_loss_names_nobody() {
    for (seed, size) in [(1, 3), (2, 5), (3, 12), (4, 40)] {
        let mut world = settled(seed, size, Config::lan());
        world.network.loss = 0.3;
        nobody_is_named_for(&mut world, 300);
    }
}
