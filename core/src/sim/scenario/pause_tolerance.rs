//! The price of detecting a crash early: a shorter pause gets a running member declared failed.
//!
//! Until it resumes, a frozen member looks like a crashed one. This scenario times a crash, and then
//! replays the seed with freezes of the same member at the same moment, to find the longest that it survives.

use std::time::Duration;

use super::super::protocol::Protocol;
use super::super::world::World;
use super::crash;
use super::stage::Stage;

/// The default period over which load is measured. It is fixed, so that all timers have comparable rates.
const LOAD_PERIOD: Duration = Duration::from_secs(60);
/// The longest wait for a verdict, on the crash and on a freeze.
const LIMIT: Duration = Duration::from_secs(300);
/// The resolution of the search.
const STEP: Duration = Duration::from_millis(10);

pub(super) fn play<P: Protocol>(stage: &mut Stage<'_, P>) {
    stage.params.duration.get_or_insert(LOAD_PERIOD);
    crash::die(stage, LIMIT);
    stage.outcome.longest_pause = longest_pause(stage);
}

fn longest_pause<P: Protocol>(stage: &mut Stage<'_, P>) -> Option<Duration> {
    let verdict = stage.replay(|stage| {
        let victim = freeze(stage);
        stage.until(LIMIT, |world| has_failed(world, victim))
    })?;
    let too_long = verdict.div_duration_f64(STEP).ceil() as u32;
    let steps = greatest_below(too_long, |steps| {
        stage.replay(|stage| survives(stage, STEP * steps, verdict))
    });
    Some(STEP * steps)
}

/// `verdict` is the time after which a member that stays frozen is declared failed.
fn survives<P: Protocol>(stage: &mut Stage<'_, P>, pause: Duration, verdict: Duration) -> bool {
    let victim = freeze(stage);
    stage.pass(pause);
    stage.world.resume(victim);
    // The refutation must reach every node that suspects the member, or has yet to hear the suspicion.
    stage.until(verdict, |world| has_failed(world, victim));
    stage.until(LIMIT, |world| {
        has_failed(world, victim) || !world.ledger.is_suspected(victim)
    });
    !has_failed(&stage.world, victim)
}

fn freeze<P: Protocol>(stage: &mut Stage<'_, P>) -> usize {
    let victim = crash::begin(stage, 1)[0];
    stage.world.pause(victim);
    victim
}

fn has_failed<P: Protocol>(world: &World<P>, member: usize) -> bool {
    world.ledger.running_failed.contains_key(&member)
}

/// The greatest number below `end` that passes, or 0. It assumes that all smaller ones pass too, and needs
/// few trials if the result is near `end`.
fn greatest_below(mut end: u32, mut passes: impl FnMut(u32) -> bool) -> u32 {
    let (mut passed, mut stride) = (0, 1_u32);
    while passed + 1 < end {
        let next = end.saturating_sub(stride).max(u32::midpoint(passed, end));
        if passes(next) {
            passed = next;
        } else {
            end = next;
        }
        stride = stride.saturating_mul(8);
    }
    passed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_search_finds_every_threshold() {
        for end in 1..200 {
            for threshold in 0..end {
                assert_eq!(greatest_below(end, |n| n <= threshold), threshold);
            }
            assert_eq!(greatest_below(end, |_| false), 0);
        }
    }
}
