//! Measures agents as they are deployed: one process per node, with default settings and log files.
//!
//! Each subject and size runs through all `phases` once, in its own network and PID namespace and at
//! the lowest priority. A watchdog ends the namespace, and so every agent, at the deadline. Figures
//! are reported as they are measured, so a run that is cut short keeps its earlier ones.

mod agents;
pub(crate) mod cost;
mod phases;
pub(crate) mod report;
pub(crate) mod subject;
mod views;
pub(crate) mod watchdog;

use std::fs;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::{Parser, ValueEnum as _};

use agents::Agents;
use phases::Phase;
use report::Run;
use subject::Subject;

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
    subjects: Vec<Subject>,
    /// Phases after the boot, which always run in the default order
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "idle,kill,freeze,restart,churn,starve"
    )]
    phases: Vec<Phase>,
    /// Duration of the idle, churn and starve phases, in seconds
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=3600))]
    seconds: u64,
    /// Minimum time between two starts in the boot, in milliseconds
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=60_000))]
    pace: u64,
    /// Seconds after which the watchdog ends a fleet
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    deadline: u64,
    /// Keep logs and data directories in this directory, which must not exist
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
    /// Write a plot of the results
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
    /// Run one fleet: SUBJECT NODES DIR
    #[arg(long, hide = true, num_args = 3)]
    inside: Vec<String>,
}

/// The program. Prints a Markdown table.
///
/// # Errors
/// If a fleet cannot be started or does not finish all phases.
pub fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    if let [subject, nodes, folder] = &args.inside[..] {
        let subject = Subject::from_str(subject, false).map_err(anyhow::Error::msg)?;
        return inside(&args, subject, nodes.parse()?, folder.into());
    }
    for subject in &args.subjects {
        subject.check(&args.program)?;
    }
    if let Some(keep) = &args.keep {
        fs::create_dir(keep).with_context(|| format!("cannot create {}", keep.display()))?;
    }
    let mut runs = Vec::new();
    for &nodes in &args.nodes {
        for &subject in &args.subjects {
            runs.push(supervise(&args, subject, nodes)?);
        }
    }
    write!(io::stdout(), "{}", report::table(&runs))?;
    if let Some(path) = &args.svg {
        report::plot(&runs, path).with_context(|| format!("cannot write {}", path.display()))?;
    }
    ensure!(
        runs.iter().all(|run| run.finished),
        "a fleet did not finish: see above, or raise --deadline"
    );
    Ok(())
}

/// Runs one fleet in a child process, and acts as its watchdog.
fn supervise(args: &Args, subject: Subject, nodes: u16) -> anyhow::Result<Run> {
    let temporary = tempfile::Builder::new().prefix("fleet").tempdir()?;
    let parent = args.keep.as_deref().unwrap_or(temporary.path());
    let folder = std::path::absolute(parent.join(format!("{subject}-{nodes}")))?;
    fs::create_dir(&folder)?;
    let (title, size) = (format!("{subject}, {nodes}"), nodes.to_string());
    let name = subject.to_string();
    let inside = [
        "--inside".as_ref(),
        name.as_ref(),
        size.as_ref(),
        folder.as_os_str(),
    ];
    watchdog::supervise(title, &inside, Duration::from_secs(args.deadline))
}

fn inside(args: &Args, subject: Subject, nodes: usize, folder: PathBuf) -> anyhow::Result<()> {
    watchdog::enter()?;
    let mut agents = Agents::new(subject, args.program.clone(), folder)?;
    phases::run(
        &mut agents,
        nodes,
        Duration::from_millis(args.pace),
        &args.phases,
        Duration::from_secs(args.seconds),
    )
}
