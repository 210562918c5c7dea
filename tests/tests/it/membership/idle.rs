//! An idle agent wakes only for the protocol, and still notices changes.

use std::process::Command;
use std::time::Duration;

use convoke::file_watch::FileWatch;
use convoke_tests::discovering::start_at_once;
use convoke_tests::{Fleet, Launch, Node, TIMEOUT, eventually, run};

/// A node whose threads have slept for this long has finished the work that follows a change.
const SETTLING: Duration = Duration::from_secs(4);
/// Shows periodic wake-ups up to this far apart.
const IDLE: Duration = Duration::from_secs(16);
const LOOKUPS: &str = "convoke_discovery_lookups_total";

fn launch(fleet: &Fleet, n: u8) -> Launch {
    let seeds = format!("{},{}:4372", fleet.name(1), fleet.address(2));
    fleet
        .launch(n)
        .unhurried()
        .with_own_mounts()
        .env("CONVOKE_CLUSTER_DISCOVERY", "static")
        .env("CONVOKE_CLUSTER_STATIC_SEEDS", seeds)
        .env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "100ms")
}

/// Checks that no thread but the protocol's wakes or starts within `span`. A thread may end, and
/// the log's thread may report that the machine is overloaded.
fn sleeps(node: &Node, span: Duration) -> Result<(), String> {
    let (logged, before) = (node.log().len(), node.wakeups());
    std::thread::sleep(span);
    let mut woken = node.wakeups();
    let log = node.log().split_off(logged);
    let may_wake = |name: &str| {
        matches!(name, "node" | "convoke-worker") || (name == "output" && log.contains("overload"))
    };
    woken.retain(|thread| !may_wake(&thread.0) && !before.contains(thread));
    match woken.is_empty() {
        true => Ok(()),
        false => Err(format!("{woken:?} after {before:?}\n{log}")),
    }
}

#[test]
fn only_the_protocol_thread_wakes_until_a_seed_is_gone() {
    let fleet = Fleet::new();
    let mut nodes = start_at_once((1..=3).map(|n| launch(&fleet, n)).collect());
    let observer = nodes.pop().unwrap();
    for (round, seed) in nodes.iter_mut().enumerate() {
        eventually("the work of the last change ends", || {
            sleeps(&observer, SETTLING)
        });
        // The second round also shows any timer that the start or the first round left running.
        if round == 1 {
            sleeps(&observer, IDLE).expect("an idle node stays asleep");
        }
        let before = observer.metric(LOOKUPS).unwrap();
        seed.kill();
        eventually("discovery resumes", || {
            let runs = observer.metric(LOOKUPS)? - before;
            (runs >= 3).ok_or(format!("{runs} runs"))
        });
        seed.restart();
        observer.wait_for_state(&seed.name, "alive");
    }
}

#[tokio::test]
async fn a_mount_over_a_watched_file_is_reported() {
    let folder = tempfile::tempdir_in("/dev/shm").unwrap();
    let key = folder.path().join("key");
    std::fs::write(&key, "old").unwrap();
    let mut watch = FileWatch::arm([&*key]);
    convoke_tests::require("namespaces");
    run(Command::new("mount")
        .args(["-t", "tmpfs", "new"])
        .arg(folder.path()))
    .expect_code(0);
    let reported = tokio::time::timeout(TIMEOUT, watch.changed(Duration::MAX)).await;
    run(Command::new("umount").arg(folder.path())).expect_code(0);
    assert!(reported.is_ok());
}
