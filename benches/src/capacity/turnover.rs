//! A day of turnover, and then a wave.
//!
//! The day's replacements come quickly, which fills every record that grows with departures. Writes are
//! paced by the clock, so the costs are then measured at the real rate, and scaled to a day.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use convoke::Secret;
use convoke_core::Config;
use rustix::process::Signal;
use tokio::runtime::Runtime;

use super::cluster::{self, Cluster, PORT};
use super::peers::Peers;
use crate::harness::agent::{Agent, Launcher};
use crate::harness::log::Log;
use crate::harness::meter::{Meter, Scope};
use crate::harness::namespace::report;

const DAY: Duration = Duration::from_secs(86_400);
/// The time between two replacements: at the real rate, while the day is sped up, and in the wave.
const REAL_GAP: Duration = Duration::from_secs(6);
const QUICK_GAP: Duration = Duration::from_millis(5);
const WAVE_GAP: Duration = Duration::from_millis(1);
const WAVE: u32 = 1000;
const SETTLE_TIME: Duration = Duration::from_secs(20);
const HANDLER: &str = "[handlers]\nrun = [\"true\"]\n";
/// An upper bound for everything but the measurement at the real rate.
pub(super) const OVERHEAD: Duration = Duration::from_secs(480);

struct Subject {
    agent: Agent,
    log: Log,
    runtime: Runtime,
}

pub(super) fn run(launcher: &Launcher, members: u32, measured: Duration) -> anyhow::Result<()> {
    let cluster = Cluster::new(members);
    let (agent, log) = launcher.start(0, Some(&format!("{}:{PORT}", cluster::address(0))))?;
    let runtime = Runtime::new()?;
    let secret = Secret::load(&launcher.folder.join("secret"))?;
    let (peers, _endpoint) = runtime.block_on(async { Peers::serve(cluster, secret) })?;
    let mut subject = Subject {
        agent,
        log,
        runtime,
    };
    peers.wait_until_in_sync();
    sleep(SETTLE_TIME);
    subject.report_levels("After the join")?;

    let count = |time: Duration| time.div_duration_f64(REAL_GAP) as u32;
    peers.replace_many(count(DAY), QUICK_GAP);
    let reaped_after = Config::lan().autoclean.unwrap_or_default() + SETTLE_TIME;
    peers.replace_many(count(reaped_after), REAL_GAP);
    launcher.configure(HANDLER)?;
    subject.agent.signal(Signal::HUP)?;

    subject.measure("A day", DAY.div_duration_f64(measured), || {
        peers.replace_many(count(measured), REAL_GAP);
    })?;
    subject.measure("A wave", 1.0, || {
        peers.replace_many(WAVE, WAVE_GAP);
        peers.wait_until_in_sync();
        sleep(SETTLE_TIME);
    })
}

impl Subject {
    /// Reports what `work` costs the agent, times `scale`.
    fn measure(&mut self, step: &str, scale: f64, work: impl FnOnce()) -> anyhow::Result<()> {
        self.log.by_ref().for_each(drop);
        let (meter, written) = (Meter::start(self.scope())?, self.bytes_written()?);
        work();
        let (cost, lines) = (meter.read()?, self.log.by_ref().collect::<Vec<_>>());
        let count = |words| lines.iter().filter(|line| line.contains(words)).count() as f64;
        ensure!(
            count("partition detected") == 0.0,
            "the agent lost contact with the synthetic members, so the figures are invalid"
        );
        let logged = lines.iter().map(|line| line.len() + 1).sum::<usize>() as f64;
        for (figure, unit, value) in [
            ("CPU", "s", cost.cpu),
            ("traffic", "MB", cost.bytes / 1e6),
            (
                "written, without the log",
                "MB",
                (self.bytes_written()? - written - logged) / 1e6,
            ),
            ("log", "MB", logged / 1e6),
            ("log lines", "", lines.len() as f64),
            ("skipped handler events", "", count("skipped, because")),
        ] {
            report(format!("{step}: {figure}"), unit, value * scale);
        }
        self.report_levels(step)
    }

    fn report_levels(&self, step: &str) -> anyhow::Result<()> {
        let text = self
            .runtime
            .block_on(self.agent.send("GET", "/metrics", ""))?;
        let series = text.lines().filter(|line| !line.starts_with('#')).count();
        let [connections, quorum] = self.runtime.block_on(
            self.agent
                .metrics(["convoke_connections", "convoke_quorum"]),
        )?;
        ensure!(
            quorum > 0.0,
            "the agent has no quorum and reaps nobody, so the figures are invalid"
        );
        report(format!("{step}: metric series"), "", series as f64);
        report(format!("{step}: open connections"), "", connections);
        report(
            format!("{step}: private memory"),
            "MB",
            self.scope().memory("RssAnon")? / 1e6,
        );
        Ok(())
    }

    fn scope(&self) -> Scope {
        Scope::Processes(vec![self.agent.pid()])
    }

    /// What the agent and its ended handlers have written to files and pipes.
    fn bytes_written(&self) -> anyhow::Result<f64> {
        let text = fs::read_to_string(format!("/proc/{}/io", self.agent.pid()))?;
        let bytes = text
            .lines()
            .find_map(|line| line.strip_prefix("wchar: ")?.parse().ok());
        bytes.context("the kernel does not count written bytes")
    }
}
