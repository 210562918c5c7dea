//! The table of growth: what each everyday event costs at ten times the size.

use std::path::Path;

use super::reading::{Reading, bytes, count};
use super::simulate::{Outcome, simulate};
use crate::harness::progress;
use crate::harness::record::NEVER;

pub(super) const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/growth.md");

const SEEDS: u64 = 3;
const ZONE: &str = "mass-crash --set share=33%";
const RACK: &str = "partition --set split=49:1 --set duration=45s";

struct Event {
    name: &'static str,
    scenario: &'static str,
    time: Reading,
    /// The share of the members that change, of whom there is at least one. `None` if the traffic is not measured.
    changed: Option<f64>,
    /// Whether 10,000 nodes take only minutes.
    is_cheap: bool,
}

const fn event(
    name: &'static str,
    scenario: &'static str,
    time: Reading,
    changed: Option<f64>,
) -> Event {
    let is_cheap = false;
    Event {
        name,
        scenario,
        time,
        changed,
        is_cheap,
    }
}

const fn cheap(name: &'static str, scenario: &'static str, time: Reading) -> Event {
    let is_cheap = true;
    Event {
        is_cheap,
        ..event(name, scenario, time, Some(0.0))
    }
}

const EVENTS: [Event; 10] = [
    event(
        "Join",
        "join-storm --set share=0.01%",
        Reading::Known,
        Some(0.0),
    ),
    cheap("Leave", "leave", Reading::Known),
    cheap("Crash", "crash --set duration=5s", Reading::Failed),
    event(
        "Rolling restart, one of ten waves",
        "rolling-restart",
        Reading::Known,
        Some(1.0),
    ),
    event("Scale-in by a tenth", "scale-in", Reading::Known, Some(0.1)),
    event("A third crashes, median crash", ZONE, Reading::Failed, None),
    event(
        "A third crashes, last crash",
        ZONE,
        Reading::LastFailed,
        Some(0.33),
    ),
    event(
        "A rack of 2% stops answering",
        RACK,
        Reading::RackStopped,
        None,
    ),
    event(
        "That rack lists only itself",
        RACK,
        Reading::Failed,
        Some(0.02),
    ),
    event("That rack is healed", RACK, Reading::Healed, None),
];

/// The median time, and the bytes per node for each member that changed. An unfinished event has neither.
struct Cell {
    values: Vec<f64>,
    text: String,
}

/// The results of the commands that have run, because several rows share one.
type Done = std::collections::BTreeMap<String, Outcome>;

/// Runs the simulations, and returns the table in Markdown.
pub(super) fn table(program: &Path, is_quick: bool) -> anyhow::Result<String> {
    let [small, large, huge] = if is_quick {
        [10, 100, 200]
    } else {
        [100, 1000, 10_000]
    };
    let [a, b, c] = [small, large, huge].map(count);
    let mut text = format!(
        "| Event | {a} nodes | {b} | Growth | {c} | memberlist model, {a} | {b} |\n|---|---|---|---|---|---|---|\n"
    );
    let mut done = Done::new();
    for event in &EVENTS {
        let mut measure =
            |nodes, seeds, protocol| event.measure(program, &mut done, nodes, seeds, protocol);
        let (before, after) = (
            measure(small, SEEDS, "convoke")?,
            measure(large, SEEDS, "convoke")?,
        );
        let largest = event
            .is_cheap
            .then(|| measure(huge, 1, "convoke"))
            .transpose()?;
        let models = match event.time {
            // The model has no quorum, and does not reconnect.
            Reading::RackStopped | Reading::Healed => [None, None],
            _ => [
                Some(measure(small, SEEDS, "lifeguard")?),
                Some(measure(large, 1, "lifeguard")?),
            ],
        };
        let ratio = |(before, after): (&f64, &f64)| format!("×{:.1}", after / before);
        let growth: Vec<_> = before.values.iter().zip(&after.values).map(ratio).collect();
        let [model_before, model_after] = models;
        let [before, after, largest, model_before, model_after] = [
            Some(before),
            Some(after),
            largest,
            model_before,
            model_after,
        ]
        .map(|it| it.map_or("–".to_owned(), |cell| cell.text));
        let cells = [
            event.name.to_owned(),
            before,
            after,
            growth.join(", "),
            largest,
            model_before,
            model_after,
        ];
        text += &format!("| {} |\n", cells.join(" | "));
    }
    Ok(text)
}

impl Event {
    fn measure(
        &self,
        program: &Path,
        done: &mut Done,
        nodes: u64,
        seeds: u64,
        protocol: &str,
    ) -> anyhow::Result<Cell> {
        let command = format!(
            "{} --nodes {nodes} --seeds {seeds} --protocol {protocol}",
            self.scenario
        );
        if !done.contains_key(&command) {
            progress(format!("convoke simulate {command}"));
            done.insert(command.clone(), simulate(program, &command)?);
        }
        let outcome = &done[&command];
        let time = self.time.values(outcome, seeds)[0];
        if time == NEVER || outcome.is_unfinished {
            return Ok(Cell {
                values: Vec::new(),
                text: self.time.timeout(outcome),
            });
        }
        let (mut values, mut text) = (vec![time], self.time.amount(time));
        if let Some(share) = self.changed {
            let traffic = outcome.bytes_per_node / (share * nodes as f64).round().max(1.0);
            values.push(traffic);
            text += &format!(", {}", bytes(traffic));
        }
        Ok(Cell { values, text })
    }
}
