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
mod overload;
mod partition;
mod restart_all;
mod stage;

use stage::Stage;

use super::baseline::{self, Baseline};
use super::protocol::Protocol;
use super::report::{Contender, Net, Progress, Resource, Run, Scenario, Setup, SideTimes};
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
    run_starved(setup, None, seed, progress)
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
    run_starved(setup, Some(starved), seed, progress).0
}

fn run_starved(
    setup: &Setup,
    starved: Option<Resource>,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
) -> (Run, Vec<SideTimes>) {
    let baseline = |config: baseline::Config| match setup.net {
        Net::Wan => config.with_wan(),
        Net::Lan | Net::Tail => config,
    };
    match setup.protocol {
        Contender::Convoke => play::<Engine>(setup, starved, setup.config.clone(), seed, progress),
        Contender::Lifeguard => {
            let config = baseline(baseline::Config::lifeguard());
            play::<Baseline>(setup, starved, config, seed, progress)
        }
        Contender::Swim => {
            let config = baseline(baseline::Config::swim());
            play::<Baseline>(setup, starved, config, seed, progress)
        }
    }
}

fn play<P: Protocol>(
    setup: &Setup,
    starved: Option<Resource>,
    config: P::Config,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
) -> (Run, Vec<SideTimes>) {
    let mut stage = Stage::<P>::new(setup, config, seed, progress);
    if let Some(starved) = starved {
        overload::play(&mut stage, starved);
        return stage.finish();
    }
    match setup.scenario {
        Scenario::Leave => leave::play(&mut stage),
        Scenario::JoinStorm => join_storm::play(&mut stage),
        Scenario::Crash => crash::one(&mut stage),
        Scenario::MassCrash => crash::many(&mut stage),
        Scenario::Anomalies => anomalies::play(&mut stage),
        Scenario::Loss => idle::loss(&mut stage),
        Scenario::Steady => idle::steady(&mut stage),
        Scenario::Partition => partition::play(&mut stage),
        Scenario::Asymmetric => degraded_links::asymmetric(&mut stage),
        Scenario::Flapping => degraded_links::flapping(&mut stage),
        Scenario::Churn => churn::play(&mut stage),
        Scenario::RestartAll => restart_all::play(&mut stage),
    }
    stage.finish()
}

#[cfg(test)]
mod tests;
