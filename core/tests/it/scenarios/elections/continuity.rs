//! A healthy leader keeps its lease and is known to all. When leaders resign, the candidates take turns.

use convoke_core::sim::Disk;
use convoke_core::voting::{
    Bootstrap, CandidacyState, LEASE_DEFAULT, LEASE_MAX, LEASE_MIN, WaitReason,
};
use convoke_core::{Config, Instant};

use super::{assert_orderly, await_term, campaign, job, known_token, led, waits_for, writes};
use crate::scenarios::voting::voters;
use crate::scenarios::{World, ms, s, seeded, settled};

/// A cluster of one that leads.
fn single(seed: u64, lease: std::time::Duration) -> World {
    let mut world = seeded::new(seed);
    world.add_down();
    world.nodes[0].bootstrap = Bootstrap::Expect(1);
    world.start(0);
    world.campaign(0, &job(), lease).expect("it may campaign");
    await_term(&mut world, 1);
    world
}

#[test]
fn a_leader_outlives_joins_and_leaves_on_disks_that_are_slower_than_its_lease() {
    for seed in 0..5 {
        let mut world = single(seed, LEASE_MIN);
        world.set_disk(0, Disk::Slow(ms(seed * 400)));
        for (joiners, size) in [(2, 3), (4, 7)] {
            for _ in 0..joiners {
                let node = world.add_down();
                world.set_disk(node, Disk::Slow(ms(1500)));
                world.start(node);
                world.begin_join(node, 0);
            }
            let seated = world.run_until(s(60), |world| voters(world, 0) == size);
            assert!(seated.is_some(), "seed {seed}");
        }
        for node in 1..4 {
            world.shut_down(node);
            world.run_for(s(30));
        }
        assert_eq!(voters(&world, 0), 4);
        assert_orderly(&world, 1);
    }
}

#[test]
fn a_voter_behind_a_broken_link_names_the_leader_writes_nothing_and_takes_over_at_once() {
    for (seed, breaks_first) in (0..10).zip([false, true].into_iter().cycle()) {
        let mut world = settled(seed, 3, Config::lan());
        if breaks_first {
            world.network.cut_pair(0, 2);
        }
        campaign(&mut world, 0);
        await_term(&mut world, 1);
        campaign(&mut world, 2);
        world.network.cut_pair(0, 2);
        world.run_for(LEASE_DEFAULT);
        let (before, token) = (writes(&world), world.terms[0].token);
        let forgets = world.run_until(s(30), |world| known_token(world, 2) != Some(token));
        assert_eq!((forgets, writes(&world)), (None, before), "seed {seed}");
        assert!(waits_for(
            &world,
            2,
            WaitReason::HeldBy(world.nodes[0].name.clone())
        ));
        world.resign(0, &job());
        assert!(await_term(&mut world, 2) < ms(50), "seed {seed}");
        assert_orderly(&world, 2);
    }
}

#[test]
fn a_voter_that_has_missed_a_grant_knows_of_it_when_it_regains_quorum() {
    for (seed, restarts) in (0..10).zip([false, true].into_iter().cycle()) {
        let mut world = settled(seed, 3, Config::lan());
        match restarts {
            true => world.crash(2),
            false => world.network.cut_into(&[vec![0, 1], vec![2]]),
        }
        world.run_for(s(15));
        world.campaign(0, &job(), LEASE_MAX).unwrap();
        await_term(&mut world, 1);
        world.run_for(s(1));
        world.network.mend();
        if restarts {
            world.start(2);
        }
        let has_quorum = |world: &World| world.nodes[2].engine().has_quorum();
        assert!(world.run_until(s(15), has_quorum).is_some(), "seed {seed}");
        world.run_for(ms(5));
        assert_eq!(
            known_token(&world, 2),
            Some(world.terms[0].token),
            "seed {seed}"
        );
    }
}

#[test]
fn every_candidate_gets_its_turn() {
    for (size, candidates) in [(3, 3), (5, 5), (9, 3), (30, 4)] {
        let mut world = led(1, size, 1..candidates);
        for terms in 2..=candidates * 10 {
            let holder = world.terms[terms - 2].node;
            world.resign(holder, &job());
            await_term(&mut world, terms);
            campaign(&mut world, holder);
            world.run_for(ms(200));
        }
        let share = |node| world.terms.iter().filter(|it| it.node == node).count();
        let shares: Vec<_> = (0..candidates).map(share).collect();
        let least = if size == candidates { 10 } else { 5 };
        assert!(shares.iter().all(|&it| it >= least), "{shares:?} of {size}");
    }
}

fn grant(world: &World) -> (u64, u64) {
    match world.candidacy(0, &job()) {
        Some(&CandidacyState::Leading { token, key, .. }) => (token, key),
        state => panic!("node 0 does not lead: {state:?}"),
    }
}

fn release(world: &mut World, token: u64, key: u64) {
    world.tell(0, |engine, now: Instant| {
        engine.release(now, job(), token, key);
    });
}

#[test]
fn a_restarted_node_releases_the_grant_of_its_earlier_run() {
    for (seed, size) in (0..12).zip([1, 2, 3, 5].into_iter().cycle()) {
        let mut world = match size {
            1 => single(seed, LEASE_DEFAULT),
            _ => led(seed, size, 1..size),
        };
        let (token, key) = grant(&world);
        world.kill(0);
        world.run_for(ms(seed * 100));
        world.start(0);
        release(&mut world, token, key);
        campaign(&mut world, 0);
        assert!(await_term(&mut world, 2) < ms(500), "seed {seed}");
        assert!(world.terms[1].token > token);
    }
}

#[test]
fn a_release_needs_the_key_of_a_campaign_that_has_ended() {
    let mut world = led(1, 3, 1..3);
    let (token, key) = grant(&world);
    release(&mut world, token, key);
    world.run_for(s(10));
    assert_orderly(&world, 1);
    world.kill(0);
    world.start(0);
    release(&mut world, u64::MAX, key ^ 1);
    release(&mut world, token - 1, key);
    await_term(&mut world, 2);
    assert_orderly(&world, 2);
}

#[test]
fn the_lease_of_a_node_that_joins_another_cluster_runs_out_first() {
    for seed in 0..10 {
        let mut world = single(seed, LEASE_DEFAULT);
        let other = world.add();
        campaign(&mut world, other);
        world.run_for(s(seed));
        world.join(0, other).unwrap();
        await_term(&mut world, 2);
        assert_orderly(&world, 2);
    }
}
