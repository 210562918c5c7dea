//! What a failing disk, a crash or a restored file does to the keys of a node that enters a cluster.

use std::fs;
use std::path::PathBuf;

use convoke::engine::output::Keys;
use convoke::{Peer, View};
use tokio::time::sleep;

use super::pasts::{Past, Side, prepare, start_seeded, wait_for_vote};
use super::{Testbed, backups, keys};
use crate::common::{data_dir, ms, secs};

/// The host that moves.
const HOST: usize = 2;

/// Makes every replacement of one of the host's files fail, until the returned directory is removed.
fn obstruct(testbed: &Testbed, file: &str) -> PathBuf {
    let obstacle = data_dir(&testbed[HOST]).join(format!("{file}.new"));
    fs::create_dir(&obstacle).unwrap();
    obstacle
}

async fn expect_keys(testbed: &Testbed, hosts: &[usize], expected: &str, case: &str) {
    for &n in hosts {
        assert_eq!(keys(&testbed.node(n)).await, expected, "host {n}, {case}");
    }
}

/// Hosts 0 to 2 are staging, and 3 and 4 are production. The two have the same cluster ID.
async fn two_clusters() -> Testbed {
    let testbed = Testbed::new(5, |_| ());
    for (hosts, value) in [(&[0, 1, 2][..], "staging"), (&[3, 4], "production")] {
        start_seeded(&testbed, hosts, hosts).await;
        wait_for_vote(&testbed, hosts).await;
        let first = testbed.node(hosts[0]);
        first.kv().put("db", value).await.unwrap();
        sleep(secs(2)).await;
    }
    testbed
}

async fn join(testbed: &Testbed, target: usize) {
    let peer = Peer::Name(testbed[target].name());
    assert_eq!(testbed.node(HOST).join(&peer).await, Ok(Keys::Replaced));
}

