//! Two-way partitions into several sides, and their healing.

use std::time::{Duration, Instant};

use convoke_tests::cluster::{HOSTS, Marks, Testbed, is_majority, names};
use convoke_tests::{Cut, Hosts, Status, figures, long};

/// Checks the status of a node on `side` once it has detected the partition.
pub(crate) fn check(seen: &Status, side: &Hosts) -> Result<(), String> {
    let lost = names((1..=HOSTS).filter(|n| !side.contains(n)));
    let own = names(side.clone());
    let alone = own.len() == 1;
    let members = alone || (seen.running_nodes == own && seen.stopped_nodes == lost);
    let quorum = seen.cluster.quorum == is_majority(side);
    let partition = match &seen.cluster.partition {
        Some(partition) if alone => partition.kind == "isolated",
        Some(partition) => partition.kind == "cut" && partition.unreachable == lost,
        // A single silent member is a failure, not a partition.
        None => lost.len() == 1,
    };
    if members && quorum && partition {
        Ok(())
    } else {
        Err(format!("{} of {side:?} shows {seen:#?}", seen.local))
    }
}

/// Whether this side reports a partition, which takes more than one lost member.
fn sees_partition(side: &Hosts) -> bool {
    side.len() < usize::from(HOSTS) - 1
}

/// Asserts that every reported partition healed, and that no side lost one of its own members.
pub(crate) fn check_events(testbed: &Testbed, sides: &[Hosts], marks: &Marks) {
    for side in sides {
        testbed.expect_none_failed_among(side, marks);
        if !sees_partition(side) {
            testbed.expect_isolation_healed(side, marks);
        } else if side.len() == 1 {
            // An isolated node cannot know how the others were divided.
            testbed.expect_healed(side, marks, "isolated", 2);
        } else {
            testbed.expect_healed(side, marks, "cut", sides.len());
        }
    }
}

fn play(what: &str, sides: &[Hosts], spans: &[u64]) {
    let testbed = Testbed::new();
    let (mut noticed, mut apart, mut healed) = (Vec::new(), Vec::new(), Vec::new());
    for span in spans {
        if sides.iter().any(is_majority) {
            testbed.wait_until_not_overloaded();
        }
        let marks = testbed.mark();
        testbed.network.cut(&Cut::sides(sides));
        let began = Instant::now();
        let (last, spread) = testbed.wait_for_verdicts(sides, began, check);
        noticed.push(last);
        apart.push(spread);
        let rest = Duration::from_secs(*span).saturating_sub(began.elapsed());
        testbed.watch_verdicts(sides, rest, check);
        testbed.network.mend();
        healed.push(testbed.wait_until_one(Instant::now()));
        check_events(&testbed, sides, &marks);
    }
    assert!(testbed.network.dropped() > 100, "the cut was real");
    figures::tell(&format!("{what}: correct verdict on all nodes"), &noticed);
    figures::tell(&format!("{what}: spread within a side"), &apart);
    figures::tell(&format!("{what}: one cluster again"), &healed);
}

/// The length of each partition in seconds. In long mode, the final one lasts for `last`.
fn spans(last: u64) -> Vec<u64> {
    if long() {
        vec![60, 60, 60, 60, last]
    } else {
        vec![20]
    }
}

#[test]
#[ignore = "long: twin is twins::splits::two_halves"]
fn two_halves() {
    play("two halves", &[1..=6, 7..=12], &spans(600));
}

#[test]
#[ignore = "long: twin is twins::splits::eleven_and_one"]
fn eleven_and_one() {
    play("eleven and one", &[1..=11, 12..=12], &spans(60));
}

#[test]
fn ten_and_two() {
    play("ten and two", &[1..=10, 11..=12], &spans(60));
}

#[test]
#[ignore = "long: twin is twins::splits::a_half_and_two_quarters"]
fn a_half_and_two_quarters() {
    play(
        "a half and two quarters",
        &[1..=6, 7..=9, 10..=12],
        &spans(60),
    );
}

#[test]
#[ignore = "long: twin is twins::splits::ten_and_two_single_ones"]
fn ten_and_two_single_ones() {
    play("ten, one and one", &[1..=10, 11..=11, 12..=12], &spans(60));
}

#[test]
#[ignore = "long: twin is twins::splits::three_thirds"]
fn three_thirds() {
    play("three thirds", &[1..=4, 5..=8, 9..=12], &spans(60));
}
