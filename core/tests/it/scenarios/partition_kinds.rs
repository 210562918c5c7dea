//! Partition classification: all nodes of a side report the same kind at about the same time.

use std::time::Duration;

use convoke_core::config::QuorumTie;
use convoke_core::output::{Partition, PartitionKind};
use convoke_core::{Config, Event, Instant};

use super::{World, group, s, seeded, settled};

/// The partitions that a node reported at or after `since`, latest first, with the time of each report.
fn reports(
    world: &World,
    number: usize,
    since: Instant,
) -> impl Iterator<Item = (Instant, &Partition)> {
    let events = world.nodes[number].events.iter().rev();
    let events = events.take_while(move |(at, _)| *at >= since);
    events.filter_map(|(at, event)| match event {
        Event::PartitionDetected(partition) => Some((*at, partition)),
        _ => None,
    })
}

/// The longest time between the first and the last report on one side.
const SPREAD_MAX: Duration = s(2);
/// When the members that are heard are gossiped again.
const HEARD_REPEAT: Duration = s(3);

/// Asserts that every node of `side` reported a partition of this `kind` with `lost` unreachable, and
/// still sees it. The reports must be within [`SPREAD_MAX`] of each other. One node in a hundred may
/// correct `Cut` to `OneWay` after [`HEARD_REPEAT`].
pub(crate) fn agrees(
    world: &World,
    side: &[usize],
    lost: &[usize],
    kind: PartitionKind,
    since: Instant,
) {
    let mut names: Vec<_> = lost.iter().map(|&n| world.nodes[n].name.clone()).collect();
    names.sort_unstable();
    let (mut told, mut mistaken) = (Vec::new(), Vec::new());
    for &number in side {
        let mut reports = reports(world, number, since);
        let verdict = reports.next();
        let (at, verdict) = verdict.unwrap_or_else(|| panic!("n{number} reported no partition"));
        assert_eq!(
            (verdict.kind, &verdict.unreachable),
            (kind, &names),
            "n{number}"
        );
        let standing = world.nodes[number].engine().partition();
        let standing = standing.unwrap_or_else(|| panic!("n{number} has no active partition"));
        assert_eq!(
            (standing.kind, &standing.unreachable),
            (kind, &names),
            "n{number}"
        );
        let is_corrected = |(_, earlier): &(_, &Partition)| {
            (earlier.kind, kind) == (PartitionKind::Cut, PartitionKind::OneWay)
                && earlier.unreachable == names
        };
        match reports.next().filter(is_corrected) {
            Some((earlier, _)) if mistaken.len() < side.len() / 100 => {
                told.push(earlier);
                mistaken.push(at);
            }
            _ => told.push(at),
        }
    }
    told.sort_unstable();
    let (first, last) = (told[0], told[told.len() - 1]);
    let is_soon = |at: &Instant| *at - first <= SPREAD_MAX + HEARD_REPEAT;
    assert!(mistaken.iter().all(is_soon), "{first:?} to {mistaken:?}");
    assert!(last - first <= SPREAD_MAX, "{first:?} to {last:?}");
}

/// The number of sides in each `PartitionHealed` event of a node, at or after `since`.
fn healed_sides(world: &World, number: usize, since: Instant) -> Vec<usize> {
    let events = world.nodes[number].events.iter();
    let events = events.filter(|(at, _)| *at >= since);
    let sides = events.filter_map(|(_, event)| match event {
        Event::PartitionHealed { sides, .. } => Some(*sides),
        _ => None,
    });
    sides.collect()
}

/// Asserts that no node was declared failed by its own side at or after `since`.
pub(crate) fn none_failed_by_its_own(world: &World, groups: &[Vec<usize>], since: Instant) {
    for wrong in world.wrong_failures(since) {
        let own = groups.iter().find(|group| group.contains(&wrong.about));
        let own = own.is_some_and(|group| group.contains(&wrong.by));
        assert!(!own, "{wrong:?}");
    }
}

/// Partitions a settled cluster for a minute and heals it. Checks that the nodes report both the
/// partition and the heal.
pub(crate) fn splits_and_heals(seed: u64, groups: &[Vec<usize>]) {
    splits_for(s(60), seed, groups);
}

