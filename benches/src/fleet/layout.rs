//! The layout of the manual's page on large fleets: five voters, workers, and a source of seeds.

use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use anyhow::ensure;
use clap::ValueEnum;

use crate::harness::agent::{Kind, Launcher};
use crate::harness::namespace::execute;
use crate::harness::program::in_path;

const VOTERS: usize = 5;
const ETCD_URL: &str = "http://127.0.0.1:2379";
const POLL: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Source {
    /// The five voters are static seeds
    Static,
    /// Every agent registers in one etcd, whose CPU time and traffic count as the fleet's
    Etcd,
}

impl Source {
    /// Configures the agents. A server that it starts ends with the benchmark's PID namespace.
    pub(super) fn prepare(self, launcher: &mut Launcher) -> anyhow::Result<()> {
        launcher.voters = Some(VOTERS);
        let settings = match self {
            Self::Static => {
                let seeds: Vec<_> = (0..VOTERS)
                    .map(|number| Kind::Convoke.seed(number))
                    .collect();
                format!("discovery = \"static\"\nstatic.seeds = {seeds:?}")
            }
            Self::Etcd => {
                start_etcd(launcher)?;
                format!("discovery = \"etcd\"\netcd.server = [{ETCD_URL:?}]")
            }
        };
        Ok(launcher.configure(&format!("[cluster]\n{settings}\n"))?)
    }
}

fn start_etcd(launcher: &Launcher) -> anyhow::Result<()> {
    let mut server = Command::new(in_path("etcd", "etcd-server")?)
        .env_clear()
        .args([
            "--listen-client-urls",
            ETCD_URL,
            "--advertise-client-urls",
            ETCD_URL,
            "--data-dir",
        ])
        .arg(launcher.folder.join("etcd"))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    let mut health = Command::new(in_path("etcdctl", "etcd-client")?);
    health
        .env_clear()
        .args(["--endpoints", ETCD_URL, "endpoint", "health"]);
    while execute(&mut health, "").is_err() {
        ensure!(server.try_wait()?.is_none(), "etcd did not start");
        sleep(POLL);
    }
    Ok(())
}
