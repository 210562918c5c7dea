//! What the services cost when they are unused, and whether heavy use disturbs membership.

use std::io::{self, Error};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use convoke_benches::agent::{Agent, cluster};
use tokio::task::JoinSet;
use tokio::time::{interval, sleep};

use crate::{SETTLE, report};

const NODES: usize = 16;
const ARGS: [&str; 2] = ["--http-listen", "off"];
const IDLE_SPAN: Duration = Duration::from_secs(60);
const IDLE_RATIO_MAX: f64 = 1.1;
const WRITES_PER_SECOND: usize = 1000;
const WRITES: usize = 30 * WRITES_PER_SECOND;
/// Requests in progress at a time. At this limit the load falls behind its schedule.
const WRITERS_MAX: usize = 256;

/// Runs an idle cluster of each program side by side.
pub(crate) async fn idle(program: &Path, baseline: Option<&Path>, home: &Path) -> io::Result<bool> {
    let Some(baseline) = baseline else {
        return report("Idle cost was not measured (pass --baseline)", false);
    };
    let ours = cluster(program, &home.join("new"), NODES, &ARGS).await?;
    let theirs = cluster(baseline, &home.join("old"), NODES, &ARGS).await?;
    let (ours, theirs) = tokio::try_join!(idle_cost(&ours), idle_cost(&theirs))?;
    let mut met = true;
    for ((what, ours), (_, theirs)) in ours.into_iter().zip(theirs) {
        let ratio = ours / theirs;
        let text = format!(
            "Idle {what}: {ours:.0}, baseline {theirs:.0}; ratio {ratio:.3}, goal {IDLE_RATIO_MAX}"
        );
        met &= report(&text, ratio < IDLE_RATIO_MAX)?;
    }
    Ok(met)
}

async fn idle_cost(agents: &[Agent]) -> io::Result<[(&'static str, f64); 3]> {
    sleep(2 * SETTLE).await;
    let before = total(agents, "convoke_sent_bytes_total").await?;
    sleep(IDLE_SPAN).await;
    let sent = total(agents, "convoke_sent_bytes_total").await? - before;
    let memory = |field| {
        agents
            .iter()
            .map(|agent| agent.memory_kib(field))
            .sum::<io::Result<f64>>()
    };
    let totals = [
        ("UDP payload per node, B/s", sent / IDLE_SPAN.as_secs_f64()),
        ("resident memory per node, KiB", memory("VmRSS")?),
        ("anonymous memory per node, KiB", memory("RssAnon")?),
    ];
    Ok(totals.map(|(what, total)| (what, total / NODES as f64)))
}

/// Writes distinct keys to all nodes in turn, each stored on disk before it is acknowledged.
pub(crate) async fn writes(program: &Path, home: &Path) -> io::Result<bool> {
    let agents = Arc::new(cluster(program, home, NODES, &ARGS).await?);
    sleep(SETTLE).await;
    let before = total(&agents, "convoke_suspicions_total").await?;
    let mut schedule = interval(Duration::from_secs(1) / WRITES_PER_SECOND as u32);
    let (began, mut writers) = (Instant::now(), JoinSet::new());
    for n in 0..WRITES {
        schedule.tick().await;
        if writers.len() >= WRITERS_MAX
            && let Some(written) = writers.join_next().await
        {
            written??;
        }
        let (agents, path) = (agents.clone(), format!("/v1/kv/key-{n}"));
        writers.spawn(async move { agents[n % NODES].send("PUT", &path, &"v".repeat(100)).await });
    }
    while let Some(written) = writers.join_next().await {
        written??;
    }
    let (rate, ended) = (
        WRITES as f64 / began.elapsed().as_secs_f64(),
        Instant::now(),
    );
    while total(&agents, "convoke_kv_keys").await? < (WRITES * NODES) as f64 {
        if ended.elapsed() > IDLE_SPAN {
            return Err(Error::other("the writes did not reach every node"));
        }
        sleep(Duration::from_millis(50)).await;
    }
    let converged = ended.elapsed();
    sleep(SETTLE).await;
    let suspicions = total(&agents, "convoke_suspicions_total").await? - before;
    let text = format!(
        "{rate:.0} writes/s across {NODES} processes, all replicated {converged:.1?} after the last\n  {suspicions} suspicions, goal 0 at {WRITES_PER_SECOND} writes/s"
    );
    report(
        &text,
        suspicions == 0.0 && rate >= 0.99 * WRITES_PER_SECOND as f64,
    )
}

async fn total(agents: &[Agent], metric: &str) -> io::Result<f64> {
    let mut total = 0.0;
    for agent in agents {
        total += agent.metrics([metric]).await?[0];
    }
    Ok(total)
}
