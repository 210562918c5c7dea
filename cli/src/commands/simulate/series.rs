//! Several sizes, protocols or settings in one command: a table, or one JSON object, that compares them.

use std::time::Duration;

use convoke_core::sim::report::{Contender, Operation, Scenario, Script};
use serde::Serialize;

use super::figures::{FalseFailures, Fault, Figures, Never};
use super::outages::Outages;
use super::plan::{Plan, VERSION};
use super::report::Report;
use super::row::{Row, has_sides};
use super::table::{
    LEAVE_TRAFFIC, LOWER_BOUNDS, OUTAGE, SILENT_CRASH, is_crash_silent, lower_first, name, percent,
};
use super::words::{bytes, count, counted, human_duration};

/// The runs of one plan. Unlike [`Figures`], it has no histograms, which take megabytes each.
#[derive(Debug)]
pub(super) struct Point {
    /// Has only the seeds that have run.
    pub(super) plan: Plan,
    pub(super) report: Report,
    pub(super) faults: Vec<Fault>,
    pub(super) faulty: u64,
    never: Never,
    false_failures: FalseFailures,
    outages: Outages,
}

/// The time and the traffic by which a scenario is compared.
#[derive(Clone, Copy, Debug)]
pub(super) struct Headline {
    pub(super) time: &'static str,
    sample: fn(&Row) -> Option<Duration>,
    /// The scenario's traffic is a rate. Otherwise it is the total for its event.
    pub(super) is_rate: bool,
}

/// The least, the median and the greatest of some values.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Spread {
    pub(super) least: f64,
    pub(super) median: f64,
    pub(super) greatest: f64,
}

/// The JSON report. Each result is the report of a command with single values.
#[derive(Debug, Serialize)]
pub(super) struct SeriesReport {
    command: String,
    results: Vec<Report>,
}

impl Headline {
    pub(super) fn of(plan: &Plan) -> Self {
        use Scenario::*;
        let scenario = plan.setup.scenario;
        let (time, sample): (_, fn(&Row) -> Option<Duration>) = match scenario {
            Leave => ("until all nodes know", |row| row.known_by_all),
            JoinStorm if plan.script == Script::Operation(Operation::RollingRestart) => {
                ("until all member lists agree, in the slowest wave", |row| {
                    row.known_by_all
                })
            }
            JoinStorm => ("until all member lists agree", |row| row.known_by_all),
            MassCrash => ("until all nodes have detected all crashes", |row| {
                row.failed_everywhere
            }),
            Crash => ("until all nodes have detected the crash", |row| {
                row.failed_everywhere
            }),
            Anomalies => ("until all have detected a long pause, at worst", |row| {
                row.failed_everywhere
            }),
            Partition => ("until every node lists only its side", |row| {
                row.failed_everywhere
            }),
            Churn => ("from the end of the churn until all lists agree", |row| {
                row.healed
            }),
            RestartAll | Loss | Asymmetric | Steady | Flapping => {
                ("until the cluster has recovered", |row| row.healed)
            }
        };
        let is_rate = !matches!(scenario, Leave | JoinStorm | RestartAll);
        Self {
            time,
            sample,
            is_rate,
        }
    }

    pub(super) fn traffic(self, value: f64) -> String {
        bytes(value) + if self.is_rate { "/s" } else { "" }
    }
}

impl Spread {
    pub(super) fn of(values: &[f64]) -> Option<Self> {
        let mut sorted = values.to_vec();
        sorted.sort_by(f64::total_cmp);
        Some(Self {
            least: *sorted.first()?,
            median: sorted[(sorted.len() - 1) / 2].midpoint(sorted[sorted.len() / 2]),
            greatest: *sorted.last()?,
        })
    }
}

impl Point {
    pub(super) fn new(plan: &Plan, figures: &Figures) -> Self {
        let mut plan = plan.clone();
        plan.seeds = figures.runs;
        Self {
            report: Report::new(&plan, figures),
            never: figures.never(&plan.setup),
            false_failures: figures.false_failures(),
            outages: figures.outages.clone(),
            plan,
            faults: figures.faults.clone(),
            faulty: figures.faulty,
        }
    }

