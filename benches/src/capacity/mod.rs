//! Measures one real agent among many synthetic members.
//!
//! The agent runs with default settings and does not know that its peers are synthetic. Each size
//! runs once, in its own namespace and under a watchdog, as in the [`fleet`](crate::fleet) benchmark.

mod cluster;
mod peers;
mod steps;

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use clap::Parser;

use crate::fleet::subject::Subject;
use crate::fleet::{report, watchdog};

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
    /// Run one size, in the directory that follows
    #[arg(long, hide = true, requires = "folder")]
    inside: Option<u32>,
    #[arg(long, hide = true)]
    folder: Option<PathBuf>,
}

/// The program. Prints a Markdown table.
///
/// # Errors
/// If the agent cannot be started or a run does not finish.
pub fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    if let (Some(members), Some(folder)) = (args.inside, &args.folder) {
        watchdog::enter()?;
        return steps::run(
            &args.program,
            folder,
            members,
            Duration::from_secs(args.seconds),
        );
    }
    Subject::Convoke.check(&args.program)?;
    let mut runs = Vec::new();
    for members in &args.members {
        let folder = tempfile::Builder::new().prefix("capacity").tempdir()?;
        let size = format!("--inside={members}");
        let inside = [
            size.as_ref(),
            "--folder".as_ref(),
            folder.path().as_os_str(),
        ];
        let limit = Duration::from_secs(args.deadline);
        runs.push(watchdog::supervise(
            format!("{members} members"),
            &inside,
            limit,
        )?);
    }
    write!(io::stdout(), "{}", report::table(&runs))?;
    ensure!(
        runs.iter().all(|run| run.finished),
        "a run did not finish: see above, or raise --deadline"
    );
    Ok(())
}
