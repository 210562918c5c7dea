//! Measures how long real nodes take to learn of a change, and what they cost.
//!
//! Each round applies one `Figure` to a new cluster of one `Engine`, in its own process and network
//! namespace, so that memory is counted from zero. Times are taken from the events that the nodes
//! emit. `benches/README.md` describes the method.

mod arguments;
mod bare_quic;
mod cluster;
mod convoke;
mod figure;
mod measure;
#[cfg(feature = "peers")]
mod peers;
mod processes;
mod subject;
mod targets;
mod task;
mod views;

use std::fs::{self, File};
use std::path::{Path, absolute};
use std::process::ExitCode;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Parser as _;

use crate::harness::agent::Kind;
use crate::harness::meter::{self, Scope};
use crate::harness::namespace::{self, Namespace};
use crate::harness::report::{self, Run};
use crate::harness::{exit_code, program, progress};
use arguments::Arguments;
use measure::measure;
use processes::Processes;
use subject::Engine;
use task::Task;

/// The most memory that the processes of a round may hold, in GiB.
const MEMORY_MAX: f64 = 8.0;
const MEMORY_INTERVAL: Duration = Duration::from_secs(1);

/// The program. Prints a Markdown table for each figure.
pub fn main() -> ExitCode {
    let args = Arguments::parse();
    namespace::serve(|task, namespace| round(&task, namespace));
    exit_code(run(&args))
}

fn run(args: &Arguments) -> anyhow::Result<()> {
    args.skipped().iter().for_each(progress);
    let mut tasks = args.tasks();
    check_files(args)?;
    prepare(args, &mut tasks)?;
    #[cfg(feature = "peers")]
    let _built = peers::prepare(&mut tasks)?;
    let mut runs: Vec<Run> = Vec::new();
    for task in &tasks {
        let (section, title) = (task.figure.title(), task.title(task.engine));
        let round = task.seed.wrapping_sub(args.seed) + 1;
        progress(format!("{section}: {title}, round {round}"));
        let known = (runs.iter()).position(|run| run.section == section && run.title == title);
        let index = known.unwrap_or_else(|| {
            runs.push(task.new_run());
            runs.len() - 1
        });
        namespace::supervise(&mut runs[index], task, task.limit())?;
        if args.aims {
            targets::apply(task, &mut runs[index]);
        }
        // An interrupted benchmark keeps its results. The last write reports any error.
        let _ = write_files(args, &runs);
    }
    progress(introduction(args));
    report::print(&runs);
    ensure!(has_results(&runs), "nothing was measured");
    write_files(args, &runs)?;
    for path in args.json.iter().chain(&args.html) {
        // Print the absolute path, because Cargo runs a benchmark in its package's directory.
        progress(format!("written: {}", absolute(path)?.display()));
    }
    let missed: usize = runs.iter().map(Run::missed).sum();
    ensure!(missed == 0, "targets missed: {missed}");
    Ok(())
}

/// Checks what the tasks need before the first one starts, and gives them their programs.
fn prepare(args: &Arguments, tasks: &mut [Task]) -> anyhow::Result<()> {
    let mut convoke = None;
    for task in tasks {
        ensure!(
            cfg!(feature = "peers") || !task.engine.needs_peers(),
            "{} is not in this build: add --features peers",
            task.engine
        );
        let Some(kind) = task.agents() else { continue };
        if kind == Kind::Convoke && convoke.is_none() {
            convoke = Some(program::convoke(args.program.as_deref(), args.bench)?);
        }
        task.program = kind.find(convoke.as_deref().unwrap_or(Path::new("")))?;
    }
    program::in_path("nft", "nftables").map(drop)
}

/// Runs in the supervised process.
fn round(task: &Task, namespace: &Namespace) -> anyhow::Result<()> {
    thread::spawn(limit_memory);
    // Loads nftables before any time is measured.
    namespace.filter("")?;
    if let Some(kind) = task.agents() {
        return measure(&Processes::new(kind, task, namespace)?, task, namespace);
    }
    match task.engine {
        Engine::Convoke => measure(&convoke::Convoke::new(), task, namespace),
        Engine::BareQuic => measure(&bare_quic::BareQuic::new(task.nodes), task, namespace),
        #[cfg(feature = "peers")]
        _ => peers::round(task, namespace),
        #[cfg(not(feature = "peers"))]
        engine => unreachable!("{engine} was refused before the first round"),
    }
}

fn limit_memory() {
    loop {
        let held = [Scope::Own, Scope::Others].map(|it| it.memory("VmRSS").unwrap_or_default());
        if held[0] + held[1] > MEMORY_MAX * f64::from(1 << 30) {
            namespace::note(format!("ended for using more than {MEMORY_MAX} GiB"));
            std::process::exit(1);
        }
        // With 16 idle nodes, this thread would otherwise account for 5% of the measured CPU time.
        meter::exclude_this_thread();
        thread::sleep(MEMORY_INTERVAL);
    }
}

fn introduction(args: &Arguments) -> String {
    let caveat = match (cfg!(debug_assertions), args.quick) {
        (true, _) => " This is a debug build, so the figures are not representative.",
        (false, true) => " With --quick, the figures are not representative.",
        (false, false) => "",
    };
    format!(
        "Convoke {}, {} cores, seed {}. Cells give the median of the rounds (and their range) \
         [and the ratio to Convoke].{caveat}",
        env!("CARGO_PKG_VERSION"),
        thread::available_parallelism().map_or(1, usize::from),
        args.seed
    )
}

fn has_results(runs: &[Run]) -> bool {
    let mut records = runs.iter().flat_map(|run| &run.records);
    records.any(|record| record.samples.count() > 0)
}

/// Checks that the reports can be written, without changing or leaving a file.
fn check_files(args: &Arguments) -> anyhow::Result<()> {
    if let (Some(json), Some(html)) = (&args.json, &args.html) {
        ensure!(
            absolute(json)? != absolute(html)?,
            "--json and --html name the same file"
        );
    }
    for path in args.json.iter().chain(&args.html) {
        let is_new = path.symlink_metadata().is_err();
        let file = File::options().create(true).append(true).open(path);
        file.with_context(|| format!("cannot write {}", path.display()))?;
        if is_new {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// Does not overwrite existing report files until there is a result.
fn write_files(args: &Arguments, runs: &[Run]) -> anyhow::Result<()> {
    if !has_results(runs) {
        return Ok(());
    }
    let write = |path: &Path, text: String| {
        fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
    };
    if let Some(path) = &args.json {
        let json = serde_json::json!({ "about": introduction(args), "runs": report::json(runs) });
        write(path, format!("{json}\n"))?;
    }
    if let Some(path) = &args.html {
        write(path, report::html(&introduction(args), runs)?)?;
    }
    Ok(())
}
