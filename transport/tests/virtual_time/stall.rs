//! A node does not count its own stall against a peer.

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
