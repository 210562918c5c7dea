//! The figures of one run.

use std::time::Duration;

use convoke_core::sim::report::{Cut, Outcome, Scenario, Setup};
use serde::{Serialize, Serializer};

/// A row of the JSON report. Each time is the run's longest sample, and `None` without one or after a timeout.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Row {
    seed: u64,
    converged: bool,
    #[serde(rename = "known_by_all_ms", serialize_with = "millis")]
    pub(super) known_by_all: Option<Duration>,
    #[serde(rename = "failed_everywhere_ms", serialize_with = "millis")]
    pub(super) failed_everywhere: Option<Duration>,
    #[serde(rename = "first_failure_known_ms", serialize_with = "millis")]
    first_failure_known: Option<Duration>,
    #[serde(rename = "last_failure_known_ms", serialize_with = "millis")]
    last_failure_known: Option<Duration>,
    #[serde(rename = "healed_ms", serialize_with = "millis")]
    pub(super) healed: Option<Duration>,
    #[serde(rename = "longest_pause_ms", serialize_with = "millis")]
    pub(super) longest_pause: Option<Duration>,
    /// The time limit, if the event had not ended by then.
    #[serde(rename = "unfinished_after_ms", serialize_with = "millis")]
    pub(super) unfinished_after: Option<Duration>,
    false_failed_events: u64,
    running_failed_events: u64,
    running_failed_members: u64,
    pub(super) wrong_verdicts: u64,
    pub(super) wrong_verdict_members: u64,
    #[serde(flatten)]
    pub(super) traffic: Traffic,
}

/// What a surviving node sent on average, and what the busiest one sent.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Traffic {
    #[serde(serialize_with = "rounded")]
    pub(super) messages_per_node: f64,
    #[serde(serialize_with = "rounded")]
    pub(super) messages_per_node_per_s: f64,
    #[serde(serialize_with = "rounded")]
    pub(super) bytes_per_node: f64,
    #[serde(serialize_with = "rounded")]
    pub(super) bytes_per_node_per_s: f64,
    pub(super) bytes_of_busiest_node: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) between_zones: Option<ZoneTraffic>,
}

/// What all nodes together sent to other zones.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct ZoneTraffic {
    pub(super) bytes: u64,
    pub(super) bytes_per_s: u64,
    /// From the end of a partition until it had healed.
    pub(super) heal_bytes: Option<u64>,
}

impl Row {
    pub(super) fn new(setup: &Setup, outcome: &Outcome) -> Self {
        let run = &outcome.run;
        // A partition that does not heal has still been detected, and its traffic is that of the cut.
        let (unfinished_after, has_all_samples) = if has_sides(setup) {
            (
                run.failed_everywhere.is_empty().then_some(run.measured),
                true,
            )
        } else {
            (outcome.gave_up_after, run.missed == 0)
        };
        let longest = |times: &[Duration]| times.iter().copied().max().filter(|_| has_all_samples);
        Self {
            seed: run.seed,
            converged: run.converged,
            known_by_all: longest(&run.known_by_all),
            failed_everywhere: longest(&run.failed_everywhere),
            first_failure_known: outcome.first_failure_known,
            last_failure_known: outcome.last_failure_known,
            healed: longest(&run.healed),
            longest_pause: outcome.longest_pause,
            unfinished_after,
            false_failed_events: run.false_failed_events,
            running_failed_events: outcome.running_failed_events,
            running_failed_members: outcome.running_failed_members,
            wrong_verdicts: outcome.wrong_verdicts,
            wrong_verdict_members: outcome.wrong_verdict_members,
            traffic: Traffic::of(setup, outcome),
        }
    }

    pub(super) fn is_finished(&self) -> bool {
        self.unfinished_after.is_none()
    }
}

impl Traffic {
    fn of(setup: &Setup, outcome: &Outcome) -> Self {
        let run = &outcome.run;
        let (living, seconds) = (run.living.max(1) as f64, run.measured.as_secs_f64());
        let (messages, bytes) = (run.messages as f64 / living, run.bytes as f64 / living);
        let rate = |total: f64| if seconds > 0.0 { total / seconds } else { 0.0 };
        Self {
            messages_per_node: messages,
            messages_per_node_per_s: rate(messages),
            bytes_per_node: bytes,
            bytes_per_node_per_s: rate(bytes),
            bytes_of_busiest_node: run.bytes_of_busiest,
            between_zones: setup.params.zones.map(|_| ZoneTraffic {
                bytes: outcome.bytes_between_zones,
                bytes_per_s: rate(outcome.bytes_between_zones as f64).round() as u64,
                heal_bytes: outcome.heal_bytes_between_zones,
            }),
        }
    }

    /// The means over these runs, and the busiest node of any. `None` without runs.
    pub(super) fn mean<'a>(rows: impl Iterator<Item = &'a Row>) -> Option<Self> {
        let all: Vec<_> = rows.map(|row| row.traffic).collect();
        let mean = |of: fn(&Self) -> f64| all.iter().map(of).sum::<f64>() / all.len() as f64;
        Some(Self {
            bytes_of_busiest_node: all.iter().map(|it| it.bytes_of_busiest_node).max()?,
            messages_per_node: mean(|it| it.messages_per_node),
            messages_per_node_per_s: mean(|it| it.messages_per_node_per_s),
            bytes_per_node: mean(|it| it.bytes_per_node),
            bytes_per_node_per_s: mean(|it| it.bytes_per_node_per_s),
            between_zones: ZoneTraffic::mean(&all),
        })
    }
}

impl ZoneTraffic {
    /// The mean of each figure, over the runs that have it.
    fn mean(runs: &[Traffic]) -> Option<Self> {
        let mean = |of: fn(Self) -> Option<u64>| {
            let values = runs.iter().filter_map(|run| of(run.between_zones?));
            values
                .clone()
                .sum::<u64>()
                .checked_div(values.count() as u64)
        };
        Some(Self {
            bytes: mean(|it| Some(it.bytes))?,
            bytes_per_s: mean(|it| Some(it.bytes_per_s))?,
            heal_bytes: mean(|it| it.heal_bytes),
        })
    }
}

/// Whether the scenario separates the nodes, and times how they detect that.
pub(super) fn has_sides(setup: &Setup) -> bool {
    setup.scenario == Scenario::Partition
        && matches!(setup.params.cut, None | Some(Cut::Both | Cut::OneWay))
}

/// Serializes a time, or an optional one, in milliseconds.
pub(super) fn millis<S: Serializer>(
    time: &(impl Into<Option<Duration>> + Copy),
    to: S,
) -> Result<S::Ok, S::Error> {
    (*time)
        .into()
        .map(|time| time.as_micros() as f64 / 1e3)
        .serialize(to)
}

/// Serializes a number with three decimals.
fn rounded<S: Serializer>(number: &f64, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_f64((number * 1000.0).round() / 1000.0)
}