    /// In seconds. An unfinished run counts with its time limit.
    pub(super) fn time(&self) -> Option<Spread> {
        let sample = Headline::of(&self.plan).sample;
        self.spread(|row| Some(row.unfinished_after.or(sample(row))?.as_secs_f64()))
    }

    /// The number of unfinished runs and their time limit in seconds, if there are any.
    pub(super) fn timeouts(&self) -> Option<(u64, f64)> {
        let limits = || {
            self.report
                .runs
                .iter()
                .filter_map(|row| row.unfinished_after)
        };
        Some((limits().count() as u64, limits().min()?.as_secs_f64()))
    }

    /// The time to heal a partition, in seconds. A run that did not heal counts with its time limit.
    pub(super) fn heal(&self) -> Option<Spread> {
        self.spread(|row| Some(row.healed.unwrap_or(self.never.heal_limit).as_secs_f64()))
    }

    /// Like [`Self::timeouts`], for the heal.
    pub(super) fn heal_timeouts(&self) -> Option<(u64, f64)> {
        (self.never.healed > 0).then_some((self.never.healed, self.never.heal_limit.as_secs_f64()))
    }

    pub(super) fn is_partition(&self) -> bool {
        self.plan.setup.scenario == Scenario::Partition
    }

    /// The bytes of a node in the finished runs, in all or per second.
    pub(super) fn traffic(&self) -> Option<Spread> {
        let is_rate = Headline::of(&self.plan).is_rate;
        self.spread(|row| {
            let bytes = if is_rate {
                row.traffic.bytes_per_node_per_s
            } else {
                row.traffic.bytes_per_node
            };
            row.is_finished().then_some(bytes)
        })
    }

    /// The members with a wrong verdict in a run.
    pub(super) fn wrongly_failed(&self) -> Option<Spread> {
        self.spread(|row| Some(row.wrong_verdict_members as f64))
    }

    /// The longest pause that was survived in a run, in seconds.
    pub(super) fn pause(&self) -> Option<Spread> {
        self.spread(|row| Some(row.longest_pause?.as_secs_f64()))
    }

    fn spread(&self, value: impl Fn(&Row) -> Option<f64>) -> Option<Spread> {
        Spread::of(
            &self
                .report
                .runs
                .iter()
                .filter_map(value)
                .collect::<Vec<_>>(),
        )
    }

    /// The headings and cells of its row in the table.
    fn cells(&self, series: &[Self]) -> Vec<(&'static str, Option<String>)> {
        let (plan, time) = (&self.plan, self.time());
        let sum = |of: fn(&Row) -> u64| Some(count(self.report.runs.iter().map(of).sum()));
        let median = |times: Option<Spread>, timeouts: Option<(u64, f64)>| {
            let is_over = timeouts.is_some_and(|(runs, _)| 2 * runs >= plan.seeds);
            let over = if is_over { "> " } else { "" };
            times.map(|times| format!("{over}{}", seconds(times.median)))
        };
        let range = match self.timeouts() {
            None => time.map(|it| format!("{} to {}", seconds(it.least), seconds(it.greatest))),
            Some((runs, limit)) => Some(format!(
                "{} not within {}",
                counted(runs, "run"),
                seconds(limit)
            )),
        };
        let mut cells = vec![
            ("PROTOCOL", Some(plan.protocol.clone())),
            ("NODES", Some(count(plan.setup.nodes as u64))),
        ];
        if series.iter().any(|point| point.plan.step.is_some()) {
            cells.push((
                "SETTING",
                plan.step
                    .as_ref()
                    .map(|step| format!("{}={}", step.key, step.value)),
            ));
        }
        cells.extend([
            ("RUNS", Some(count(plan.seeds))),
            ("TIME", median(time, self.timeouts())),
            ("RANGE", range),
            (
                "TRAFFIC PER NODE",
                self.traffic()
                    .map(|it| Headline::of(plan).traffic(it.median)),
            ),
        ]);
        if self.is_partition() {
            cells.push(("HEAL", median(self.heal(), self.heal_timeouts())));
        }
        if has_outages(series) {
            cells.push(("NO QUORUM", self.outages.cell()));
        }
        if plan.setup.params.zones.is_some() {
            let rate = self.spread(|row| {
                let traffic = row.traffic.between_zones.filter(|_| row.is_finished());
                Some(traffic?.bytes_per_s as f64)
            });
            cells.push(("BETWEEN ZONES", rate.map(|it| bytes(it.median) + "/s")));
        }
        if plan.script == Script::PauseTolerance {
            cells.extend([
                ("PAUSE", self.pause().map(|it| seconds(it.least))),
                ("MEDIAN PAUSE", self.pause().map(|it| seconds(it.median))),
            ]);
        } else {
            cells.push((
                "FALSE FAILURES",
                Some(count(self.false_failures.at_healthy)),
            ));
            if has_impaired_verdicts(series) {
                cells.push(("AT IMPAIRED", Some(count(self.false_failures.at_impaired))));
            }
            cells.extend([
                ("WRONG VERDICTS", sum(|row| row.wrong_verdicts)),
                (
                    "MEMBERS",
                    self.wrongly_failed().map(|it| it.median.to_string()),
                ),
            ]);
        }
        cells.push(("SUSPICION", Some(human_duration(plan.suspicion_min()))));
        cells
    }
}

