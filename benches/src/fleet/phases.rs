//! What is done to a fleet, and the figures that each phase yields.

use std::num::NonZeroUsize;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use clap::ValueEnum;
use rustix::process::Signal;

use super::agents::Agents;
use super::{Args, pause, rack};
use crate::harness::meter::{Cost, Scope};
use crate::harness::namespace::{Namespace, report};

/// How the figure of the freeze phase begins.
pub(super) const FROZEN: &str = "Frozen process";
/// Agents that are killed one after another; the median time is reported.
const KILLS: usize = 5;
/// Agents that stay dead during the second churn phase.
const DEAD: usize = 3;
/// By default, a rolling restart replaces the fleet in this many waves.
const WAVES: usize = 8;
/// Time between two replacements under churn.
const CHURN_INTERVAL: Duration = Duration::from_secs(1);
/// Time for deferred work to finish: the last change of the voters, and closing unused connections.
const SETTLE_TIME: Duration = Duration::from_secs(30);
/// Busy threads per core during starvation. Agents run at the lowest priority, so the scheduler
/// gives one such thread as much CPU as 68 agents.
const BUSY_THREADS_PER_CORE: usize = 16;
/// The period over which traffic is measured before and after starvation.
const TRAFFIC_WINDOW: Duration = Duration::from_secs(5);
/// Traffic up to this multiple of the earlier traffic counts as idle.
const IDLE_MARGIN: f64 = 1.5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Phase {
    /// No change
    Idle,
    /// SIGKILL, until no agent lists the victim
    Kill,
    /// SIGSTOP, until no agent lists the victim
    Freeze,
    /// SIGSTOP and SIGCONT, to find the longest pause that is survived. Beside Serf, Convoke then runs this
    /// phase again at Serf's tolerance. Needs a --deadline of about 900
    Pause,
    /// 3% of the agents are cut off, and then return. Needs root, except with Convoke alone
    Rack,
    /// Every agent but the seed leaves gracefully and restarts, one wave at a time
    Restart,
    /// Every second, one agent leaves gracefully and a new one joins
    Churn,
    /// The same, while three killed agents are still listed as failed
    ChurnWithDead,
    /// Busy threads at normal priority take the CPU, then the fleet recovers
    Starve,
}

pub(super) fn run(
    agents: &mut Agents,
    namespace: &Namespace,
    nodes: usize,
    phases: &[Phase],
    args: &Args,
) -> anyhow::Result<()> {
    let pace = Duration::from_millis(args.pace);
    let duration = Duration::from_secs(args.seconds);
    total("Rolling boot", agents, |agents| {
        for number in 0..nodes {
            let began = Instant::now();
            if number == agents.permanent() {
                agents.wait_for_voters();
            }
            agents.start(number)?;
            sleep(pace.saturating_sub(began.elapsed()));
        }
        agents.converge();
        Ok(())
    })?;
    report_false_failures("Rolling boot", agents);
    let tail = Cost::of_waiting(duration.min(SETTLE_TIME))?;
    report(
        "Rolling boot: CPU while settling",
        "ms",
        tail.cpu * 1e3 / nodes as f64,
    );
    for phase in Phase::value_variants()
        .iter()
        .filter(|it| phases.contains(it))
    {
        match phase {
            Phase::Idle => {
                Cost::of_waiting(duration)?.report_rate("Idle", nodes);
                agents.use_all()?;
                for (figure, field) in [
                    ("Idle: resident memory", "VmRSS"),
                    ("Idle: private memory", "RssAnon"),
                ] {
                    let megabytes = Scope::Others.memory(field)? / 1e6;
                    report(figure, "MB", megabytes / nodes as f64);
                }
            }
            Phase::Kill => detect("`kill -9`", agents, Signal::KILL, KILLS)?,
            Phase::Freeze => detect(FROZEN, agents, Signal::STOP, 1)?,
            Phase::Pause => pause::measure(agents)?,
            Phase::Rack => {
                report_false_failures("Before the cut", agents);
                rack::measure(agents, namespace, &args.cuts(), duration)?;
            }
            Phase::Restart => {
                let wave = args.wave.map_or(nodes.div_ceil(WAVES), NonZeroUsize::get);
                let before = agents.failures();
                total("Rolling restart", agents, |agents| restart(agents, wave))?;
                let failures = (agents.failures() - before) as f64;
                report("Rolling restart: failure events", "", failures);
            }
            Phase::Churn => Cost::of(|| churn(agents, duration))?.report_rate("Churn", nodes),
            Phase::ChurnWithDead => {
                kill_for_good(agents)?;
                let cost = Cost::of(|| churn(agents, duration))?;
                cost.report_rate("Churn with dead members", nodes - DEAD);
            }
            Phase::Starve => {
                report_false_failures("After the boot", agents);
                starve(agents, duration)?;
                report_false_failures("CPU starvation", agents);
            }
        }
    }
    if !phases.contains(&Phase::Starve) {
        report_false_failures("After the boot", agents);
    }
    Ok(())
}

