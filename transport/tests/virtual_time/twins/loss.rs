//! Temporary packet loss on all links.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::sleep;

use super::testbed::{HOSTS, Testbed};
use crate::common::secs;

/// Longer than the maximum suspicion timeout of 12 s.
const AFTERMATH: Duration = secs(13);

/// Loses this share of all packets for 30 s, which must be more than `dropped_min` packets.
async fn fails_nobody(testbed: &Testbed, share: f64, dropped_min: u64) {
    testbed.faults().set_loss(share);
    sleep(secs(30)).await;
    testbed.heal();
    assert!(
        testbed.faults().dropped() > dropped_min,
        "the loss was real"
    );
    sleep(AFTERMATH).await;
    testbed.wait_until_whole(secs(1), testbed.all()).await;
    testbed
        .take_events()
        .expect_none_failed_among(testbed.all());
}

#[tokio::test(start_paused = true)]
async fn thirty_percent_loss_fails_nobody() {
    fails_nobody(&Testbed::formed(HOSTS, |_| ()).await, 0.3, 100).await;
}

#[tokio::test(start_paused = true)]
async fn ten_percent_loss_for_thirty_seconds_fails_nobody() {
    let testbed = Testbed::new(64, |options| options.data_dir = None);
    testbed.start(0..64).await;
    join_all((1..64).map(|n| testbed.join([n], 0))).await;
    testbed.wait_until_one(secs(2), 0..64).await;
    fails_nobody(&testbed, 0.1, 1000).await;
}
