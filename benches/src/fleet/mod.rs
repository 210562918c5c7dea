//! Measures agents as they are deployed: one process per node, with default settings and log files.
//!
//! There is one fleet for each subject and size. It runs through all `phases` once per round, in
//! its own network and PID namespace and at the lowest priority. A watchdog ends the namespace, and
//! so every agent, at the deadline. Figures are reported as they are measured, so a run that is cut
//! short keeps its earlier ones.

mod agents;
mod layout;
mod pause;
mod phases;
mod rack;

use std::fs;
use std::mem::ManuallyDrop;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Parser;
use rustix::process::geteuid;
use serde::{Deserialize, Serialize};

use crate::harness::agent::{Kind, Launcher};
use crate::harness::report::{self, Run};
use crate::harness::{namespace, plot};
use agents::Agents;
use phases::Phase;

/// Measure fleets of separate agent processes
#[derive(Debug, Parser)]
struct Args {
    /// The convoke program
    program: PathBuf,
    /// Fleet sizes
    #[arg(long, value_delimiter = ',', default_value = "256", value_parser = clap::value_parser!(u16).range(8..=4000))]
    nodes: Vec<u16>,
    /// Agents to measure
    #[arg(long, value_delimiter = ',', default_value = "convoke,serf")]
    subjects: Vec<Kind>,
    /// Run five voters and otherwise workers, which find each other through this source. Needs `--subjects convoke`
    #[arg(long, value_name = "SOURCE")]
    workers: Option<layout::Source>,
    /// Phases after the boot, which always run in the order of the list below
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "idle,kill,freeze,restart,churn,churn-with-dead,starve"
    )]
    phases: Vec<Phase>,
    /// Duration of the idle, churn and starve phases, and the time without a change that ends a heal, in seconds
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=3600))]
    seconds: u64,
    /// Durations of the cuts that the rack phase makes in turn [default: one of --seconds]
    #[arg(long, value_name = "SECONDS", value_delimiter = ',', value_parser = clap::value_parser!(u64).range(1..=3600))]
    cuts: Vec<u64>,
    /// Minimum time between two starts in the boot, in milliseconds
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=60_000))]
    pace: u64,
    /// Start agents as fast as they spawn, without waiting until the previous one runs
    #[arg(long)]
    burst: bool,
    /// Runs of each fleet; the table has their median and range
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// Agents that the restart phase stops at once [default: an eighth of the fleet]
    #[arg(long)]
    wave: Option<NonZeroUsize>,
    /// Seconds after which the watchdog ends a fleet
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    deadline: u64,
    /// Keep logs and data directories in this directory, which must not exist
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
    /// Write a plot of the results
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
}

impl Args {
    fn cuts(&self) -> Vec<Duration> {
        if self.cuts.is_empty() {
            return vec![Duration::from_secs(self.seconds)];
        }
        self.cuts.iter().copied().map(Duration::from_secs).collect()
    }

    /// Only Convoke sends everything from its own address, which then suffices to cut it off.
    fn needs_groups(&self, kind: Kind) -> bool {
        kind != Kind::Convoke && self.phases.contains(&Phase::Rack)
    }

    fn check(&self) -> anyhow::Result<()> {
        ensure!(
            self.workers.is_none() || self.subjects == [Kind::Convoke],
            "only Convoke has workers: add --subjects convoke"
        );
        ensure!(
            self.cuts.is_empty() || self.phases.contains(&Phase::Rack),
            "only the rack phase makes cuts: add --phases rack"
        );
        ensure!(
            geteuid().is_root() || !self.subjects.iter().any(|&kind| self.needs_groups(kind)),
            "only root can cut off Serf or Erlang: run as root, or use --subjects convoke"
        );
        Ok(())
    }
}

/// What differs between the fleets of one command.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Fleet {
    kind: Kind,
    nodes: usize,
    /// Convoke's `detector.tolerate_pause`. If it is set, only the pause phase runs.
    tolerance: Option<Duration>,
}

