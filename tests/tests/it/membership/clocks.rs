//! Hosts whose wall clock is wrong, or is set while the node runs.

use convoke_tests::{Fleet, Node, eventually};
use jiff::Timestamp;

const DAY: i64 = 24 * 3600;

/// The offset that sets a clock to one minute after the start of 1970.
fn to_1970() -> i64 {
    60 - Timestamp::now().as_second()
}

fn days_ahead(time: &str) -> i64 {
    let time: Timestamp = time.parse().expect("RFC 3339");
    (time.as_second() - Timestamp::now().as_second() + DAY / 2).div_euclid(DAY)
}

#[test]
fn nodes_decades_apart_form_a_cluster_and_rejoin_after_a_correction() {
    let fleet = Fleet::new();
    let right = fleet.start(1);
    let behind = fleet.launch(2).with_clock(to_1970()).start();
    let mut ahead = fleet.launch(3).with_clock(40 * 365 * DAY).start();
    behind.join(&right.name);
    ahead.join(&behind.name);
    Node::wait_until_one(&[&right, &behind, &ahead]);

    ahead.terminate();
    ahead.restart_as(|launch| launch.with_clock(0));
    Node::wait_until_one(&[&right, &behind, &ahead]);
}

#[test]
fn displayed_times_follow_the_clock() {
    let fleet = Fleet::new();
    let file = fleet.folder().join("clock");
    let set_clock = |offset: i64| {
        let next = file.with_extension("next");
        std::fs::write(&next, format!("{offset:+}\n")).expect("writable");
        std::fs::rename(&next, &file).expect("writable");
    };
    set_clock(to_1970());
    convoke_tests::require("libfaketime");
    let library = format!(
        "/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1",
        std::env::consts::ARCH
    );
    let node = fleet
        .launch(1)
        .env("LD_PRELOAD", library)
        .env("FAKETIME_TIMESTAMP_FILE", file.display().to_string())
        .env("FAKETIME_NO_CACHE", "1")
        .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
        .start();
    assert!(node.view().members[0].since.starts_with("1970-"));

    for days in [2, 0] {
        set_clock(days * DAY);
        eventually("the member list follows the clock", || {
            let since = node.status()?.members.remove(0).since;
            (days_ahead(&since) == days).ok_or(since)
        });
    }
    let peer = fleet.start(2);
    peer.join(&node.name);
    let joined = eventually("the join is reported", || {
        node.events_of("member_joined", &peer.name)
            .pop()
            .ok_or_else(|| node.log())
    });
    assert_eq!(days_ahead(&joined.at), 0);
}
