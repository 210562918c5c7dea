//! A host moves from staging to production. Both have the default name, and their own value of one key.
//!
//! The invariant: every other node keeps its members and its value, also through restarts.

use std::assert_matches;
use std::ops::Range;

use convoke::{Bootstrap, Hazard, Peer, Secret};
use tokio::time::sleep;

use super::{Testbed, is_ready};
use crate::common::{data_dir, ms, secs};

const STAGING: Range<usize> = 0..3;
const HOST: usize = 3;
const PRODUCTION: Range<usize> = 4..7;

/// With `by_hand`, the clusters have different IDs, and get their seeds later.
async fn two_clusters(by_hand: bool, prepare: impl FnOnce(&Testbed)) -> Testbed {
    let testbed = Testbed::new(PRODUCTION.end, |_| ());
    prepare(&testbed);
    for (hosts, value) in [(PRODUCTION, "production"), (STAGING, "staging")] {
        if by_hand {
            testbed.form(hosts.clone()).await;
            testbed.kill(hosts.clone()).await;
        }
        start(&testbed, hosts.clone(), hosts.clone()).await;
        testbed.wait_until_settled(secs(15), hosts.clone()).await;
        testbed
            .node(hosts.start)
            .kv()
            .put("db", value)
            .await
            .unwrap();
    }
    testbed[HOST].configure(|options| options.bootstrap = Bootstrap::JoinOnly);
    start(&testbed, HOST..HOST + 1, STAGING).await;
    sleep(secs(10)).await;
    expect_cluster(&testbed, 0..HOST + 1, "staging").await;
    testbed
}

async fn start(testbed: &Testbed, hosts: Range<usize>, seeds: Range<usize>) {
    testbed
        .start_seeded(hosts, &testbed.names(seeds), secs(5))
        .await;
}

async fn restart(testbed: &Testbed, host: usize, seeds: Range<usize>) {
    testbed[host].stop().await;
    start(testbed, host..host + 1, seeds).await;
    sleep(secs(20)).await;
}

async fn join(testbed: &Testbed, host: usize, target: usize) {
    let peer = Peer::Name(testbed[target].name());
    testbed.node(host).join(&peer).await.unwrap();
}

async fn expect_cluster(testbed: &Testbed, hosts: Range<usize>, value: &str) {
    testbed.wait_until_one(secs(15), hosts.clone()).await;
    testbed
        .wait(secs(5), hosts.clone(), |n, _| is_ready(&testbed.node(n)))
        .await;
    for n in hosts {
        let entry = testbed.node(n).kv().get("db").await.unwrap().unwrap();
        assert_eq!(entry.value(), value.as_bytes(), "host {n}");
    }
}

/// Lets five minutes pass, in which the host and then each node of staging restarts.
async fn expect_lasting_move(testbed: &Testbed) {
    for restarted in [HOST, 0, 1, 2] {
        sleep(secs(55)).await;
        restart(testbed, restarted, STAGING).await;
        expect_cluster(testbed, STAGING, "staging").await;
        expect_cluster(testbed, HOST..PRODUCTION.end, "production").await;
    }
    let view = testbed.node(HOST).view();
    assert_matches!(view.hazards(), [Hazard::ForeignSeed(_)]);
}

#[tokio::test(start_paused = true)]
async fn a_join_moves_one_node_and_replaces_its_keys() {
    for (by_hand, voter, autoheal) in [
        (false, false, true),
        (false, true, false),
        (true, true, true),
    ] {
        let testbed = two_clusters(by_hand, |testbed| {
            testbed.configure(|options| options.engine.autoheal = autoheal);
            testbed[HOST].configure(|options| options.voter = voter);
        })
        .await;
        testbed.faults().set_delay(ms(20));
        join(&testbed, HOST, PRODUCTION.start).await;
        testbed.wait_until_settled(secs(3), STAGING).await;
        expect_lasting_move(&testbed).await;
    }
}

