//! A cluster that replaces a minority at a time keeps quorum.

use convoke::Event;

use super::settings::{SHORT_INTERVAL, reaping};
use super::testbed::{Hosts, Testbed};
use crate::common::{name, secs};

async fn add(testbed: &Testbed, hosts: Hosts, seed: usize) {
    let seeds = testbed.names([seed]);
    testbed.start_seeded(hosts, &seeds, SHORT_INTERVAL).await;
}

async fn start_five(size: usize) -> Testbed {
    let testbed = Testbed::new(size, reaping);
    add(&testbed, 0..5, 0).await;
    testbed.wait_until_settled(secs(2), 0..5).await;
    testbed
}

fn expect_never_down(testbed: &Testbed) {
    let events = testbed.take_events();
    events.expect_none(testbed.all(), |event| matches!(event, Event::Downed(_)));
}

#[tokio::test(start_paused = true)]
async fn new_names_at_old_addresses_leave_no_partition() {
    let testbed = start_five(5).await;
    for prefix in ["b", "c", "d"] {
        testbed.kill(3..5).await;
        for n in 3..5 {
            let renamed = name(&format!("{prefix}{n}@{}", testbed[n].address().ip()));
            testbed[n].erase();
            testbed[n].configure(|options| options.name = renamed);
        }
        add(&testbed, 3..5, 0).await;
        testbed.wait_until_whole(secs(15), 0..5).await;
    }
    expect_never_down(&testbed);
}

#[tokio::test(start_paused = true)]
async fn autoscaling_in_pairs_replaces_every_original_node() {
    let testbed = start_five(11).await;
    for oldest in [0, 2, 4] {
        let end = oldest + 7;
        add(&testbed, end - 2..end, end - 3).await;
        testbed.wait_until_settled(secs(2), oldest..end).await;
        tokio::join!(testbed[oldest].power_off(), testbed[oldest + 1].power_off());
        testbed.wait_until_whole(secs(15), oldest + 2..end).await;
    }
    expect_never_down(&testbed);
}
