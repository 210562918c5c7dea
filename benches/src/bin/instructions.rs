//! Counts the instructions of the hot paths, and compares them with the accepted counts.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::process::{Command, ExitCode};

use clap::{Parser, Subcommand};
use convoke_benches::instructions::{Accepted, PATHS, Path, count};

/// The accepted counts, by CPU architecture.
const ACCEPTED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/instructions.json");
/// The command that accepts the current counts.
const ACCEPT: &str =
    "cargo run --profile bench --locked -p convoke-benches --bin instructions -- --accept";

/// Counts the instructions of the engine's hot paths under valgrind, and fails if a count is more
/// than 10% above the accepted one.
#[derive(Debug, Parser)]
#[command(name = "instructions")]
struct Arguments {
    /// Accept the current counts, and write them to benches/instructions.json
    #[arg(long)]
    accept: bool,
    #[command(subcommand)]
    part: Option<Part>,
}

#[derive(Debug, Subcommand)]
enum Part {
    /// Run one path; this is what valgrind executes
    #[command(hide = true)]
    Walk {
        /// The name of the path
        path: String,
    },
}

type All = BTreeMap<String, Accepted>;

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let done = match arguments.part {
        Some(Part::Walk { path }) => walk(&path),
        None => counts().and_then(|counts| {
            if arguments.accept {
                accept(counts)
            } else {
                check(&counts)
            }
        }),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(words) => {
            let _ = writeln!(io::stderr(), "instructions: {words}");
            ExitCode::FAILURE
        }
    }
}

fn walk(path: &str) -> Result<(), String> {
    let path = Path::by_name(path).ok_or_else(|| format!("no path is named {path:?}"))?;
    path.walk();
    Ok(())
}

fn counts() -> Result<BTreeMap<String, u64>, String> {
    if cfg!(debug_assertions) {
        return Err(format!("counts need an optimized build: {ACCEPT}"));
    }
    let count = |path: Path| Ok((path.name.to_owned(), count(path)?));
    let counts: Result<_, convoke_benches::instructions::CountError> =
        PATHS.into_iter().map(count).collect();
    counts.map_err(|error| error.to_string())
}

fn check(counts: &BTreeMap<String, u64>) -> Result<(), String> {
    let all = accepted()?;
    if all.is_empty() {
        return Err(format!("{ACCEPTED} has nothing to compare with: {ACCEPT}"));
    }
    let processor = std::env::consts::ARCH;
    let Some(accepted) = all.get(processor) else {
        for (path, count) in counts {
            say(&format!("{path:<36} {count:>10} instructions"));
        }
        say(&format!("no counts are accepted for {processor}: {ACCEPT}"));
        return Ok(());
    };
    let mut bad = Vec::new();
    for (path, &count) in counts {
        let verdict = accepted.judge(path, count);
        let line = format!("{path:<36} {count:>10} instructions  {verdict}");
        say(&line);
        if verdict.is_bad() {
            bad.push(line);
        }
    }
    if bad.is_empty() {
        return Ok(());
    }
    let mut words = "these hot paths have regressed or are new:\n".to_owned();
    bad.iter().for_each(|line| words += &format!("  {line}\n"));
    let compiler = compiler();
    if compiler != accepted.compiler {
        let theirs = &accepted.compiler;
        words += &format!(
            "accepted with {theirs}, counted with {compiler}: the compiler may be the cause\n"
        );
    }
    Err(format!("{words}to accept the current counts: {ACCEPT}"))
}

fn accept(paths: BTreeMap<String, u64>) -> Result<(), String> {
    let mut all = accepted()?;
    let compiler = compiler();
    let current = Accepted { compiler, paths };
    all.insert(std::env::consts::ARCH.to_owned(), current);
    let text = serde_json::to_string_pretty(&all).expect("names and numbers are JSON");
    fs::write(ACCEPTED, text + "\n").map_err(|error| format!("{ACCEPTED}: {error}"))?;
    say("accepted: see benches/instructions.json");
    Ok(())
}

/// The accepted counts of all architectures. Empty if the file does not exist.
fn accepted() -> Result<All, String> {
    let text = match fs::read_to_string(ACCEPTED) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(All::new()),
        Err(error) => return Err(format!("{ACCEPTED}: {error}")),
    };
    serde_json::from_str(&text).map_err(|error| format!("{ACCEPTED}: {error}"))
}

fn compiler() -> String {
    let output = Command::new("rustc").arg("--version").output();
    let words = output.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned());
    words.unwrap_or_else(|_| "an unknown compiler".to_owned())
}

/// Prints a line, and ignores a closed stdout.
fn say(line: &str) {
    let _ = writeln!(io::stdout(), "{line}");
}
