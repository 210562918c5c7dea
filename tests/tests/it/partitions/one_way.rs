//! Links that fail in only one direction.

use std::time::Instant;

use convoke_tests::cluster::{HOSTS, Testbed, is_majority, names, rounds};
use convoke_tests::{Cut, Hosts, Status, figures, lasting};

const LAST: u8 = HOSTS;

/// Checks that a node lists the last host as failed and all others as running, and has quorum.
fn check_others(seen: &Status) -> Result<(), String> {
    let lost = seen.stopped_nodes == names([LAST]) && seen.running_nodes == names(1..LAST);
    (lost && seen.cluster.quorum).ok_or_else(|| format!("{} shows {seen:#?}", seen.local))
}

/// Checks that the last host reports a partition of this `kind` from all others, and has no quorum.
fn check_lost(seen: &Status, kind: &str) -> Result<(), String> {
    let partition = seen.cluster.partition.as_ref();
    let partition = partition.filter(|partition| partition.kind == kind);
    let unreachable = partition.map(|partition| &partition.unreachable);
    (!seen.cluster.quorum && unreachable == Some(&names(1..LAST)))
        .ok_or_else(|| format!("the cut-off node shows {seen:#?}"))
}

/// The last host is cut off in one direction. Only it is declared failed, and it reports a
/// partition of this `kind` and loses quorum.
fn play_single(what: &str, cut: &Cut, kind: &str) {
    let testbed = Testbed::new();
    let others: Hosts = 1..=LAST - 1;
    let sides = [others.clone(), LAST..=LAST];
    let right = |seen: &Status, side: &Hosts| match *side == others {
        true => check_others(seen),
        false => check_lost(seen, kind),
    };
    let (mut noticed, mut apart, mut healed) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..rounds() {
        testbed.wait_until_not_overloaded();
        let marks = testbed.mark();
        testbed.network.cut(cut);
        let began = Instant::now();
        let (last, spread) = testbed.wait_for_verdicts(&sides, began, right);
        noticed.push(last);
        apart.push(spread);
        let rest = lasting(20, 60).saturating_sub(began.elapsed());
        testbed.watch_verdicts(&sides, rest, right);
        testbed.network.mend();
        healed.push(testbed.wait_until_one(Instant::now()));
        testbed.expect_none_failed_among(&others, &marks);
        testbed.expect_healed(&(LAST..=LAST), &marks, kind, 2);
        testbed.expect_isolation_healed(&others, &marks);
    }
    figures::tell(&format!("{what}: correct verdict on all nodes"), &noticed);
    figures::tell(&format!("{what}: spread within a side"), &apart);
    figures::tell(&format!("{what}: one cluster again"), &healed);
}

#[test]
fn one_node_receives_nothing() {
    play_single(
        "one hears nobody",
        &Cut::one_way(&(1..=HOSTS), &(LAST..=LAST)),
        "isolated",
    );
}

#[test]
#[ignore = "long: twin is twins::one_way::one_node_reaches_nobody"]
fn one_node_reaches_nobody() {
    play_single(
        "nobody hears one",
        &Cut::one_way(&(LAST..=LAST), &(1..=HOSTS)),
        "one-way",
    );
}

/// Drops the packets from the first side to the second. The first side recognizes a one-way
/// partition, and the larger side has quorum.
fn play_sides(what: &str, sides: &[Hosts; 2]) {
    let testbed = Testbed::new();
    // The side that receives nothing cannot tell this from a two-way partition.
    let kinds = ["one-way", "cut"];
    let right = |seen: &Status, side: &Hosts| {
        let kind = kinds[usize::from(*side == sides[1])];
        let own = names(side.clone());
        let lost = names((1..=HOSTS).filter(|n| !side.contains(n)));
        let members = seen.running_nodes == own && seen.stopped_nodes == lost;
        let partition = seen.cluster.partition.as_ref();
        let partition = partition.filter(|partition| partition.kind == kind);
        let unreachable = partition.map(|partition| &partition.unreachable);
        let quorum = seen.cluster.quorum == is_majority(side);
        let right = members && quorum && unreachable == Some(&lost);
        right.ok_or_else(|| format!("{seen:#?}"))
    };
    let (mut noticed, mut apart, mut healed) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..rounds() {
        if sides.iter().any(is_majority) {
            testbed.wait_until_not_overloaded();
        }
        let marks = testbed.mark();
        testbed.network.cut(&Cut::one_way(&sides[0], &sides[1]));
        let began = Instant::now();
        let (last, spread) = testbed.wait_for_verdicts(sides, began, right);
        noticed.push(last);
        apart.push(spread);
        let rest = lasting(20, 60).saturating_sub(began.elapsed());
        testbed.watch_verdicts(sides, rest, right);
        testbed.network.mend();
        healed.push(testbed.wait_until_one(Instant::now()));
        for (side, kind) in sides.iter().zip(kinds) {
            testbed.expect_none_failed_among(side, &marks);
            testbed.expect_healed(side, &marks, kind, 2);
        }
    }
    figures::tell(&format!("{what}: correct verdict on all nodes"), &noticed);
    figures::tell(&format!("{what}: spread within a side"), &apart);
    figures::tell(&format!("{what}: one cluster again"), &healed);
}

#[test]
#[ignore = "long: twin is twins::one_way::a_half_receives_nothing_from_the_other"]
fn a_half_receives_nothing_from_the_other() {
    play_sides("one half deaf to the other", &[1..=6, 7..=12]);
}

#[test]
#[ignore = "long: twin is twins::one_way::nine_nodes_receive_nothing_from_three"]
fn nine_nodes_receive_nothing_from_three() {
    play_sides("nine deaf to three", &[10..=12, 1..=9]);
}
