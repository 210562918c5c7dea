//! Measures one real agent among many synthetic members.
//!
//! The agent runs with default settings and does not know that its peers are synthetic. Each size
//! runs once, in its own namespace and under a watchdog, as in the [`fleet`](crate::fleet) benchmark.

mod cluster;
mod peers;
mod steps;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use clap::Parser;

use crate::harness::agent::{Kind, Launcher};
use crate::harness::namespace;
use crate::harness::report::{self, Run};

/// Measure one agent among many synthetic members
#[derive(Debug, Parser)]
struct Args {
    /// The convoke program
    program: PathBuf,
    /// Cluster sizes
    #[arg(long, value_delimiter = ',', default_value = "10000,100000", value_parser = clap::value_parser!(u32).range(1000..=120_000))]
    members: Vec<u32>,
    /// Duration of the idle and churn steps, in seconds
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=240))]
    seconds: u64,
    /// Seconds after which the watchdog ends a run
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    deadline: u64,
}

/// The program. Prints a Markdown table.
///
/// # Errors
/// If the agent cannot be started or a run does not finish.
pub fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    namespace::serve(|members, namespace| {
        let launcher = Launcher {
            fleet: true,
            ..Launcher::new(Kind::Convoke, &args.program, namespace.folder().into())?
        };
        steps::run(&launcher, members, Duration::from_secs(args.seconds))
    });
    Kind::Convoke.find(&args.program)?;
    let mut runs = Vec::new();
    for members in &args.members {
        let mut run = Run::new(format!("{members} members"));
        namespace::supervise(&mut run, members, Duration::from_secs(args.deadline))?;
        runs.push(run);
    }
    report::print(&runs);
    ensure!(
        runs.iter().all(|run| run.failures == 0),
        "a run did not finish: see above, or raise --deadline"
    );
    Ok(())
}
