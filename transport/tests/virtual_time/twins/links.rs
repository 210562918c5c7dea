//! Single failed links, and flapping partitions.

use convoke::MemberState;
use tokio::time::sleep;

use super::splits::{check_events, two_way, verdict};
use super::testbed::{HOSTS, MERGE, Testbed};
use crate::common::secs;

#[tokio::test(start_paused = true)]
async fn a_failed_link_between_a_single_pair_causes_no_suspicion() {
    let testbed = Testbed::formed(HOSTS, |_| ()).await;
    // Among six pairs, the nodes of some pair are observers of each other, whatever the ring order.
    for pairs in [1, 6] {
        let dropped = testbed.faults().dropped();
        for n in (0..2 * pairs).step_by(2) {
            let (one, other) = (testbed[n].address(), testbed[n + 1].address());
            testbed.faults().cut_one_way(one, other);
            testbed.faults().cut_one_way(other, one);
        }
        let all_alive = testbed.keep(secs(15), 0..HOSTS, |_, view| {
            view.count(MemberState::Alive) == HOSTS && view.partition().is_none()
        });
        all_alive.await;
        assert!(testbed.faults().dropped() > dropped, "the cut was real");
        testbed.heal();
        testbed.wait_until_whole(secs(1), 0..HOSTS).await;
        testbed.take_events().expect_none(0..HOSTS, |_| true);
    }
}

/// A partition of 5 s may go unreported, but every report must be correct. All nodes must report the
/// final, lasting partition, although members that flapped have longer suspicion timeouts.
#[tokio::test(start_paused = true)]
async fn a_partition_that_flaps_every_five_seconds_ends_in_one_cluster() {
    let testbed = Testbed::formed(HOSTS, |_| ()).await;
    let sides = [0..6, 6..12];
    for is_cut in [true, false, true, false, true] {
        testbed.cut(if is_cut { &sides } else { &[] });
        sleep(secs(5)).await;
    }
    testbed.heal();
    testbed.wait_until_whole(MERGE, 0..HOSTS).await;
    let events = testbed.take_events();
    for side in &sides {
        events.expect_none_failed_among(side.clone());
        events.expect_each_healed(side.clone());
    }

    testbed.cut(&sides);
    let is_right = verdict(&testbed, &sides, two_way);
    // The manual's bound for quorum.
    testbed
        .wait(secs(24), 0..HOSTS, |_, view| !view.quorum())
        .await;
    testbed.wait(secs(24), 0..HOSTS, &is_right).await;
    testbed.keep(secs(5), 0..HOSTS, &is_right).await;
    testbed.heal();
    testbed.wait_until_whole(MERGE, 0..HOSTS).await;
    check_events(&testbed.take_events(), &sides, two_way);
}
