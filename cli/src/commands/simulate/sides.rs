//! How each side of a partition reacted, over all runs.

use convoke_core::sim::report::SideTimes;
use serde::Serialize;

use super::words::{count, counted, human_duration};
use crate::text::distribution::{Distribution, Percentiles};

const HEADINGS: [&str; 4] = [
    "LOST QUORUM",
    "STOPPED ANSWERING",
    "REPORTED IT",
    "LISTED ONLY ITSELF",
];

/// The sides, in the order of the `split` parameter.
#[derive(Clone, Debug, Default)]
pub(super) struct Sides(Vec<Side>);

#[derive(Clone, Debug, Default)]
struct Side {
    nodes: usize,
    /// In the order of [`HEADINGS`]. A run in which the side never got that far adds no sample.
    times: [Distribution; 4],
}

/// A side in the JSON report.
#[derive(Clone, Debug, Serialize)]
pub(super) struct SideReport {
    nodes: usize,
    lost_quorum_ms: Percentiles,
    stopped_answering_ms: Percentiles,
    reported_ms: Percentiles,
    listed_itself_ms: Percentiles,
}

impl Sides {
    pub(super) fn add(&mut self, run: &[SideTimes]) {
        self.0
            .resize_with(self.0.len().max(run.len()), Side::default);
        for (side, it) in self.0.iter_mut().zip(run) {
            side.nodes = it.nodes;
            let times = [
                it.lost_quorum,
                it.stopped_answering,
                it.reported,
                it.listed_itself,
            ];
            for (all, time) in side.times.iter_mut().zip(times) {
                all.extend(time.as_slice());
            }
        }
    }

    pub(super) fn reports(&self) -> Vec<SideReport> {
        let report = |side: &Side| SideReport {
            nodes: side.nodes,
            lost_quorum_ms: side.times[0].percentiles(),
            stopped_answering_ms: side.times[1].percentiles(),
            reported_ms: side.times[2].percentiles(),
            listed_itself_ms: side.times[3].percentiles(),
        };
        self.0.iter().map(report).collect()
    }

    /// A heading, and a row for each side with its longest times. Empty if there are no sides.
    pub(super) fn lines(&self, runs: u64) -> Vec<String> {
        let line = |label: &str, cells: [String; 4]| {
            let cells = cells.map(|cell| format!("{cell:>20}"));
            format!("{label:<18}{}", cells.concat())
        };
        let cell = |times: &Distribution| match times.max().map(human_duration) {
            None => "no".to_owned(),
            Some(time) if times.len() == runs => time,
            Some(time) => format!("{time} ({} of {})", count(times.len()), count(runs)),
        };
        let rows = self.0.iter().map(|side| {
            line(
                &counted(side.nodes as u64, "node"),
                side.times.each_ref().map(cell),
            )
        });
        let head = (!self.0.is_empty()).then(|| line("SIDE, MAX", HEADINGS.map(str::to_owned)));
        head.into_iter().chain(rows).collect()
    }
}
