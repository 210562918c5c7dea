//! Makes the table of simulated clusters in `benches/docs/simulated.md`, and checks its targets.
//!
//! Each cell comes from one `convoke simulate --json` command, so the table is the same on every
//! machine.

mod growth;
mod reading;
mod rows;
mod simulate;
mod table;

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;
use std::{env, fs};

use anyhow::{Context as _, ensure};
use clap::Parser;

use crate::harness::{exit_code, program};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/simulated.md");

/// Simulates Convoke and models of memberlist and SWIM, and prints a Markdown table. Takes more than an hour on
/// two cores, and 13 GB of memory. Exits with 1 if a target is missed or an invariant is violated.
#[derive(Debug, Parser)]
#[command(name = "proof")]
struct Arguments {
    /// Use smaller clusters and fewer seeds, which takes a few minutes
    #[arg(long)]
    quick: bool,
    /// Only this group of rows (repeatable)
    #[arg(long = "row", value_name = "N", value_parser = clap::value_parser!(u8).range(1..=rows::GROUPS.len() as i64))]
    rows: Vec<u8>,
    /// Number of seeds for every row [default: each row's own]
    #[arg(long, value_name = "K", value_parser = clap::value_parser!(u64).range(1..=10_000))]
    seeds: Option<u64>,
    /// Make the table of growth instead, for benches/docs/growth.md
    #[arg(long, conflicts_with_all = ["rows", "seeds"])]
    growth: bool,
    /// Put the table into its page, between the markers
    #[arg(long, conflicts_with_all = ["quick", "rows"])]
    write: bool,
    /// The `convoke` program [default: the one beside this program, which `cargo run` builds]
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
}

/// The program.
pub fn main() -> ExitCode {
    exit_code(run(&Arguments::parse()))
}

fn run(args: &Arguments) -> anyhow::Result<()> {
    let page = if args.growth { growth::PAGE } else { PAGE };
    if args.write {
        page_with(page, "")?;
    }
    let program = program::convoke(args.program.as_deref(), env::var_os("CARGO").is_some())?;
    if args.growth {
        let table = growth::table(&program, args.quick)?;
        let _ = write!(io::stdout(), "{table}");
        return if args.write {
            store(page, &table)
        } else {
            Ok(())
        };
    }
    let rows = rows::plan(&args.rows, args.quick, args.seeds);
    let outcomes = simulate::all(&program, &rows);

    let mut flags = Vec::from_iter(args.quick.then(|| "--quick".to_owned()));
    flags.extend(args.rows.iter().map(|row| format!("--row {row}")));
    flags.extend(args.seeds.map(|seeds| format!("--seeds {seeds}")));
    flags.extend((!args.quick && args.rows.is_empty()).then(|| "--write".to_owned()));
    let table = table::markdown(&flags.join(" "), &rows, &outcomes);
    // The page is written even if stdout is closed.
    let _ = write!(io::stdout(), "{table}");
    let mut commands = rows.iter().flat_map(|row| row.case.commands());
    ensure!(
        commands.all(|command| outcomes.contains_key(&command)),
        "a simulation failed, see above; nothing was written"
    );
    if args.write {
        store(page, &table)?;
    }
    let missed = Vec::from_iter(table::missed(&rows, &outcomes));
    ensure!(missed.is_empty(), "targets missed:\n{}", missed.join("\n"));
    Ok(())
}

fn store(path: &str, table: &str) -> anyhow::Result<()> {
    fs::write(path, page_with(path, table)?).with_context(|| format!("cannot write {path}"))
}

fn page_with(path: &str, table: &str) -> anyhow::Result<String> {
    let page = fs::read_to_string(path).with_context(|| format!("cannot read {path}"))?;
    table::insert(&page, table).with_context(|| path.to_owned())
}
