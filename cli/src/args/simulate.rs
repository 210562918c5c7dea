//! The arguments of `convoke simulate`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::{ArgAction, Args, ValueEnum};
use convoke_core::sim::report::{Contender, Net, Operation, Resource, Scenario, Script};

use super::key_and_value;

/// The allowed sizes of a simulated cluster.
const NODES: std::ops::RangeInclusive<u64> = 2..=100_000;
/// Maximum value of `--seeds`.
const SEEDS_MAX: u64 = 1_000_000;

/// The scenario, protocol, network and seeds to simulate.
#[derive(Clone, Debug, Args)]
#[command(after_help = AFTER_HELP, allow_negative_numbers = true)]
pub(crate) struct SimulateArgs {
    /// Scenario to simulate
    #[arg(value_name = "SCENARIO")]
    pub(crate) scenario: ScenarioArg,
    /// Number of nodes, or a list such as 30,100,300
    #[arg(long, value_name = "N", required = true, value_delimiter = ',', value_parser = nodes)]
    pub(crate) nodes: Vec<usize>,
    /// Number of runs, each with a different random seed
    #[arg(long, value_name = "K", default_value_t = 1, value_parser = seeds)]
    pub(crate) seeds: u64,
    /// Random seed of the first run; later runs use consecutive seeds
    #[arg(long, value_name = "S", default_value_t = 1, value_parser = first_seed)]
    pub(crate) first_seed: u64,
    /// Membership protocol to simulate, or a list such as convoke,lifeguard
    #[arg(
        long,
        value_name = "P",
        default_value = "convoke",
        value_delimiter = ','
    )]
    pub(crate) protocol: Vec<ProtocolArg>,
    /// Packet loss rate on every link, such as 0.05 or 5%, or a list such as 0,10%,20% [default: 0, or 0.1 in the loss scenario]
    #[arg(long, value_name = "P", value_delimiter = ',', action = ArgAction::Set, value_parser = loss)]
    pub(crate) loss: Vec<f64>,
    /// Network latency model. With wan, Convoke uses the wan detector profile and the models
    /// use memberlist's WAN defaults
    #[arg(long, value_name = "NET", default_value = "lan")]
    pub(crate) net: NetArg,
    /// Set a scenario parameter or a timer, to a value or a list (repeatable; see below)
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = setting)]
    pub(crate) set: Vec<(String, String)>,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    /// Plot propagation time, network load and member states to this SVG file. With lists, plot time,
    /// traffic and wrong verdicts against the listed values
    #[arg(long, value_name = "FILE.svg")]
    pub(crate) plot: Option<PathBuf>,
    /// Run even if the estimated memory use exceeds this machine's total memory
    #[arg(long)]
    pub(crate) force: bool,
}

impl SimulateArgs {
    /// The arguments for each size and protocol, smallest size first.
    pub(crate) fn each(&self) -> Vec<Self> {
        let (sizes, protocols) = (
            BTreeSet::from_iter(&self.nodes),
            BTreeSet::from_iter(&self.protocol),
        );
        let single = |&size: &usize, &protocol: &ProtocolArg| Self {
            nodes: vec![size],
            protocol: vec![protocol],
            ..self.clone()
        };
        let of_size = |size| protocols.iter().map(move |protocol| single(size, protocol));
        sizes.into_iter().flat_map(of_size).collect()
    }

    /// The first size. Clap requires one.
    pub(crate) fn size(&self) -> usize {
        self.nodes[0]
    }
}

