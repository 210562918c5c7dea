//! Processes that crash while their hosts keep running.

use convoke::{Event, View};

use super::events::is_about_partition;
use super::testbed::{HOSTS, Testbed};
use super::views::{lists, serves};
use crate::common::secs;

#[tokio::test(start_paused = true)]
async fn four_killed_at_once_are_a_crash_and_no_partition() {
    let testbed = Testbed::formed(HOSTS, |_| ()).await;
    let (living, dead) = (testbed.names(0..8), testbed.names(8..12));
    testbed.kill(8..12).await;
    let knows = |_, view: &View| lists(view, &living, &dead) && view.quorum();
    testbed.wait(secs(5), 0..8, knows).await;
    testbed.keep(secs(5), 0..8, knows).await;
    testbed.start(8..12).await;
    let has_seated_all = |&n: &usize| {
        let view = testbed.node(n).view();
        view.quorum_status().voters().count() == HOSTS
    };
    let has_recovered = |_, view: &View| {
        testbed.is_one(0..HOSTS, view)
            && serves(view)
            && view.partition().is_none()
            && view.stopped().next().is_none()
            && view.quorum_status().unreachable().is_empty()
            && (0..HOSTS).filter(has_seated_all).count() >= HOSTS / 2
    };
    testbed.wait(secs(2), 0..HOSTS, has_recovered).await;
    // Three of the four have yielded their seats. If a restarted node proposes the next set, it tells only
    // the voters that it has met. The others learn the set from their neighbors, which takes up to 1 s per hop.
    testbed.wait_until_whole(secs(3), 0..HOSTS).await;

    let events = testbed.take_events();
    events.expect_none(0..8, is_about_partition);
    events.expect_quorum_kept(0..8);
    events.expect_none_failed_among(0..8);
    // A closed port distinguishes a crash from a partition.
    events.expect_none(0..8, |event| {
        matches!(event, Event::MemberFailed { refused: false, .. })
    });
    for n in 0..8 {
        let failures = events.of(n, |event| matches!(event, Event::MemberFailed { .. }));
        assert_eq!(failures.len(), dead.len(), "{failures:#?}");
    }
}
