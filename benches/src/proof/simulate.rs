//! Runs `convoke simulate --json`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;
use std::thread;

use anyhow::{Context as _, ensure};
use serde::Deserialize;

use super::rows::Row;
use crate::harness::progress;

/// A cluster of at least this size takes one core and most of the memory. Such clusters run one at
/// a time, in parallel with the smaller ones.
const LARGE: usize = 5000;

/// The result of each command, by its arguments. A command that failed has none.
pub(super) type Outcomes = BTreeMap<String, Outcome>;

#[derive(Deserialize)]
struct Report {
    result: Outcome,
    runs: Vec<Run>,
    violations: Vec<serde_json::Value>,
}

#[derive(Deserialize)]
struct Run {
    unfinished_after_ms: Option<f64>,
}

/// The `result` object of the JSON.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Outcome {
    pub(super) including_timeouts: Times,
    pub(super) never_known: u64,
    pub(super) never_failed: u64,
    pub(super) never_healed: u64,
    pub(super) never_known_within_ms: Option<f64>,
    pub(super) never_failed_within_ms: Option<f64>,
    pub(super) never_healed_within_ms: Option<f64>,
    /// Whether a run reached its time limit, so that the traffic covers only a part of the event.
    #[serde(skip)]
    pub(super) is_unfinished: bool,
    pub(super) running_failed_events: u64,
    pub(super) running_failed_members: u64,
    pub(super) healed_then_diverged: u64,
    pub(super) false_failed_events: u64,
    pub(super) false_failed_events_at_healthy: u64,
    pub(super) false_failed_members: u64,
    pub(super) suspicions: u64,
    pub(super) messages_per_node: f64,
    pub(super) messages_per_node_per_s: f64,
    pub(super) bytes_per_node: f64,
    pub(super) bytes_per_node_per_s: f64,
    pub(super) bytes_of_busiest_node: f64,
    pub(super) converged: bool,
    /// The sides of a partition.
    #[serde(default)]
    pub(super) sides: Vec<Side>,
}

#[derive(Debug, Default, Deserialize)]
pub(super) struct Side {
    pub(super) lost_quorum_ms: Percentiles,
    pub(super) stopped_answering_ms: Percentiles,
}

#[derive(Debug, Default, Deserialize)]
pub(super) struct Times {
    pub(super) known_by_all_ms: Percentiles,
    pub(super) failed_everywhere_ms: Percentiles,
    pub(super) last_failure_known_ms: Percentiles,
    pub(super) healed_ms: Percentiles,
}

/// `None` is a timeout.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Percentiles {
    pub(super) p50: Option<f64>,
    pub(super) p99: Option<f64>,
    pub(super) max: Option<f64>,
    pub(super) samples: u64,
}

/// Runs each distinct command of the rows once, and prints the errors of those that fail.
pub(super) fn all(program: &Path, rows: &[Row]) -> Outcomes {
    let run = |large: bool| {
        let rows = rows
            .iter()
            .filter(|row| (row.case.size.nodes >= LARGE) == large);
        let commands = BTreeSet::from_iter(rows.flat_map(|row| row.case.commands()));
        let (total, mut outcomes) = (commands.len(), Outcomes::new());
        for (number, arguments) in (1..).zip(commands) {
            progress(format!("{number}/{total}: convoke simulate {arguments}"));
            match simulate(program, &arguments) {
                Ok(outcome) => drop(outcomes.insert(arguments, outcome)),
                Err(error) => progress(format!("convoke simulate {arguments}: {error:#}")),
            }
        }
        outcomes
    };
    thread::scope(|scope| {
        let large = scope.spawn(|| run(true));
        let mut outcomes = run(false);
        outcomes.extend(large.join().expect("running commands does not panic"));
        outcomes
    })
}

pub(super) fn simulate(program: &Path, arguments: &str) -> anyhow::Result<Outcome> {
    let mut command = Command::new(program);
    command
        .args(["simulate", "--json"])
        .args(arguments.split(' '));
    let output = command.env_clear().output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    // A run that does not converge exits with 1, but has a result.
    let report: Report = serde_json::from_slice(&output.stdout)
        .with_context(|| format!("no usable result ({}) {}", output.status, errors.trim()))?;
    ensure!(
        report.violations.is_empty(),
        "an invariant was violated: {errors}"
    );
    Ok(Outcome {
        is_unfinished: report
            .runs
            .iter()
            .any(|run| run.unfinished_after_ms.is_some()),
        ..report.result
    })
}
