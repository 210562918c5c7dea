//! A member that stays failed is reaped, and can still rejoin.

use std::time::{Duration, Instant};

use convoke_tests::cluster::{HOSTS, Testbed, rounds};
use convoke_tests::{Cut, Launch, eventually, figures, lasting, throughout};

/// Kills the last node, and asserts that all others reap it for good. Returns the time until they
/// have reaped it.
fn kill_until_forgotten(testbed: &mut Testbed) -> Duration {
    let (victim, others) = testbed.nodes.split_last_mut().expect("twelve nodes");
    victim.kill();
    let killed = Instant::now();
    let forgotten = || {
        others.iter().try_for_each(|node| {
            let seen = node.status()?;
            let unknown = seen.state_of(&victim.name) == "unknown";
            unknown.ok_or_else(|| format!("{seen:#?}"))
        })
    };
    eventually("all have reaped the killed node", forgotten);
    let took = killed.elapsed();
    let rest = lasting(20, 60).saturating_sub(killed.elapsed());
    throughout("nothing brings it back", rest, forgotten);
    took
}

/// Restarts the last node with `change` applied, and waits until it has rejoined without help.
fn return_as(testbed: &mut Testbed, what: &str, change: impl FnOnce(Launch) -> Launch) {
    let victim = testbed.nodes.last_mut().expect("twelve nodes");
    let began = Instant::now();
    victim.restart_as(change);
    let took = testbed.wait_until_one(began);
    figures::tell(
        &format!("return after reaping, {what}: listed by all"),
        &[took],
    );
}

#[test]
#[ignore = "long: twin is twins::autoclean::reaped_members_return_with_any_clock"]
fn reaped_members_return_with_any_clock() {
    let mut testbed = Testbed::start_as(|launch| launch.env("CONVOKE_CLUSTER_AUTOCLEAN", "10s"));
    let mut took = vec![kill_until_forgotten(&mut testbed)];
    return_as(&mut testbed, "same clock", |launch| launch);
    for (what, offset) in [("an hour behind", -3600), ("an hour ahead", 3600)] {
        took.push(kill_until_forgotten(&mut testbed));
        return_as(&mut testbed, what, |launch| launch.with_clock(offset));
        expect_offset(&testbed, offset);
    }
    figures::tell(
        "autoclean of 10 s: time from crash until reaped by all",
        &took,
    );
    let marks = testbed.mark();
    throughout("no member is lost", Duration::from_secs(10), || {
        let seen = testbed.nodes[0].status()?;
        let all = seen.running_nodes.len() == usize::from(HOSTS);
        all.ok_or_else(|| format!("{seen:#?}"))
    });
    testbed.expect_none_failed_among(&(1..=HOSTS), &marks);
}

/// The other nodes no longer contact a reaped node, so that node must contact them.
#[test]
#[ignore = "long: twin is twins::autoclean::a_node_that_was_cut_off_until_it_was_reaped_returns"]
fn a_node_that_was_cut_off_until_it_was_reaped_returns() {
    let testbed = Testbed::start_as(|launch| launch.env("CONVOKE_CLUSTER_AUTOCLEAN", "2s"));
    let (lost, others) = testbed.nodes.split_last().expect("twelve nodes");
    let mut healed = Vec::new();
    for _ in 0..rounds() {
        testbed
            .network
            .cut(&Cut::sides(&[1..=HOSTS - 1, HOSTS..=HOSTS]));
        for node in others {
            node.wait_for_state(&lost.name, "unknown");
        }
        testbed.network.mend();
        healed.push(testbed.wait_until_one(Instant::now()));
    }
    figures::tell("isolated until reaped: one cluster again", &healed);
}

/// Asserts that the last node's clock really has this offset, using the timestamp of its latest event.
fn expect_offset(testbed: &Testbed, offset_secs: i64) {
    let victim = testbed.nodes.last().expect("twelve nodes");
    // The node may be a member before its event stream has any event.
    let event = eventually("the restarted node has an event", || {
        victim.events().pop().ok_or_else(|| victim.log())
    });
    let at: jiff::Timestamp = event.at.parse().expect("RFC 3339");
    let off = at.as_second() - jiff::Timestamp::now().as_second();
    assert!(
        (off - offset_secs).abs() < 300,
        "the offset is {off} s, not {offset_secs} s: {event:?}"
    );
}
