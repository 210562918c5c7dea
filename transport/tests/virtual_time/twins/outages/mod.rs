//! Every outage of a cluster of one, two or three nodes.
//!
//! The files in `outcomes` record how each case ends. A row gives
//! the discovery, the order of the stops and the erased disks, and a column gives the order of the
//! boots. A cell has the [letters](Outcome::letter) of five runs, from best to worst.
//!
//! `UPDATE_EXAMPLES=1` rewrites them. `OUTAGES=TEXT` runs only the rows whose labels contain the text.
//! `UPDATE_EXAMPLES=quick` does not repeat a case whose first run meets the oracle. Its one letter stands for five.

mod case;
mod oracle;

use std::collections::BTreeMap;
use std::fmt::Write as _;

use self::case::{Boot, Outage};
use self::oracle::Outcome;

const RUNS: usize = 5;

/// The outcomes of one case, from best to worst.
type Cell = Vec<Outcome>;

fn path(size: usize) -> String {
    let root = env!("CARGO_MANIFEST_DIR");
    format!("{root}/tests/virtual_time/twins/outages/outcomes/{size}.txt")
}

/// The recorded cells by the label of their row.
fn read(size: usize) -> BTreeMap<String, Vec<Cell>> {
    let text = std::fs::read_to_string(path(size)).unwrap();
    let row = |line: &str| {
        let mut words = line.split_whitespace();
        let label = words.next().unwrap().to_owned();
        let cells = words.map(|cell| cell.chars().cycle().take(RUNS).map(Outcome::of).collect());
        (label, cells.collect())
    };
    text.lines().skip(1).map(row).collect()
}

fn letters(cell: &[Outcome]) -> String {
    cell.iter().copied().map(Outcome::letter).collect()
}

async fn play_cell(outage: &Outage, boot: &Boot, is_quick: bool) -> Cell {
    let mut cell = Cell::new();
    for _ in 0..RUNS {
        cell.push(outage.play(boot).await);
        if is_quick && outage.accepts(cell[0]) {
            break;
        }
    }
    cell.sort();
    cell
}

/// Some cases are races, so one bad run proves nothing. A case is worse if most of its runs end worse than
/// every earlier one, or all of them worse than most earlier ones.
fn is_worse(now: &[Outcome], before: &[Outcome]) -> bool {
    now[RUNS / 2] > before[RUNS - 1] || now[0] > before[RUNS / 2]
}

async fn record(size: usize, only: &str, is_quick: bool) {
    let boots = Boot::all(size);
    let header: Vec<_> = boots
        .iter()
        .map(|it| format!("{:RUNS$}", it.label()))
        .collect();
    let mut text = format!("{:30} {}\n", "boot", header.join(" ").trim_end());
    let before = std::fs::read_to_string(path(size)).unwrap_or_default();
    for outage in Outage::all(size) {
        let mut row = format!("{:30}", outage.label());
        match before.lines().find(|line| line.starts_with(&row)) {
            Some(line) if !row.contains(only) => row = line.into(),
            _ => {
                for boot in &boots {
                    let cell = play_cell(&outage, boot, is_quick).await;
                    write!(row, " {:RUNS$}", letters(&cell)).unwrap();
                }
            }
        }
        writeln!(text, "{}", row.trim_end()).unwrap();
    }
    std::fs::write(path(size), text).unwrap();
}

async fn check(size: usize) {
    let only = std::env::var("OUTAGES").unwrap_or_default();
    if let Some(mode) = std::env::var_os("UPDATE_EXAMPLES") {
        return record(size, &only, mode == "quick").await;
    }
    let (recorded, mut worse) = (read(size), String::new());
    let mut outages = Outage::all(size);
    outages.retain(|outage| outage.label().contains(&only));
    assert!(!outages.is_empty(), "no label contains {only}");
    for outage in outages {
        let label = outage.label();
        for (boot, before) in Boot::all(size).iter().zip(&recorded[&label]) {
            if outage.play(boot).await <= before[RUNS / 2] {
                continue;
            }
            let now = play_cell(&outage, boot, false).await;
            if is_worse(&now, before) {
                let (boot, now, before) = (boot.label(), letters(&now), letters(before));
                writeln!(worse, "{label}, boot {boot}: {now} instead of {before}").unwrap();
            }
        }
    }
    assert!(worse.is_empty(), "these end worse than recorded:\n{worse}");
}

#[tokio::test(start_paused = true)]
async fn of_one_node() {
    check(1).await;
}

#[tokio::test(start_paused = true)]
async fn of_two_nodes() {
    check(2).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "long: twin is of_two_nodes"]
async fn of_three_nodes() {
    check(3).await;
}
