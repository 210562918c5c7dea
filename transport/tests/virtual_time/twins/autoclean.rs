//! A member that stays failed is reaped, and can still rejoin.

use std::time::Duration;

use convoke::{Redial, View};
use tokio::time::Instant;

use super::events::are_close;
use super::testbed::{HOSTS, MERGE, REJOIN, Testbed};
use crate::common::secs;

const LAST: usize = HOSTS - 1;
const HOUR: Duration = secs(3600);

async fn start(size: usize, autoclean: Duration) -> Testbed {
    Testbed::formed(size, |options| options.engine.autoclean = Some(autoclean)).await
}

/// The condition that a node does not list the node of host `n`.
fn has_reaped(testbed: &Testbed, n: usize) -> impl Fn(usize, &View) -> bool {
    let name = testbed[n].name();
    move |_, view| view.member(&name).is_none()
}

#[tokio::test(start_paused = true)]
async fn reaped_members_return_with_any_clock() {
    let testbed = start(HOSTS, secs(10)).await;
    let is_reaped = has_reaped(&testbed, LAST);
    for (behind, ahead) in [(secs(0), secs(0)), (HOUR, secs(0)), (secs(0), HOUR)] {
        let killed = Instant::now();
        testbed[LAST].kill().await;
        testbed.wait(secs(28), 0..LAST, &is_reaped).await;
        let rest = secs(20).saturating_sub(killed.elapsed());
        testbed.keep(rest, 0..LAST, &is_reaped).await;
        testbed.take_events().expect_none_failed_among(0..LAST);

        let restarted = testbed[0].wall_clock() - behind + ahead;
        testbed[LAST].set_wall_clock(restarted);
        testbed.start([LAST]).await;
        testbed.wait_until_whole(secs(2), 0..HOSTS).await;
        let events = testbed.take_events();
        let first = events.of(LAST, |_| true)[0];
        assert!(
            are_close(first.at, restarted),
            "the node uses its host's clock: {first:?}"
        );
    }
    testbed
        .keep(secs(10), 0..HOSTS, |_, view| view.size() == HOSTS)
        .await;
    testbed.take_events().expect_none_failed_among(0..HOSTS);
}

/// The other nodes no longer contact a reaped node, so that node must contact them.
#[tokio::test(start_paused = true)]
async fn a_node_that_was_cut_off_until_it_was_reaped_returns() {
    let testbed = start(HOSTS, secs(2)).await;
    testbed.cut_off([LAST]);
    testbed
        .wait(secs(20), 0..LAST, has_reaped(&testbed, LAST))
        .await;
    testbed.heal();
    testbed.wait_until_whole(MERGE, 0..HOSTS).await;
}

#[tokio::test(start_paused = true)]
async fn a_fleet_that_restarts_as_a_whole_does_not_wait_for_reaped_members() {
    let testbed = start(5, secs(1)).await;
    // Kill the nodes one at a time, so that the others keep quorum and reap each victim.
    for victim in [4, 3, 2] {
        testbed[victim].kill().await;
        testbed.wait_until_only(secs(12), 0..victim).await;
    }
    testbed[0].stop().await;
    testbed[1].stop().await;
    testbed.start(0..2).await;
    testbed.wait_until_settled(REJOIN, 0..2).await;
}

#[tokio::test(start_paused = true)]
async fn a_host_that_was_reaped_days_ago_is_dialed_rarely_also_after_a_restart() {
    let testbed = start(3, secs(10)).await;
    testbed[2].power_off().await;
    testbed.wait(secs(40), 0..2, has_reaped(&testbed, 2)).await;
    let recent = testbed[0].node().reaped_within(HOUR * 24).await;
    assert_eq!(recent, [convoke::MemberState::Failed]);
    let first = testbed[0].node().reaped_members().await.remove(0);
    let listed_for = first.at.duration_since(first.since.unwrap()).unwrap();
    assert!((secs(9)..secs(20)).contains(&listed_for), "{first:?}");
    for (hours, expected, dials) in [(25, Redial::Often, 2..100), (25, Redial::Rarely, 0..1)] {
        tokio::time::sleep(secs(10)).await;
        testbed[0].stop().await;
        testbed[0].set_wall_clock(testbed[0].wall_clock() + HOUR * hours);
        testbed.start([0]).await;
        let node = testbed[0].node();
        tokio::time::sleep(secs(120)).await;
        let reaped = node.reaped_members().await;
        let listed = Vec::from_iter(reaped.iter().map(|it| (it.address.ip(), it.redial)));
        assert_eq!(listed, [(testbed[2].address().ip(), expected)]);
        assert_eq!(
            (reaped[0].state, reaped[0].since),
            (first.state, first.since)
        );
        assert_eq!(node.reaped_within(HOUR * 24).await, []);
        let failed = node.stats().dials_failed;
        assert!(dials.contains(&failed), "{expected:?}: {failed} dials");
    }
    testbed.start([2]).await;
    testbed.wait_until_whole(REJOIN, 0..3).await;
    assert_eq!(testbed[0].node().reaped_members().await, []);
}
