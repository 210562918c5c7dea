//! Measures keys, events and held tags against their targets. `benches/docs/services.md` describes
//! the method.

mod arrivals;
#[cfg(feature = "chitchat")]
mod chitchat;
mod costs;
mod events;
mod held;
mod keys;
mod load;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;

use crate::harness::agent::{Kind, Launcher};
use crate::harness::namespace::{self, note, report, submit};
use crate::harness::record::{Limit, Record};
use crate::harness::report::check_targets;

const DEADLINE: Duration = Duration::from_secs(900);
const SPEEDUP: Limit = Limit::AtLeast(10.0);
const WITHDRAWAL_MS: Limit = Limit::AtMost(50.0);

/// Compares events with serf and keys with chitchat, and measures held tags and write load. Exits
/// with 1 if a target is missed or a comparison is skipped.
#[derive(Parser)]
#[command(name = "services")]
struct Arguments {
    /// Path of the convoke program
    program: PathBuf,
    /// Also compare idle memory and traffic with this convoke program, built in the same way
    #[arg(long)]
    baseline: Option<PathBuf>,
    /// Measure the CPU time of each feature instead, beside Serf, etcd and dnsmasq
    #[arg(long, conflicts_with = "baseline")]
    costs: bool,
    /// With --costs, measure only keys and elections
    #[arg(long, requires = "costs")]
    only_keys: bool,
    /// Use few nodes and short phases, as a smoke test
    #[arg(long)]
    quick: bool,
}

/// The sizes and durations of the measurements.
struct Scale {
    event_nodes: usize,
    key_nodes: usize,
    load_nodes: usize,
    /// Number of rounds. Each uses a different sender.
    rounds: usize,
    writes: usize,
    /// Time for joins and votes to finish before measuring.
    settle: Duration,
    idle: Duration,
}

const FULL: Scale = Scale {
    event_nodes: 64,
    key_nodes: 128,
    load_nodes: 16,
    rounds: 11,
    writes: 30_000,
    settle: Duration::from_secs(10),
    idle: Duration::from_secs(60),
};

const QUICK: Scale = Scale {
    event_nodes: 4,
    key_nodes: 4,
    load_nodes: 4,
    rounds: 2,
    writes: 200,
    settle: Duration::from_secs(1),
    idle: Duration::from_secs(2),
};

/// The program. Prints a Markdown table.
pub fn main() -> ExitCode {
    let args = Arguments::parse();
    if args.costs {
        return costs::main(&args.program, args.quick, args.only_keys);
    }
    namespace::serve(|(), namespace| {
        tokio::runtime::Runtime::new()?.block_on(run(&args, namespace.folder()))
    });
    check_targets(DEADLINE)
}

async fn run(args: &Arguments, folder: &Path) -> anyhow::Result<()> {
    let scale = if args.quick { &QUICK } else { &FULL };
    let convoke = |program, name| {
        anyhow::Ok(Launcher {
            http: false,
            args: &["--log-level=error"],
            ..Launcher::new(Kind::Convoke, program, folder.join(name))?
        })
    };
    let serf = async {
        let launcher = Launcher::new(Kind::Serf, &args.program, folder.join("serf"))?;
        events::serf(&launcher, scale).await
    };

    let ours = events::convoke(&convoke(&args.program, "events")?, scale).await?;
    let title = format!("An event to {} processes", scale.event_nodes);
    compare(&title, &ours, "serf", serf.await);
    let ours = keys::measure(scale).await?;
    let title = format!("A key to {} nodes", scale.key_nodes);
    compare(&title, &ours, "chitchat", chitchat::measure(scale).await);
    let rounds = held::measure(&convoke(&args.program, "held")?, scale).await?;
    let title = format!(
        "A killed command's tag leaves {} processes",
        scale.load_nodes
    );
    let millis = Vec::from_iter(rounds.iter().map(|time| time.as_secs_f64() * 1e3));
    submit(Record::new(title, "ms", millis).within(WITHDRAWAL_MS));
    if let Some(baseline) = &args.baseline {
        let ours = convoke(&args.program, "idle")?;
        load::idle(&ours, &convoke(baseline, "baseline")?, scale).await?;
    }
    load::writes(&convoke(&args.program, "writes")?, scale).await
}

#[cfg(not(feature = "chitchat"))]
mod chitchat {
    pub(super) async fn measure(_: &super::Scale) -> anyhow::Result<Vec<std::time::Duration>> {
        anyhow::bail!("build with --features chitchat")
    }
}

fn compare(title: &str, ours: &[Duration], peer: &str, theirs: anyhow::Result<Vec<Duration>>) {
    let median = |subject, rounds: &[Duration]| {
        let millis = Vec::from_iter(rounds.iter().map(|time| time.as_secs_f64() * 1e3));
        report(format!("{title}: {subject}, first round"), "ms", millis[0]);
        let record = Record::new(format!("{title}: {subject}"), "ms", millis);
        let median = record.samples.median();
        submit(record);
        median
    };
    let ours = median("convoke", ours);
    let speedup = theirs.map(|theirs| median(peer, &theirs) / ours);
    let speedup = speedup.inspect_err(|error| note(format!("{peer} was not measured: {error:#}")));
    submit(Record::new(format!("{title}: speedup"), "", speedup).within(SPEEDUP));
}
