//! Partitions, and how the cluster merges after them.

use convoke_core::message::{Failed, Message, Rumor};
use convoke_core::output::PartitionKind;
use convoke_core::{Config, Event, Instant};

use super::{World, group, ms, s, seeded, settled};
use convoke_core::sim::Health;

/// Partitions the network, and runs until each side lists only its own members as live.
fn cut(world: &mut World, groups: &[Vec<usize>]) {
    world.network.cut_into(groups);
    let apart = world.run_until(s(60), |w| groups.iter().all(|group| w.agree(group)));
    assert!(
        apart.is_some(),
        "each side lists only its own members:\n{}",
        world.describe()
    );
}

fn healed(world: &World, number: usize, since: Instant) -> bool {
    let heals = |e: &Event| matches!(e, Event::PartitionHealed { .. });
    world.nodes[number]
        .events
        .iter()
        .any(|(at, event)| *at >= since && heals(event))
}

#[test]
fn halves_that_were_apart_for_a_minute_are_one_again_in_seconds() {
    for (seed, size) in [(1, 8), (2, 32), (3, 128)] {
        let mut world = seeded::cluster(seed, size);
        let groups = [group(0, size / 2), group(size / 2, size)];
        let begun = world.now;
        cut(&mut world, &groups);
        world.run_for(s(60).saturating_sub(world.now.since(begun)));
        world.network.mend();
        let took = world.run_until(s(10), World::is_converged);
        assert!(
            took.is_some_and(|t| t < s(3)),
            "{size}: {took:?}\n{}",
            world.describe()
        );
        let since = world.now;
        world.run_for(s(30));
        assert!(
            world.is_converged(),
            "{size}: the cluster stays converged\n{}",
            world.describe()
        );
        assert_eq!(
            world.count("failed", since),
            0,
            "{size}: no late failure declarations"
        );
        for number in 0..size {
            assert!(
                healed(&world, number, begun),
                "{size}: n{number} reports that the partition healed"
            );
        }
    }
}

/// The first contact comes from a random reconnection attempt, and a small cluster makes few attempts.
#[test]
fn small_clusters_usually_merge_within_a_second_and_at_the_latest_after_one_round_of_attempts() {
    let round = Config::lan().heal_interval * 3 / 2;
    for size in [4, 8, 12] {
        let mut took: [_; 21] = std::array::from_fn(|seed| {
            let mut world = settled(seed as u64, size, Config::lan());
            world
                .network
                .cut_into(&[group(0, size / 2), group(size / 2, size)]);
            world.run_for(s(60));
            world.network.mend();
            let took = world.run_until(round, World::is_converged);
            took.unwrap_or_else(|| panic!("{size}, seed {seed}: {}", world.describe()))
        });
        took.sort_unstable();
        assert!(took[10] < s(1), "{size}: {took:?}");
    }
}

#[test]
fn every_node_of_a_side_reports_the_same_partition() {
    let mut world = seeded::cluster(4, 9);
    cut(&mut world, &[group(0, 5), group(5, 9)]);
    world.run_for(s(7));
    for number in 0..9 {
        let engine = world.nodes[number].engine();
        let partition = engine
            .partition()
            .unwrap_or_else(|| panic!("n{number} sees no partition"));
        let others = if number < 5 { 5..9 } else { 0..5 };
        let mut names: Vec<_> = others.map(|n| world.nodes[n].name.clone()).collect();
        names.sort();
        assert_eq!(partition.kind, PartitionKind::Cut, "n{number}");
        assert_eq!(partition.unreachable, names, "n{number}");
        assert!(
            (partition.share - names.len() as f64 / 9.0).abs() < 0.01,
            "n{number}"
        );
        assert_eq!(engine.has_quorum(), number < 5, "n{number}");
        assert_eq!(partition.quorum, number < 5, "n{number}");
    }
    world.network.mend();
    world
        .run_until(s(10), World::is_converged)
        .expect("it heals");
    world.run_for(s(5));
    for node in &world.nodes {
        assert!(node.engine().has_quorum() && node.engine().partition().is_none());
    }
}

#[test]
fn a_small_side_finds_out_in_seconds_and_comes_back() {
    // Among 64 there is no roll call, which would also bring two members together.
    let pairs = (8..14).map(|seed| (seed, 64, 2));
    for (seed, size, small) in pairs.chain([(4, 40, 3), (5, 40, 4), (6, 100, 2), (7, 128, 13)]) {
        let mut world = seeded::cluster(seed, size);
        cut(&mut world, &[group(0, small), group(small, size)]);
        for number in 0..size {
            assert_eq!(
                world.nodes[number].engine().has_quorum(),
                number >= small,
                "n{number}"
            );
        }
        world.network.mend();
        let took = world.run_until(s(15), World::is_converged);
        assert!(
            took.is_some_and(|t| t < s(6)),
            "{size}/{small}: {took:?}\n{}",
            world.describe()
        );
    }
}

