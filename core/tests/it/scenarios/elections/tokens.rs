//! Tokens under wrong clocks, a raised floor, and stored records of 0.1.2.

use std::time::Duration;

use convoke_core::Config;
use convoke_core::voting::{ElectionError, LEASE_DEFAULT, TOKEN_FLOOR_MAX};

use super::{assert_orderly, await_term, campaign, job, led};
use crate::scenarios::{World, ms, s, seeded, settled};

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

fn raise(world: &mut World, node: usize, floor: u64) -> Result<(), ElectionError> {
    world.tell(node, |engine, now| engine.raise_token_floor(now, floor))
}

/// Gives node 0 a new grant, and returns its token.
fn next_token(world: &mut World) -> u64 {
    let terms = world.terms.len();
    world.resign(0, &job());
    campaign(world, 0);
    await_term(world, terms + 1);
    world.terms[terms].token
}

/// Stops all nodes for a minute, calls `change`, and starts them again.
fn restart_all(world: &mut World, change: impl FnOnce(&mut World)) {
    let nodes = world.running();
    nodes.iter().for_each(|&node| world.crash(node));
    world.run_for(s(60));
    change(world);
    nodes.iter().for_each(|&node| world.start(node));
    world.run_for(s(10));
}

#[test]
fn one_clock_that_is_ahead_does_not_move_the_tokens() {
    for wrong in 0..3 {
        let mut world = led(1, 3, []);
        restart_all(&mut world, |world| {
            world.nodes[wrong].clock_ahead = YEAR * 50;
        });
        let token = next_token(&mut world);
        assert!(token <= world.now.as_micros(), "n{wrong}: {token}");
        assert_orderly(&world, 2);
    }
}

#[test]
fn a_late_voter_does_not_let_a_wrong_clock_move_the_tokens() {
    for seed in 0..24 {
        let (wrong, late) = [(0, 1), (1, 2), (2, 1)][seed as usize % 3];
        let mut world = led(seed, 3, []);
        restart_all(&mut world, |world| {
            world.nodes[wrong].clock_ahead = YEAR * 10;
        });
        campaign(&mut world, 0);
        world.pause(late);
        world.run_for(ms(seeded::rng(seed).u64(100..400)));
        world.resume(late);
        await_term(&mut world, 2);
        let token = world.terms[1].token;
        assert!(token <= world.now.as_micros(), "seed {seed}: {token}");
    }
}

/// How long node 0 takes to lead after a restart, with its link to node 2 broken.
fn lead_beside_a_broken_link(mut world: World) -> Duration {
    world.run_for(s(60));
    world.crash(0);
    world.start(0);
    world.run_for(s(10));
    world.network.cut_pair(0, 2);
    campaign(&mut world, 0);
    await_term(&mut world, 1)
}

#[test]
fn a_restarted_candidate_does_not_wait_for_a_third_clock_if_a_second_confirms_its_own() {
    for seed in 0..8 {
        let elapsed = lead_beside_a_broken_link(settled(seed, 3, Config::lan()));
        assert!(elapsed < s(1), "seed {seed}: {elapsed:?}");
    }
}

#[test]
fn a_restarted_candidate_waits_only_briefly_for_the_floor_of_a_voter_behind_a_broken_link() {
    for seed in 0..8 {
        let mut world = settled(seed, 3, Config::lan());
        // No clock confirms a floor that was raised ahead of it.
        raise(&mut world, 0, 1 << 50).unwrap();
        // After the wait come at most two backoffs and one claim, each within a fifth of the lease,
        // and the vote.
        let limit = world.config.suspicion_min + LEASE_DEFAULT * 3 / 5 + ms(100);
        let elapsed = lead_beside_a_broken_link(world);
        assert!(elapsed < limit, "seed {seed}: {elapsed:?}");
    }
}

#[test]
fn no_clock_uses_up_the_tokens() {
    let mut world = led(1, 2, []);
    for years in [150, 0, 150, 10_000, 0, 15, 0, 200] {
        restart_all(&mut world, |world| {
            world.nodes[1].clock_ahead = YEAR * years;
        });
        assert!(next_token(&mut world) < TOKEN_FLOOR_MAX);
    }
    assert_orderly(&world, 9);
}

