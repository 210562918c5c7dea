//! Partitions combined with autoclean, restarts and removals.

use std::time::Duration;

use convoke::engine::config::QuorumRule;
use convoke::{RemoveError, SplitBrain, View};

use super::settings::{keep_majority, reaping, short_timers};
use super::testbed::{MERGE, REJOIN, Testbed};
use super::views::{is_down, serves};
use crate::common::{secs, within};

/// Longer than `stable_after` and `autoclean` together.
const OBSERVATION: Duration = secs(8);

#[tokio::test(start_paused = true)]
async fn a_partition_that_grows_slower_than_autoclean_leaves_one_quorum() {
    let testbed = Testbed::formed(5, reaping).await;
    for kept in [4, 3, 2] {
        testbed.cut(&[0..kept, kept..5]);
        testbed.wait_until_only(secs(16), 0..kept).await;
    }
    let one_side_serves = |n, view: &View| match n {
        0..2 => serves(view),
        _ => is_down(view) && !view.quorum(),
    };
    testbed.wait(secs(10), 0..5, one_side_serves).await;
    testbed.keep(OBSERVATION, 0..5, one_side_serves).await;
    testbed.heal();
    testbed.wait_until_settled(MERGE, 0..5).await;
}

#[tokio::test(start_paused = true)]
async fn a_minority_that_crashes_just_after_the_joins_restarts_without_quorum() {
    let testbed = Testbed::formed(5, keep_majority).await;
    testbed.kill(0..2).await;
    testbed.cut(&[0..2, 2..5]);
    testbed.start(0..2).await;
    testbed
        .keep(OBSERVATION, 0..2, |_, view| !view.quorum())
        .await;
    testbed.wait(REJOIN, 0..2, |_, view| is_down(view)).await;
    testbed.wait(secs(1), 2..5, |_, view| serves(view)).await;
    testbed.heal();
    testbed.wait_until_settled(MERGE, 0..5).await;
}

#[tokio::test(start_paused = true)]
async fn restarting_the_oldest_node_does_not_down_the_side_that_won() {
    let testbed = Testbed::new(5, |options| {
        short_timers(options);
        options.engine.split_brain = SplitBrain::KeepOldest;
        options.engine.quorum = QuorumRule::None;
    });
    // The second oldest is on the losing side.
    testbed.start_in_turn([0, 3, 1, 2, 4]).await;
    testbed.join(1..5, 0).await;
    testbed.wait_until_settled(secs(2), 0..5).await;
    testbed.cut(&[0..3, 3..5]);
    testbed.wait(secs(20), 3..5, |_, view| is_down(view)).await;
    testbed[0].stop().await;
    testbed.start([0]).await;
    testbed.wait_until_one(REJOIN, 0..3).await;
    let same_side_is_up = |n, view: &View| if n < 3 { serves(view) } else { is_down(view) };
    testbed.keep(OBSERVATION, 0..5, same_side_is_up).await;
}

#[tokio::test(start_paused = true)]
async fn force_leave_on_a_node_that_has_not_noticed_a_cut_is_not_confirmed() {
    let testbed = Testbed::formed(5, |options| options.engine.suspicion_min = secs(8)).await;
    testbed.cut(&[0..2, 2..5]);
    let remove = async |n: usize| testbed.node(0).remove_member(&testbed[n].name()).await;
    // A removal waits for `suspicion_max`, which is 12 s.
    let (one, other) = within(secs(13), async { tokio::join!(remove(3), remove(4)) }).await;
    let unconfirmed = [3, 4].map(|n| Err(RemoveError::Unconfirmed(testbed[n].name())));
    assert_eq!([one, other], unconfirmed);
    // Only one side has quorum 24 s after the cut.
    testbed.wait(secs(12), 0..2, |_, view| !view.quorum()).await;
    let only_majority_serves = |n, view: &View| if n < 2 { !view.quorum() } else { serves(view) };
    testbed.keep(OBSERVATION, 0..5, only_majority_serves).await;
    testbed.heal();
    testbed.wait_until_settled(MERGE, 0..5).await;
}