const AFTER_HELP: &str = "\
Scenario parameters for --set (defaults in brackets):
  duration=TIME    duration of the fault, such as 90s or 5m [loss: 10m; asymmetric, flapping,
                   anomalies: 2m; partition, churn, steady, starvation: 1m]; for crashes, the
                   period over which load is measured [until all nodes detect the crash;
                   pause-tolerance: 1m]
  share=FRACTION   fraction of members affected, such as 0.1 or 10% [mass-crash: 0.1; churn: 0.2
                   per minute; asymmetric: 0.01; flapping: one member; join-storm: 1;
                   scale-in, and each wave of rolling-restart: 0.1]
  split=RATIO      relative sizes of the sides, such as 9:1 or 2:1:1 [partition: 1:1]
  cut=MODE         link failure mode. partition: [both], one-way, pairs or lossy;
                   asymmetric: [lossy] or one-way; flapping: [both] or one-way
  anomalous=N      number of members that pause repeatedly [anomalies: 1, 16 and 32]
  stop=TIME        duration of each pause [anomalies: 128ms, 8192ms and 32768ms]
  run=TIME         interval between pauses [anomalies: 1ms, 64ms and 16384ms]
  anomaly=MODE     type of pause, io-block or freeze [anomalies: io-block]
  refused=on|off   hosts of crashed processes reply with port unreachable [crash, mass-crash: off]
  zones=N          number of failure zones. mass-crash and partition then hit one whole zone,
                   unless share or split is set [one zone]
  round_trip=TIME  round-trip time between zones, added to that of --net [2ms]
  voters=N         number of permanent voters, spread over the zones; all other nodes are
                   workers [every node may vote]
  cpu=on|off       model the CPU cost of packets and handshakes [on]
  checks=on|off    check invariants at every step; uses more memory [on up to 256 nodes]

--set also accepts every [detector] key listed by `convoke config default`, with or without the
`detector.` prefix, such as suspicion_min=2s. Those apply to Convoke, and these to the models:
  model.probe_interval=TIME  memberlist's ProbeInterval; ProbeTimeout scales with it [1s; wan: 5s]
  model.suspicion_mult=N     memberlist's SuspicionMult [4; wan: 6]

To sweep a setting, give a list to --loss or to one --set, such as stop=2s,5s,10s. pause-tolerance
takes one list for Convoke and one for the models.

Runs are deterministic: within a release, a command gives the same results and trace hash on every
64-bit machine. If a run does not converge or violates an invariant, its seed and a replay command
are printed and the exit code is 1. Ctrl-C prints the completed runs' results and exits with 130.";

/// The scenario argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ScenarioArg {
    /// One member leaves gracefully
    Leave,
    /// All other nodes, or a fraction of them, join one node simultaneously
    JoinStorm,
    /// One member crashes
    Crash,
    /// A fraction of the members crash simultaneously
    MassCrash,
    /// Some members pause repeatedly (by default, over the Lifeguard parameter grid)
    Anomalies,
    /// Sustained packet loss on every link
    Loss,
    /// The network partitions, then heals
    Partition,
    /// Some nodes have heavy packet loss or intermittent one-way link failures
    Asymmetric,
    /// Members continuously join, leave, crash silently and restart
    Churn,
    /// Steady state with no membership changes
    Steady,
    /// The links of one or more members fail and recover repeatedly
    Flapping,
    /// All nodes restart within a second
    RestartAll,
    /// All nodes share a CPU budget, which falls below what idle nodes need, then returns
    CpuStarvation,
    /// All nodes share a CPU budget, and every link slows to 100 B/s, then recovers
    BandwidthStarvation,
    /// All members restart gracefully, in waves
    RollingRestart,
    /// A fraction of the members leave simultaneously
    ScaleIn,
    /// One member crashes, or pauses for as long as it can without being declared failed
    PauseTolerance,
}

impl ScenarioArg {
    /// The simulator's equivalent, or the scenario with the same parameters and figures.
    pub(crate) const fn scenario(self) -> Scenario {
        match self {
            Self::Leave => Scenario::Leave,
            Self::JoinStorm | Self::RollingRestart | Self::ScaleIn => Scenario::JoinStorm,
            Self::Crash | Self::PauseTolerance => Scenario::Crash,
            Self::MassCrash => Scenario::MassCrash,
            Self::Anomalies => Scenario::Anomalies,
            Self::Loss => Scenario::Loss,
            Self::Partition => Scenario::Partition,
            Self::Asymmetric => Scenario::Asymmetric,
            Self::Churn => Scenario::Churn,
            Self::Steady | Self::CpuStarvation | Self::BandwidthStarvation => Scenario::Steady,
            Self::Flapping => Scenario::Flapping,
            Self::RestartAll => Scenario::RestartAll,
        }
    }