#[test]
fn a_node_that_hears_nobody_is_isolated_and_has_no_quorum() {
    let mut world = seeded::cluster(8, 12);
    world
        .network
        .cut_into(&[vec![3], [group(0, 3), group(4, 12)].concat()]);
    let isolated = world.run_until(s(30), |w| {
        let engine = w.nodes[3].engine();
        engine
            .partition()
            .is_some_and(|p| p.kind == PartitionKind::Isolated)
            && !engine.has_quorum()
    });
    assert!(isolated.is_some_and(|t| t < s(10)), "{isolated:?}");
    let partition = world.nodes[3].engine().partition();
    let partition = partition.expect("it is isolated");
    assert_eq!(partition.unreachable.len(), 11, "everybody else");
    assert!((partition.share - 11.0 / 12.0).abs() < 1e-9);
    world.run_for(s(30));
    for other in [0, 7, 11] {
        let engine = world.nodes[other].engine();
        assert!(engine.has_quorum());
        assert_eq!(
            engine.partition(),
            None,
            "one silent member is a failure, not a partition"
        );
    }
    world.network.mend();
    let back = world.run_until(s(10), World::is_converged);
    assert!(back.is_some(), "{}", world.describe());
    world
        .run_until(s(2), |w| w.nodes[3].engine().has_quorum())
        .expect("it has quorum again");
}

/// The other side declares failures just as the network heals, while this side still only suspects the
/// other side's nodes. Those declarations must not be accepted for members that stayed reachable.
#[test]
fn a_declaration_that_arrives_with_the_heal_fails_nobody_on_the_own_side() {
    let sides = [group(0, 6), group(6, 12)];
    for step in 0..24 {
        let mut world = seeded::cluster(400 + step, 12);
        let since = world.now;
        world.network.cut_into(&sides);
        world.run_for(ms(4_000 + step * 100));
        world.network.mend();
        world.run_for(s(5));
        let same_side = |a: usize, b: usize| (a < 6) == (b < 6);
        let wrong: Vec<_> = world
            .wrong_failures(since)
            .into_iter()
            .filter(|failure| same_side(failure.by, failure.about))
            .collect();
        assert!(wrong.is_empty(), "{step}: {wrong:?}");
    }
}

#[test]
fn three_and_four_sides_heal_into_one_view() {
    let splits = [
        vec![group(0, 2), vec![2], vec![3]],
        vec![group(0, 10), group(10, 20), group(20, 30)],
        vec![group(0, 16), group(16, 24), group(24, 30), group(30, 32)],
    ];
    for (seed, groups) in splits.into_iter().enumerate() {
        let size = groups.concat().len();
        let mut world = seeded::cluster(10 + seed as u64, size);
        cut(&mut world, &groups);
        world.run_for(s(30));
        world.network.mend();
        let took = world.run_until(s(30), World::is_converged);
        assert!(
            took.is_some_and(|t| t < s(10)),
            "{groups:?}: {took:?}\n{}",
            world.describe()
        );
        world.run_for(s(20));
        assert!(
            world.is_converged(),
            "{groups:?}: the cluster stays converged\n{}",
            world.describe()
        );
    }
}

#[test]
fn sides_that_come_together_one_after_the_other_end_as_one() {
    let mut world = seeded::cluster(20, 30);
    let sides = [group(0, 10), group(10, 20), group(20, 30)];
    cut(&mut world, &sides);
    world.network.mend();
    world.network.cut_into(&[group(0, 20), group(20, 30)]);
    let first = world.run_until(s(10), |w| w.agree(&group(0, 20)));
    assert!(first.is_some(), "{}", world.describe());
    world.run_for(s(10));
    world.network.mend();
    let all = world.run_until(s(10), World::is_converged);
    assert!(all.is_some(), "{}", world.describe());
}

