//! An idle agent wakes only for the protocol, and still notices changes.

use std::process::Command;
use std::time::Duration;

use convoke::file_watch::FileWatch;
use convoke_tests::discovering::start_at_once;
use convoke_tests::{Fleet, Launch, TIMEOUT, eventually, run};

const QUIET: Duration = Duration::from_secs(4);
const LOOKUPS: &str = "convoke_discovery_lookups_total";

fn launch(fleet: &Fleet, n: u8) -> Launch {
    let seeds = format!("{},{}:4372", fleet.name(1), fleet.address(2));
    fleet
        .launch(n)
        .env("CONVOKE_CLUSTER_DISCOVERY", "static")
        .env("CONVOKE_CLUSTER_STATIC_SEEDS", seeds)
        .env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "100ms")
}

#[test]
fn only_the_protocol_thread_wakes_until_a_seed_is_gone() {
    let fleet = Fleet::new();
    let mut nodes = start_at_once((1..=3).map(|n| launch(&fleet, n)).collect());
    let observer = nodes.pop().unwrap();
    let wakeups = || {
        let mut threads = observer.wakeups();
        threads.retain(|(name, _)| name != "node");
        threads
    };
    for seed in &mut nodes {
        eventually("the other threads sleep", || {
            let before = wakeups();
            std::thread::sleep(QUIET);
            let after = wakeups();
            (before == after)
                .then_some(())
                .ok_or(format!("{before:?} {after:?}"))
        });
        let before = observer.metric(LOOKUPS).unwrap();
        seed.kill();
        eventually("discovery resumes", || {
            let runs = observer.metric(LOOKUPS)? - before;
            (runs >= 3).then_some(()).ok_or(format!("{runs} runs"))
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
    run(Command::new("mount")
        .args(["-t", "tmpfs", "new"])
        .arg(folder.path()))
    .expect_code(0);
    let reported = tokio::time::timeout(TIMEOUT, watch.changed(Duration::MAX)).await;
    run(Command::new("umount").arg(folder.path())).expect_code(0);
    assert!(reported.is_ok());
}