#[tokio::test(start_paused = true)]
async fn the_former_keys_stay_on_the_disk_until_their_backup_is_there() {
    for crashes in [false, true] {
        let testbed = two_clusters().await;
        let log = || fs::read(data_dir(&testbed[HOST]).join("kv.log")).unwrap();
        let former = log();
        let obstacle = obstruct(&testbed, "kv-backup-1.json");
        join(&testbed, 3).await;
        sleep(secs(5)).await;
        assert!(testbed.node(HOST).stats().services.storage_failing);
        assert_eq!(log(), former);
        if crashes {
            testbed[HOST].power_off().await;
        }
        fs::remove_dir(obstacle).unwrap();
        if crashes {
            start_seeded(&testbed, &[HOST], &[0, 1, 2]).await;
        }
        sleep(secs(10)).await;
        assert_eq!(backups(&testbed[HOST]), ["db=staging"]);
        assert_ne!(log(), former);
        expect_keys(&testbed, &[2, 3, 4], "db=production", "after the move").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_host_that_crashes_before_it_has_stored_its_move_takes_no_key_back() {
    let testbed = two_clusters().await;
    let obstacle = obstruct(&testbed, "state.json");
    let node = testbed.node(HOST);
    let peer = Peer::Name(testbed[3].name());
    // Whether the join completes does not matter here.
    let _ = node.join(&peer).await;
    sleep(secs(5)).await;
    assert_eq!(keys(&node).await, "db=production");
    testbed[HOST].power_off().await;
    fs::remove_dir(obstacle).unwrap();
    start_seeded(&testbed, &[HOST], &[0, 1, 2]).await;
    sleep(secs(20)).await;
    expect_keys(&testbed, &[0, 1, 2], "db=staging", "after the restart").await;
}

#[tokio::test(start_paused = true)]
async fn no_backup_is_ever_deleted() {
    let testbed = two_clusters().await;
    for target in [3, 0].repeat(6) {
        join(&testbed, target).await;
        sleep(secs(2)).await;
    }
    let expected = ["db=staging", "db=production"].repeat(6);
    assert_eq!(backups(&testbed[HOST]), expected);
}

/// A cluster, and behind a cut a singleton that lists it. The singleton has the later write of `db`. As
/// `Solo`, it has the cluster's ID.
async fn cluster_and_singleton(past: Past) -> Testbed {
    let testbed = Testbed::new(3, |_| ());
    let side = |name, past, first, lists| Side {
        name,
        past,
        first,
        lists,
    };
    let cluster = side("a", Past::Seeded, 0, Vec::new());
    prepare(&testbed, &[cluster, side("b", past, HOST, vec![0])]).await;
    testbed[HOST].stop().await;
    testbed.heal();
    testbed
}

async fn expect_lost_conflict(testbed: &Testbed, case: &str) {
    start_seeded(testbed, &[HOST], &[0]).await;
    sleep(secs(15)).await;
    expect_keys(testbed, &[0, 1, 2], "a=a b=b db=a", case).await;
    // A start that completes the move saves the keys again.
    let saved = backups(&testbed[HOST]);
    assert_eq!(saved.first().unwrap(), "b=b db=b", "{case}");
}

#[tokio::test(start_paused = true)]
async fn values_from_before_the_first_cluster_lose_conflicts_after_a_crash_at_any_moment() {
    for past in [Past::Solo, Past::Keyed] {
        for lifetime in (0..=120).step_by(20) {
            let testbed = cluster_and_singleton(past).await;
            testbed.faults().set_delay(ms(10));
            start_seeded(&testbed, &[HOST], &[0]).await;
            sleep(ms(lifetime)).await;
            testbed[HOST].power_off().await;
            expect_lost_conflict(&testbed, &format!("{past:?} after {lifetime} ms")).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn values_from_before_the_first_cluster_lose_conflicts_if_only_one_file_was_written() {
    for past in [Past::Solo, Past::Keyed] {
        for file in ["kv.log", "state.json"] {
            let testbed = cluster_and_singleton(past).await;
            // No key reaches the cluster before the crash.
            let ports = [0, 1].map(|n| testbed.node(n).rpc_address());
            for port in ports {
                testbed.faults().silence(port);
            }
            testbed.faults().set_delay(ms(10));
            start_seeded(&testbed, &[HOST], &[0]).await;
            let obstacle = obstruct(&testbed, file);
            let has_entered = |_, view: &View| view.size() == 3;
            testbed.wait(secs(10), [HOST], has_entered).await;
            sleep(secs(1)).await;
            testbed[HOST].power_off().await;
            fs::remove_dir(obstacle).unwrap();
            for port in ports {
                testbed.faults().unsilence(port);
            }
            expect_lost_conflict(&testbed, &format!("{past:?} without {file}")).await;

            // What it writes as a member counts in full, also after a restart.
            testbed.cut_off([HOST]);
            testbed
                .node(HOST)
                .kv()
                .without_quorum()
                .put("db", "member")
                .await
                .unwrap();
            testbed[HOST].power_off().await;
            testbed.heal();
            start_seeded(&testbed, &[HOST], &[0]).await;
            sleep(secs(15)).await;
            expect_keys(&testbed, &[0, 1, 2], "a=a b=b db=member", file).await;
        }
    }
}

/// A founder's state from before its first peer has the cluster's random ID, but not its identity.
#[tokio::test(start_paused = true)]
async fn a_restored_founder_that_joins_its_cluster_replaces_its_keys() {
    let testbed = Testbed::new(3, |_| ());
    testbed.start(0..3).await;
    testbed.node(HOST).flush().await.unwrap();
    let state = data_dir(&testbed[HOST]).join("state.json");
    let backup = fs::read(&state).unwrap();
    testbed.join(0..2, HOST).await;
    wait_for_vote(&testbed, &[0, 1, 2]).await;
    testbed[HOST].stop().await;
    fs::write(&state, backup).unwrap();
    testbed.cut_off([HOST]);
    testbed.start([HOST]).await;
    testbed.node(HOST).kv().put("db", "stale").await.unwrap();
    let id = |host| testbed.node(host).view().cluster_id();
    assert_eq!(id(HOST), id(0));
    testbed.heal();
    join(&testbed, 0).await;
    sleep(secs(5)).await;
    expect_keys(&testbed, &[0, 1, 2], "", "after the join").await;
}