#[test]
fn a_partition_that_outlasts_autoclean_heals() {
    let mut world = seeded::new(21);
    world.config.autoclean = Some(s(30));
    world.grow(20);
    cut(&mut world, &[group(0, 12), group(12, 20)]);
    world.run_for(s(600));
    for number in 0..20 {
        assert_eq!(
            world.nodes[number].engine().has_quorum(),
            number < 12,
            "n{number}"
        );
    }
    world.network.mend();
    let took = world.run_until(s(60), World::is_converged);
    assert!(took.is_some(), "{}", world.describe());
    world.run_for(s(3));
    for number in 0..20 {
        let node = &world.nodes[number];
        assert_eq!(node.engine().partition(), None, "n{number}");
        // For the majority, the partition ended when it reaped the other side.
        let expected = if number < 12 { 1 } else { 2 };
        let healed =
            |e: &Event| matches!(e, Event::PartitionHealed { sides, .. } if *sides == expected);
        let told = node.events.iter().filter(|(_, e)| healed(e)).count();
        assert_eq!(told, 1, "n{number}");
    }
}

#[test]
fn a_node_that_was_cut_off_until_it_was_reaped_returns_quickly() {
    for (seed, span) in (30..36).zip([20, 60, 600].repeat(2)) {
        let mut world = seeded::new(seed);
        world.config.autoclean = Some(s(10));
        world.grow(12);
        world.network.cut_into(&[group(0, 11), vec![11]]);
        world.run_for(s(span));
        let forgotten = (0..11).all(|n| world.health(n, 11) == Health::Unknown);
        assert!(forgotten, "{}", world.describe());
        world.network.mend();
        let took = world.run_until(s(10), World::is_converged);
        assert!(took.is_some_and(|t| t < s(2)), "{span}: {took:?}");
    }
}

/// An isolated node's declarations are not gossiped, so no member refutes them. The node must
/// withdraw them itself, because anti-entropy would take about 0.3 s.
#[test]
fn an_isolated_node_withdraws_its_declarations_at_the_first_contact() {
    for seed in 1..=4 {
        let mut world = seeded::cluster(seed, 100);
        world.network.cut_into(&[group(0, 1), group(1, 100)]);
        let limit = world.config.silence_max + s(60);
        let alone = world.run_until(limit, |w| w.agree(&[0]));
        assert!(alone.is_some(), "{seed}: n0 is alone\n{}", world.describe());
        world.network.mend();
        let met = world.run_until(s(5), |w| !w.agree(&[0]));
        let whole = world.run_until(ms(150), World::is_converged);
        assert!(
            met.is_some() && whole.is_some(),
            "{seed}: {met:?}, {whole:?}\n{}",
            world.describe()
        );
    }
}

#[test]
fn without_voting_a_majority_does_not_reap_the_other_side() {
    let mut world = seeded::new(23);
    world.voting = false;
    world.config.autoclean = Some(s(30));
    world.grow(5);
    cut(&mut world, &[group(0, 3), group(3, 5)]);
    world.run_for(s(120));
    let sides = [group(0, 2), group(2, 5)];
    cut(&mut world, &sides);
    let apart = world.run_until(s(60), |w| sides.iter().all(|side| w.agree(side)));
    assert!(apart.is_some(), "{}", world.describe());
    world.run_for(s(60));
    for number in 0..5 {
        let quorum = world.nodes[number].engine().has_quorum();
        assert_eq!(quorum, number >= 2, "n{number}");
    }
}

#[test]
fn failed_members_are_reaped_in_time_and_not_resurrected() {
    let mut world = seeded::new(22);
    world.config.autoclean = Some(s(30));
    world.grow(12);
    world.crash(4);
    world
        .run_until(s(20), |w| w.all_hold(4, Health::Failed))
        .expect("the crash is detected");
    let since = world.now;
    world
        .run_until(s(60), |w| w.all_hold(4, Health::Unknown))
        .expect("it is forgotten");
    world.run_for(s(120));
    assert!(world.all_hold(4, Health::Unknown), "{}", world.describe());
    for number in world.running() {
        assert_eq!(
            world.history(number, 4, since),
            ["forgotten"],
            "seen by n{number}"
        );
    }
}

#[test]
fn a_member_that_one_side_reaped_is_not_resurrected_by_the_other() {
    // n9 crashes at the start of the partition. One side reaps it, and the other still lists it.
    let mut world = seeded::new(23);
    world.config.autoclean = Some(s(30));
    world.grow(10);
    world.crash(9);
    cut(&mut world, &[group(0, 6), group(6, 9)]);
    world.run_for(s(200));
    world.network.mend();
    world
        .run_until(s(60), World::is_converged)
        .expect("it heals");
    let since = world.now;
    world.run_for(s(200));
    assert!(world.is_converged(), "{}", world.describe());
    assert!(world.all_hold(9, Health::Unknown), "{}", world.describe());
    for number in 0..9 {
        assert!(
            !world.history(number, 9, since).contains(&"joined"),
            "seen by n{number}"
        );
    }
}

