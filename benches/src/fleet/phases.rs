//! What is done to a fleet, and the figures that each phase yields.

use std::io::{self, Write as _};
use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;
use rustix::process::Signal;

use super::agents::Agents;
use super::report::Figure;
use crate::convergence::meter::{Used, Whose, held};

/// Agents that are killed one after another; the median time is reported.
const KILLS: usize = 5;
/// A rolling restart replaces the fleet in this many waves.
const WAVES: usize = 8;
/// Time between two replacements under churn.
const CHURN_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Phase {
    /// No change
    Idle,
    /// SIGKILL, until no agent lists the victim
    Kill,
    /// SIGSTOP, until no agent lists the victim
    Freeze,
    /// Every agent but the seed leaves gracefully and restarts, an eighth at a time
    Restart,
    /// Every second, one agent leaves gracefully and a new one joins
    Churn,
}

pub(super) fn run(
    agents: &mut Agents,
    nodes: usize,
    phases: &[Phase],
    duration: Duration,
) -> anyhow::Result<()> {
    total("Rolling boot", agents, |agents| {
        (0..nodes).try_for_each(|number| agents.start(number))?;
        agents.converge();
        Ok(())
    })?;
    sleep(duration / 2);
    for phase in phases {
        match phase {
            Phase::Idle => {
                rate("Idle", nodes, || {
                    sleep(duration);
                    Ok(())
                })?;
                let megabytes = held(Whose::Others)? as f64 / 1e6;
                report("Idle: resident memory", "MB", megabytes / nodes as f64)?;
            }
            Phase::Kill => detect("`kill -9`", agents, Signal::KILL, KILLS)?,
            Phase::Freeze => detect("Frozen process", agents, Signal::STOP, 1)?,
            Phase::Restart => total("Rolling restart", agents, restart)?,
            Phase::Churn => rate("Churn", nodes, || churn(agents, duration))?,
        }
    }
    agents.converge();
    report("False failure events", "", agents.false_failures() as f64)
}

/// The victims stay down, so that no rejoin disturbs the next detection.
fn detect(name: &str, agents: &mut Agents, signal: Signal, count: usize) -> anyhow::Result<()> {
    let victims: Vec<_> = agents.numbers().into_iter().rev().take(count).collect();
    let mut times = Vec::new();
    for &number in &victims {
        agents.read_logs();
        let began = Instant::now();
        let mut child = agents.stop(number, signal)?;
        agents.wait_until_gone(number);
        times.push(began.elapsed());
        child.kill().and_then(|()| child.wait())?;
        // Each kill falls on a random point of the probe schedule.
        sleep(Duration::from_millis(fastrand::u64(1000..2000)));
    }
    victims
        .iter()
        .try_for_each(|&number| agents.start(number))?;
    agents.converge();
    times.sort_unstable();
    let median = times[times.len() / 2].as_secs_f64();
    report(&format!("{name}: known to all"), "s", median)
}

fn restart(agents: &mut Agents) -> anyhow::Result<()> {
    let numbers = agents.numbers();
    for wave in numbers[1..].chunks(numbers.len().div_ceil(WAVES)) {
        let stopping = wave.iter().map(|&number| agents.stop(number, Signal::INT));
        for mut child in stopping.collect::<Result<Vec<_>, _>>()? {
            child.wait()?;
        }
        wave.iter().try_for_each(|&number| agents.start(number))?;
        agents.converge();
    }
    Ok(())
}

fn churn(agents: &mut Agents, duration: Duration) -> anyhow::Result<()> {
    let (began, mut leaving) = (Instant::now(), Vec::new());
    while began.elapsed() < duration {
        let numbers = agents.numbers();
        leaving.push(agents.stop(numbers[1], Signal::INT)?);
        agents.start(numbers[numbers.len() - 1] + 1)?;
        sleep((CHURN_INTERVAL * leaving.len() as u32).saturating_sub(began.elapsed()));
    }
    leaving
        .iter_mut()
        .try_for_each(|child| child.wait().map(drop))?;
    Ok(())
}

/// Reports the time, and the CPU and traffic per node, that `work` takes.
fn total(
    name: &str,
    agents: &mut Agents,
    work: impl FnOnce(&mut Agents) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let cost = Cost::of(|| work(agents))?;
    let nodes = agents.numbers().len() as f64;
    report(&format!("{name}: time"), "s", cost.seconds)?;
    report(&format!("{name}: CPU"), "ms", cost.cpu * 1e3 / nodes)?;
    report(&format!("{name}: traffic"), "KB", cost.bytes / 1e3 / nodes)
}

/// Reports the CPU and traffic per node and second during `work`.
fn rate(name: &str, nodes: usize, work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let cost = Cost::of(work)?;
    let node_seconds = cost.seconds * nodes as f64;
    report(
        &format!("{name}: CPU"),
        "µs/s",
        cost.cpu * 1e6 / node_seconds,
    )?;
    report(
        &format!("{name}: traffic"),
        "B/s",
        cost.bytes / node_seconds,
    )
}

/// What the whole fleet used. Times are in seconds.
struct Cost {
    seconds: f64,
    cpu: f64,
    bytes: f64,
}

impl Cost {
    fn of(work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<Self> {
        let (before, cpu_before) = (Used::now(Whose::Others)?, cpu()?);
        work()?;
        let used = before.since_then()?;
        Ok(Self {
            seconds: used.lasted.as_secs_f64(),
            cpu: cpu()? - cpu_before,
            bytes: used.bytes as f64,
        })
    }
}

/// The CPU time of all agents so far, including those that have exited.
fn cpu() -> anyhow::Result<f64> {
    let reaped = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    let reaped = (reaped.user_time() + reaped.system_time()).num_microseconds();
    Ok(Used::now(Whose::Others)?.cpu().as_secs_f64() + reaped as f64 / 1e6)
}

fn report(name: &str, unit: &str, value: f64) -> anyhow::Result<()> {
    let figure = Figure {
        name: name.to_owned(),
        unit: unit.to_owned(),
        value,
    };
    Ok(writeln!(
        io::stdout(),
        "{}",
        serde_json::to_string(&figure)?
    )?)
}
