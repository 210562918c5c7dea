//! Measures the services against their goals. `benches/docs/services.md` describes the method.

mod arrivals;
#[cfg(feature = "chitchat")]
mod chitchat;
mod events;
mod keys;
mod load;
mod serf;

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::time::timeout;

const DEADLINE: Duration = Duration::from_secs(900);
/// Time for joins and votes to finish before measuring.
const SETTLE: Duration = Duration::from_secs(10);
/// Each round has another sender.
const ROUNDS: usize = 11;
/// Time between two rounds.
const PAUSE: Duration = Duration::from_secs(2);
/// How long one round may take before the measurement fails.
const ROUND_TIMEOUT: Duration = Duration::from_secs(30);
const SPEEDUP_MIN: f64 = 10.0;

/// Compares events with serf and keys with chitchat, and measures idle cost and write load. Exits
/// with 1 if a goal is missed or a comparison is skipped.
#[derive(Parser)]
#[command(name = "services")]
struct Arguments {
    /// Path of the convoke program
    program: PathBuf,
    /// A convoke program without the services, built in the same way, to compare idle cost with
    #[arg(long)]
    baseline: Option<PathBuf>,
}

#[tokio::main]
async fn main() -> ExitCode {
    let outcome = timeout(DEADLINE, run(Arguments::parse())).await;
    match outcome.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(met) => u8::from(!met).into(),
        Err(error) => {
            let _ = writeln!(io::stderr(), "the measurement failed: {error}");
            ExitCode::from(2)
        }
    }
}

async fn run(Arguments { program, baseline }: Arguments) -> io::Result<bool> {
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files)?;
    let home = tempfile::tempdir()?;
    let home = |name| home.path().join(name);

    let ours = events::measure(&program, &home("events")).await?;
    let mut met = compare(
        "An event to 64 processes",
        ours,
        "serf",
        serf::measure().await,
    )?;
    met &= compare(
        "A key to 128 nodes",
        keys::measure().await?,
        "chitchat",
        chitchat::measure().await,
    )?;
    met &= load::idle(&program, baseline.as_deref(), &home("idle")).await?;
    met &= load::writes(&program, &home("writes")).await?;
    Ok(met)
}

#[cfg(not(feature = "chitchat"))]
mod chitchat {
    pub(crate) async fn measure() -> std::io::Result<Vec<std::time::Duration>> {
        Err(std::io::Error::other("build with --features chitchat"))
    }
}

fn compare(
    title: &str,
    ours: Vec<Duration>,
    peer: &str,
    theirs: io::Result<Vec<Duration>>,
) -> io::Result<bool> {
    let (median, ours) = summarise(ours);
    match theirs.map(summarise) {
        Ok((their_median, theirs)) => {
            let speedup = their_median.div_duration_f64(median);
            let text = format!(
                "{title}\n  convoke: {ours}\n  {peer}: {theirs}\n  {speedup:.1} times sooner, goal {SPEEDUP_MIN}"
            );
            report(&text, speedup >= SPEEDUP_MIN)
        }
        Err(error) => report(
            &format!("{title}\n  convoke: {ours}\n  {peer} was not measured ({error})"),
            false,
        ),
    }
}

fn summarise(mut rounds: Vec<Duration>) -> (Duration, String) {
    let first = rounds[0];
    rounds.sort_unstable();
    let (least, median, most) = (
        rounds[0],
        rounds[rounds.len() / 2],
        rounds[rounds.len() - 1],
    );
    let text = format!("median {median:.1?} ({least:.1?} to {most:.1?}), first round {first:.1?}");
    (median, text)
}

fn report(text: &str, met: bool) -> io::Result<bool> {
    writeln!(
        io::stdout(),
        "{text}: {}",
        if met { "met" } else { "MISSED" }
    )?;
    Ok(met)
}