#[test]
fn members_that_join_and_leave_on_each_side_are_known_on_both_after_the_heal() {
    let mut world = seeded::cluster(24, 16);
    world.add_many(2);
    world.network.cut_into(&[
        [group(0, 8), vec![16]].concat(),
        [group(8, 16), vec![17]].concat(),
    ]);
    world.run_for(s(20));
    assert_eq!(world.join(16, 0), Ok(()));
    assert_eq!(world.join(17, 8), Ok(()));
    world.leave(3, convoke_core::Departure::Leave);
    world.run_for(s(10));
    world.network.mend();
    let one: Vec<usize> = (0..18).filter(|&n| n != 3).collect();
    let took = world.run_until(s(10), |w| w.agree(&one));
    assert!(took.is_some(), "{}", world.describe());
    // Fingerprints do not distinguish left from failed, so this takes a little longer.
    let left = world.run_until(s(20), |w| {
        one.iter().all(|&n| w.health(n, 3) == Health::Left)
    });
    assert!(left.is_some(), "{}", world.describe());
}

#[test]
fn a_short_cut_is_no_partition() {
    let mut world = seeded::cluster(25, 16);
    let since = world.now;
    world.network.cut_into(&[group(0, 8), group(8, 16)]);
    world.run_for(ms(1500));
    world.network.mend();
    world.run_for(s(20));
    assert_eq!(world.count("failed", since), 0);
    assert!(world.is_converged(), "{}", world.describe());
}

#[test]
fn halves_of_a_lossy_network_heal_too() {
    let mut world = seeded::cluster(26, 32);
    cut(&mut world, &[group(0, 16), group(16, 32)]);
    world.network.loss = 0.1;
    world.network.mend();
    let took = world.run_until(s(20), World::is_converged);
    assert!(took.is_some(), "{}", world.describe());
}

#[test]
fn a_declaration_from_another_side_is_verified_locally() {
    let mut world = seeded::cluster(27, 20);
    cut(&mut world, &[group(0, 17), group(17, 20)]);
    world.network.mend();
    let took = world.run_until(s(10), World::is_converged);
    assert!(took.is_some(), "{}", world.describe());
    let (accused, judge) = (world.nodes[3].id(), world.nodes[18].id());
    let member = world.nodes[0].engine().member(accused);
    let verdict = Failed {
        id: accused,
        life: member.expect("the member is listed").standing.life,
        by: judge,
        reporters: 3,
        may_be_isolated: false,
        refused: false,
        heard: false,
    };
    let since = world.now;
    let confirmation_probes = |world: &World| -> u64 {
        world
            .nodes
            .iter()
            .map(|node| node.engine().stats().confirmation_probes)
            .sum()
    };
    let before = confirmation_probes(&world);
    for to in (0..17).filter(|&to| to != 3) {
        let verdict = Message::Rumor(Rumor::Failed(verdict.clone()));
        world.forge(18, to, vec![verdict]);
    }
    world.run_for(s(20));
    assert!(confirmation_probes(&world) > before);
    assert!(
        world.nodes[3].engine().profile().life > verdict.life,
        "the probe makes the accused refute"
    );
    assert_eq!(world.count("failed", since), 0, "{}", world.describe());
}

#[test]
fn sides_that_have_reaped_each_other_merge_within_seconds_after_a_day() {
    let config = convoke_core::Config {
        quorum: convoke_core::config::QuorumRule::None,
        ..convoke_core::Config::lan()
    };
    let mut world = super::settled(40, 4, config);
    (world.keeps_events, world.checks) = (false, false);
    world.network.cut_into(&[vec![0, 1], vec![2, 3]]);
    world.run_for(s(25 * 3600));
    assert_eq!(world.nodes[0].engine().reaped(world.now).count(), 2);
    world.network.mend();
    let merged = world.run_until(s(10), World::is_converged);
    assert!(merged.is_some(), "{}", world.describe());
}

/// The cut ends while the declaration spreads, so the member may refute only a suspicion.
#[test]
fn a_member_learns_that_it_was_listed_as_failed_however_briefly() {
    for (seed, wait) in seeded::first(40).zip([0, 10, 30, 60, 300].into_iter().cycle()) {
        let mut world = seeded::cluster(seed, 40);
        world.network.cut_into(&[group(0, 1), group(1, 40)]);
        let is_listed = |world: &World| (1..40).any(|node| world.health(node, 0) == Health::Failed);
        world
            .run_until(s(30), is_listed)
            .expect("it is declared failed");
        world.run_for(ms(wait));
        world.network.mend();
        world.run_for(s(10));
        let told = world.tell(0, |engine, _| engine.stats().declared_failed);
        assert!(told > 0, "seed {seed}, after {wait} ms");
    }
}
