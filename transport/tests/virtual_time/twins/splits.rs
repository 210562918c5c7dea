//! Two-way partitions into several sides, and their healing.

use std::time::Duration;

use convoke::{PartitionKind, View};
use tokio::time::{Instant, sleep};

use super::events::Events;
use super::testbed::{HOSTS, Hosts, MERGE, Testbed};
use super::views::{lists, reports};
use crate::common::secs;

/// The length of a partition.
const SPAN: Duration = secs(20);

/// The condition that a node has detected the partition into `sides`, and reports the kind that
/// `kind_of` gives for its side.
pub(super) fn verdict(
    testbed: &Testbed,
    sides: &[Hosts],
    kind_of: impl Fn(&Hosts) -> PartitionKind,
) -> impl Fn(usize, &View) -> bool {
    let expected = |n| {
        let side = sides.iter().find(|side| side.contains(&n)).unwrap();
        (
            testbed.names(side.clone()),
            testbed.others(side),
            kind_of(side),
        )
    };
    let expected = Vec::from_iter(testbed.all().map(expected));
    move |n, view| {
        let (own, lost, kind) = &expected[n];
        let has_members = own.len() == 1 || lists(view, own, lost);
        // A single silent member is a failure, not a partition.
        let has_partition = match lost.len() {
            1 => view.partition().is_none(),
            _ => reports(view, *kind, lost),
        };
        has_members && has_partition && view.quorum() == (own.len() > lost.len())
    }
}

/// The kind of a partition on a side that receives nothing from the others.
pub(super) fn two_way(side: &Hosts) -> PartitionKind {
    match side.len() {
        1 => PartitionKind::Isolated,
        _ => PartitionKind::Cut,
    }
}

/// Asserts that every side reported its partition and the heal, that none lost one of its own members,
/// and that a majority had quorum at every moment.
pub(super) fn check_events(
    events: &Events,
    sides: &[Hosts],
    kind_of: impl Fn(&Hosts) -> PartitionKind,
) {
    for side in sides {
        events.expect_none_failed_among(side.clone());
        match HOSTS - side.len() {
            1 => events.expect_isolation_healed(side.clone()),
            // An isolated node cannot know how the others were divided.
            _ if side.len() == 1 => events.expect_healed(side.clone(), kind_of(side), 2),
            _ => events.expect_healed(side.clone(), kind_of(side), sides.len()),
        }
        if side.len() * 2 > HOSTS {
            events.expect_quorum_kept(side.clone());
        }
    }
}

/// Follows a partition that has just begun until it has healed.
pub(super) async fn follow(
    testbed: &Testbed,
    sides: &[Hosts],
    kind_of: impl Fn(&Hosts) -> PartitionKind,
) {
    let (began, is_right) = (Instant::now(), verdict(testbed, sides, &kind_of));
    // The manual's bound for quorum, which is also about twice the time of the whole verdict.
    testbed.wait(secs(24), 0..HOSTS, &is_right).await;
    let rest = SPAN.saturating_sub(began.elapsed()).max(secs(5));
    testbed.keep(rest, 0..HOSTS, &is_right).await;
    assert!(testbed.faults().dropped() > 100, "the cut was real");
    testbed.heal();
    testbed.wait_until_whole(MERGE, 0..HOSTS).await;
    // The isolation of a single member is reported after that member has returned.
    sleep(secs(2)).await;
    check_events(&testbed.take_events(), sides, &kind_of);
}

async fn play(sides: &[Hosts]) {
    let testbed = Testbed::formed(HOSTS, |_| ()).await;
    testbed.cut(sides);
    follow(&testbed, sides, two_way).await;
}

#[tokio::test(start_paused = true)]
async fn two_halves() {
    play(&[0..6, 6..12]).await;
}

#[tokio::test(start_paused = true)]
async fn eleven_and_one() {
    play(&[0..11, 11..12]).await;
}

#[tokio::test(start_paused = true)]
async fn ten_and_two() {
    play(&[0..10, 10..12]).await;
}

#[tokio::test(start_paused = true)]
async fn a_half_and_two_quarters() {
    play(&[0..6, 6..9, 9..12]).await;
}

#[tokio::test(start_paused = true)]
async fn ten_and_two_single_ones() {
    play(&[0..10, 10..11, 11..12]).await;
}

#[tokio::test(start_paused = true)]
async fn three_thirds() {
    play(&[0..4, 4..8, 8..12]).await;
}
