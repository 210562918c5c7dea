//! Turns the arguments into the setup and seeds of the runs, and into the command that repeats
//! them.

use std::collections::BTreeMap;
use std::time::Duration;

use convoke_core::sim::report::{Operation, Outcome, Progress, Scenario, Script, Setup};
use convoke_core::sim::{self, baseline};

use super::set;
use super::sweep::{self, Step};
use crate::args::{NetArg, ProtocolArg, SimulateArgs, word};
use crate::exit::{Code, Exit};
use crate::text::shell::quoted;

/// The release that a result names, because another one gives other results and trace hashes.
pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The default packet loss of the loss scenario.
const LOSS_DEFAULT: f64 = 0.1;

/// What to simulate.
#[derive(Clone, Debug)]
pub(in crate::commands) struct Plan {
    /// The same for every run.
    pub(super) setup: Setup,
    pub(super) script: Script,
    /// The settings of a model. `None` for Convoke.
    model: Option<baseline::Config>,
    /// Each `--set` that applies.
    pub(super) set: BTreeMap<String, String>,
    /// Its value of the list, if the command has one that applies to this protocol.
    pub(super) step: Option<Step>,
    /// The names as on the command line.
    pub(super) scenario: String,
    pub(super) protocol: String,
    pub(super) net: String,
    /// A one-line description of the scenario.
    pub(super) meaning: String,
    /// A one-line description of the network.
    pub(super) travel: String,
    pub(super) seeds: u64,
    pub(super) first_seed: u64,
    /// A warning for each setting that has no effect.
    pub(super) warnings: Vec<String>,
    /// The command without its seed options.
    common: String,
}

impl Plan {
    /// The plan for each size, protocol and value of a list, smallest size first. In a comparison, each
    /// protocol gets only its own settings.
    ///
    /// # Errors
    /// As for [`Plan::new`], and for more than one list.
    pub(super) fn all(args: &SimulateArgs) -> Result<Vec<Self>, Exit> {
        sweep::check(args)?;
        let is_used = |key: &str| args.protocol.iter().any(|&it| set::applies(key, it));
        let mut plans = Vec::new();
        for mut line in args.each() {
            // A key that no protocol uses stays, to be refused.
            line.set
                .retain(|(key, _)| set::applies(key, line.protocol[0]) || !is_used(key));
            for (step, single) in sweep::each(&line)? {
                plans.push(Self {
                    step,
                    ..Self::new(&single)?
                });
            }
        }
        Ok(plans)
    }

    /// The command that repeats the runs of all those plans.
    pub(super) fn command_of_all(args: &SimulateArgs) -> String {
        let common = common(args, &word(&args.scenario).0);
        with_seeds(common, args.first_seed, args.seeds)
    }

    /// Validates the arguments for the first size and protocol.
    ///
    /// # Errors
    /// A usage error for an invalid setting or range of seeds.
    pub(super) fn new(args: &SimulateArgs) -> Result<Self, Exit> {
        let overrides = set::overrides(args)?;
        let last = args.first_seed.checked_add(args.seeds - 1);
        last.ok_or_else(|| {
            let largest = u64::MAX;
            Exit::new(
                Code::Usage,
                format!(
                    "--first-seed: {} consecutive seeds would exceed {largest}: use a lower \
                     value",
                    args.seeds
                ),
            )
        })?;
        let (scenario, mut meaning) = word(&args.scenario);
        let (protocol, _) = word(&args.protocol[0]);
        let (net, travel) = word(&args.net);
        let setup = Setup {
            scenario: args.scenario.scenario(),
            protocol: args.protocol[0].contender(),
            nodes: args.size(),
            loss: args
                .loss
                .first()
                .copied()
                .unwrap_or_else(|| usual_loss(args)),
            net: args.net.net(),
            config: overrides.config,
            params: overrides.params,
        };
        if setup.loses_zone() {
            let fate = if setup.scenario == Scenario::Partition {
                "is partitioned from the others, then the network heals"
            } else {
                "crashes"
            };
            meaning = format!("One whole zone {fate}");
        }
        Ok(Self {
            model: setup.model().map(|default| overrides.model.apply(&default)),
            setup,
            script: args.scenario.script(),
            set: args.set.iter().cloned().collect(),
            step: None,
            common: common(args, &scenario),
            scenario,
            protocol,
            net,
            meaning,
            travel,
            seeds: args.seeds,
            first_seed: args.first_seed,
            warnings: overrides.warnings,
        })
    }

    /// Simulates one seed.
    pub(in crate::commands) fn simulate(
        &self,
        seed: u64,
        progress: &mut dyn FnMut(Progress),
    ) -> Outcome {
        sim::run_script(
            &self.setup,
            self.script,
            self.model.as_ref(),
            seed,
            progress,
        )
    }