/// Like [`splits_and_heals`], with a partition of this `length`.
pub(crate) fn splits_for(length: Duration, seed: u64, groups: &[Vec<usize>]) {
    let size = groups.concat().len();
    // A side with quorum would reap the others, and stop reporting the partition.
    let config = Config {
        autoclean: Some(length * 2),
        ..Config::lan()
    };
    let mut world = settled(seed, size, config);
    world.checks = true;
    let since = world.now;
    world.network.cut_into(groups);
    world.run_for(length);
    for group in groups {
        let lost: Vec<_> = (0..size).filter(|n| !group.contains(n)).collect();
        let kind = match group.len() {
            1 => PartitionKind::Isolated,
            _ => PartitionKind::Cut,
        };
        if lost.len() == 1 {
            let tells = group
                .iter()
                .find(|&&n| reports(&world, n, since).next().is_some());
            assert_eq!(tells, None, "one silent member is not a partition");
        } else {
            agrees(&world, group, &lost, kind, since);
        }
    }
    let mended = world.now;
    world.network.mend();
    let took = world.run_until(s(10), World::is_converged);
    assert!(took.is_some_and(|t| t <= s(3)), "{took:?}");
    let well = |w: &World| {
        let mut engines = w.nodes.iter().map(|node| node.engine());
        engines.all(|engine| engine.partition().is_none())
    };
    let over = world.run_until(s(5), well);
    assert!(over.is_some_and(|t| t <= s(1)), "cleared late: {over:?}");
    world.run_for(s(3));
    // The losing side may first have to fetch a newer voter set.
    assert!(world.nodes.iter().all(|node| node.engine().has_quorum()));
    none_failed_by_its_own(&world, groups, since);
    assert_eq!(world.checked.violations, []);
    for group in groups {
        for &number in group {
            assert_eq!(reports(&world, number, mended).next(), None, "n{number}");
            let told = healed_sides(&world, number, mended);
            match (group.len(), size - group.len()) {
                // An isolated node cannot know how the others were divided.
                (1, _) => assert_eq!(told, [2], "n{number}"),
                _ => assert_eq!(told, [groups.len()], "n{number}"),
            }
        }
    }
}

#[test]
fn a_side_agrees_on_the_partition_and_on_the_number_of_sides() {
    for (seed, size) in [(1, 12), (2, 64)] {
        let (third, tenth) = (size / 3, (size / 10).max(2));
        splits_and_heals(seed, &[group(0, size / 2), group(size / 2, size)]);
        splits_and_heals(seed, &[group(0, size - tenth), group(size - tenth, size)]);
        let alone = |n| group(n, n + 1);
        splits_and_heals(
            seed,
            &[group(0, size - 2), alone(size - 2), alone(size - 1)],
        );
        splits_and_heals(seed, &[group(0, size - 1), alone(size - 1)]);
        let thirds = [
            group(0, third),
            group(third, 2 * third),
            group(2 * third, size),
        ];
        splits_and_heals(seed, &thirds);
    }
}

#[test]
fn a_member_that_died_during_a_cut_neither_hides_nor_lengthens_the_heal() {
    for seed in 0..4 {
        let mut world = settled(seed, 6, Config::lan());
        world.network.cut_into(&[group(0, 4), group(4, 6)]);
        world.run_for(s(40));
        world.crash(5);
        let mended = world.now;
        world.network.mend();
        world.run_for(s(30));
        (0..5).for_each(|n| assert!(world.nodes[n].engine().partition().is_none(), "n{n}"));
        world.start(5);
        world.run_for(s(30));
        for n in 0..4 {
            let events = world.nodes[n].events.iter().filter(|(at, _)| *at >= mended);
            let heals = events.filter_map(|(_, event)| match event {
                Event::PartitionHealed { lasted, sides } => Some((*lasted, *sides)),
                _ => None,
            });
            let heals: Vec<_> = heals.collect();
            let is_true = matches!(heals[..], [(lasted, 2)] if (s(28)..s(45)).contains(&lasted));
            assert!(is_true, "seed {seed}, n{n}: {heals:?}");
        }
    }
}

#[test]
fn an_isolation_that_a_removal_ends_has_not_healed() {
    let mut world = settled(1, 3, Config::lan());
    (1..3).for_each(|node| world.kill(node));
    world.run_for(s(30));
    let removed = world.nodes[1].name.clone();
    let removal = world.remove_without_quorum(0, &removed);
    removal.unwrap();
    world.run_for(s(30));
    let events = world.nodes[0].events.iter();
    let ends = events.filter_map(|(_, event)| match event {
        Event::PartitionHealed { sides, .. } => Some(*sides),
        _ => None,
    });
    assert_eq!(ends.collect::<Vec<_>>(), [1]);
}

