//! What operators do to a fleet: they restart it in waves, and make it smaller.

use std::time::Duration;

use super::super::protocol::Protocol;
use super::super::world::World;
use super::stage::Stage;

const SHARE: f64 = 0.1;
/// A process ends once the others know of its leave, but within these limits.
const SHUTDOWN_MIN: Duration = Duration::from_secs(1);
const SHUTDOWN_MAX: Duration = Duration::from_secs(5);
/// How long a restarting node is down.
const AWAY: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(120);

/// The nodes in random order, and how many of them stop at a time.
fn begin<P: Protocol>(stage: &mut Stage<'_, P>) -> (Vec<usize>, usize) {
    let count = (stage.nodes as f64 * stage.params.share.unwrap_or(SHARE)).round() as usize;
    stage.settle();
    stage.measure();
    let mut nodes = stage.world.running();
    stage.rng.shuffle(&mut nodes);
    (nodes, count.clamp(1, stage.nodes - 1))
}

/// Stops these nodes gracefully. Returns the time until the others listed only each other, if that was
/// before the processes ended.
fn stop<P: Protocol>(
    stage: &mut Stage<'_, P>,
    nodes: &[usize],
    others: &[usize],
) -> Option<Duration> {
    for &node in nodes {
        stage.world.tell(node, Protocol::shut_down);
    }
    let known = stage.until(SHUTDOWN_MAX, |world| world.agree(others));
    stage.pass(SHUTDOWN_MIN.saturating_sub(known.unwrap_or(SHUTDOWN_MAX)));
    for &node in nodes {
        stage.world.kill(node);
    }
    known
}

pub(super) fn scale_in<P: Protocol>(stage: &mut Stage<'_, P>) {
    stage.plan(Duration::from_secs(35));
    let (nodes, count) = begin(stage);
    let (leaving, staying) = nodes.split_at(count);
    stage.mark(format!("{count} of {} leave", stage.nodes));
    let known = stop(stage, leaving, staying).or_else(|| {
        let later = stage.until(LIMIT, |world| world.agree(staying));
        later.map(|time| time + SHUTDOWN_MAX)
    });
    stage.run.known_by_all.extend(known);
    if known.is_none() {
        stage.give_up(SHUTDOWN_MAX + LIMIT);
    }
    stage.stop_measuring();
    stage.pass(Duration::from_secs(10));
    stage.conclude(staying, known.is_some());
}

/// Each wave begins when the member lists agree after the last one.
pub(super) fn rolling_restart<P: Protocol>(stage: &mut Stage<'_, P>) {
    stage.plan(Duration::from_secs(60));
    let (nodes, count) = begin(stage);
    stage.mark(format!("waves of {count}"));
    let mut is_in_time = true;
    for (number, wave) in nodes.chunks(count).enumerate() {
        let (first, last) = (number * count, number * count + wave.len());
        let others = [&nodes[..first], &nodes[last..]].concat();
        stop(stage, wave, &others);
        stage.pass(AWAY);
        for &node in wave {
            stage.world.start(node);
            if !P::remembers() {
                let seed = others[stage.rng.usize(..others.len())];
                stage.world.send_join(node, seed);
            }
        }
        let whole = stage.time(LIMIT, World::is_converged);
        stage.run.known_by_all.extend(whole);
        if whole.is_none() {
            is_in_time = false;
            break;
        }
    }
    stage.mark("last wave");
    stage.stop_measuring();
    stage.pass(Duration::from_secs(10));
    stage.conclude(&stage.world.running(), is_in_time);
}
