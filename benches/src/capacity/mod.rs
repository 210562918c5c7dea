//! Measures one real agent among many synthetic members.
//!
//! The agent runs with default settings and does not know that its peers are synthetic. Each size
//! runs once, in its own namespace and under a watchdog, as in the [`fleet`](crate::fleet) benchmark.

mod cluster;
mod events;
mod features;
mod memberlist;
mod peers;
mod steps;
mod turnover;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use clap::Parser;

use crate::harness::agent::{Kind, Launcher};
use crate::harness::report::{self, Run};
use crate::harness::{namespace, program};

/// Measure one agent among many synthetic members
#[derive(Debug, Parser)]
struct Args {
    /// The convoke program
    program: PathBuf,
    /// Cluster sizes
    #[arg(long, value_delimiter = ',', default_value = "10000,100000", value_parser = clap::value_parser!(u32).range(100..=120_000))]
    members: Vec<u32>,
    /// Duration of the idle and churn steps, in seconds
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=240))]
    seconds: u64,
    /// Instead of the usual steps, replace ten members a minute for a day, and then 1,000 at once. The day is
    /// sped up, and its costs are then measured for this long at the real rate
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(60..=86_400))]
    turnover: Option<u64>,
    /// Instead of the usual steps, time each route, command and kind of watch
    #[arg(long, conflicts_with = "turnover")]
    features: bool,
    /// Instead of the usual steps, lose and heal a zone and a rack, and restart and retag the whole fleet
    #[arg(long, conflicts_with_all = ["turnover", "features"])]
    events: bool,
    /// Also measure HashiCorp's memberlist, which needs Go
    #[arg(long, requires = "events")]
    memberlist: bool,
    /// Seconds after which the watchdog ends a run, in addition to the time that --turnover needs
    #[arg(long, default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    deadline: u64,
}

/// The program. Prints a Markdown table.
///
/// # Errors
/// If the agent cannot be started or a run does not finish.
pub fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let measured = args.turnover.map(Duration::from_secs);
    namespace::serve(|(members, peer): (u32, Option<PathBuf>), namespace| {
        if let Some(peer) = peer {
            return memberlist::run(&peer, members);
        }
        let launcher = Launcher {
            fleet: measured.is_none() && !args.features && !args.events,
            has_one_arena: args.events,
            has_dns: args.features || args.events,
            ..Launcher::new(Kind::Convoke, &args.program, namespace.folder().into())?
        };
        match measured {
            Some(measured) => turnover::run(&launcher, members, measured),
            None if args.features => features::run(&launcher, members),
            None if args.events => events::run(&launcher, members),
            None => steps::run(&launcher, members, Duration::from_secs(args.seconds)),
        }
    });
    Kind::Convoke.find(&args.program)?;
    let extra = measured.map_or(Duration::ZERO, |time| time + turnover::OVERHEAD);
    let deadline = Duration::from_secs(args.deadline) + extra;
    let folder = tempfile::tempdir()?;
    let mut subjects = vec![("", None)];
    if args.memberlist {
        subjects.push((", memberlist", Some(program::memberlist(folder.path())?)));
    }
    let mut runs = Vec::new();
    for members in &args.members {
        for (subject, peer) in &subjects {
            let mut run = Run::new(format!("{members} members{subject}"));
            namespace::supervise(&mut run, (members, peer), deadline)?;
            runs.push(run);
        }
    }
    report::print(&runs);
    ensure!(
        runs.iter().all(|run| run.failures == 0),
        "a run did not finish: see above, or raise --deadline"
    );
    Ok(())
}