/// The program. Prints a Markdown table.
///
/// # Errors
/// If a fleet cannot be started or does not finish all phases.
pub fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    args.check()?;
    namespace::serve(|(fleet, keep): (Fleet, Option<PathBuf>), namespace| {
        let folder = keep.unwrap_or_else(|| namespace.folder().to_owned());
        let mut launcher = Launcher {
            fleet: true,
            has_groups: args.needs_groups(fleet.kind),
            ..Launcher::new(fleet.kind, &args.program, folder)?
        };
        if let Some(source) = args.workers {
            source.prepare(&mut launcher)?;
        }
        let mut selected = &args.phases[..];
        if let Some(millis) = fleet.tolerance.map(|time| time.as_millis()) {
            launcher.configure(&format!("detector.tolerate_pause = \"{millis}ms\"\n"))?;
            selected = &[Phase::Pause];
        }
        // Never dropped, so the kernel ends all agents at once when this process exits. Killing
        // them one by one would cause a storm of failure reports.
        let mut agents = ManuallyDrop::new(Agents::new(launcher, args.burst));
        phases::run(&mut agents, namespace, fleet.nodes, selected, &args)
    });
    for kind in &args.subjects {
        kind.find(&args.program)?;
    }
    if let Some(keep) = &args.keep {
        fs::create_dir(keep).with_context(|| format!("cannot create {}", keep.display()))?;
    }
    let mut runs = Vec::new();
    for nodes in args.nodes.iter().copied().map(usize::from) {
        let fleet = |kind, tolerance| Fleet {
            kind,
            nodes,
            tolerance,
        };
        let fleets: Vec<_> = args
            .subjects
            .iter()
            .map(|&kind| fleet(kind, None))
            .collect();
        let measured = measure(&args, &fleets)?;
        let of = |kind| Some(&measured[args.subjects.iter().position(|&it| it == kind)?]);
        let both = of(Kind::Convoke).zip(of(Kind::Serf));
        let equal = both.and_then(|(convoke, serf)| pause::equal_tolerance(convoke, serf));
        runs.extend(measured);
        if equal.is_some() {
            runs.extend(measure(&args, &[fleet(Kind::Convoke, equal)])?);
        }
    }
    report::print(&runs);
    if let Some(path) = &args.svg {
        // Bars of a single freeze would compare only the default timers.
        for run in &mut runs {
            run.records
                .retain(|record| !record.name.starts_with(phases::FROZEN));
        }
        let written = fs::write(path, plot::bars(&runs)?);
        written.with_context(|| format!("cannot write {}", path.display()))?;
    }
    ensure!(
        runs.iter().all(|run| run.failures == 0),
        "a fleet did not finish: see above, or raise --deadline"
    );
    Ok(())
}

/// Runs all rounds of these fleets. They alternate, so that a change in the machine's speed affects all of them.
fn measure(args: &Args, fleets: &[Fleet]) -> anyhow::Result<Vec<Run>> {
    let title = |fleet: &Fleet| {
        let setting = fleet
            .tolerance
            .map(|time| format!(", tolerate_pause={time:?}"));
        format!(
            "{:?}, {}{}",
            fleet.kind,
            fleet.nodes,
            setting.unwrap_or_default()
        )
        .to_lowercase()
    };
    let mut runs: Vec<_> = fleets.iter().map(title).map(Run::new).collect();
    for round in 1..=args.rounds {
        for (fleet, run) in fleets.iter().zip(&mut runs) {
            let mut folder = run.title.replace(", ", "-");
            if args.rounds > 1 {
                folder += &format!("-{round}");
            }
            let keep = args.keep.as_ref().map(|keep| keep.join(folder));
            let task = (fleet, keep.map(std::path::absolute).transpose()?);
            namespace::supervise(run, task, Duration::from_secs(args.deadline))?;
        }
    }
    Ok(runs)
}
