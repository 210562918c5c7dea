//! What the services cost when they are unused, and whether heavy use disturbs membership.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::ensure;
use tokio::task::JoinSet;
use tokio::time::{interval, sleep};

use super::Scale;
use crate::harness::agent::{Agent, Launcher};
use crate::harness::meter::Scope;
use crate::harness::namespace::{report, submit};
use crate::harness::record::{Limit, Record};

const IDLE_RATIO: Limit = Limit::Below(1.1);
const WRITES_PER_SECOND: u32 = 1000;
/// Requests in progress at a time. At this limit the load falls behind its schedule.
const WRITERS_MAX: usize = 256;
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs an idle cluster of each program side by side.
pub(super) async fn idle(
    ours: &Launcher,
    baseline: &Launcher,
    scale: &Scale,
) -> anyhow::Result<()> {
    let nodes = scale.load_nodes;
    let ours = ours.cluster(0..nodes).await?;
    let theirs = baseline.cluster(nodes..2 * nodes).await?;
    let (ours, theirs) = tokio::try_join!(idle_cost(&ours, scale), idle_cost(&theirs, scale))?;
    for ((name, unit, ours), (.., theirs)) in ours.into_iter().zip(theirs) {
        report(format!("Idle {name} per node: convoke"), unit, ours);
        report(format!("Idle {name} per node: baseline"), unit, theirs);
        let ratio = Record::new(format!("Idle {name} per node: ratio"), "", [ours / theirs]);
        submit(ratio.within(IDLE_RATIO));
    }
    Ok(())
}

async fn idle_cost(
    agents: &[Agent],
    scale: &Scale,
) -> anyhow::Result<[(&'static str, &'static str, f64); 3]> {
    sleep(2 * scale.settle).await;
    let before = total(agents, "convoke_sent_bytes_total").await?;
    sleep(scale.idle).await;
    let sent = total(agents, "convoke_sent_bytes_total").await? - before;
    let scope = Scope::of(agents);
    let totals = [
        ("UDP payload", "B/s", sent / scale.idle.as_secs_f64()),
        ("resident memory", "KiB", scope.memory("VmRSS")? / 1024.0),
        ("anonymous memory", "KiB", scope.memory("RssAnon")? / 1024.0),
    ];
    Ok(totals.map(|(name, unit, total)| (name, unit, total / agents.len() as f64)))
}

/// Writes distinct keys to all nodes in turn, each stored on disk before it is acknowledged.
pub(super) async fn writes(launcher: &Launcher, scale: &Scale) -> anyhow::Result<()> {
    let (nodes, writes) = (scale.load_nodes, scale.writes);
    let agents = Arc::new(launcher.cluster(0..nodes).await?);
    sleep(scale.settle).await;
    let before = total(&agents, "convoke_suspicions_total").await?;
    let mut schedule = interval(Duration::from_secs(1) / WRITES_PER_SECOND);
    let (began, mut writers) = (Instant::now(), JoinSet::new());
    for n in 0..writes {
        schedule.tick().await;
        if writers.len() >= WRITERS_MAX
            && let Some(written) = writers.join_next().await
        {
            written??;
        }
        let (agents, path) = (agents.clone(), format!("/v1/kv/key-{n}"));
        writers.spawn(async move { agents[n % nodes].send("PUT", &path, &"v".repeat(100)).await });
    }
    while let Some(written) = writers.join_next().await {
        written??;
    }
    let ended = Instant::now();
    let rate = writes as f64 / (ended - began).as_secs_f64();
    let on_schedule = Limit::AtLeast(0.99 * f64::from(WRITES_PER_SECOND));
    submit(Record::new("Write load: rate", "writes/s", [rate]).within(on_schedule));
    while total(&agents, "convoke_kv_keys").await? < (writes * nodes) as f64 {
        ensure!(
            ended.elapsed() < REPLICATION_TIMEOUT,
            "the writes did not reach every node"
        );
        sleep(Duration::from_millis(50)).await;
    }
    let lag = ended.elapsed().as_secs_f64() * 1e3;
    report("Write load: replicated after the last write", "ms", lag);
    sleep(scale.settle).await;
    let suspicions = total(&agents, "convoke_suspicions_total").await? - before;
    submit(Record::new("Write load: suspicions", "", [suspicions]).within(Limit::AtMost(0.0)));
    Ok(())
}

async fn total(agents: &[Agent], metric: &str) -> anyhow::Result<f64> {
    let mut total = 0.0;
    for agent in agents {
        total += agent.metrics([metric]).await?[0];
    }
    Ok(total)
}
