//! Fleets whose members all start at once, most of them on one busy host.

use std::ops::Range;

use convoke_core::Config;
use convoke_core::sim::Health;
use convoke_core::voting::Bootstrap;

use super::busy_host::{have_quorum, on_shared_host, run_until, set_other_processes};
use super::formation::{keep_listing, start_new};
use super::limits::{With, Without, assert_means, limit};
use super::{World, group, ms, s, scaled, seeded, settled};

/// Starts a fleet beside `others` processes, and returns when node 0 has admitted all nodes.
fn burst_boot(seed: u64, size: usize, slowness: u32, others: usize) -> World {
    let mut world = on_shared_host(seeded::new(seed), slowness);
    set_other_processes(&mut world, others);
    world.add();
    world.run_for(s(2));
    world.add_many(size - 1);
    (1..size).for_each(|joiner| world.send_join(joiner, 0));
    let has_all = |world: &World| world.nodes[0].engine().members().count() == size;
    assert!(run_until(&mut world, s(60), has_all), "seed {seed}");
    world
}

/// The seed is the only voter, and its backlog of joins keeps it from answering.
#[test]
fn a_seed_that_falls_behind_in_a_burst_boot_is_not_declared_failed() {
    for seed in 0..6 {
        let mut world = burst_boot(seed, 48, 3, 30);
        let began = world.now;
        world.pause(0);
        world.run_for(s(10));
        world.resume(0);
        let serves = |world: &World| world.is_converged() && have_quorum(world, 0..48);
        assert!(run_until(&mut world, s(120), serves), "seed {seed}");
        assert_eq!(world.wrong_failures(began).len(), 0, "seed {seed}");
    }
}

#[test]
fn a_burst_boot_on_a_saturated_host_sends_few_packets() {
    let packets = limit("packets per node", 93.0, With(87.0), Without(98.0));
    assert_means(32, [packets], |seed| {
        let mut world = burst_boot(seed, 64, 8, 0);
        assert!(run_until(&mut world, s(120), World::is_converged));
        world.run_for(s(15));
        let sent = world.nodes.iter().map(|node| &node.sent);
        let sent: u64 = sent.map(|sent| sent.datagrams + sent.reliable).sum();
        [sent as f64 / 64.0]
    });
}

#[test]
fn a_cluster_that_waits_for_its_expected_size_has_no_lasting_patience() {
    for seed in 0..3 {
        let mut world = on_shared_host(seeded::new(seed), 1);
        let nodes = start_new(&mut world, 3, &Bootstrap::Expect(7));
        keep_listing(&mut world, &nodes, &nodes, 2);
        assert!(world.is_converged(), "seed {seed}");
        set_other_processes(&mut world, 60);
        world.run_for(s(30));
        assert!(!have_quorum(&world, 0..1), "seed {seed}");
        world.pause(2);
        let is_known = |world: &World| world.all_hold(2, Health::Failed);
        assert!(run_until(&mut world, s(10), is_known), "seed {seed}");
    }
}

#[test]
fn a_joiners_first_change_of_tags_does_not_wait_for_its_list_to_be_stable() {
    for seed in 0..4 {
        let mut world = settled(seed, 13, Config::lan());
        let joiner = world.add();
        world.send_join(joiner, 0);
        world.run_for(ms(400));
        assert!(world.is_converged(), "seed {seed}");
        let tags = [("role".to_owned(), "db".to_owned())].into();
        world
            .tell(joiner, |engine, now| engine.set_tags(now, tags))
            .unwrap();
        assert!(
            run_until(&mut world, ms(100), World::is_converged),
            "seed {seed}"
        );
    }
}

/// Every host answers its checks, and the partition begins before the joiners have their seats.
#[test]
fn a_partition_during_a_burst_boot_leaves_at_most_one_side_with_quorum() {
    for seed in 0..scaled(16, 48) {
        let mut rng = seeded::rng(seed);
        let size = rng.usize(13..=40);
        let (slowness, others) = (rng.u32(1..=2), rng.usize(40..=120));
        let mut world = burst_boot(seed, size, slowness, others);
        world.network.cuts_pass_tcp = true;
        world.run_for(ms(rng.u64(0..3000)));
        let cut = rng.usize(1..size);
        world.network.cut_into(&[group(0, cut), group(cut, size)]);
        world.run_for(world.config.quorum_overlap_max());
        let both_claim = |world: &World| {
            let claims = |mut side: Range<usize>| side.any(|n| have_quorum(world, n..n + 1));
            claims(0..cut) && claims(cut..size)
        };
        let case = format!("seed {seed}: {cut} of {size}");
        assert!(!run_until(&mut world, s(15), both_claim), "{case}");
    }
}