#[test]
fn two_isolated_nodes_that_meet_list_all_unreachable_members() {
    for seed in 0..40 {
        let mut world = settled(seed, 5, Config::lan());
        world.network.cut_into(&[group(0, 3), vec![3], vec![4]]);
        world.run_for(s(60));
        world.network.cut_into(&[group(0, 3), group(3, 5)]);
        world.run_for(s(30));
        let cut = world.nodes[3].engine().partition();
        let lost = cut.map(|cut| cut.unreachable.len());
        assert_eq!(lost, Some(3), "seed {seed}");
    }
}

#[test]
#[ignore = "thousand::halves stands in for it; tests/run --long runs it"]
fn halves_of_256_agree_too() {
    splits_and_heals(3, &[group(0, 128), group(128, 256)]);
}

#[test]
fn a_tenth_of_256_agrees_with_the_rest() {
    splits_and_heals(4, &[group(0, 231), group(231, 256)]);
}

#[test]
fn a_node_that_joins_during_a_partition_sees_it_as_the_others_do() {
    let mut world = seeded::cluster(5, 12);
    let since = world.now;
    world.add_many(1);
    let groups = [[group(0, 7), vec![12]].concat(), group(7, 12)];
    world.network.cut_into(&groups);
    world.run_for(s(40));
    assert_eq!(world.join(12, 0), Ok(()));
    world.run_for(s(5));
    let old = world.nodes[3].engine().partition().cloned();
    let old = old.expect("the partition is active");
    let new = world.nodes[12].engine().partition().cloned();
    let new = new.expect("the joiner learns of the partition");
    assert_eq!((new.kind, new.unreachable), (old.kind, old.unreachable));
    assert!(
        new.since.since(old.since) < s(3),
        "{:?}, {:?}",
        new.since,
        old.since
    );
    world.network.mend();
    let took = world.run_until(s(10), World::is_converged);
    assert!(took.is_some(), "{}", world.describe());
    world.run_for(s(2));
    assert_eq!(healed_sides(&world, 12, since), [2]);
}

#[test]
fn a_side_that_hears_the_other_and_is_not_heard_says_so() {
    for (seed, size, mute) in [(13, 12, 6), (14, 12, 3), (15, 64, 32), (16, 64, 58)] {
        let mut world = settled(seed, size, Config::lan());
        let since = world.now;
        let (deaf, heard) = (group(0, size - mute), group(size - mute, size));
        world
            .network
            .cut_into_one_way(&[deaf.clone(), heard.clone()]);
        world.run_for(s(60));
        agrees(&world, &heard, &deaf, PartitionKind::OneWay, since);
        // The side that receives nothing cannot tell this from a two-way partition.
        agrees(&world, &deaf, &heard, PartitionKind::Cut, since);
        let mended = world.now;
        world.network.mend();
        let took = world.run_until(s(10), World::is_converged);
        assert!(took.is_some_and(|t| t < s(2)), "{took:?}");
        world.run_for(s(3));
        (0..size).for_each(|n| assert_eq!(healed_sides(&world, n, mended), [2], "n{n}"));
    }
}

#[test]
fn all_nodes_report_the_one_way_isolation_of_a_member_when_it_returns() {
    for seed in 40..48 {
        let mut world = settled(seed, 12, Config::lan());
        let (others, one) = (group(0, 11), group(11, 12));
        let sides = match seed % 2 {
            0 => [others, one],
            _ => [one, others],
        };
        let since = world.now;
        world.network.cut_into_one_way(&sides);
        world.run_for(s(30));
        let told = (0..11).any(|n| reports(&world, n, since).next().is_some());
        assert!(!told, "one missing node looks like a crash");
        world.network.mend();
        let took = world.run_until(s(10), World::is_converged);
        assert!(took.is_some(), "{}", world.describe());
        world.run_for(s(3));
        (0..12).for_each(|n| assert_eq!(healed_sides(&world, n, since), [2], "n{n}, {seed}"));
    }
}

