//! The JSON report.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::figures::{Figures, Never};
use super::outages::Outages;
use super::plan::{Plan, VERSION};
use super::row::{Row, Traffic, millis};
use super::sides::SideReport;
use crate::text::distribution::Percentiles;

/// The JSON report. Scripts depend on its keys, so keys may only be added.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Report {
    scenario: String,
    protocol: String,
    net: String,
    nodes: usize,
    seeds: u64,
    first_seed: u64,
    loss: f64,
    set: BTreeMap<String, String>,
    #[serde(serialize_with = "millis")]
    probe_interval_ms: Duration,
    #[serde(serialize_with = "millis")]
    suspicion_min_ms: Duration,
    version: &'static str,
    trace_hash: String,
    failed_seeds: Vec<u64>,
    result: Outcome,
    pub(super) runs: Vec<Row>,
    violations: Vec<Violation>,
    command: String,
}

#[derive(Clone, Debug, Serialize)]
struct Outcome {
    known_by_all_ms: Percentiles,
    known_ms: Percentiles,
    first_suspected_ms: Percentiles,
    first_failed_ms: Percentiles,
    failed_everywhere_ms: Percentiles,
    /// One sample for each run of a mass crash or a partition.
    first_failure_known_ms: Percentiles,
    last_failure_known_ms: Percentiles,
    healed_ms: Percentiles,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    sides: Vec<SideReport>,
    #[serde(skip_serializing_if = "Outages::is_empty")]
    quorum: Outages,
    /// Timeouts, which the distributions above exclude.
    never_known: u64,
    never_failed: u64,
    never_healed: u64,
    /// How long the scenario waited for those outcomes. Null without a timeout.
    #[serde(serialize_with = "millis")]
    never_known_within_ms: Option<Duration>,
    #[serde(serialize_with = "millis")]
    never_failed_within_ms: Option<Duration>,
    #[serde(serialize_with = "millis")]
    never_healed_within_ms: Option<Duration>,
    including_timeouts: IncludingTimeouts,
    /// The longest pause that was survived in every run.
    #[serde(serialize_with = "millis")]
    longest_pause_ms: Option<Duration>,
    /// Runs that healed, but had not converged at their end.
    healed_then_diverged: u64,
    false_failed_events: u64,
    /// The number of `false_failed_events` that healthy nodes raised.
    false_failed_events_at_healthy: u64,
    false_failed_members: u64,
    /// The same for all running members, including those that were paused, cut off or losing packets.
    running_failed_events: u64,
    running_failed_members: u64,
    /// Those two without the verdicts across a partition, which are correct.
    wrong_verdicts: u64,
    wrong_verdict_members: u64,
    suspicions: u64,
    refutations: u64,
    /// Includes the unfinished runs.
    #[serde(flatten)]
    traffic: Option<Traffic>,
    converged: bool,
}

/// The distributions that can time out, with each timeout as a sample.
#[derive(Clone, Debug, Serialize)]
struct IncludingTimeouts {
    known_by_all_ms: Percentiles,
    failed_everywhere_ms: Percentiles,
    last_failure_known_ms: Percentiles,
    healed_ms: Percentiles,
}

#[derive(Clone, Debug, Serialize)]
struct Violation {
    seed: u64,
    what: String,
    replay: String,
}

impl Report {
    pub(super) fn new(plan: &Plan, figures: &Figures) -> Self {
        let setup = &plan.setup;
        let violations = figures.faults.iter().flat_map(|fault| {
            fault.violations.iter().map(|what| Violation {
                seed: fault.seed,
                what: what.clone(),
                replay: plan.replay(fault.seed),
            })
        });
        Self {
            scenario: plan.scenario.clone(),
            protocol: plan.protocol.clone(),
            net: plan.net.clone(),
            nodes: setup.nodes,
            seeds: figures.runs,
            first_seed: plan.first_seed,
            loss: setup.loss,
            set: plan.set.clone(),
            probe_interval_ms: plan.probe_interval(),
            suspicion_min_ms: plan.suspicion_min(),
            version: VERSION,
            trace_hash: figures.trace_hash(),
            failed_seeds: figures.failed_seeds.clone(),
            result: Outcome::new(figures, figures.never(setup)),
            runs: figures.rows.clone(),
            violations: violations.collect(),
            command: plan.command(),
        }
    }
}

impl Outcome {
    fn new(figures: &Figures, never: Never) -> Self {
        Self {
            known_by_all_ms: figures.known_by_all.percentiles(),
            known_ms: figures.known.percentiles(),
            first_suspected_ms: figures.first_suspected.percentiles(),
            first_failed_ms: figures.first_failed.percentiles(),
            failed_everywhere_ms: figures.failed_everywhere.percentiles(),
            first_failure_known_ms: figures.first_failure_known.percentiles(),
            last_failure_known_ms: figures.last_failure_known.percentiles(),
            healed_ms: figures.healed.percentiles(),
            sides: figures.sides.reports(),
            quorum: figures.outages.clone(),
            never_known: never.known,
            never_failed: never.failed,
            never_healed: never.healed,
            never_known_within_ms: (never.known > 0).then_some(never.detection_limit),
            never_failed_within_ms: (never.failed > 0).then_some(never.detection_limit),
            never_healed_within_ms: (never.healed > 0).then_some(never.heal_limit),
            including_timeouts: IncludingTimeouts {
                known_by_all_ms: figures.known_by_all.percentiles_with(never.known),
                failed_everywhere_ms: figures.failed_everywhere.percentiles_with(never.failed),
                last_failure_known_ms: figures
                    .last_failure_known
                    .percentiles_with(figures.last_failure_missed),
                healed_ms: figures.healed.percentiles_with(never.healed),
            },
            longest_pause_ms: figures
                .rows
                .iter()
                .filter_map(|row| row.longest_pause)
                .min(),
            healed_then_diverged: figures.healed_then_diverged,
            false_failed_events: figures.false_failed_events,
            false_failed_events_at_healthy: figures.false_failed_events_at_healthy,
            false_failed_members: figures.false_failed_members,
            running_failed_events: figures.running_failed_events,
            running_failed_members: figures.running_failed_members,
            wrong_verdicts: figures.wrong_verdicts,
            wrong_verdict_members: figures.wrong_verdict_members,
            suspicions: figures.suspicions,
            refutations: figures.refutations,
            traffic: Traffic::mean(figures.rows.iter()),
            converged: figures.converged(),
        }
    }
}
