//! The standard scenarios and their measurements.
//!
//! Each starts from a settled cluster with established connections, or from separate nodes. It
//! applies one disturbance, and measures dissemination time, traffic and false failures. A seed
//! determines the run, and all protocols get the same disturbance.

mod anomalies;
mod churn;
mod crash;
mod degraded_links;
mod idle;
mod join_storm;
mod leave;
mod operations;
mod overload;
mod partition;
mod pause_tolerance;
mod restart_all;
mod stage;
mod timeline;

use stage::Stage;

use super::baseline::{self, Baseline};
use super::protocol::Protocol;
use super::report::{
    Operation, Outcome, Progress, Resource, Run, Scenario, Script, Setup, SideTimes,
};
use crate::engine::Engine;

/// Runs a scenario once, and calls `progress` periodically. The same setup and seed give the same
/// result.
///
/// # Panics
/// The setup is not validated. The run may panic if it has fewer than two nodes, more sides than
/// nodes, or an invalid [`Setup::config`].
pub fn run(setup: &Setup, seed: u64, progress: &mut dyn FnMut(Progress)) -> Run {
    run_by_side(setup, seed, progress).0
}

/// Like [`run`], and also returns how each side reacted if the scenario is a partition.
///
/// # Panics
/// In the same cases as [`run`].
pub fn run_by_side(
    setup: &Setup,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
) -> (Run, Vec<SideTimes>) {
    let outcome = run_script(setup, Script::Scenario, None, seed, progress);
    (outcome.run, outcome.sides)
}

/// Runs an overload scenario in place of [`Setup::scenario`]: restricts a resource for
/// [`Params::duration`](super::report::Params::duration). [`Run::healed`] is the time from the end of the
/// restriction until all member lists agree, all nodes have quorum and the traffic is back to idle.
///
/// # Panics
/// In the same cases as [`run`].
pub fn run_overload(
    setup: &Setup,
    starved: Resource,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
) -> Run {
    run_script(setup, Script::Overload(starved), None, seed, progress).run
}

/// Runs an operation in place of [`Setup::scenario`].
///
/// # Panics
/// In the same cases as [`run`].
pub fn run_operation(
    setup: &Setup,
    operation: Operation,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
) -> Run {
    run_script(setup, Script::Operation(operation), None, seed, progress).run
}

/// Runs any script, and returns all of its results. If the protocol is a model, `model` replaces its
/// [default settings](Setup::model).
///
/// # Panics
/// In the same cases as [`run`].
pub fn run_script(
    setup: &Setup,
    script: Script,
    model: Option<&baseline::Config>,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
) -> Outcome {
    match setup.model() {
        None => play::<Engine>(setup, script, setup.config.clone(), seed, progress),
        Some(default) => {
            let config = model.cloned().unwrap_or(default);
            play::<Baseline>(setup, script, config, seed, progress)
        }
    }
}

fn play<P: Protocol>(
    setup: &Setup,
    script: Script,
    config: P::Config,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
) -> Outcome {
    let mut stage = Stage::<P>::new(setup, config, seed, progress);
    match script {
        Script::Scenario => play_scenario(&mut stage, setup.scenario),
        Script::Overload(starved) => overload::play(&mut stage, starved),
        Script::Operation(Operation::RollingRestart) => operations::rolling_restart(&mut stage),
        Script::Operation(Operation::ScaleIn) => operations::scale_in(&mut stage),
        Script::PauseTolerance => pause_tolerance::play(&mut stage),
    }
    stage.finish()
}

fn play_scenario<P: Protocol>(stage: &mut Stage<'_, P>, scenario: Scenario) {
    match scenario {
        Scenario::Leave => leave::play(stage),
        Scenario::JoinStorm => join_storm::play(stage),
        Scenario::Crash => crash::one(stage),
        Scenario::MassCrash => crash::many(stage),
        Scenario::Anomalies => anomalies::play(stage),
        Scenario::Loss => idle::loss(stage),
        Scenario::Steady => idle::steady(stage),
        Scenario::Partition => partition::play(stage),
        Scenario::Asymmetric => degraded_links::asymmetric(stage),
        Scenario::Flapping => degraded_links::flapping(stage),
        Scenario::Churn => churn::play(stage),
        Scenario::RestartAll => restart_all::play(stage),
    }
}

#[cfg(test)]
mod tests;
