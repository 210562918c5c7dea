//! Paging, and the list that the watch keeps current.

use std::sync::Arc;
use std::time::Duration;

use convoke_discovery::etcd::EtcdOptions;
use convoke_discovery::{Seed, Strategy, Watch, WatchOptions, watch};
use convoke_tests::server::{Etcd, Relay};
use convoke_tests::{Fleet, TIMEOUT, eventually};

use super::{Found, at, me, options, seed};

const FOLDER: &str = "convokecl/fleet/nodes";

fn with_1000_keys(fleet: &Fleet) -> Etcd {
    let etcd = Etcd::start(fleet);
    for batch in 0..8 {
        let put = |n| format!("put {FOLDER}/n{n}@10.1.{batch}.1 \"\"\n");
        etcd.transaction(&(0..125).map(put).collect::<String>());
    }
    etcd
}

fn expect_seeds(watch: &Watch, count: usize, including: &Seed) {
    eventually(&format!("{count} seeds with {including}"), || {
        let pass = watch.status().last.ok_or("no pass yet")?;
        let seeds = pass.outcome.map_err(|error| error.to_string())?.seeds;
        (seeds.len() == count && seeds.contains(including)).ok_or(format!("{} seeds", seeds.len()))
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn the_watch_replaces_polling_and_follows_a_new_address_and_a_new_etcd() {
    /// A full list of the keys is larger than this, so less traffic means that no list was fetched.
    const LIST_BYTES: usize = 30_000;
    let fleet = Fleet::new();
    let mut etcd = with_1000_keys(&fleet);
    let relay = Relay::transparent((fleet.address(251), 2379).into());
    let options = EtcdOptions {
        node_ttl: Duration::from_secs(15),
        ..options(&[relay.url()])
    };
    let schedule = WatchOptions {
        interval: Duration::from_millis(300),
        ..WatchOptions::default()
    };
    let watch = watch(Arc::new(Found::new(&me(1), options)), schedule, |_| {
        Box::pin(async {})
    });
    expect_seeds(&watch, 1001, &seed(1));
    let changes_arrive_without_a_list = || {
        let (before, key) = (relay.bytes(), format!("{FOLDER}/new@10.2.0.1"));
        etcd.ctl(&["put", &key, r#"{"address":"10.0.0.2:4370"}"#]);
        expect_seeds(&watch, 1002, &seed(2));
        etcd.ctl(&["del", &key]);
        expect_seeds(&watch, 1001, &seed(1));
        // Covers several idle passes.
        std::thread::sleep(Duration::from_secs(1));
        let bytes = relay.bytes() - before;
        (bytes < LIST_BYTES).ok_or(format!("{bytes} bytes"))
    };
    eventually("the watch has started", changes_arrive_without_a_list);
    for _ in 0..2 {
        changes_arrive_without_a_list().expect("the watch continues");
    }
    let before = relay.bytes();
    watch.run_once().await.expect("etcd answers");
    assert!(
        relay.bytes() - before > LIST_BYTES,
        "an explicit run fetches the list"
    );

    watch.set_local_address(me(9).address).await;
    expect_seeds(&watch, 1001, &seed(9));
    etcd.kill(0);
    etcd.start_afresh(0);
    expect_seeds(&watch, 1, &seed(9));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_moves_between_pages_is_listed_exactly_once() {
    let fleet = Fleet::new();
    let etcd = with_1000_keys(&fleet);
    let strategy = at(&etcd, 1);
    etcd.ctl(&["put", &format!("{FOLDER}/a@h"), ""]);
    let writer = std::thread::spawn(move || {
        for (from, to) in [("a", "z"), ("z", "a")].repeat(10) {
            etcd.transaction(&format!(
                "del {FOLDER}/{from}@h\nput {FOLDER}/{to}@h \"\"\n"
            ));
        }
        etcd
    });
    let mut counts = std::collections::BTreeSet::new();
    while !writer.is_finished() {
        counts.extend(strategy.discover().await.map(|seeds| seeds.len()));
    }
    writer.join().expect("the transactions succeed");
    assert_eq!(counts, [1001].into());
}

#[tokio::test(flavor = "multi_thread")]
async fn five_thousand_registrations_are_listed() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    for batch in 0..40 {
        let put = |n| format!("put {FOLDER}/n{n}@10.1.{batch}.1 \"\"\n");
        etcd.transaction(&(0..125).map(put).collect::<String>());
    }
    assert_eq!(
        at(&etcd, 1).discover().await.expect("etcd answers").len(),
        5000
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_arrival_needs_no_login_and_no_list_after_the_token_has_expired() {
    let fleet = Fleet::new();
    let mut etcd = Etcd::start(&fleet);
    etcd.enable_users("convoke", "secret", "convokecl/");
    let strategy = Found::new(&me(1), super::with_user(&etcd, "convoke", "secret"));
    let schedule = WatchOptions {
        interval: Duration::from_secs(3600),
        ..WatchOptions::default()
    };
    let watch = watch(Arc::new(strategy), schedule, |_| Box::pin(async {}));
    let arrive = |node: u8| {
        let value = format!(r#"{{"address":"10.0.0.{node}:4370"}}"#);
        etcd.ctl(&["put", &format!("{FOLDER}/n{node}@10.0.0.{node}"), &value]);
        expect_seeds(&watch, node.into(), &seed(node));
    };
    // The node's own registration triggers no pass. It must precede the arrival, which only a watch then reports.
    eventually("the first pass", || {
        watch
            .status()
            .last
            .map(drop)
            .ok_or("no pass yet".to_owned())
    });
    arrive(2);
    // A new watch would need a login, which now fails.
    etcd.set_password("convoke", "another");
    (3..=5).for_each(arrive);
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_that_arrive_between_two_passes_need_no_pass_each() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    let strategy = at(&etcd, 1);
    let count = async || strategy.discover().await.expect("etcd answers").len();
    let changed = || tokio::time::timeout(TIMEOUT, strategy.changed());
    let arrive = |n: u8| drop(etcd.ctl(&["put", &format!("{FOLDER}/n{n}@10.1.0.1"), ""]));
    assert_eq!(count().await, 0);
    arrive(1);
    changed().await.expect("a change");
    (2..=20).for_each(arrive);
    let mut passes = 1;
    while count().await < 20 {
        changed().await.expect("a change");
        passes += 1;
    }
    assert!(passes < 10, "{passes} passes");
}
