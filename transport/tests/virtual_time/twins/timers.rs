//! Members whose failure detector timers differ.

use tokio::time::sleep;

use super::testbed::Testbed;
use crate::common::secs;

#[tokio::test(start_paused = true)]
async fn a_member_with_default_timers_waits_as_long_as_a_silent_one_has_announced() {
    let testbed = Testbed::new(5, |_| ());
    testbed.start([4]).await;
    testbed.configure(|options| {
        options.engine.suspicion_min = secs(10);
        options.engine.suspicion_max = secs(40);
    });
    testbed.start(0..4).await;
    testbed.join(1..5, 0).await;
    testbed.wait_until_whole(secs(30), testbed.all()).await;
    sleep(secs(20)).await;
    testbed.cut(&[0..1, 1..5]);
    sleep(secs(7)).await;
    testbed.heal();
    testbed.wait_until_whole(secs(5), testbed.all()).await;
    let events = testbed.take_events();
    events.expect_none_failed_among(testbed.all());
    let view = testbed.node(4).view();
    let mut versions = view.members().map(|member| &*member.version);
    assert!(versions.all(|version| version == env!("CARGO_PKG_VERSION")));
}