fn report_false_failures(name: &str, agents: &mut Agents) {
    agents.converge();
    let count = agents.take_false_failures() as f64;
    report(format!("{name}: false failure events"), "", count);
}

/// The fleet has recovered when every agent lists exactly the running agents, and traffic in the
/// following `TRAFFIC_WINDOW` is at the idle level.
fn starve(agents: &mut Agents, duration: Duration) -> anyhow::Result<()> {
    let traffic = || Cost::of_waiting(TRAFFIC_WINDOW).map(|cost| cost.bytes / cost.seconds);
    // Lets the traffic of the previous phase end.
    sleep(duration.min(SETTLE_TIME));
    let idle = traffic()?;
    let (threads, end) = (
        thread::available_parallelism()?.get(),
        Instant::now() + duration,
    );
    thread::scope(|scope| {
        for _ in 0..threads * BUSY_THREADS_PER_CORE {
            scope.spawn(|| while Instant::now() < end {});
        }
    });
    loop {
        agents.converge();
        let recovered = end.elapsed();
        if traffic()? <= idle * IDLE_MARGIN {
            report(
                "CPU starvation: back to idle after",
                "s",
                recovered.as_secs_f64(),
            );
            return Ok(());
        }
    }
}

/// The victims stay down, so that no rejoin disturbs the next detection.
fn detect(name: &str, agents: &mut Agents, signal: Signal, count: usize) -> anyhow::Result<()> {
    let victims: Vec<_> = agents.numbers().into_iter().rev().take(count).collect();
    let mut times = Vec::new();
    for &number in &victims {
        agents.read_logs();
        let began = Instant::now();
        let victim = agents.stop(number, signal)?;
        agents.wait_until_gone(number);
        times.push(began.elapsed());
        drop(victim);
        // Each kill falls on a random point of the probe schedule.
        sleep(Duration::from_millis(fastrand::u64(1000..2000)));
    }
    victims
        .iter()
        .try_for_each(|&number| agents.start(number))?;
    agents.converge();
    times.sort_unstable();
    let median = times[times.len() / 2].as_secs_f64();
    report(format!("{name}: known to all"), "s", median);
    Ok(())
}

/// Kills a few agents, which the others list as failed until autoclean. The newest stays, because
/// new agents are numbered after it.
fn kill_for_good(agents: &mut Agents) -> anyhow::Result<()> {
    agents.converge();
    for number in agents.numbers().into_iter().rev().skip(1).take(DEAD) {
        let victim = agents.stop(number, Signal::KILL)?;
        agents.wait_until_gone(number);
        drop(victim);
    }
    Ok(())
}

fn restart(agents: &mut Agents, wave: usize) -> anyhow::Result<()> {
    let numbers = agents.numbers();
    for wave in numbers[agents.permanent()..].chunks(wave) {
        let stopping = wave.iter().map(|&number| agents.stop(number, Signal::INT));
        for mut agent in stopping.collect::<Result<Vec<_>, _>>()? {
            agent.wait()?;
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
        leaving.push(agents.stop(numbers[agents.permanent()], Signal::INT)?);
        agents.start(numbers[numbers.len() - 1] + 1)?;
        sleep((CHURN_INTERVAL * leaving.len() as u32).saturating_sub(began.elapsed()));
    }
    leaving
        .iter_mut()
        .try_for_each(|agent| agent.wait().map(drop))?;
    Ok(())
}

/// Reports the time, and the CPU and traffic per node, that `work` takes.
fn total(
    name: &str,
    agents: &mut Agents,
    work: impl FnOnce(&mut Agents) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let cost = Cost::of(|| work(agents))?;
    report(format!("{name}: time"), "s", cost.seconds);
    cost.report_total(name, agents.numbers().len());
    Ok(())
}