#[test]
fn a_raised_floor_keeps_the_leader_and_survives_a_restore() {
    let mut world = led(1, 3, []);
    let too_high = TOKEN_FLOOR_MAX + 1;
    assert_eq!(
        raise(&mut world, 2, too_high),
        Err(ElectionError::Floor(too_high))
    );
    assert_eq!(raise(&mut world, 2, TOKEN_FLOOR_MAX), Ok(()));
    world.run_for(s(10));
    assert_orderly(&world, 1);
    assert!(next_token(&mut world) > TOKEN_FLOOR_MAX);
    let backups = [0, 1, 2].map(|node| (node, world.back_up(node)));
    restart_all(&mut world, |_| {});
    next_token(&mut world);
    restart_all(&mut world, |world| {
        (backups.into_iter()).for_each(|(node, backup)| world.restore(node, backup));
    });
    next_token(&mut world);
    restart_all(&mut world, |_| {});
    assert!(next_token(&mut world) < 1 << 53);
    assert_orderly(&world, 5);
}

#[test]
fn a_survivor_that_heard_late_of_a_raised_floor_outruns_the_lost_voters() {
    let mut world = led(1, 3, []);
    world.crash(2);
    raise(&mut world, 0, 1 << 50).unwrap();
    world.run_for(s(300));
    world.start(2);
    world.run_for(s(10));
    world.crash(2);
    restart_all(&mut world, |_| {});
    let before = next_token(&mut world);
    (0..2).for_each(|node| world.crash(node));
    world.start(2);
    campaign(&mut world, 2);
    world.run_for(s(20));
    for lost in [0, 1].map(|node| world.nodes[node].name.clone()) {
        let removed = world.remove_without_quorum(2, &lost);
        removed.unwrap();
    }
    await_term(&mut world, 3);
    assert!(before > 1 << 50);
    assert_orderly(&world, 3);
}

#[test]
fn a_node_without_quorum_or_without_a_cluster_cannot_raise_the_floor() {
    let mut world = led(1, 3, []);
    (1..3).for_each(|node| world.crash(node));
    let lone = world.add();
    world.run_for(s(20));
    for node in [0, lone] {
        assert_eq!(
            raise(&mut world, node, 1 << 50),
            Err(ElectionError::FloorNotRaised)
        );
    }
}

#[test]
fn a_candidate_gets_a_higher_token_from_restored_voters() {
    let mut world = led(1, 3, []);
    let backups = [0, 1, 2].map(|node| (node, world.back_up(node)));
    for _ in 0..3 {
        next_token(&mut world);
    }
    restart_all(&mut world, |world| {
        (backups.into_iter()).for_each(|(node, backup)| world.restore(node, backup));
    });
    world.run_for(s(1));
    next_token(&mut world);
    assert_orderly(&world, 5);
}

/// Stops and starts a node, which takes two votes in a fraction of a second.
fn restart_quickly(world: &mut World, node: usize) {
    world.shut_down(node);
    world.start(node);
    world.run_for(ms(300));
}

#[test]
fn a_burst_of_votes_leaves_the_tokens_at_the_clock() {
    let mut world = led(1, 5, []);
    for round in 0..40 {
        restart_quickly(&mut world, 1 + round % 4);
        let token = next_token(&mut world);
        assert!(token < (world.now + s(2)).as_micros(), "{round}: {token}");
    }
    assert_orderly(&world, 41);
}

#[test]
fn tokens_rise_while_voters_restart_and_crash_in_a_burst_of_votes() {
    for seed in 0..16 {
        let (mut world, mut rng) = (led(seed, 3, []), seeded::rng(seed));
        for _ in 0..20 {
            let node = rng.usize(..3);
            world.resign(0, &job());
            match rng.bool() {
                true => restart_quickly(&mut world, node),
                false => {
                    world.kill(node);
                    world.start(node);
                }
            }
            next_token(&mut world);
        }
        assert_orderly(&world, 21);
    }
}

#[test]
fn a_voter_that_missed_the_last_grants_gives_higher_tokens_after_the_others_are_voted_out() {
    for seed in 0..8 {
        let mut world = led(seed, 3, []);
        (0..10).for_each(|_| restart_quickly(&mut world, 1));
        world.network.cut_pair(0, 2);
        (0..3).for_each(|_| _ = next_token(&mut world));
        world.resign(0, &job());
        world.run_for(ms(50));
        world.network.mend();
        (0..2).for_each(|node| world.shut_down(node));
        campaign(&mut world, 2);
        await_term(&mut world, 5);
        assert_orderly(&world, 5);
    }
}
