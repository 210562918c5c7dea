//! Measures how fast a user event spreads among agent processes.

use std::time::{Duration, Instant};

use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::time::{sleep, timeout};

use super::Scale;
use super::arrivals::Arrivals;
use crate::harness::agent::Launcher;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);

/// From the HTTP request to each node's event stream.
pub(super) async fn convoke(launcher: &Launcher, scale: &Scale) -> anyhow::Result<Vec<Duration>> {
    let agents = launcher.cluster(0..scale.event_nodes).await?;
    let arrivals = Arrivals::new(agents.len());
    for (node, agent) in agents.iter().enumerate() {
        let stream = agent.open("GET", "/v1/events?filter=user", "").await?;
        let (mut lines, observer) = (BufReader::new(stream).lines(), arrivals.observer(node));
        tokio::spawn(async move {
            while let Ok(Some(line)) = lines.next_line().await {
                observer.saw(line.trim_end_matches(['"', '}']));
            }
        });
    }
    let send = async |node: usize, name: &str| {
        let (sent, agent) = (Instant::now(), &agents[node]);
        agent.send("POST", "/v1/user-events/bench", name).await?;
        Ok(Some(sent))
    };
    arrivals.rounds(scale, send).await
}

/// From the sender's log line to each node's log line.
pub(super) async fn serf(launcher: &Launcher, scale: &Scale) -> anyhow::Result<Vec<Duration>> {
    let (nodes, seed) = (scale.event_nodes, launcher.kind.seed(0));
    let (arrivals, mut agents) = (Arrivals::new(nodes), Vec::new());
    for node in 0..nodes {
        let observer = arrivals.observer(node);
        agents.push(launcher.start_observed(node, Some(&seed), move |line| observer.saw(line))?);
        wait_for_members(launcher, node, node + 1).await?;
    }
    for node in 0..nodes {
        wait_for_members(launcher, node, nodes).await?;
    }
    let send = async |node, name: &str| {
        launcher.ask(node, &["event", "-coalesce=false", name])?;
        Ok(None)
    };
    arrivals.rounds(scale, send).await
}

async fn wait_for_members(launcher: &Launcher, node: usize, count: usize) -> anyhow::Result<()> {
    let poll = async {
        while (launcher.ask(node, &["members", "-status=alive"])?.lines()).count() != count {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    };
    let waited = timeout(JOIN_TIMEOUT, poll).await;
    waited.map_err(|_| anyhow::anyhow!("node {node} does not see {count} members"))?
}