#[test]
fn even_a_small_receiving_side_recognizes_a_one_way_partition() {
    for (seed, size, mute) in [
        (19, 12, 6),
        (20, 12, 3),
        (21, 64, 32),
        (22, 64, 6),
        (23, 12, 2),
    ] {
        let mut world = settled(seed, size, Config::lan());
        let since = world.now;
        let (deaf, heard) = (group(0, size - mute), group(size - mute, size));
        world
            .network
            .cut_into_one_way(&[deaf.clone(), heard.clone()]);
        world.run_for(s(20));
        agrees(&world, &heard, &deaf, PartitionKind::OneWay, since);
    }
}

#[test]
fn a_node_that_misses_the_first_reports_still_learns_that_its_partition_is_one_way() {
    for seed in 0..10 {
        let mut world = settled(seed, 12, Config::lan());
        let (deaf, heard) = (group(0, 8), group(8, 12));
        world.network.cut_into_one_way(&[deaf.clone(), heard]);
        // n11 has no evidence of its own, and receives nothing while the others report theirs.
        deaf.iter().for_each(|&n| world.network.cut_pair(n, 11));
        let kind = |world: &World, n: usize| world.nodes[n].engine().partition().map(|it| it.kind);
        let has_lost_one = |world: &World| (8..11).any(|n| world.nodes[n].engine().size() < 12);
        assert!(world.run_until(s(20), has_lost_one).is_some());
        world.network.host_loss.push((11, 1.0, 1.0));
        world.run_for(s(2));
        world.network.host_loss.clear();

        world.run_for(s(30));
        let kinds: Vec<_> = (8..12).map(|n| kind(&world, n)).collect();
        assert_eq!(kinds, [Some(PartitionKind::OneWay); 4], "seed {seed}");
    }
}

#[test]
fn a_node_with_outbound_loss_notices_it_about_when_it_is_declared_failed() {
    for seed in 22..30 {
        let mut world = settled(seed, 12, Config::lan());
        world.network.cut_into_one_way(&[group(1, 12), vec![0]]);
        world.run_for(s(8));
        let mute = world.nodes[0].engine();
        let partition = mute.partition().expect("it notices");
        assert_eq!(partition.kind, PartitionKind::OneWay, "seed {seed}");
        world.run_for(s(60));
        let mute = world.nodes[0].engine();
        let partition = mute.partition().expect("the partition is active");
        assert_eq!(partition.kind, PartitionKind::OneWay, "seed {seed}");
    }
}

#[test]
fn a_node_with_outbound_loss_is_not_isolated_however_few_peers_it_hears() {
    for (size, seed) in (3..9).flat_map(|size| (0..10).map(move |seed| (size, seed))) {
        let mut world = settled(seed, size, Config::lan());
        let since = world.now;
        world.network.cut_into_one_way(&[group(1, size), vec![0]]);
        world.run_for(s(60));
        let told = world.nodes[0].events.iter().filter(|(at, _)| *at >= since);
        let kinds: Vec<_> = told
            .filter_map(|(_, event)| match event {
                Event::PartitionDetected(partition) => Some(partition.kind),
                _ => None,
            })
            .collect();
        assert_eq!(kinds.last(), Some(&PartitionKind::OneWay), "{size}, {seed}");
        let isolated = kinds.contains(&PartitionKind::Isolated);
        assert!(!isolated, "{size}, {seed}: {kinds:?}");
    }
}

#[test]
fn a_healing_two_way_partition_is_not_reported_as_one_way() {
    for (seed, size) in [(17, 12), (18, 64)] {
        let mut world = settled(seed, size, Config::lan());
        world
            .network
            .cut_into(&[group(0, size / 2), group(size / 2, size)]);
        world.run_for(s(40));
        let mended = world.now;
        world.network.mend();
        world.run_for(s(20));
        for n in 0..size {
            assert_eq!(reports(&world, n, mended).next(), None, "n{n}");
        }
    }
}

/// Members return one by one, more slowly under loss, and those whose packets arrived throughout
/// may return first. The members that are still missing must not be reported as a two-way
/// partition.
#[test]
fn a_healing_one_way_partition_is_not_reported_as_two_way() {
    for seed in 0..40 {
        let mut world = settled(seed, 12, Config::lan());
        let sides = [group(3, 12), group(0, 3)];
        world.network.cut_into_one_way(&sides);
        world.run_for(s(40));
        let mended = world.now;
        world.network.mend();
        world.network.loss = 0.2;
        world.run_for(s(20));
        for n in 0..12 {
            assert_eq!(reports(&world, n, mended).next(), None, "seed {seed}, n{n}");
        }
    }
}

