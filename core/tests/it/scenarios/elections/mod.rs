//! Leader elections: one leader at a time, rising tokens, and a quick takeover.

mod continuity;
mod tokens;

use std::time::Duration;

use convoke_core::config::QuorumRule;
use convoke_core::sim::Disk;
use convoke_core::sim::chaos::quorum::{Weakness, elections};
use convoke_core::voting::{
    Bootstrap, CandidacyState, ELECTIONS_MAX, ElectionError, ElectionName, LEASE_DEFAULT, Seed,
    VOTERS_MAX, WaitReason,
};
use convoke_core::{ClusterId, Config, Departure};

use super::voting::voters;
use super::{World, ms, reset_packet_counters, s, seeded, settled};

fn name(text: &str) -> ElectionName {
    text.parse().expect("a valid name")
}

fn job() -> ElectionName {
    name("job")
}

fn campaign(world: &mut World, node: usize) {
    let begun = world.campaign(node, &job(), LEASE_DEFAULT);
    begun.expect("the campaign begins");
}

/// Runs until there have been `terms` grants, and returns the time that it took.
fn await_term(world: &mut World, terms: usize) -> Duration {
    let elapsed = world.run_until(s(90), |world| world.terms.len() >= terms);
    elapsed.expect("a lease is granted")
}

/// A settled cluster in which node 0 leads and these other nodes wait.
fn led(seed: u64, size: usize, waiting: impl IntoIterator<Item = usize>) -> World {
    let mut world = settled(seed, size, Config::lan());
    campaign(&mut world, 0);
    await_term(&mut world, 1);
    waiting
        .into_iter()
        .for_each(|node| campaign(&mut world, node));
    world.run_for(s(2) + ms(seed * 137 % 1667));
    world
}

fn waits_for(world: &World, node: usize, reason: WaitReason) -> bool {
    world.candidacy(node, &job()) == Some(&CandidacyState::Waiting(reason))
}

fn writes(world: &World) -> u64 {
    world.nodes.iter().map(|node| node.vote_writes).sum()
}

/// The token of the leader that a node reports.
fn known_token(world: &World, node: usize) -> Option<u64> {
    let leader = world.nodes[node].process.as_ref()?.elections.leader(&job());
    leader.map(|leader| leader.token)
}

fn assert_orderly(world: &World, terms: usize) {
    assert_eq!(world.terms.len(), terms, "{:#?}", world.terms);
    for pair in world.terms.windows(2) {
        assert!(
            pair[0].token < pair[1].token && pair[0].ended <= pair[1].began,
            "{pair:#?}"
        );
    }
    assert!(world.current_term(&job()).is_some(), "{:#?}", world.terms);
}

#[test]
fn the_election_campaign_passes() {
    // Rare seeds, in which a claim is granted while a vote seats new voters with slow disks.
    // In the last one, an erased node is killed during its join and outlives the followers.
    let rare = [6769, 9102, 9_000_666];
    for seed in seeded::first(super::chaos::seeds()).chain(rare) {
        let report = elections(seed, None);
        assert_eq!(
            report.violation, None,
            "tests/chaos --replay {seed}\n{}",
            report.log
        );
    }
}

#[test]
fn the_checkers_reject_a_weakened_rule() {
    for weakness in [Weakness::NoClockMargin, Weakness::NothingStored] {
        let mut found =
            seeded::first(200).filter_map(|seed| elections(seed, Some(weakness)).violation);
        let is_rejected = found.any(|violation| violation.contains("two nodes led at once"));
        assert!(is_rejected, "{weakness:?}");
    }
}

#[test]
fn a_resignation_hands_over_within_a_round_trip_and_a_write() {
    for seed in 0..10 {
        let mut world = led(seed, 5, 1..5);
        world.resign(0, &job());
        campaign(&mut world, 0);
        assert!(await_term(&mut world, 2) <= ms(10), "seed {seed}");
        assert_ne!(world.terms[1].node, 0, "the last holder yields");
        assert_orderly(&world, 2);
    }
}

#[test]
fn a_graceful_stop_hands_over_although_it_changes_the_voters() {
    for (seed, size) in (0..30).zip([2, 3, 4].into_iter().cycle()) {
        let mut world = led(seed, size, 1..size);
        let stopped = world.now;
        world.resign(0, &job());
        world.shut_down(0);
        await_term(&mut world, 2);
        assert!(
            world.terms[1].began - stopped <= ms(150),
            "{:#?}",
            world.terms
        );
        world.run_for(s(10));
        assert_orderly(&world, 2);
    }
}

