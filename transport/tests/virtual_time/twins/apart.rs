//! Without autoheal, the sides of a partition stay separate.

use std::collections::BTreeSet;
use std::time::Duration;

use convoke::{Options, View};

use super::settings::SHORT_INTERVAL;
use super::splits::{two_way, verdict};
use super::testbed::Testbed;
use super::views::lists;
use crate::common::secs;

/// Four times the mean interval between attempts to reconnect to a failed member.
const HEALS: Duration = secs(20);
/// Longer than any packet is retransmitted.
const UNDER_WAY: Duration = secs(10);

fn without_autoheal(options: &mut Options) {
    options.engine.autoheal = false;
}

#[tokio::test(start_paused = true)]
async fn without_autoheal_sides_wait_for_a_join_and_one_join_merges_them() {
    let testbed = Testbed::formed(6, without_autoheal).await;
    let sides = [0..3, 3..6];
    testbed.cut(&sides);
    let are_apart = verdict(&testbed, &sides, two_way);
    testbed.wait(secs(15), 0..6, &are_apart).await;
    testbed.keep(UNDER_WAY, 0..6, &are_apart).await;
    testbed.heal();
    testbed.keep(HEALS, 0..6, &are_apart).await;
    // A restarted node rejoins its own side, and reports the same partition.
    testbed[5].kill().await;
    testbed.start([5]).await;
    testbed.wait(secs(2), 0..6, &are_apart).await;
    testbed.keep(UNDER_WAY, 0..6, &are_apart).await;
    testbed.join([0], 4).await;
    testbed.wait_until_whole(secs(2), 0..6).await;
    let events = testbed.take_events();
    for n in 0..6 {
        assert_eq!(events.heals(n), [2], "host {n}");
    }
}

#[tokio::test(start_paused = true)]
async fn without_autoheal_a_single_node_waits_as_well() {
    let testbed = Testbed::formed(5, without_autoheal).await;
    testbed.cut_off([4]);
    let (most, single) = (testbed.names(0..4), testbed.names([4]));
    let are_apart = |n, view: &View| match n {
        4 => lists(view, &single, &most),
        _ => lists(view, &most, &single),
    };
    testbed.wait(secs(12), 0..5, are_apart).await;
    testbed.keep(UNDER_WAY, 0..5, are_apart).await;
    testbed.heal();
    testbed.keep(HEALS, 0..5, are_apart).await;
    testbed.join([4], 0).await;
    testbed.wait_until_one(secs(2), 0..5).await;
}

#[tokio::test(start_paused = true)]
async fn without_autoheal_a_new_node_that_discovers_both_sides_joins_only_one() {
    let testbed = Testbed::new(7, without_autoheal);
    testbed.form(0..4).await;
    testbed.cut(&[0..2, 2..4]);
    // Checks the views of all running nodes, so one host is enough to wait for.
    let are_two_sides = |_, _: &View| {
        let nodes = testbed.nodes();
        let running = |view: &View| BTreeSet::from_iter(view.running().cloned());
        let sides = BTreeSet::from_iter(nodes.iter().map(|node| running(&node.view())));
        sides.len() == 2 && sides.iter().map(BTreeSet::len).sum::<usize>() == nodes.len()
    };
    testbed.wait(secs(15), [0], are_two_sides).await;
    testbed.keep(UNDER_WAY, [0], are_two_sides).await;
    testbed.heal();
    let seeds = testbed.names([0, 2]);
    for n in 4..7 {
        testbed.start_seeded(n..n + 1, &seeds, SHORT_INTERVAL).await;
        testbed.wait(secs(2), [n], are_two_sides).await;
    }
    testbed.keep(HEALS, [0], are_two_sides).await;
}
