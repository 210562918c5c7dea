//! Temporary packet loss on all links.

use std::time::{Duration, Instant};

use convoke_tests::cluster::{HOSTS, Testbed};
use convoke_tests::{lasting, throughout};

/// Longer than the maximum suspicion timeout of 12 s.
const AFTERMATH: Duration = Duration::from_secs(13);

pub(crate) fn fails_nobody(testbed: &Testbed, percent: u8) {
    let marks = testbed.mark();
    let nobody_fails = || {
        testbed.nodes.iter().try_for_each(|node| {
            let seen = node.status()?;
            let none = seen.stopped_nodes.is_empty();
            none.ok_or_else(|| format!("{seen:#?}"))
        })
    };
    testbed.network.lose(percent);
    throughout("nobody is failed", lasting(30, 60), nobody_fails);
    testbed.network.lose(0);
    throughout("nobody fails after the loss", AFTERMATH, nobody_fails);
    assert!(testbed.network.dropped() > 100, "the loss was real");
    testbed.wait_until_one(Instant::now());
    testbed.expect_none_failed_among(&(1..=HOSTS), &marks);
}

#[test]
fn twenty_percent_loss_fails_nobody() {
    fails_nobody(&Testbed::new(), 20);
}

#[test]
#[ignore = "long: twin is twins::loss::thirty_percent_loss_fails_nobody"]
fn thirty_percent_loss_fails_nobody() {
    fails_nobody(&Testbed::new(), 30);
}
