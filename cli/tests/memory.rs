//! The heap of whole nodes in virtual time. The allocator counts all threads, so these tests have
//! their own program, and take turns.

use std::alloc::System;
use std::time::Duration;

use convoke::services::QueryOptions;
use convoke::testing::Cluster;
use convoke::{Key, Node, StreamExt as _};
use convoke_cli::Journal;
use futures_util::future::try_join_all;
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};
use tempfile::TempDir;
use tokio::sync::Mutex;
use tokio::time::{interval, sleep};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;
static TURN: Mutex<()> = Mutex::const_new(());

const MINUTE: Duration = Duration::from_secs(60);
/// The capacity of the journal.
const JOURNAL_EVENTS: usize = 4096;
/// What `malloc` adds to a block on average, for its header and alignment.
const BLOCK_OVERHEAD_BYTES: usize = 16;

/// The live heap, in KiB.
fn heap() -> usize {
    let stats = ALLOCATOR.stats();
    let blocks = stats.allocations - stats.deallocations;
    (stats.bytes_allocated - stats.bytes_deallocated + blocks * BLOCK_OVERHEAD_BYTES) >> 10
}

/// Starts a cluster whose data directories are in memory if possible, because flushes take real time.
async fn start(size: usize, interval: Duration) -> (Cluster, TempDir) {
    let disks = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
    let (cluster, disks) = (Cluster::new(size), disks.expect("a temporary directory"));
    cluster.configure(|options| {
        options.data_dir = Some(disks.path().join(options.name.as_str()));
        options.engine.probe_interval = interval;
        options.services.sync_interval = interval;
    });
    cluster.start().await.expect("the nodes start");
    cluster.converged(MINUTE).await.expect("a cluster forms");
    (cluster, disks)
}

/// Uses every service once, with a limited set of keys.
async fn work(node: &Node, round: usize) {
    let tags = [
        ("role", Some("web".into())),
        ("load", Some(round.to_string())),
    ];
    node.update_tags(tags).await.expect("the tags fit");
    let (kv, key) = (node.kv(), |n: usize| format!("key{}", n % 100));
    kv.put(key(round), vec![1; 200]).await.expect("a put");
    kv.delete(key(round + 50)).await.expect("a deletion");
    let owned = Key::owned(node.name(), "load");
    kv.put(owned, round.to_string()).await.expect("a put");
    node.send_event("tick", vec![1; 200])
        .await
        .expect("an event");
    let responses = node.query("load", "", QueryOptions::default()).await;
    responses.expect("a query").count().await;
}

#[tokio::test(start_paused = true)]
async fn memory_levels_off_within_a_day_of_steady_load() {
    let _turn = TURN.lock().await;
    // Probes and digests are rarer than by default, or they would take most of the test's time.
    let (cluster, _disks) = start(3, Duration::from_secs(10)).await;
    let _journal = Journal::keep(cluster[0].node().subscribe());
    let idle = heap();
    // Fill the journal first, so that its growth does not hide a leak.
    for change in 0..JOURNAL_EVENTS {
        let tags = [("load".into(), change.to_string())].into();
        cluster[1].node().set_tags(tags).await.expect("they fit");
        sleep(Duration::from_secs(1)).await;
    }
    let (mut ticks, mut levels) = (interval(MINUTE), Vec::new());
    for _four_hours in 0..6 {
        let mut samples = Vec::with_capacity(240);
        for round in 0..240 {
            ticks.tick().await;
            samples.push(heap());
            work(&cluster[round % 3].node(), round).await;
            if round % 120 == 60 {
                cluster[2].kill().await;
                sleep(MINUTE).await;
                cluster[2].start().await.expect("the node restarts");
                cluster.converged(MINUTE).await.expect("the node returns");
                ticks.reset();
            }
        }
        // Connections come and go, so a single sample would mislead.
        samples.sort_unstable();
        levels.push(samples[samples.len() / 2]);
    }
    // Levels vary by about 100 KiB. A leak of 100 bytes per node and minute would exceed the limit.
    let (early, late) = (levels[0].max(levels[1]), levels[4].min(levels[5]));
    assert!(late < early + 200, "{levels:?} KiB");
    assert!(late < idle + 2560, "{idle} KiB, then {levels:?}");
}

#[tokio::test(start_paused = true)]
async fn the_smallest_entries_take_twice_the_bytes_that_they_count_as() {
    let _turn = TURN.lock().await;
    let (cluster, _disks) = start(2, Duration::from_secs(1)).await;
    let (idle, writer) = (heap(), cluster[0].node());
    let (batches, batch) = (115, 1024);
    let counted = (batches * batch * (14 + 128)) >> 10;
    let expect_full = async |step: &str| {
        sleep(MINUTE / 6).await;
        let keys = cluster[1]
            .node()
            .kv()
            .list("")
            .await
            .expect("the keys")
            .len();
        let per_node = (heap() - idle) / 2;
        assert_eq!(keys, batches * batch);
        assert!(
            per_node < 2 * counted,
            "{step}: {per_node} KiB for {counted}"
        );
    };
    for first in (0..batches).map(|n| n * batch) {
        let put = |n| writer.kv().put(format!("app/key{n:07}"), "");
        try_join_all((first..first + batch).map(put))
            .await
            .expect("they fit");
    }
    expect_full("written").await;
    cluster[1].stop().await;
    cluster[1].start().await.expect("the node restarts");
    expect_full("restored").await;
    cluster[1].stop().await;
    cluster[1].configure(|options| options.data_dir = None);
    cluster[1].start().await.expect("the node restarts");
    expect_full("fetched").await;
}
