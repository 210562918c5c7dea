//! The convergence bench: real nodes over real networks, and how long they take to know.
//!
//! A `Figure` is something that is done to a fresh cluster. Each round of it runs
//! in a process and a network namespace of its own (`child`, `ground`): what one leaves behind
//! harms no other, and memory is counted from nothing. In there a `Round` starts
//! nodes of a `Subject`, which tell whom they see by their own events
//! (`views`), and an `Outcome` comes back. All outcomes are a
//! `Report`, told as text, JSON and HTML. With the feature `peers` other engines are
//! subjects too, and stand beside Convoke with ratios.
//!
//! How it is counted:
//!
//! - A time is that of the last (or first) event at a node, not of a look at it.
//! - Join: all listen, then all join one at once, until every ordered pair is up.
//! - At rest: 15 s after that, over 25 s; beside an engine that exchanges all it knows now and then, all 30 s
//!   after it, over whole intervals of that. CPU is the process's, user and system, less that of the thread
//!   that watches its memory; bytes and packets are the loopback interface's, IP headers included; memory is VmRSS less that
//!   before the first node. Nodes that share a process and join at once have one thread, whatever the engine.
//! - Silence: nftables drops what goes to or comes from the victims (no ICMP, no close), then they end.
//! - Loss and cuts: nftables drops packets where they arrive. False failures are what nodes say while
//!   it lasts.

mod aim;
mod arguments;
mod bare_quic;
mod child;
mod cluster;
mod convoke;
mod engine;
pub(crate) mod error;
mod figure;
pub(crate) mod ground;
mod html;
mod measure;
pub(crate) mod meter;
mod outcome;
mod panics;
#[cfg(feature = "peers")]
mod peers;
#[cfg(not(feature = "peers"))]
#[path = "no_peers.rs"]
mod peers;
mod plot;
mod process;
mod processes;
mod report;
mod samples;
mod subject;
mod table;
mod views;
mod words;

pub use process::Process;

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{self, Path, PathBuf};
use std::process::ExitCode;
use std::thread::available_parallelism;

use clap::Parser as _;

use arguments::Arguments;
use error::Error;
use outcome::Assignment;
use peers::Prepared;
use report::Report;

/// The program: reads its arguments, measures, reports.
pub fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let done = match &arguments.assignment {
        Some(assignment) => child::measure(assignment),
        None => run(&arguments),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            say(&error.to_string());
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<(), Error> {
    let experiments = arguments.experiments();
    for words in arguments.left_out() {
        say(&words);
    }
    if experiments.is_empty() {
        return Err(Error::Nothing);
    }
    // Before the work, not after it.
    check_files(arguments)?;
    let prepared = Prepared::new(&arguments.subjects())?;
    if experiments.iter().any(Assignment::runs_convoke) {
        if arguments.bench && arguments.program.is_none() {
            child::build_program()?;
        }
        child::program(arguments.program.as_deref())?;
    }
    ground::find_tools()?;
    let mut report = Report {
        version: env!("CARGO_PKG_VERSION"),
        optimized: !cfg!(debug_assertions),
        quick: arguments.quick,
        cores: available_parallelism().map_or(1, usize::from),
        seed: arguments.seed,
        aims: Vec::new(),
        entries: Vec::new(),
    };
    for mut assignment in experiments {
        let made = prepared.program(assignment.engine);
        assignment.program = assignment.program.or(made);
        let (name, words) = (assignment.engine.name(), assignment.figure.words());
        let round = assignment.seed.wrapping_sub(arguments.seed) + 1;
        say(&format!(
            "{words}, {name} N={}, round {round}",
            assignment.nodes
        ));
        let outcome = match child::run(&assignment) {
            // No round would fare better.
            Err(error @ (Error::NoNamespace(_) | Error::Missing { .. })) => return Err(error),
            outcome => outcome.map_err(|error| error.to_string()),
        };
        report.add(&assignment, outcome);
        if arguments.aims {
            report.aims = aim::judge(&report.entries);
        }
        // What is measured so far is there, whatever becomes of the rest.
        if let Err(error) = tell(arguments, &report) {
            say(&error.to_string());
        }
    }
    let _ = write!(io::stdout(), "{}", table::text(&report));
    if report.is_empty() {
        return Err(Error::Nothing);
    }
    tell(arguments, &report)?;
    for path in arguments.json.iter().chain(&arguments.html) {
        // Cargo runs a bench in its package's folder, which is not where it was called.
        say(&format!("written: {}", absolute(path).display()));
    }
    aim::check(&report.aims)
}

fn absolute(path: &Path) -> PathBuf {
    path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// Whether reports can be written. What an earlier run wrote stays until there is something new.
fn check_files(arguments: &Arguments) -> Result<(), Error> {
    if let (Some(json), Some(html)) = (&arguments.json, &arguments.html)
        && absolute(json) == absolute(html)
    {
        return Err(Error::OneFile);
    }
    for path in arguments.json.iter().chain(&arguments.html) {
        let is_new = path.symlink_metadata().is_err();
        let file = File::options().create(true).append(true).open(path);
        file.map_err(|cause| match cause.kind() {
            io::ErrorKind::NotFound => Error::NoFolder(path.display().to_string()),
            _ => failed(path, cause),
        })?;
        if is_new {
            fs::remove_file(path).map_err(|cause| failed(path, cause))?;
        }
    }
    Ok(())
}

/// Writes what there is. What an earlier run wrote is worth more than nothing.
fn tell(arguments: &Arguments, report: &Report) -> Result<(), Error> {
    if report.is_empty() {
        return Ok(());
    }
    if let Some(path) = &arguments.json {
        let text = serde_json::to_string_pretty(report).expect("a report is plain");
        write(path, &text)?;
    }
    if let Some(path) = &arguments.html {
        write(path, &html::page(report)?)?;
    }
    Ok(())
}

fn write(path: &Path, text: &str) -> Result<(), Error> {
    fs::write(path, text).map_err(|cause| failed(path, cause))
}

fn failed(path: &Path, cause: io::Error) -> Error {
    let path = path.display().to_string();
    Error::File { path, cause }
}

/// Tells whoever watches. Where stderr is closed, nobody does.
fn say(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}
