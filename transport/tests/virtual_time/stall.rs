//! A node does not count its own stall against a peer.

use std::assert_matches;

use convoke::{EngineConfig, MemberState, Node};
use tokio::time::{advance, sleep};

use crate::common::*;

/// Stalls all nodes beyond the longest suspicion timeout, while a running member is suspected and
/// cannot yet refute. Returns the number of failure declarations.
async fn failures_after_a_stall(engine: EngineConfig) -> usize {
    let (cluster, nodes) = fleet(4, |options| options.engine = engine.clone()).await;
    sleep(secs(5)).await;
    let mut events: Vec<_> = nodes.iter().map(Node::subscribe).collect();
    cluster.cut_off([3]);
    all_hold(
        secs(3),
        &nodes[..3],
        nodes[3].name(),
        Some(MemberState::Suspect),
    )
    .await;
    advance(2 * engine.suspicion_max).await;
    sleep(secs(1)).await;
    cluster.heal();
    sleep(2 * engine.suspicion_max).await;
    converged(ms(100), &nodes).await;
    events.iter_mut().flat_map(failures).count()
}

#[tokio::test(start_paused = true)]
async fn a_stall_does_not_count_towards_a_suspicion_timeout() {
    let mut engine = EngineConfig {
        suspicion_min: secs(8),
        ..EngineConfig::lan()
    };
    assert_eq!(failures_after_a_stall(engine.clone()).await, 0);
    engine.stall_min = NEVER;
    let unnoticed = failures_after_a_stall(engine).await;
    assert!(
        unnoticed > 0,
        "the same stall causes a failure if it goes unnoticed"
    );
}

#[tokio::test(start_paused = true)]
async fn a_reader_and_a_subscriber_that_stop_for_ever_delay_no_detection() {
    use futures_util::FutureExt as _;

    let (cluster, nodes) = fleet(4, |_| {}).await;
    let (_never_read, _held) = (nodes[0].subscribe(), nodes[0].view());
    // This thread stops in the middle of a read.
    let (stopped, has_stopped) = std::sync::mpsc::channel();
    let (_keep, never) = std::sync::mpsc::channel::<()>();
    let node = nodes[0].clone();
    std::thread::spawn(move || {
        let read = node.wait_for(|_| stopped.send(()).is_ok() && never.recv().is_err());
        read.now_or_never();
    });
    has_stopped.recv().unwrap();
    // The subscriber's queue overflows.
    let mut following = nodes[0].subscribe();
    for n in 0..=convoke::events::NOTICES_MAX / 2 {
        let mut announced = async || tokio::time::timeout(secs(5), following.next()).await;
        let held = nodes[1].hold_tags([("n", n.to_string())]).await.unwrap();
        announced().await.unwrap().unwrap();
        drop(held);
        announced().await.unwrap().unwrap();
    }
    cluster[3].power_off().await;
    let detected = async |node: &convoke::Node| {
        let began = tokio::time::Instant::now();
        node.wait_for(|view| view.size() == 3).await.unwrap();
        began.elapsed()
    };
    let (burdened, free) = tokio::join!(detected(&nodes[0]), detected(&nodes[1]));
    assert!(
        burdened < secs(6) && burdened < free + ms(200),
        "{burdened:?} against {free:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn pauses_are_logged_at_a_limited_rate_and_blame_no_port() {
    let (_cluster, nodes) = fleet(2, |_| ()).await;
    nodes[0].kv().put("db", "production").await.unwrap();
    let log = Log::capture();
    let name = nodes[0].name().as_str();
    let lengths = || -> Vec<f64> {
        let text = log.text();
        let own = text.lines().filter(|line| line.contains(name));
        own.filter_map(|line| {
            let (_, rest) = line.split_once("was paused for at least ")?;
            rest.split_once("s:")?.0.parse().ok()
        })
        .collect()
    };
    sleep(secs(10)).await;
    for pause in [40, 10, 10] {
        advance(secs(pause)).await;
        sleep(secs(5)).await;
        assert_matches!(lengths()[..], [38.0..=40.1], "{}", log.text());
    }
    sleep(secs(120)).await;
    assert_matches!(lengths()[..], [_, 16.0..=20.1], "{}", log.text());
    log.says(&[name, "pauses=2"]).await;
    assert!(!log.text().contains("RPC port"), "{}", log.text());
}

#[tokio::test(start_paused = true)]
async fn only_repeated_pauses_are_reported_as_late_timers() {
    let (_cluster, nodes) = fleet(5, |_| ()).await;
    sleep(secs(5)).await;
    let is_late = |node: &Node| node.stats().timer_lateness >= ms(10);
    advance(secs(35)).await;
    for _ in 0..20 {
        sleep(ms(500)).await;
        assert!(!nodes.iter().any(is_late));
    }
    for _ in 0..10 {
        advance(secs(4)).await;
        sleep(ms(100)).await;
    }
    assert!(nodes.iter().all(is_late));
    sleep(secs(65)).await;
    assert!(!nodes.iter().any(is_late));
}
