//! Chaos testing: random fault schedules with invariant checks.
//!
//! A [`Schedule`] is a timed list of faults and commands, usually [drawn](Schedule::draw) from a
//! seed. [`run`] executes it in a [`World`] and checks invariants after every step.
//! It then repairs all faults, and checks that the cluster converges in time, stays converged, and
//! contains no node that left or was removed.
//!
//! A step that does not apply in the current state is skipped, which lets [`minimise()`] delete steps
//! from a failing schedule.
//!
//! These clusters are too small for a side to take back its failure declarations at a heal. With seeds from 10¹² on,
//! every minority does so anyway.

mod commands;
mod draw;
mod faults;
mod final_checks;
mod joins;
mod minimise;
pub mod quorum;
mod runner;
mod schedule;
#[cfg(test)]
mod tests;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

pub use minimise::{Minimised, minimise};
pub use schedule::{Clock, Place, Schedule, Step};

use super::check::{Invariant, Violation};
use super::world::World;
use crate::engine::Engine;
use crate::model::config::Config;
use runner::Runner;

const EAGER_SEED_MIN: u64 = 1_000_000_000_000;

/// The result of running a schedule.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The [trace hash](super::World::trace). Equal schedules have equal hashes on every 64-bit machine.
    pub trace: u64,
    /// The violated invariants. The run stops after the first violation.
    pub violations: Vec<Violation>,
    /// A readable log of the steps and, after a violation, the nodes' final member lists.
    pub story: String,
    /// The time from the repair of all faults until the cluster converged, or `None` if it did not.
    pub converged_after: Option<Duration>,
    /// The simulated duration of the run.
    pub lasted: Duration,
    /// Number of steps that were not skipped.
    pub applied: usize,
}

/// Runs a schedule. A panic during its steps or checks is caught, and reported as a violation of
/// [`Invariant::NothingPanics`].
pub fn run(schedule: &Schedule) -> Outcome {
    run_with(schedule, schedule.config(), |_| {})
}

/// Runs a schedule with the given settings, and calls `tamper` between the repair of all faults and
/// the final checks.
fn run_with(schedule: &Schedule, config: Config, tamper: impl FnOnce(&mut Runner)) -> Outcome {
    let mut runner = Runner::new(schedule, config);
    let played = catch_unwind(AssertUnwindSafe(|| {
        runner.begin();
        runner.play(schedule);
        runner.repair_all();
        tamper(&mut runner);
        runner.check_convergence();
    }));
    if let Err(panic) = played {
        let said = panic.downcast_ref::<String>().map(String::as_str);
        let said = said.or(panic.downcast_ref::<&str>().copied());
        let said = said.unwrap_or("no panic message").to_owned();
        runner.world.violate(Invariant::NothingPanics, said);
    }
    runner.outcome()
}

fn world(seed: u64, config: Config) -> World<Engine> {
    let mut world = World::empty(seed, config);
    world.retracts_eagerly = seed >= EAGER_SEED_MIN;
    world
}

/// With one seed in seven, every third node may not become a voter.
fn draw_voters(seed: u64) -> fn(usize) -> bool {
    match seed % 7 {
        3 => |node| node % 3 != 2,
        _ => |_| true,
    }
}
