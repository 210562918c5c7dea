//! Temporary packet loss on all links.

use std::time::{Duration, Instant};

use convoke_tests::cluster::{Ground, HOSTS};
use convoke_tests::{lasting, throughout};

/// Longer than the maximum suspicion timeout of 12 s.
const AFTERMATH: Duration = Duration::from_secs(13);

pub(crate) fn fails_nobody(ground: &Ground, percent: u8) {
    let marks = ground.mark();
    let nobody_fails = || {
        ground.nodes.iter().try_for_each(|node| {
            let seen = node.status()?;
            let none = seen.stopped_nodes.is_empty();
            none.then_some(()).ok_or_else(|| format!("{seen:#?}"))
        })
    };
    ground.network.lose(percent);
    throughout("nobody is failed", lasting(30, 60), nobody_fails);
    ground.network.lose(0);
    throughout("nor afterwards", AFTERMATH, nobody_fails);
    assert!(ground.network.dropped() > 100, "the loss was real");
    ground.wait_until_one(Instant::now());
    ground.expect_none_failed_among(&(1..=HOSTS), &marks);
}

#[test]
fn twenty_percent_of_loss_fail_nobody() {
    fails_nobody(&Ground::new(), 20);
}

#[test]
fn thirty_percent_of_loss_fail_nobody() {
    fails_nobody(&Ground::new(), 30);
}