#[test]
fn a_node_with_outbound_loss_reports_it_and_has_no_quorum() {
    let mut world = settled(6, 12, Config::lan());
    let since = world.now;
    world.network.cut_into_one_way(&[group(1, 12), vec![0]]);
    world.run_for(s(12));
    let mute = world.nodes[0].engine();
    let partition = mute.partition().expect("it notices");
    assert_eq!(partition.kind, PartitionKind::OneWay);
    assert_eq!(partition.unreachable.len(), 11);
    assert!(!mute.has_quorum());
    world.run_for(s(60));
    for number in 1..12 {
        assert_eq!(reports(&world, number, since).next(), None, "n{number}");
        assert!(world.nodes[number].engine().has_quorum(), "n{number}");
    }
    world.network.mend();
    let took = world.run_until(s(10), World::is_converged);
    assert!(took.is_some_and(|t| t < s(2)), "{took:?}");
    world.run_for(s(1));
    assert_eq!(healed_sides(&world, 0, since), [2]);
    assert!(world.nodes[0].engine().has_quorum());
}

#[test]
fn a_pause_is_no_partition() {
    let mut world = settled(7, 12, Config::lan());
    let since = world.now;
    world.pause(3);
    world.run_for(s(40));
    world.resume(3);
    world.run_for(s(20));
    let told = world.nodes[3].events.iter().filter(|(at, _)| *at >= since);
    let told: Vec<_> = told
        .filter(|(_, e)| matches!(e, Event::PartitionDetected(_)))
        .collect();
    assert!(told.is_empty(), "{told:?}");
}

/// Whether each half of an even split has quorum, and whether the oldest member is in the first.
fn even_split(seed: u64, size: usize, tie: QuorumTie) -> (bool, bool, bool) {
    let config = Config {
        quorum_tie: tie,
        ..Config::lan()
    };
    let mut world = settled(seed, size, config);
    world
        .network
        .cut_into(&[group(0, size / 2), group(size / 2, size)]);
    world.run_for(s(30));
    let quorum = |side: std::ops::Range<usize>, world: &World| {
        let all: Vec<_> = side.map(|n| world.nodes[n].engine().has_quorum()).collect();
        assert!(
            all.iter().all(|has| *has == all[0]),
            "the nodes of a side agree on quorum: {all:?}"
        );
        all[0]
    };
    let age = |n: &usize| {
        let profile = world.nodes[*n].engine().profile();
        (profile.life.incarnation, profile.id())
    };
    let oldest = (0..size).min_by_key(age).expect("there are nodes");
    (
        quorum(0..size / 2, &world),
        quorum(size / 2..size, &world),
        oldest < size / 2,
    )
}

#[test]
fn of_an_even_split_the_side_with_the_oldest_has_quorum_where_that_is_asked() {
    for (seed, size) in [(8, 2), (9, 4), (10, 12), (11, 64)] {
        let (first, second, _) = even_split(seed, size, QuorumTie::None);
        assert!(!first && !second, "of {size}");
        let (first, second, oldest) = even_split(seed, size, QuorumTie::Oldest);
        assert_eq!((first, second), (oldest, !oldest), "of {size}");
    }
}

#[test]
fn a_restart_makes_a_member_the_youngest() {
    let mut config = Config::lan();
    config.quorum_tie = QuorumTie::Oldest;
    let mut world = settled(12, 4, config);
    let age = |world: &World, n: usize| {
        let profile = world.nodes[n].engine().profile();
        (profile.life.incarnation, profile.id())
    };
    let oldest = (0..4)
        .min_by_key(|&n| age(&world, n))
        .expect("there is one");
    world.crash(oldest);
    world.run_for(s(10));
    world.start(oldest);
    let back = world.run_until(s(20), World::is_converged);
    assert!(back.is_some(), "{}", world.describe());
    // The new age takes effect with the next vote.
    world.run_for(s(1));
    let next = (0..4)
        .min_by_key(|&n| age(&world, n))
        .expect("there is one");
    assert_ne!(next, oldest);
    let other = (0..4)
        .find(|n| ![next, oldest].contains(n))
        .expect("there is one");
    let rest: Vec<_> = (0..4).filter(|n| ![oldest, other].contains(n)).collect();
    world.network.cut_into(&[vec![oldest, other], rest.clone()]);
    world.run_for(s(30));
    for n in 0..4 {
        let has = world.nodes[n].engine().has_quorum();
        assert_eq!(has, rest.contains(&n), "n{n}");
    }
}

