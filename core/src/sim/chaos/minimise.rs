//! Reduces a failing schedule by delta debugging.
//!
//! It removes halves of the steps, then quarters, down to single steps, as long as the rest
//! violates the same invariant. Source: Zeller and Hildebrandt, "Simplifying and isolating
//! failure-inducing input" (2002).

use super::super::check::Violation;
use super::schedule::Schedule;
use super::{Outcome, run};

/// Maximum number of runs for one reduction.
const RUNS_MAX: usize = 400;

/// A failing schedule, reduced by [`minimise`].
#[derive(Clone, Debug)]
pub struct Minimised {
    /// The reduced schedule.
    pub schedule: Schedule,
    /// The result of running it.
    pub outcome: Outcome,
    /// Number of runs that the reduction took.
    pub runs: usize,
}

/// Removes steps from a failing schedule for as long as it violates the same invariant (delta
/// debugging), in at most 400 runs. Returns `None` if the schedule does not fail.
#[doc(alias("minimize", "shrink"))]
pub fn minimise(schedule: &Schedule) -> Option<Minimised> {
    minimise_by(schedule, run)
}

pub(super) fn minimise_by(
    schedule: &Schedule,
    run: impl Fn(&Schedule) -> Outcome,
) -> Option<Minimised> {
    let outcome = run(schedule);
    let wanted = outcome.violations.first()?.invariant;
    let breaks = |violations: &[Violation]| violations.iter().any(|v| v.invariant == wanted);
    let mut best = Minimised {
        schedule: schedule.clone(),
        outcome,
        runs: 1,
    };
    let mut size = schedule.steps.len().div_ceil(2);
    while size > 0 && best.runs < RUNS_MAX {
        let mut shrunk = false;
        let mut from = 0;
        while from < best.schedule.steps.len() && best.runs < RUNS_MAX {
            let smaller = best
                .schedule
                .without(|step| (from..from + size).contains(&step));
            let outcome = run(&smaller);
            best.runs += 1;
            if breaks(&outcome.violations) {
                (best.schedule, best.outcome) = (smaller, outcome);
                shrunk = true;
            } else {
                from += size;
            }
        }
        // Repeat with single steps until none can be removed.
        size = if size == 1 && shrunk { 1 } else { size / 2 };
    }
    Some(best)
}
