//! Split-brain policies, which take the losing side of a partition down.

use std::time::Duration;

use convoke::engine::config::QuorumRule;
use convoke::{SplitBrain, View};

use super::testbed::{MERGE, Testbed};
use super::views::is_down;
use crate::common::{data_dir, secs};

/// The minimum with the default timers.
const STABLE_AFTER: Duration = secs(12);

/// Forms a cluster in which the last node is the oldest member. It joins first, so that its policy
/// applies to every voter set.
async fn form_last_first(testbed: &Testbed) {
    testbed.configure(|options| options.engine.stable_after = STABLE_AFTER);
    let last = testbed.all().end - 1;
    testbed.start_in_turn([last]).await;
    testbed.start(0..last).await;
    testbed.join((1..=last).rev(), 0).await;
    testbed.wait_until_settled(secs(2), testbed.all()).await;
}

/// Policies are set per node, so one partition tests them all.
#[tokio::test(start_paused = true)]
async fn each_policy_downs_the_side_that_it_says() {
    const POLICIES: [SplitBrain; 5] = [
        SplitBrain::KeepMajority,
        // Both sides have at least four members.
        SplitBrain::StaticQuorum(4),
        SplitBrain::KeepOldest,
        SplitBrain::DownAll,
        SplitBrain::Off,
    ];
    let policy = |n: usize| POLICIES[n % POLICIES.len()];
    // Nodes with another policy would otherwise unseat the failed voters, which `keep-oldest` counts.
    let testbed = Testbed::new(9, |options| options.engine.autoclean = None);
    for n in 0..9 {
        testbed[n].configure(|options| {
            options.engine.split_brain = policy(n);
            if let SplitBrain::StaticQuorum(least) = policy(n) {
                options.engine.quorum = QuorumRule::Static(least);
            }
        });
    }
    form_last_first(&testbed).await;
    // The oldest member is on the smaller side.
    testbed.cut(&[0..5, 5..9]);
    let has_decided = |n, view: &View| {
        let loses = match policy(n) {
            SplitBrain::KeepMajority => n >= 5,
            SplitBrain::KeepOldest => n < 5,
            policy => policy == SplitBrain::DownAll,
        };
        view.partition().is_some()
            && view.down().map(|down| down.policy) == loses.then(|| policy(n))
    };
    testbed.wait(secs(36), 0..9, has_decided).await;
    testbed.keep(secs(3), 0..9, has_decided).await;
    testbed.heal();
    testbed.wait_until_settled(MERGE, 0..9).await;
}

/// The larger side lacks the oldest member, and restarts while it is down. Having a majority must
/// not bring that side back up.
#[tokio::test(start_paused = true)]
async fn a_downed_side_stays_down_after_a_restart() {
    let testbed = Testbed::new(5, |options| {
        options.engine.split_brain = SplitBrain::KeepOldest;
        options.engine.quorum = QuorumRule::None;
    });
    form_last_first(&testbed).await;
    testbed.cut(&[0..3, 3..5]);
    let only_larger_is_down = |n, view: &View| is_down(view) == (n < 3);
    testbed.wait(secs(36), 0..5, only_larger_is_down).await;
    let is_stored = |n: usize, _: &View| {
        let state = std::fs::read_to_string(data_dir(&testbed[n]).join("state.json"));
        state.unwrap().contains(r#""down": true"#)
    };
    testbed.wait(secs(1), 0..3, is_stored).await;
    testbed.kill(0..3).await;
    testbed.start(0..3).await;
    // Longer than a side needs to detect a partition after restarting during it.
    testbed.keep(secs(20), 0..5, only_larger_is_down).await;
    let lists_the_others = |_, view: &View| {
        let unreachable = view.partition().map(|found| found.unreachable.len());
        unreachable == Some(2) && view.stopped().count() == 2
    };
    testbed.wait(secs(12), 0..3, lists_the_others).await;
    testbed
        .keep(Duration::ZERO, 0..5, only_larger_is_down)
        .await;
    testbed.heal();
    testbed.wait_until_settled(MERGE, 0..5).await;
}
