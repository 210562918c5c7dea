//! Some members pause repeatedly, like the slow processes that cause false failures in practice
//! (Lifeguard §5).
//!
//! For two minutes, all anomalous members pause together for D and then run for I. Declaring any
//! other member failed counts as a false failure.

use std::time::Duration;

use super::super::protocol::{Health, Protocol};
use super::super::report::Anomaly;
use super::super::world::World;
use super::stage::Stage;

/// The minimum total duration of the alternating pauses and runs.
const LENGTH: Duration = Duration::from_secs(120);
/// The time limit for convergence afterwards.
const RECOVERY: Duration = Duration::from_secs(60);
/// A pause of at least this length counts as a failure, and its detection time is measured.
const LONG_STOP: Duration = Duration::from_secs(16);

/// The default grid: the number of members that pause, the pause, and the time between pauses.
const COUNTS: [usize; 3] = [1, 16, 32];
const STOPS_MS: [u64; 3] = [128, 8192, 32_768];
const RUNS_MS: [u64; 3] = [1, 64, 16_384];

struct Cell {
    count: usize,
    stop: Duration,
    run: Duration,
}

pub(super) fn play<P: Protocol>(stage: &mut Stage<'_, P>) {
    let cells = cells(stage);
    let mut whole = true;
    let length = stage.params.duration.unwrap_or(LENGTH);
    stage.plan(length * 3 / 2);
    stage.plan_worlds(cells.len());
    for (number, cell) in cells.iter().enumerate() {
        if number > 0 {
            stage.next_world();
        }
        whole &= stop_and_go(stage, cell, length);
    }
    stage.run.converged = whole;
}

/// The grid's cells. A parameter that is set replaces the default values of its axis.
fn cells<P: Protocol>(stage: &Stage<'_, P>) -> Vec<Cell> {
    let params = &stage.params;
    let most = stage.nodes.saturating_sub(1).max(1);
    let counts = params
        .anomalous
        .map_or(COUNTS.to_vec(), |count| vec![count]);
    let durations = |set: Option<Duration>, grid: [u64; 3]| {
        set.map_or(grid.map(Duration::from_millis).to_vec(), |set| vec![set])
    };
    let mut cells = Vec::new();
    for &count in &counts {
        for &stop in &durations(params.stop, STOPS_MS) {
            for &run in &durations(params.run, RUNS_MS) {
                let count = count.min(most);
                cells.push(Cell { count, stop, run });
            }
        }
    }
    cells
}

/// Runs one cell, and returns whether the cluster converged afterwards.
fn stop_and_go<P: Protocol>(stage: &mut Stage<'_, P>, cell: &Cell, length: Duration) -> bool {
    stage.settle();
    stage.measure();
    let anomalous = stage.draw(cell.count);
    stage.world.ledger.unwell = anomalous.iter().copied().collect();
    stage.mark(format!(
        "{} nodes pause for {:?}, run for {:?}",
        cell.count, cell.stop, cell.run
    ));
    let now = stage.world.now;
    if cell.stop >= LONG_STOP {
        for &number in &anomalous {
            stage.world.ledger.watch(number, Health::Failed, now);
        }
    }
    let end = now + length;
    let freeze = stage.params.anomaly == Some(Anomaly::Freeze);
    while stage.world.now < end {
        for &number in &anomalous {
            if freeze {
                stage.world.pause(number);
            } else {
                stage.world.block(number);
            }
        }
        stage.pass(cell.stop);
        anomalous.iter().for_each(|&n| stage.world.resume(n));
        stage.pass(cell.run);
    }
    note_detection(stage, &anomalous, cell.stop);
    stage.stop_measuring();
    let whole = stage.until(RECOVERY, World::is_converged);
    let whole = stage.conclude(&stage.world.running(), whole.is_some());
    stage.close_ledger();
    whole
}

/// Records how soon the healthy members detected each paused member. A pause counts as missed
/// unless all healthy members detected it.
fn note_detection<P: Protocol>(stage: &mut Stage<'_, P>, anomalous: &[usize], stop: Duration) {
    let well = |n: &usize| !anomalous.contains(n);
    let well: Vec<_> = (0..stage.nodes).filter(well).collect();
    for &number in anomalous {
        let Some(watch) = stage.world.ledger.watch_of(number) else {
            continue;
        };
        let first = well.iter().filter_map(|o| watch.known.get(o)).min();
        let everywhere = watch.known_by(well.iter().copied());
        let run = &mut stage.run;
        run.first_suspected.extend(watch.suspected());
        run.first_failed
            .extend(first.map(|first| first.since(watch.since)));
        run.failed_everywhere.extend(everywhere);
        if everywhere.is_none() {
            stage.give_up(stop);
        }
    }
}