impl SeriesReport {
    pub(super) fn new(command: &str, points: &[Point]) -> Self {
        let report = |point: &Point| point.report.clone();
        Self {
            command: command.to_owned(),
            results: points.iter().map(report).collect(),
        }
    }
}

/// The points of each protocol, by size.
pub(super) fn lines(points: &[Point]) -> impl Iterator<Item = (Contender, Vec<&Point>)> {
    let of = |protocol| {
        Vec::from_iter(
            points
                .iter()
                .filter(|it| it.plan.setup.protocol == protocol),
        )
    };
    let protocols = [Contender::Convoke, Contender::Lifeguard, Contender::Swim];
    let lines = protocols.map(|protocol| (protocol, of(protocol)));
    lines.into_iter().filter(|(_, points)| !points.is_empty())
}

/// Whether the runs had anything to time. A steady cluster has not.
pub(super) fn has_time(points: &[Point]) -> bool {
    points.iter().any(|it| it.time().is_some())
}

fn has_outages(points: &[Point]) -> bool {
    points.iter().any(|point| !point.outages.is_empty())
}

fn has_impaired_verdicts(points: &[Point]) -> bool {
    points
        .iter()
        .any(|point| point.false_failures.at_impaired > 0)
}

/// Says which partitions did not heal. Their time and traffic, which are those of the cut, do not show it.
pub(super) fn unhealed(points: &[Point]) -> Vec<String> {
    let note = |(protocol, mut points): (Contender, Vec<&Point>)| {
        points.retain(|point| has_sides(&point.plan.setup) && point.never.healed > 0);
        let limit = human_duration(points.first()?.never.heal_limit);
        let runs = counted(points.iter().map(|point| point.never.healed).sum(), "run");
        Some(format!(
            "With {}, {runs} did not heal within {limit} after the cut.",
            name(protocol)
        ))
    };
    lines(points).filter_map(note).collect()
}

pub(super) fn seconds(value: f64) -> String {
    human_duration(Duration::from_secs_f64(value))
}

/// The loss rate as the end of a title, unless it is swept.
pub(super) fn loss(plan: &Plan) -> String {
    match &plan.step {
        Some(step) if step.key == "loss" => String::new(),
        _ => format!(", {} % loss", percent(plan.setup.loss)),
    }
}

/// The text report. `points` is not empty.
pub(super) fn table(command: &str, points: &[Point]) -> String {
    let plan = &points[0].plan;
    let headings = points[0].cells(points).into_iter();
    let mut rows = vec![headings.map(|(heading, _)| heading.to_owned()).collect()];
    for point in lines(points).flat_map(|(_, points)| points) {
        let cells = point.cells(points).into_iter();
        rows.push(
            cells
                .map(|(_, cell)| cell.unwrap_or_else(|| "-".to_owned()))
                .collect(),
        );
    }
    format!(
        "{}: {}\n{} network: {}{}\n\n{}\n{}\nversion {VERSION}\nreproduce with: {command}\n",
        plan.scenario,
        lower_first(&plan.meaning),
        plan.net,
        lower_first(&plan.travel),
        loss(plan),
        aligned(&rows),
        notes(points).join("\n"),
    )
}