    /// What the simulator runs.
    pub(crate) const fn script(self) -> Script {
        match self {
            Self::RollingRestart => Script::Operation(Operation::RollingRestart),
            Self::ScaleIn => Script::Operation(Operation::ScaleIn),
            Self::CpuStarvation => Script::Overload(Resource::Cpu),
            Self::BandwidthStarvation => Script::Overload(Resource::Bandwidth),
            Self::PauseTolerance => Script::PauseTolerance,
            _ => Script::Scenario,
        }
    }
}

/// The value of `--protocol`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum ProtocolArg {
    /// Convoke's protocol
    Convoke,
    /// A model of memberlist: SWIM with Lifeguard, at memberlist's defaults
    Lifeguard,
    /// The same model without Lifeguard
    Swim,
}

impl ProtocolArg {
    /// The simulator's equivalent.
    pub(crate) const fn contender(self) -> Contender {
        match self {
            Self::Convoke => Contender::Convoke,
            Self::Lifeguard => Contender::Lifeguard,
            Self::Swim => Contender::Swim,
        }
    }
}

/// The value of `--net`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum NetArg {
    /// One data center, 0.25 ms median latency
    Lan,
    /// Four regions, up to 120 ms one-way latency
    Wan,
    /// One data center with tail latency (1% of packets take 10 to 200 ms)
    Tail,
}

impl NetArg {
    /// The simulator's equivalent.
    pub(crate) const fn net(self) -> Net {
        match self {
            Self::Lan => Net::Lan,
            Self::Wan => Net::Wan,
            Self::Tail => Net::Tail,
        }
    }
}

/// A choice's name on the command line, and its help text.
pub(crate) fn word(choice: &impl ValueEnum) -> (String, String) {
    let value = choice
        .to_possible_value()
        .expect("no choice of a simulation is hidden");
    let meaning = value.get_help().map(ToString::to_string);
    (value.get_name().to_owned(), meaning.unwrap_or_default())
}

fn setting(text: &str) -> Result<(String, String), String> {
    key_and_value(text, "duration=5m or suspicion_min=2s")
}

fn nodes(text: &str) -> Result<usize, String> {
    let (least, most) = (NODES.start(), NODES.end());
    text.parse::<u64>()
        .ok()
        .filter(|nodes| NODES.contains(nodes))
        .and_then(|nodes| usize::try_from(nodes).ok())
        .ok_or_else(|| format!("expected a number of nodes, {least} to {most}"))
}

fn seeds(text: &str) -> Result<u64, String> {
    let number = text.parse().ok();
    number
        .filter(|seeds| (1..=SEEDS_MAX).contains(seeds))
        .ok_or_else(|| format!("expected a number of seeds, 1 to {SEEDS_MAX}"))
}

fn first_seed(text: &str) -> Result<u64, String> {
    let number = text.parse().ok();
    number.ok_or_else(|| format!("expected a seed, a number from 0 to {}", u64::MAX))
}

fn loss(text: &str) -> Result<f64, String> {
    share(text)
        .filter(|share| *share < 1.0)
        .ok_or_else(|| match text.parse::<f64>() {
            Ok(percent) if 1.0 < percent && percent < 100.0 => format!(
                "the loss rate must be less than 1: for {text} percent, write {text}% or {}",
                percent / 100.0
            ),
            _ if share(text) == Some(1.0) => {
                "the loss rate must be below 100%: use 0.99, or the partition scenario".to_owned()
            }
            _ => "expected a loss rate from 0 to less than 1, such as 0.05 or 5%".to_owned(),
        })
}

