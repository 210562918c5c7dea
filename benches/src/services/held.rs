//! Measures how fast the withdrawal of a held tag spreads among agent processes.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::sleep;

use super::Scale;
use super::arrivals::Arrivals;
use crate::harness::agent::{Agent, Launcher};

const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Lets the gossip of the new tag finish before the kill.
const QUIET: Duration = Duration::from_secs(1);
const RUN: [&str; 7] = [
    "run",
    "--tag",
    "role=web",
    "--",
    "sh",
    "-c",
    "echo $$; exec sleep 60",
];

/// Kills the command under `convoke run` with SIGKILL, and measures the time until no agent lists
/// an owner with the tag that it held.
pub(super) async fn measure(launcher: &Launcher, scale: &Scale) -> anyhow::Result<Vec<Duration>> {
    let agents = Arc::new(launcher.cluster(0..scale.load_nodes).await?);
    let arrivals = Arrivals::new(agents.len());
    let observers = Vec::from_iter((0..agents.len()).map(|node| arrivals.observer(node)));
    let kill = async |node: usize, name: &str| {
        let mut run = launcher
            .command(node, &RUN)
            .stdout(Stdio::piped())
            .spawn()?;
        let mut pid = String::new();
        BufReader::new(run.stdout.take().expect("it is piped")).read_line(&mut pid)?;
        for agent in agents.iter() {
            wait_for_owner(agent, true).await;
        }
        sleep(QUIET).await;
        let (pid, killed) = (Pid::from_raw(pid.trim().parse()?), Instant::now());
        kill_process(pid.context("the command has no process id")?, Signal::KILL)?;
        for (node, observer) in observers.iter().cloned().enumerate() {
            let (agents, name) = (agents.clone(), name.to_owned());
            tokio::spawn(async move {
                wait_for_owner(&agents[node], false).await;
                observer.saw(&name);
            });
        }
        tokio::task::spawn_blocking(move || run.wait()).await??;
        Ok(Some(killed))
    };
    arrivals.rounds(scale, kill).await
}

/// Has no time limit of its own: the round's timeout or the watchdog ends the run.
async fn wait_for_owner(agent: &Agent, is_expected: bool) {
    let owners = async || agent.send("GET", "/v1/owners/key?tag=role=web", "").await;
    while !(owners().await).is_ok_and(|it| it.contains("name") == is_expected) {
        sleep(POLL_INTERVAL).await;
    }
}
