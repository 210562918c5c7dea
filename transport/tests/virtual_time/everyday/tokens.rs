//! Fencing tokens through a quick rebuild, and beside one wrong clock.

use std::time::Duration;

use convoke::testing::{Cluster, Host};
use futures_util::future::join_all;
use tokio::time::sleep;

use super::{PATIENCE, Setup, token};
use crate::common::secs;

const YEAR: Duration = secs(365 * 24 * 3600);
/// The tokens of one hour.
const HOUR: u64 = 3600 * 1_000_000;

async fn start(cluster: &Cluster) {
    cluster.start().await.unwrap();
    cluster.converged(PATIENCE).await.unwrap();
}

async fn crash_and_start(cluster: &Cluster, hosts: &[usize]) {
    join_all(hosts.iter().map(|&n| cluster[n].kill())).await;
    start(cluster).await;
    sleep(secs(1)).await;
}

async fn erase(cluster: &Cluster) {
    cluster.stop().await;
    cluster.hosts().iter().for_each(Host::erase);
}

#[tokio::test(start_paused = true)]
async fn tokens_rise_through_a_rebuild_just_after_rolling_restarts() {
    for leads_at_each_step in [false, true] {
        let cluster = Setup::Seeds.running(5).await;
        let mut tokens = vec![token(&cluster[0]).await];
        for host in cluster.hosts().iter().cycle().take(20) {
            host.stop().await;
            start(&cluster).await;
            if leads_at_each_step {
                tokens.push(token(host).await);
            }
        }
        tokens.push(token(&cluster[0]).await);
        erase(&cluster).await;
        sleep(secs(2)).await;
        start(&cluster).await;
        tokens.push(token(&cluster[0]).await);
        assert!(tokens.is_sorted_by(|a, b| a < b), "{tokens:?}");
    }
}

/// Either would make the tokens jump to a range that the restarts have put ahead of the clock.
#[tokio::test(start_paused = true)]
async fn tokens_rise_through_a_quick_rebuild_after_a_lost_disk_or_beside_a_wrong_clock() {
    for loses_disk in [true, false] {
        let cluster = Setup::Seeds.running(3).await;
        token(&cluster[0]).await;
        if !loses_disk {
            cluster[2].set_wall_clock(cluster[0].wall_clock() + YEAR);
        }
        for host in cluster.hosts().iter().cycle().take(24) {
            host.stop().await;
            start(&cluster).await;
        }
        if loses_disk {
            cluster[0].kill().await;
            cluster[0].erase();
            start(&cluster).await;
            sleep(secs(2)).await;
        }
        let before = token(&cluster[1]).await;
        erase(&cluster).await;
        sleep(secs(2)).await;
        start(&cluster).await;
        let after = token(&cluster[0]).await;
        assert!(after > before, "{loses_disk}: {before}, then {after}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_was_behind_does_not_move_the_tokens() {
    let cluster = Setup::Seeds.running(3).await;
    let base = token(&cluster[0]).await;
    cluster[2].stop().await;
    cluster[2].set_wall_clock(cluster[0].wall_clock() - YEAR);
    start(&cluster).await;
    cluster[2].set_wall_clock(cluster[0].wall_clock());
    for hosts in [&[2][..], &[0], &[1], &[0, 1, 2]] {
        crash_and_start(&cluster, hosts).await;
    }
    assert!((base + 1..base + HOUR).contains(&token(&cluster[0]).await));
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_is_ahead_at_the_first_start_does_not_move_the_tokens() {
    let cluster = Setup::Seeds.running(3).await;
    let base = token(&cluster[0]).await;
    for wrong in cluster.hosts() {
        erase(&cluster).await;
        sleep(secs(2)).await;
        wrong.set_wall_clock(wrong.wall_clock() + YEAR);
        start(&cluster).await;
        for host in cluster.hosts() {
            assert!((base + 1..base + HOUR).contains(&token(host).await));
        }
        wrong.set_wall_clock(wrong.wall_clock() - YEAR);
    }
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_is_ahead_does_not_move_raised_tokens() {
    let cluster = Setup::Seeds.running(3).await;
    let floor = token(&cluster[0]).await + HOUR;
    cluster[0].node().raise_token_floor(floor).await.unwrap();
    token(&cluster[0]).await;
    cluster[2].set_wall_clock(cluster[0].wall_clock() + YEAR);
    for host in [2, 0, 1, 0, 1] {
        crash_and_start(&cluster, &[host]).await;
    }
    assert!((floor + 1..floor + HOUR).contains(&token(&cluster[0]).await));
}

/// Votes move the ranges ahead of the tokens, so this floor lies below the current range.
#[tokio::test(start_paused = true)]
async fn a_floor_just_above_the_last_token_holds_on_every_node() {
    let cluster = Setup::Seeds.running(3).await;
    for host in cluster.hosts().iter().cycle().take(9) {
        host.stop().await;
        start(&cluster).await;
    }
    let floor = token(&cluster[0]).await + 2_000_000;
    cluster[1].node().raise_token_floor(floor).await.unwrap();
    cluster[1].kill().await;
    assert!(token(&cluster[2]).await > floor);
}
