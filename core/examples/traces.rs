//! Prints the trace hashes of a fixed set of simulations, one per line.
//!
//! A refactoring must leave the output unchanged. The optional argument is the number of chaos
//! seeds.

use std::error::Error;
use std::io::{self, Write};
use std::time::Duration;

use convoke_core::Config;
use convoke_core::sim::chaos::quorum::{self, Rule};
use convoke_core::sim::chaos::{self, Schedule};
use convoke_core::sim::report::{Contender, Cut, Net, Params, Scenario, Setup};

const SEEDS_DEFAULT: u64 = 200;

fn main() -> Result<(), Box<dyn Error>> {
    let seeds = std::env::args().nth(1);
    let seeds = seeds.map_or(Ok(SEEDS_DEFAULT), |seeds| seeds.parse())?;
    let mut out = io::stdout().lock();
    for (index, setup) in setups().iter().enumerate() {
        let run = convoke_core::sim::run(setup, index as u64, &mut |_| {});
        let (scenario, nodes) = (setup.scenario, setup.nodes);
        writeln!(out, "{index} {scenario:?} {nodes} {:016x}", run.trace)?;
    }
    for seed in 0..seeds {
        let trace = chaos::run(&Schedule::draw(seed)).trace;
        write!(out, "chaos {seed} {trace:016x}")?;
        for rule in [Rule::Voting, Rule::MemberCount] {
            for trial in [
                quorum::partitions,
                quorum::replacements,
                quorum::operations,
                |seed, _| quorum::elections(seed, None),
            ] {
                write!(out, " {:016x}", trial(seed, rule).trace)?;
            }
        }
        writeln!(out)?;
    }
    Ok(())
}

/// Every scenario at two sizes, then the variants that take other code paths.
fn setups() -> Vec<Setup> {
    use Scenario::*;

    let mut all = Vec::new();
    for scenario in [
        Leave, JoinStorm, Crash, MassCrash, Anomalies, Loss, Partition, Asymmetric, Churn, Steady,
        Flapping, RestartAll,
    ] {
        all.push(setup(scenario, 24, |_| {}));
        all.push(setup(scenario, 40, |setup| setup.loss = 0.15));
    }
    for cut in [Cut::Both, Cut::OneWay, Cut::Pairs, Cut::Lossy] {
        for (autoheal, split) in [(true, [1, 1]), (true, [23, 1]), (false, [23, 1])] {
            all.push(setup(Partition, 24, |setup| {
                setup.config.autoheal = autoheal;
                (setup.params.cut, setup.params.split) = (Some(cut), Some(split.into()));
            }));
        }
    }
    all.extend([
        setup(Crash, 32, |setup| setup.net = Net::Wan),
        setup(Crash, 32, |setup| {
            setup.config.probe_targets = convoke_core::config::ProbeTargets::All;
        }),
        setup(MassCrash, 32, |setup| setup.params.refused = true),
        setup(Leave, 300, |_| {}),
        setup(JoinStorm, 300, |_| {}),
        setup(MassCrash, 300, |setup| setup.params.share = Some(0.4)),
    ]);
    all
}

fn setup(scenario: Scenario, nodes: usize, adjust: impl FnOnce(&mut Setup)) -> Setup {
    let mut setup = Setup {
        scenario,
        protocol: Contender::Convoke,
        nodes,
        loss: 0.0,
        net: Net::Lan,
        config: Config::lan(),
        params: Params {
            duration: Some(Duration::from_secs(if nodes > 256 { 5 } else { 40 })),
            anomalous: Some(3),
            stop: Some(Duration::from_secs(8)),
            run: Some(Duration::from_secs(2)),
            checks: true,
            ..Params::default()
        },
    };
    adjust(&mut setup);
    setup
}