/// Aligns the first column on the left, and the others on the right.
fn aligned(rows: &[Vec<String>]) -> String {
    let width = |column: usize| {
        rows.iter()
            .map(|row| row[column].chars().count())
            .fold(0, usize::max)
    };
    let widths: Vec<_> = (0..rows[0].len()).map(width).collect();
    let line = |row: &Vec<String>| {
        let rest = row.iter().zip(&widths).skip(1);
        let rest: String = rest
            .map(|(cell, width)| format!("  {cell:>width$}"))
            .collect();
        format!("{:<1$}{rest}\n", row[0], widths[0])
    };
    rows.iter().map(line).collect()
}

fn notes(points: &[Point]) -> Vec<String> {
    let plan = &points[0].plan;
    let mut notes = if has_time(points) {
        let time = Headline::of(plan).time;
        vec![
            format!("Times are {time}. Time and traffic are medians over the runs."),
            LOWER_BOUNDS.to_owned(),
        ]
    } else {
        vec!["Traffic is the median over the runs.".to_owned()]
    };
    if points.iter().any(|point| point.timeouts().is_some()) {
        notes.push("Traffic leaves out the runs that did not finish.".to_owned());
    }
    if plan.setup.scenario == Scenario::Leave {
        notes.push(LEAVE_TRAFFIC.to_owned());
    }
    if is_crash_silent(plan) {
        notes.push(SILENT_CRASH.to_owned());
    }
    if points[0].is_partition() {
        notes.push(
            "HEAL is the median time from the end of the cut until all member lists agree."
                .to_owned(),
        );
    }
    notes.extend(unhealed(points));
    if has_outages(points) {
        notes.push(format!(
            "NO QUORUM is each side's longest time without quorum. {OUTAGE}"
        ));
    }
    if plan.setup.params.zones.is_some() {
        notes.push("BETWEEN ZONES is what all nodes together sent to other zones.".to_owned());
    }
    notes.push(String::from(if plan.script == Script::PauseTolerance {
        "PAUSE is the longest that was survived in every run, and MEDIAN PAUSE in half of them."
    } else if has_sides(&plan.setup) {
        "FALSE FAILURES counts events about healthy members, at nodes that could reach them and in all runs.\n\
         WRONG VERDICTS counts those about any running member, except across the partition.\n\
         MEMBERS is the median number of members with a wrong verdict in a run."
    } else {
        "FALSE FAILURES counts events about healthy members, at healthy nodes and in all runs.\n\
         WRONG VERDICTS counts those about any running member, even if it was paused, cut off or losing packets.\n\
         MEMBERS is the median number of running members that were declared failed in a run."
    }));
    if has_impaired_verdicts(points) && plan.script != Script::PauseTolerance {
        notes.push("AT IMPAIRED counts events about healthy members at nodes that were paused or losing packets.".to_owned());
    }
    notes.push(
        "SUSPICION is the minimum suspicion timeout: a longer one tolerates longer pauses."
            .to_owned(),
    );
    let models = lines(points).filter(|(protocol, _)| *protocol != Contender::Convoke);
    notes.extend(
        models.map(|(protocol, points)| {
            format!("{} is {}.", points[0].plan.protocol, name(protocol))
        }),
    );
    notes
}

#[cfg(test)]
mod tests {
    use convoke_core::sim::report::Run;

    use super::super::figures::tests::{crash, outcome};
    use super::super::plan::tests::plan;
    use super::*;

    #[test]
    fn unfinished_runs_count_in_the_median_time_but_not_in_the_traffic() {
        let (plan, mut figures) = (plan("leave|--nodes|10").unwrap(), Figures::default());
        let unfinished = || Run {
            missed: 1,
            bytes: 1,
            ..crash(1, 1)
        };
        let runs = [
            crash(1, 2000),
            crash(2, 4000),
            unfinished(),
            unfinished(),
            unfinished(),
        ];
        let medians = runs.map(|run| {
            figures.add(&plan.setup, &outcome(run));
            let point = Point::new(&plan, &figures);
            assert_eq!(point.traffic().unwrap().least, 1000.0);
            let mut cells = point.cells(&[]).into_iter();
            cells
                .find(|(heading, _)| *heading == "TIME")
                .unwrap()
                .1
                .unwrap()
        });
        assert_eq!(
            medians,
            ["2.00 s", "3.00 s", "4.00 s", "> 62.0 s", "> 120 s"]
        );
    }
}