#[test]
fn a_crashed_paused_or_isolated_leader_is_replaced_within_a_lease() {
    let faults: [fn(&mut World); 3] = [
        |world| world.crash(0),
        |world| world.pause(0),
        |world| world.network.cut_into(&[vec![0], vec![1, 2]]),
    ];
    for (seed, fault) in (0..30).zip(faults.into_iter().cycle()) {
        let mut world = led(seed, 3, 1..3);
        fault(&mut world);
        assert!(
            await_term(&mut world, 2) <= LEASE_DEFAULT + ms(100),
            "seed {seed}"
        );
        assert_orderly(&world, 2);
    }
}

#[test]
fn a_leader_keeps_its_lease_while_all_other_nodes_are_restarted_and_replaced() {
    for seed in 0..10 {
        let mut world = led(seed, 3, 1..3);
        for node in [1, 2] {
            world.shut_down(node);
            world.start(node);
            campaign(&mut world, node);
            world.run_for(s(1));
        }
        for old in 1..7 {
            let new = world.add();
            campaign(&mut world, new);
            world.join(new, 0).unwrap();
            world.run_for(ms(seed * 100));
            world.shut_down(old);
        }
        world.run_for(s(10));
        assert_orderly(&world, 1);
    }
}

#[test]
fn renewals_need_no_disk() {
    let mut world = led(1, 3, 1..3);
    world.run_for(s(5));
    let before = writes(&world);
    world.run_for(s(30));
    assert_eq!(writes(&world), before);
    (0..3).for_each(|node| world.set_disk(node, Disk::Full));
    world.campaign(1, &name("other"), s(5)).unwrap();
    world.run_for(s(30));
    assert_orderly(&world, 1);
}

#[test]
fn a_node_leads_alone_only_if_it_expects_no_other() {
    let mut world = seeded::new(1);
    let (unsure, single) = (world.add(), world.add_down());
    world.nodes[single].bootstrap = Bootstrap::Expect(1);
    campaign(&mut world, unsure);
    let seed = world.add_down();
    world.nodes[seed].bootstrap =
        Bootstrap::Seeds(vec![Seed::Name(world.nodes[seed].name.clone())]);
    world.start(seed);
    campaign(&mut world, seed);
    world.run_for(s(10));
    assert!(waits_for(&world, unsure, WaitReason::Alone));
    assert!(waits_for(&world, seed, WaitReason::Alone));
    for terms in 1..3 {
        world.start(single);
        campaign(&mut world, single);
        await_term(&mut world, terms);
        world.crash(single);
    }
    // The first vote keeps the tokens rising, even with a clock that was set back.
    world.nodes[single].wall_offset_ms = -5_000;
    world.start(single);
    world.join(unsure, single).unwrap();
    await_term(&mut world, 3);
    world.run_for(s(10));
    assert_orderly(&world, 3);
}

#[test]
fn a_node_that_left_does_not_lead_again() {
    let mut world = led(1, 3, 1..3);
    world.leave(0, Departure::Leave);
    assert_eq!(world.candidacy(0, &job()), None);
    campaign(&mut world, 0);
    world.run_for(s(20));
    assert!(waits_for(&world, 0, WaitReason::Alone));
    assert_orderly(&world, 2);
}

#[test]
fn tokens_rise_through_a_forced_recovery_and_a_rebuild() {
    let mut world = led(1, 3, [2]);
    (0..2).for_each(|node| world.crash(node));
    world.run_for(s(20));
    assert!(waits_for(&world, 2, WaitReason::NoQuorum));
    for lost in 0..2 {
        let name = world.nodes[lost].name.clone();
        world.remove_without_quorum(2, &name).unwrap();
    }
    await_term(&mut world, 2);
    world.crash(2);
    world.run_for(s(10));
    world.forget(2, ClusterId(9));
    world.nodes[2].bootstrap = Bootstrap::Expect(1);
    world.start(2);
    campaign(&mut world, 2);
    await_term(&mut world, 3);
    assert_orderly(&world, 3);
}

#[test]
fn settings_and_limits_refuse_a_campaign() {
    let mut world = led(1, 3, []);
    for lease in [ms(999), ms(60_001), Duration::MAX] {
        assert_eq!(
            world.campaign(1, &job(), lease),
            Err(ElectionError::Lease(lease))
        );
    }
    assert_eq!(
        world.campaign(0, &job(), s(5)),
        Err(ElectionError::Duplicate)
    );
    let mut world = settled(
        1,
        3,
        Config {
            quorum: QuorumRule::Static(2),
            ..Config::lan()
        },
    );
    assert_eq!(
        world.campaign(0, &job(), s(5)),
        Err(ElectionError::QuorumRule)
    );
}