/// A member that refuted recently gets a longer suspicion timeout, so the declarations about one
/// side can be 12 s apart.
#[test]
fn a_partition_after_flapping_includes_the_members_that_fail_late() {
    for seed in 1..=130 {
        let mut world = settled(seed, 12, Config::lan());
        let sides = [group(0, 6), group(6, 12)];
        for _ in 0..3 {
            world.network.cut_into(&sides);
            world.run_for(s(5));
            world.network.mend();
            world.run_for(s(5));
        }
        world.network.cut_into(&sides);
        world.run_for(s(40));
        for number in 0..12 {
            let partition = world.nodes[number].engine().partition();
            let lost = partition.map_or(0, |partition| partition.unreachable.len());
            assert_eq!(lost, 6, "n{number}, seed {seed}");
        }
    }
}

/// Such a node announces its own id as its side, and that profile outranks its failure on the other side.
#[test]
fn a_node_that_was_unheard_at_the_start_of_a_partition_is_no_side_of_its_own() {
    for unheard in 0..6 {
        let mut world = settled(unheard as u64, 12, Config::lan());
        // The side chooses another id while its lowest member is away, and then really is two sides.
        if (0..6).min_by_key(|&n| world.nodes[n].id()) == Some(unheard) {
            continue;
        }
        let halves = [group(0, 6), group(6, 12)];
        world.network.cut_into(&halves);
        for other in (0..6).filter(|&other| other != unheard) {
            world.network.cut_one_way(unheard, other);
        }
        world.run_for(s(8));
        world.network.mend();
        world.network.cut_into(&halves);
        world.run_for(s(40));
        let mended = world.now;
        world.network.mend();
        world.run_for(s(15));
        // Its own side has seen it return from a partition.
        for number in 6..12 {
            assert_eq!(healed_sides(&world, number, mended), [2], "n{number}");
        }
    }
}

/// Its last declarations need fewer confirmers, which must not count as a reconnection.
#[test]
fn a_small_side_of_twelve_lists_only_itself_within_ten_seconds() {
    for (seed, size) in (0..12).flat_map(|seed| [(seed, 2), (seed, 3)]) {
        let mut world = settled(seed, 12, Config::lan());
        let side = group(0, size);
        world.network.cut_into(&[side.clone(), group(size, 12)]);
        let took = world.run_until(s(24), |world| world.agree(&side));
        assert!(
            took.is_some_and(|it| it <= s(10)),
            "seed {seed}, {size} nodes: {took:?}"
        );
    }
}

/// A side's id changes until the last member of the other sides has been declared failed. The node whose
/// profile still names itself from the previous partition announces the first of these ids.
#[test]
fn repeated_partitions_into_thirds_are_counted_as_three_sides() {
    let thirds = [group(0, 4), group(4, 8), group(8, 12)];
    let is_miscounted = |seed: &u64| {
        let mut world = settled(*seed, 12, Config::lan());
        let since = world.now;
        for _ in 0..3 {
            world.network.cut_into(&thirds);
            world.run_for(s(40));
            world.network.mend();
            world.run_for(s(30));
        }
        (0..12).any(|number| healed_sides(&world, number, since) != [3; 3])
    };
    assert_eq!(Vec::from_iter((0..60).filter(is_miscounted)), [0; 0]);
}

#[test]
fn a_side_that_changes_its_tags_and_then_splits_is_counted_twice() {
    let mut world = settled(1, 12, Config::lan());
    let since = world.now;
    world.network.cut_into(&[group(0, 4), group(4, 12)]);
    world.run_for(s(20));
    (4..12).for_each(|number| super::tags::set_tags(&mut world, number));
    let thirds = [group(0, 4), group(4, 8), group(8, 12)];
    world.network.cut_into(&thirds);
    world.run_for(s(30));
    world.network.mend();
    world.run_for(s(30));
    for number in 0..12 {
        assert_eq!(healed_sides(&world, number, since), [3], "n{number}");
    }
}
