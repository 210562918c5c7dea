//! How long each side of a fault was without quorum, over all runs.

use std::time::Duration;

use convoke_core::sim::report::Outage;
use serde::Serialize;

use super::row::millis;
use super::words::{count, counted, human_duration};

/// The sides of a partition in their order, or the survivors of a mass crash.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Outages(Vec<Side>);

#[derive(Clone, Debug, Default, Serialize)]
struct Side {
    nodes: usize,
    /// Number of runs in which a node of the side lacked quorum.
    lost_in_runs: u64,
    /// Number of those runs that ended so.
    never_regained: u64,
    /// The longest total of a run. One that ended without quorum counts until its end.
    #[serde(rename = "without_quorum_ms", serialize_with = "millis")]
    longest: Duration,
}

impl Outages {
    pub(super) fn add(&mut self, run: &[Outage]) {
        self.0
            .resize_with(self.0.len().max(run.len()), Side::default);
        for (side, outage) in self.0.iter_mut().zip(run) {
            side.nodes = outage.nodes;
            side.lost_in_runs += u64::from(outage.is_open || !outage.length.is_zero());
            side.never_regained += u64::from(outage.is_open);
            side.longest = side.longest.max(outage.length);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A sentence for each side.
    pub(super) fn lines(&self, runs: u64) -> Vec<String> {
        let line = |side: &Side| {
            let nodes = side.nodes as u64;
            let who = if self.0.len() == 1 {
                counted(nodes, "survivor")
            } else {
                format!("the side of {}", counted(nodes, "node"))
            };
            format!("{who} {}", side.fate(runs))
        };
        self.0.iter().map(line).collect()
    }

    /// The longest time of each side, for a table's cell.
    pub(super) fn cell(&self) -> Option<String> {
        let time = |side: &Side| match (side.lost_in_runs, side.never_regained) {
            (0, _) => "0".to_owned(),
            (_, 0) => human_duration(side.longest),
            _ => "to the end".to_owned(),
        };
        let times: Vec<_> = self.0.iter().map(time).collect();
        (!times.is_empty()).then(|| times.join(" | "))
    }
}

impl Side {
    fn fate(&self, runs: u64) -> String {
        let time = human_duration(self.longest);
        let share = |some| format!("in {} of {} runs", count(some), count(runs));
        match (self.lost_in_runs, self.never_regained, runs) {
            (0, ..) => "kept quorum".to_owned(),
            (_, 0, 1) => format!("lacked quorum for {time}"),
            (lost, 0, _) => format!("lacked quorum for up to {time} {}", share(lost)),
            (.., 1) => "lost quorum and did not regain it".to_owned(),
            (_, never, _) => format!("lost quorum and did not regain it {}", share(never)),
        }
    }
}
