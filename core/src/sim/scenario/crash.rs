//! Members crash without a leave message.

use std::time::Duration;

use super::super::protocol::{Health, Protocol};
use super::stage::Stage;

const LIMIT: Duration = Duration::from_secs(120);
/// A sole survivor waits for minutes before it declares failures, because it may be isolated.
const SOLE_SURVIVOR_LIMIT: Duration = Duration::from_secs(300);
const ONE_IN: f64 = 0.1;

pub(super) fn one<P: Protocol>(stage: &mut Stage<'_, P>) {
    die(stage, LIMIT);
}

pub(super) fn many<P: Protocol>(stage: &mut Stage<'_, P>) {
    let share = stage.params.share.unwrap_or(ONE_IN);
    let count = (stage.nodes as f64 * share).round() as usize;
    let mut dead = begin(stage, count.clamp(1, stage.nodes - 1));
    let mut living = stage.world.running();
    if stage.setup.loses_zone() {
        (dead, _) = stage.world.network.zones.first_and_others(&living);
    }
    living.retain(|node| dead.binary_search(node).is_err());
    stage.watch_sides(&[living]);
    crash(stage, &dead, LIMIT);
    let times = stage.run.failed_everywhere.iter().copied();
    let first = times.clone().min();
    let last = times.max().filter(|_| stage.run.missed == 0);
    stage.record_failures(first, last);
}

/// Runs a settled cluster until the moment of the crash, and selects the victims.
pub(super) fn begin<P: Protocol>(stage: &mut Stage<'_, P>, count: usize) -> Vec<usize> {
    stage.plan(Duration::from_secs(40));
    stage.settle();
    // Crash at a random phase of the probe interval.
    let phase = Duration::from_micros(stage.rng.u64(..1_000_000));
    stage.pass(phase);
    stage.measure();
    stage.draw(count)
}

/// Crashes one random member, and waits up to `limit` for all others to know.
pub(super) fn die<P: Protocol>(stage: &mut Stage<'_, P>, limit: Duration) {
    let dead = begin(stage, 1);
    crash(stage, &dead, limit);
}

fn crash<P: Protocol>(stage: &mut Stage<'_, P>, dead: &[usize], limit: Duration) {
    stage.mark(match dead.len() {
        1 => "crash".to_owned(),
        count => format!("{count} of {} crash", stage.nodes),
    });
    let now = stage.world.now;
    for &number in dead {
        if stage.params.refused {
            stage.world.kill(number);
        } else {
            stage.world.crash(number);
        }
        stage.world.ledger.watch(number, Health::Failed, now);
    }
    let living = stage.world.running();
    stage.run.living = living.len();
    let limit = match living.len() {
        1 => SOLE_SURVIVOR_LIMIT,
        _ => limit,
    };
    // Load is measured over a fixed period, even if all nodes detect the crash sooner.
    if let Some(window) = stage.params.duration {
        stage.pass(window);
        stage.stop_measuring();
    }
    stage.await_watches(&living, limit.saturating_sub(stage.world.now - now));
    stage.stop_measuring();
    stage.pass(Duration::from_secs(5));
    stage.conclude(&living, true);
}