    pub(super) fn probe_interval(&self) -> Duration {
        self.model
            .as_ref()
            .map_or(self.setup.config.probe_interval, |model| {
                model.probe_interval
            })
    }

    /// The shortest suspicion timeout, which is about the pause that a member survives.
    pub(super) fn suspicion_min(&self) -> Duration {
        match &self.model {
            Some(model) => model.suspicion_min(self.setup.nodes),
            None => self.setup.config.suspicion_min,
        }
    }

    /// What each sample of a time stands for, if a run has several. A series shows only the longest.
    pub(super) fn sampled_per(&self) -> Option<&'static str> {
        match (self.script, self.setup.scenario) {
            (Script::Operation(Operation::RollingRestart), _) => Some("per wave"),
            (_, Scenario::MassCrash) => Some("per crash"),
            (_, Scenario::Anomalies) => Some("per long pause"),
            _ => None,
        }
    }

    /// The command that repeats all runs.
    pub(super) fn command(&self) -> String {
        with_seeds(self.common.clone(), self.first_seed, self.seeds)
    }

    /// The command that repeats the run of one seed.
    pub(super) fn replay(&self, seed: u64) -> String {
        with_seeds(self.common.clone(), seed, 1)
    }
}

fn with_seeds(mut command: String, first: u64, seeds: u64) -> String {
    if seeds != 1 {
        command += &format!(" --seeds {seeds}");
    }
    if first != 1 {
        command += &format!(" --first-seed {first}");
    }
    command
}

fn usual_loss(args: &SimulateArgs) -> f64 {
    match args.scenario.scenario() {
        Scenario::Loss => LOSS_DEFAULT,
        _ => 0.0,
    }
}

fn common(args: &SimulateArgs, scenario: &str) -> String {
    let sizes = Vec::from_iter(args.nodes.iter().map(usize::to_string)).join(",");
    let mut command = format!("convoke simulate {scenario} --nodes {sizes}");
    if args.protocol != [ProtocolArg::Convoke] {
        let protocols = Vec::from_iter(args.protocol.iter().map(|it| word(it).0));
        command += &format!(" --protocol {}", protocols.join(","));
    }
    if !args.loss.is_empty() {
        let rates: Vec<_> = args.loss.iter().map(f64::to_string).collect();
        command += &format!(" --loss {}", rates.join(","));
    }
    if args.net != NetArg::Lan {
        command += &format!(" --net {}", word(&args.net).0);
    }
    for (key, value) in &args.set {
        command += &format!(" --set {}", quoted(&format!("{key}={value}")));
    }
    command
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::args::{Cli, Command};
    use clap::Parser as _;

    /// The plan of `convoke simulate LINE`, with the arguments separated by `|`.
    pub(in super::super) fn plan(line: &str) -> Result<Plan, Exit> {
        let words = ["convoke", "simulate"].into_iter().chain(line.split('|'));
        match Cli::try_parse_from(words).expect(line).command {
            Command::Simulate(args) => Plan::new(&args),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn the_replay_command_omits_defaults() {
        let crash = plan("crash|--nodes|8|--protocol|convoke|--seeds|1").unwrap();
        assert_eq!(crash.command(), "convoke simulate crash --nodes 8");
        let replay = crash.replay(7);
        assert_eq!(replay, "convoke simulate crash --nodes 8 --first-seed 7");
        let options = "--protocol|swim|--seeds|3|--first-seed|5|--loss|5%|--net|wan";
        let steady = plan(&format!("steady|--nodes|8|{options}|--set|duration=1m 30s")).unwrap();
        let common = "convoke simulate steady --nodes 8 --protocol swim --loss 0.05 --net wan \
                      --set 'duration=1m 30s'";
        let command = format!("{common} --seeds 3 --first-seed 5");
        assert_eq!(steady.command(), command);
        assert_eq!(steady.replay(6), format!("{common} --first-seed 6"));
    }

    #[test]
    fn the_loss_scenario_has_a_default_loss() {
        let loss = |line| plan(line).unwrap().setup.loss;
        assert_eq!(loss("crash|--nodes|8"), 0.0);
        assert_eq!(loss("loss|--nodes|8"), LOSS_DEFAULT);
        assert_eq!(loss("loss|--nodes|8|--loss|0"), 0.0);
    }

    #[test]
    fn a_seed_range_that_overflows_is_refused() {
        let last = "crash|--nodes|8|--first-seed|18446744073709551615";
        assert!(plan(last).is_ok());
        let exit = plan(&format!("{last}|--seeds|2")).unwrap_err();
        assert_eq!(exit.code, Code::Usage);
    }
}