/// Parses "0.05" or "5%" as a fraction from 0 to 1.
pub(crate) fn share(text: &str) -> Option<f64> {
    let (number, whole) = match text.strip_suffix('%') {
        Some(percent) => (percent.trim_end(), 100.0),
        None => (text, 1.0),
    };
    let share = number.parse::<f64>().ok()? / whole;
    // The range also rejects NaN, and `abs` turns -0 into 0.
    (0.0..=1.0).contains(&share).then_some(share.abs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_is_not_wrapped_a_second_time() {
        let command = <crate::args::Cli as clap::CommandFactory>::command();
        let help = command
            .term_width(100)
            .try_get_matches_from(["convoke", "simulate", "--help"]);
        let help = help.unwrap_err().to_string();
        assert!(help.contains(AFTER_HELP), "{help}");
    }

    #[test]
    fn shares_are_fractions_or_percent() {
        assert_eq!(share("0.05"), Some(0.05));
        assert_eq!(share("5%"), Some(0.05));
        assert_eq!(share("100 %"), Some(1.0));
        assert!(share("-0").is_some_and(f64::is_sign_positive));
        for nonsense in ["", "%", "1.1", "-0.1", "nan", "inf", "101%", "five"] {
            assert_eq!(share(nonsense), None, "{nonsense}");
        }
    }

    #[test]
    fn a_loss_above_one_suggests_the_percent_form() {
        assert!(loss("5").unwrap_err().contains("write 5% "));
        assert!(loss("5").unwrap_err().contains("or 0.05"));
        for nonsense in ["1", "100%", "-1", "nan", "most", "250"] {
            assert!(loss(nonsense).is_err(), "{nonsense}");
        }
        assert_eq!(loss("0"), Ok(0.0));
        for all in ["1.0", "1", "100%"] {
            assert!(loss(all).unwrap_err().contains("use 0.99"), "{all}");
        }
    }

    #[test]
    fn negative_numbers_are_refused_with_the_valid_range() {
        use crate::args::Cli;
        use clap::Parser as _;
        for (flag, expected) in [
            ("--loss=-0.1", "from 0 to less than 1"),
            ("--loss -0.1", "from 0 to less than 1"),
            ("--seeds -3", "a number of seeds, 1 to 1000000"),
            ("--seeds 0", "a number of seeds, 1 to 1000000"),
            ("--first-seed -1", "a number from 0 to"),
            ("--nodes -3", "a number of nodes, 2 to"),
        ] {
            let line = format!("convoke simulate crash {flag} --json");
            let error = Cli::try_parse_from(line.split(' ')).expect_err(flag);
            assert!(error.to_string().contains(expected), "{flag}: {error}");
        }
    }

    #[test]
    fn a_cluster_has_two_nodes_at_least() {
        for nonsense in ["1", "0", "100001", "-5", "many", ""] {
            assert!(nodes(nonsense).is_err(), "{nonsense}");
        }
        assert_eq!((nodes("2"), nodes("100000")), (Ok(2), Ok(100_000)));
    }

    #[test]
    fn every_scenario_has_a_name_and_help_text() {
        let words: Vec<(String, String)> = ScenarioArg::value_variants().iter().map(word).collect();
        let names: Vec<&str> = words.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(
            names.join(" "),
            "leave join-storm crash mass-crash anomalies loss partition asymmetric churn steady \
             flapping restart-all cpu-starvation bandwidth-starvation rolling-restart scale-in \
             pause-tolerance"
        );
        assert!(words.iter().all(|(_, meaning)| !meaning.is_empty()));
        for arg in ScenarioArg::value_variants() {
            let debug = match arg.script() {
                Script::Overload(resource) => format!("{resource:?}Starvation"),
                Script::Operation(operation) => format!("{operation:?}"),
                Script::Scenario => format!("{:?}", arg.scenario()),
                other => format!("{other:?}"),
            };
            assert_eq!(
                debug,
                format!("{arg:?}"),
                "each argument maps to its own scenario"
            );
        }
    }
}