#[tokio::test(start_paused = true)]
async fn former_members_that_missed_the_move_do_not_draw_the_restarted_host_back() {
    for is_stopped in [false, true] {
        let testbed = two_clusters(false, |_| ()).await;
        testbed.cut_off(STAGING);
        if is_stopped {
            testbed.kill(STAGING).await;
        }
        join(&testbed, HOST, PRODUCTION.start).await;
        restart(&testbed, HOST, STAGING).await;
        testbed.heal();
        if is_stopped {
            start(&testbed, STAGING, STAGING).await;
        }
        testbed.wait_until_one(secs(40), STAGING).await;
        expect_lasting_move(&testbed).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_seed_moves_together_with_the_host_and_both_can_return() {
    for delay in [0, 5, 40] {
        let testbed = two_clusters(false, |_| ()).await;
        testbed.faults().set_delay(ms(delay));
        tokio::join!(join(&testbed, 2, 4), join(&testbed, HOST, 5));
        sleep(secs(90)).await;
        expect_cluster(&testbed, 0..2, "staging").await;
        expect_cluster(&testbed, 2..PRODUCTION.end, "production").await;
        join(&testbed, 2, 0).await;
        join(&testbed, HOST, 2).await;
        sleep(secs(30)).await;
        expect_cluster(&testbed, 0..HOST + 1, "staging").await;
        expect_cluster(&testbed, PRODUCTION, "production").await;
    }
}

#[tokio::test(start_paused = true)]
async fn of_two_hosts_that_join_each_other_at_once_one_moves() {
    for (first, second) in [(HOST, 4), (4, HOST)] {
        for lead in [0, 15, 35] {
            let testbed = two_clusters(false, |_| ()).await;
            testbed.faults().set_delay(ms(10));
            tokio::join!(join(&testbed, first, second), async {
                sleep(ms(lead)).await;
                join(&testbed, second, first).await;
            });
            sleep(secs(30)).await;
            let border = testbed.node(0).view().size();
            assert!(
                [HOST, HOST + 2].contains(&border),
                "{first} leads by {lead} ms: {border}"
            );
            expect_cluster(&testbed, 0..border, "staging").await;
            expect_cluster(&testbed, border..PRODUCTION.end, "production").await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_host_that_crashes_before_it_has_stored_its_new_keys_brings_no_old_ones() {
    let testbed = two_clusters(false, |_| ()).await;
    let dir = data_dir(&testbed[HOST]);
    let obstacle = dir.join("kv.log.new");
    std::fs::create_dir(&obstacle).unwrap();
    join(&testbed, HOST, PRODUCTION.start).await;
    assert!(testbed.node(HOST).stats().services.storage_failing);
    testbed[HOST].power_off().await;
    std::fs::remove_dir(obstacle).unwrap();
    start(&testbed, HOST..HOST + 1, STAGING).await;
    sleep(secs(10)).await;
    expect_cluster(&testbed, HOST..PRODUCTION.end, "production").await;
    let state = std::fs::read_to_string(dir.join("state.json")).unwrap();
    assert!(
        !state.contains("has_former_keys"),
        "the next start would drop the keys again"
    );
}

#[tokio::test(start_paused = true)]
async fn a_moved_host_and_a_former_member_that_list_each_other_both_say_so() {
    for by_hand in [false, true] {
        let testbed = two_clusters(by_hand, |_| ()).await;
        join(&testbed, HOST, PRODUCTION.start).await;
        restart(&testbed, 0, HOST..HOST + 1).await;
        testbed
            .wait(secs(30), [0, HOST], |_, view| {
                matches!(view.hazards(), [Hazard::ForeignSeed(_)])
            })
            .await;
        sleep(secs(70)).await;
        expect_cluster(&testbed, STAGING, "staging").await;
        expect_cluster(&testbed, HOST..PRODUCTION.end, "production").await;
    }
}

fn set_secret(testbed: &Testbed, hosts: Range<usize>, secret: &Secret) {
    hosts.for_each(|n| testbed[n].configure(|options| options.secret = secret.clone()));
}

#[tokio::test(start_paused = true)]
async fn a_host_with_a_replaced_secret_stays_out_until_it_is_joined() {
    for by_hand in [false, true] {
        let secret = Secret::generate();
        let testbed =
            two_clusters(by_hand, |testbed| set_secret(testbed, PRODUCTION, &secret)).await;
        set_secret(&testbed, HOST..HOST + 1, &secret);
        // In the end, production lists the host too.
        for (restarted, seeds) in [
            (HOST, PRODUCTION),
            (0, STAGING),
            (HOST, PRODUCTION),
            (4, HOST..7),
        ] {
            restart(&testbed, restarted, seeds).await;
            sleep(secs(70)).await;
            expect_cluster(&testbed, PRODUCTION, "production").await;
            let view = testbed.node(HOST).view();
            assert_matches!(
                view.hazards(),
                [Hazard::ForeignSeed(_)],
                "{:?}",
                view.hazards()
            );
        }
        join(&testbed, HOST, PRODUCTION.start).await;
        expect_cluster(&testbed, HOST..PRODUCTION.end, "production").await;
        testbed
            .wait(secs(4), [HOST], |_, view| view.hazards().is_empty())
            .await;
    }
}

#[tokio::test(start_paused = true)]
async fn reused_hosts_that_find_each_other_still_stay_out() {
    let secret = Secret::generate();
    let testbed = two_clusters(false, |testbed| set_secret(testbed, PRODUCTION, &secret)).await;
    for host in (0..=HOST).rev() {
        set_secret(&testbed, host..host + 1, &secret);
        restart(&testbed, host, PRODUCTION).await;
        sleep(secs(90)).await;
        expect_cluster(&testbed, PRODUCTION, "production").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_host_that_missed_a_change_of_its_own_secret_returns() {
    let testbed = two_clusters(false, |_| ()).await;
    testbed[HOST].stop().await;
    testbed.kill(STAGING).await;
    set_secret(&testbed, 0..HOST + 1, &Secret::generate());
    start(&testbed, STAGING, STAGING).await;
    sleep(secs(400)).await;
    start(&testbed, HOST..HOST + 1, STAGING).await;
    expect_cluster(&testbed, 0..HOST + 1, "staging").await;
}
