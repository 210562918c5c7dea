//! Several sizes or protocols in one command: a table, or one JSON object, that shows the growth.

use std::time::Duration;

use convoke_core::sim::report::{Contender, Operation, Run, Scenario};
use serde::Serialize;

use super::figures::{Figures, Report};
use super::plan::Plan;
use super::runs::Simulated;
use super::words::{bytes, count, counted, human_duration};

/// The runs of one protocol at one size.
#[derive(Debug)]
pub(super) struct Point {
    pub(super) plan: Plan,
    pub(super) figures: Figures,
    /// One value per run: its longest time in seconds, unless it timed out.
    pub(super) times: Vec<f64>,
    /// One value per run: the bytes of a node, in all or per second.
    pub(super) traffic: Vec<f64>,
}

/// The time and the traffic by which a scenario is compared.
#[derive(Clone, Copy, Debug)]
pub(super) struct Headline {
    pub(super) time: &'static str,
    samples: fn(&Run) -> &[Duration],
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
        let (time, samples): (_, fn(&Run) -> &[Duration]) = match scenario {
            Leave => ("until all nodes know", |run| &run.known_by_all),
            JoinStorm if plan.operation != Some(Operation::RollingRestart) => {
                ("until all member lists agree", |run| &run.known_by_all)
            }
            JoinStorm => ("until all member lists agree, in the slowest wave", |run| {
                &run.known_by_all
            }),
            Crash | MassCrash | Anomalies => ("until all nodes have detected it", |run| {
                &run.failed_everywhere
            }),
            Partition => ("until every node lists only its side", |run| {
                &run.failed_everywhere
            }),
            RestartAll | Loss | Asymmetric | Churn | Steady | Flapping => {
                ("until the cluster has recovered", |run| &run.healed)
            }
        };
        let is_rate = !matches!(scenario, Leave | JoinStorm | RestartAll);
        Self {
            time,
            samples,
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
    pub(super) fn new(plan: Plan) -> Self {
        let (figures, times, traffic) = Default::default();
        Self {
            plan,
            figures,
            times,
            traffic,
        }
    }

    pub(super) fn add(&mut self, (run, sides): &Simulated) {
        self.figures.add(run);
        self.figures.sides.add(sides);
        let headline = Headline::of(&self.plan);
        // A partition that does not heal has still been detected.
        let is_complete = run.missed == 0 || self.plan.setup.scenario == Scenario::Partition;
        let longest = (headline.samples)(run).iter().max().filter(|_| is_complete);
        self.times.extend(longest.map(Duration::as_secs_f64));
        let period = match headline.is_rate {
            true => run.measured.as_secs_f64().max(1e-9),
            false => 1.0,
        };
        self.traffic
            .push(run.bytes as f64 / run.living.max(1) as f64 / period);
    }

    /// The number of runs that have no time, in a scenario that has one.
    pub(super) fn timeouts(&self) -> u64 {
        let never = self.figures.never(&self.plan.setup);
        match never.known + never.failed + never.healed {
            0 => 0,
            _ => self.figures.runs - self.times.len() as u64,
        }
    }

    fn row(&self, headline: Headline) -> [String; 7] {
        let time = |seconds| human_duration(Duration::from_secs_f64(seconds));
        let times = Spread::of(&self.times);
        let range = match (self.timeouts(), times) {
            (0, Some(it)) => format!("{} to {}", time(it.least), time(it.greatest)),
            (0, None) => "-".to_owned(),
            (never, _) => format!("never in {}", counted(never, "run")),
        };
        [
            self.plan.protocol.clone(),
            count(self.plan.setup.nodes as u64),
            count(self.figures.runs),
            times.map_or("-".to_owned(), |it| time(it.median)),
            range,
            Spread::of(&self.traffic).map_or_else(String::new, |it| headline.traffic(it.median)),
            count(self.figures.false_failed_events),
        ]
    }
}

impl SeriesReport {
    pub(super) fn new(command: &str, points: &[Point]) -> Self {
        let report = |it: &Point| Report::new(&it.plan, &it.figures);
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
    points
        .iter()
        .any(|it| !it.times.is_empty() || it.timeouts() > 0)
}

/// The text report. `points` is not empty.
pub(super) fn table(command: &str, points: &[Point]) -> String {
    let (plan, headline) = (&points[0].plan, Headline::of(&points[0].plan));
    let line = |[protocol, nodes, runs, time, range, traffic, false_failures]: [String; 7]| {
        format!(
            "{protocol:<10}{nodes:>8}{runs:>6}{time:>11}{range:>22}{traffic:>18}{false_failures:>16}\n"
        )
    };
    let head = [
        "PROTOCOL",
        "NODES",
        "RUNS",
        "TIME",
        "RANGE",
        "TRAFFIC PER NODE",
        "FALSE FAILURES",
    ];
    let rows = lines(points).flat_map(|(_, points)| points);
    let note = if has_time(points) {
        format!("Times are {}. Time and traffic are medians", headline.time)
    } else {
        "Traffic is the median".to_owned()
    };
    format!(
        "{}\n\n{}{}\n{note} over the runs.\nreproduce with: {command}\n",
        super::table::titles(plan),
        line(head.map(str::to_owned)),
        String::from_iter(rows.map(|it| line(it.row(headline)))),
    )
}
