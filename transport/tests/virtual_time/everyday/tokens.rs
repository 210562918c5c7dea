//! Fencing tokens through a quick rebuild or restore, and beside one wrong clock.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use convoke::Node;
use convoke::testing::{Cluster, Host};
use fastrand::Rng;
use futures_util::future::join_all;
use tokio::time::sleep;

use super::{PATIENCE, Setup, token};
use crate::common::{address, history_seeds, secs};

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

/// The content of every file in the data directories.
fn back_up(cluster: &Cluster) -> Vec<(PathBuf, Vec<u8>)> {
    let directories = (cluster.hosts().iter()).map(|host| host.options().data_dir.unwrap());
    let files = directories.flat_map(|directory| fs::read_dir(directory).unwrap());
    let paths = files.map(|file| file.unwrap().path());
    paths
        .map(|it| (it.clone(), fs::read(it).unwrap()))
        .collect()
}

async fn leave_and_join(host: &Host, seed: &Host) {
    host.node().leave().await.unwrap();
    sleep(secs(1)).await;
    let seed = address(&seed.node());
    host.node().join(&seed).await.unwrap();
}

/// Loses two of three hosts, removes them on `survivor`, and replaces them.
async fn recover(cluster: &Cluster, survivor: &Host) {
    let others = (cluster.hosts().iter()).filter(|host| host.name() != survivor.name());
    join_all(others.clone().map(Host::kill)).await;
    let node = survivor.node();
    let has_no_quorum = |node: &Node| !node.view().quorum();
    (cluster.wait_for(PATIENCE, has_no_quorum).await).unwrap();
    for host in others {
        node.remove_member_without_quorum(&host.name())
            .await
            .unwrap();
        host.erase();
    }
    token(survivor).await;
    for host in cluster.hosts().iter().filter(|it| it.running().is_none()) {
        let seed = address(&node);
        // Discovery may have admitted the node already.
        let _ = host.start().await.unwrap().join(&seed).await;
    }
}

/// The restarts put the range most of a minute ahead of the clock. No later operation may move the
/// tokens there, or a cluster that has lost its history would give lower ones.
#[tokio::test(start_paused = true)]
async fn tokens_rise_through_a_quick_restore_or_rebuild_whatever_came_before() {
    for seed in history_seeds(16) {
        let (mut rng, cluster) = (Rng::with_seed(seed), Setup::Seeds.running(3).await);
        let mut tokens = vec![token(&cluster[0]).await];
        for host in cluster.hosts().iter().cycle().take(24) {
            host.stop().await;
            start(&cluster).await;
        }
        sleep(secs(1)).await;
        let backup = back_up(&cluster);
        let steps = [seed % 4, rng.u64(..4)];
        for step in steps {
            let n = rng.usize(..3);
            match step {
                0 => leave_and_join(&cluster[n], &cluster[(n + 1) % 3]).await,
                1 => recover(&cluster, &cluster[n]).await,
                2 => crash_and_start(&cluster, &[n]).await,
                _ => crash_and_start(&cluster, &[0, 1, 2]).await,
            }
            cluster.converged(PATIENCE).await.unwrap();
            sleep(secs(1)).await;
            tokens.push(token(&cluster[rng.usize(..3)]).await);
        }
        join_all(cluster.hosts().iter().map(Host::kill)).await;
        sleep(secs(2)).await;
        let restores = seed % 16 < 8;
        match restores {
            true => (backup.iter()).for_each(|(path, bytes)| fs::write(path, bytes).unwrap()),
            false => cluster.hosts().iter().for_each(Host::erase),
        }
        start(&cluster).await;
        tokens.push(token(&cluster[0]).await);
        let is_rising = tokens.is_sorted_by(|a, b| a < b);
        assert!(is_rising, "seed {seed}, steps {steps:?}: {tokens:?}");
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