#[test]
fn an_election_beyond_the_limit_waits_for_another_to_end() {
    let mut world = settled(1, 3, Config::lan());
    for number in 0..ELECTIONS_MAX {
        world.campaign(0, &name(&number.to_string()), s(5)).unwrap();
    }
    assert_eq!(world.campaign(0, &job(), s(5)), Err(ElectionError::TooMany));
    await_term(&mut world, ELECTIONS_MAX);
    campaign(&mut world, 1);
    world.run_for(s(10));
    assert!(waits_for(&world, 1, WaitReason::TooManyElections));
    world.resign(0, &name("0"));
    await_term(&mut world, ELECTIONS_MAX + 1);
}

#[test]
fn a_voter_set_that_has_seen_too_many_names_is_replaced() {
    let mut world = settled(1, 3, Config::lan());
    let epoch = |world: &World| world.nodes[0].engine().quorum_status().epoch();
    let first = epoch(&world);
    for number in 1..=300 {
        let name = name(&number.to_string());
        world.campaign(1, &name, s(5)).unwrap();
        await_term(&mut world, number);
        world.resign(1, &name);
    }
    assert!(epoch(&world) > first);
}

#[test]
fn members_that_do_not_vote_campaign_and_observe() {
    let mut world = settled(1, 200, Config::lan());
    let status = world.nodes[0].engine().quorum_status();
    let mut others = world.running();
    others.retain(|&node| {
        status
            .voters()
            .all(|voter| *voter != world.nodes[node].name)
    });
    let known = |world: &World, node: usize| {
        let elections = &world.nodes[node].process.as_ref().unwrap().elections;
        (
            elections.is_complete,
            elections.leader(&job()).map(|it| it.token),
        )
    };
    campaign(&mut world, others[0]);
    await_term(&mut world, 1);
    world.tell(others[1], |engine, now| {
        engine.observe_elections(now, s(20));
    });
    (0..200)
        .filter(|node| !others[..3].contains(node))
        .for_each(|node| campaign(&mut world, node));
    world.run_for(s(2));
    assert_eq!(known(&world, others[1]), (true, Some(world.terms[0].token)));
    assert_eq!(known(&world, others[2]), (false, None));
    world.resign(others[0], &job());
    assert!(await_term(&mut world, 2) < s(1));
    world.run_for(ms(500));
    assert_eq!(known(&world, others[1]), (true, Some(world.terms[1].token)));
    world.run_for(s(20));
    assert_eq!(known(&world, others[1]), (false, None));
    assert_orderly(&world, 2);
}

/// How many more bytes than an idle cluster the nodes send for a grant, 30 s of renewals and a takeover.
fn cost_of_one_election(size: usize) -> u64 {
    let traffic = |elects: bool| {
        let mut world = settled(1, size, Config::lan());
        assert_eq!(voters(&world, 0), VOTERS_MAX);
        reset_packet_counters(&mut world);
        (0..2)
            .filter(|_| elects)
            .for_each(|node| campaign(&mut world, node));
        world.run_for(s(15));
        if let Some(node) = world.current_term(&job()).map(|term| term.node) {
            world.resign(node, &job());
        }
        world.run_for(s(15));
        assert_eq!(world.terms.len(), 2 * usize::from(elects));
        world.nodes.iter().map(|node| node.sent.bytes).sum::<u64>()
    };
    traffic(true) - traffic(false)
}

#[test]
#[expect(
    clippy::print_stdout,
    reason = "`--nocapture` shows the figures of the manual"
)]
fn an_election_costs_no_more_among_a_thousand_members() {
    let [small, large] = [128, 1000].map(cost_of_one_election);
    println!("{small} bytes among 128, {large} among 1,000");
    assert!(large * 10 <= small * 11, "{small} and {large} bytes");
}

/// The leader's clock stops with its host, so by its own count most of its lease is left.
#[test]
fn a_suspended_leader_stops_at_the_first_proof_of_a_successor() {
    let lease = s(30);
    for (seed, leader) in seeded::first(8).zip([0, 3].into_iter().cycle()) {
        let mut world = seeded::empty(seed, Config::lan());
        world.voters = |node| node < 3;
        world.settle_cluster(4);
        let leads = |world: &World| {
            matches!(
                world.candidacy(leader, &job()),
                Some(CandidacyState::Leading { .. })
            )
        };
        for node in [leader, 1] {
            world
                .campaign(node, &job(), lease)
                .expect("the campaign begins");
            world.run_for(s(2));
        }
        world.suspend(2);
        world.run_for(lease + s(10));
        world.resume(2);
        world.run_for(s(5));
        assert!(
            leads(&world) && world.terms.len() == 1,
            "a follower's pause costs no term"
        );

        world.suspend(leader);
        await_term(&mut world, 2);
        world.run_for(s(5));
        world.resume(leader);
        let ended = world.run_until(ms(1500), |world| !leads(world));
        assert!(ended.is_some(), "seed {seed}, leader n{leader}");
        world.run_for(lease);
        assert_eq!(world.terms.len(), 2, "the successor stays");
    }
}
