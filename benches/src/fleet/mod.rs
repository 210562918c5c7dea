//! Measures agents as they are deployed: one process per node, with default settings and log files.
//!
//! Each subject and size runs through all `phases` once, in its own network and PID namespace and at
//! the lowest priority. A watchdog ends the namespace, and so every agent, at the deadline. Figures
//! are reported as they are measured, so a run that is cut short keeps its earlier ones.

mod agents;
mod phases;
mod report;
mod subject;
mod views;

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use anyhow::{Context as _, ensure};
use clap::{Parser, ValueEnum as _};

use crate::convergence::ground::{self, Ground};
use agents::Agents;
use phases::Phase;
use report::{Figure, Run};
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
    /// Phases after the boot
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "idle,kill,freeze,restart,churn"
    )]
    phases: Vec<Phase>,
    /// Duration of the idle and churn phases, in seconds
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=3600))]
    seconds: u64,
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
    let mut child = ground::apart(&env::current_exe()?)?
        .args(env::args_os().skip(1))
        .args(["--inside", &subject.to_string(), &nodes.to_string()])
        .arg(folder)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .context("cannot run unshare (package util-linux)")?;
    let (sender, lines) = mpsc::channel();
    let output = BufReader::new(child.stdout.take().expect("it is piped"));
    thread::spawn(move || {
        let mut lines = output.lines().map_while(Result::ok);
        lines.try_for_each(|line| sender.send(line))
    });
    let deadline = Instant::now() + Duration::from_secs(args.deadline);
    let mut figures = Vec::new();
    loop {
        match lines.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            Ok(line) => {
                let figure: Figure = serde_json::from_str(&line)?;
                writeln!(io::stderr(), "{subject}, {nodes} nodes: {figure}")?;
                figures.push(figure);
            }
            Err(mpsc::RecvTimeoutError::Timeout) => {
                writeln!(
                    io::stderr(),
                    "{subject}, {nodes} nodes: ended by the watchdog"
                )?;
                child.kill()?;
                break;
            }
            Err(mpsc::RecvTimeoutError::Disconnected) => break,
        }
    }
    // `wait` would close stdin, which tells the child to exit with an error.
    let _stdin = child.stdin.take();
    Ok(Run {
        title: format!("{subject}, {nodes}"),
        finished: child.wait()?.success(),
        figures,
    })
}

/// The first process of the namespace. When it exits, the kernel kills the agents.
fn inside(args: &Args, subject: Subject, nodes: usize, folder: PathBuf) -> anyhow::Result<()> {
    thread::spawn(|| {
        // Stdin closes when the watchdog dies.
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        std::process::exit(1);
    });
    let _loopback = Ground::new()?;
    let mut agents = Agents::new(subject, args.program.clone(), folder)?;
    phases::run(
        &mut agents,
        nodes,
        &args.phases,
        Duration::from_secs(args.seconds),
    )
}
