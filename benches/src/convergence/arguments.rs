//! What the bench is told on its command line.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;

use super::aim;
use super::engine::Engine;
use super::figure::Figure;
use super::outcome::{Assignment, Times};

/// The most nodes of one cluster.
const NODES_MAX: u64 = 4096;
/// The most processes of one cluster.
const PROCESSES_MAX: u64 = 128;
/// The most rounds.
const ROUNDS_MAX: u64 = 1000;
/// The longest wait for a cluster to get whole, in seconds.
const JOIN_MAX: u64 = 3600;
/// The longest rest, in seconds.
const IDLE_MAX: u64 = 24 * 3600;

/// Measures convergence time, resource use and false failures of real nodes over QUIC. Each round runs in
/// a new network namespace, with all nodes in one process (one process per node for `kill`,
/// `convoke-processes` and `serf`).
#[derive(Clone, Debug, Parser)]
#[command(name = "convergence")]
pub(super) struct Arguments {
    /// Sizes of clusters
    #[arg(long, num_args = 1.., value_delimiter = ',', default_values_t = [16, 64, 128],
          value_parser = clap::value_parser!(u64).range(2..=NODES_MAX))]
    pub(super) nodes: Vec<u64>,
    /// What is measured [default: all]
    #[arg(long, num_args = 1.., value_delimiter = ',', value_enum)]
    pub(super) figures: Vec<Figure>,
    /// Measure every performance target at its cluster size, and fail if one is missed.
    /// Three rounds take an hour on two cores
    #[arg(long, conflicts_with_all = ["nodes", "figures", "processes", "at_once", "join_within", "idle", "quick"])]
    pub(super) aims: bool,
    /// Which engines are measured, side by side [default: convoke, and with --aims bare-quic]. Those
    /// from `foca` on need the feature `peers`
    #[arg(long, num_args = 1.., value_delimiter = ',', value_enum)]
    pub(super) subjects: Vec<Engine>,
    /// How often each figure is measured
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=ROUNDS_MAX))]
    pub(super) rounds: u64,
    /// Seed for choosing the nodes that leave or crash, and the sides of a partition
    #[arg(long, default_value_t = 1)]
    pub(super) seed: u64,
    /// How many `convoke` processes there are, of which one is killed
    #[arg(long, default_value_t = 12, value_parser = clap::value_parser!(u64).range(2..=PROCESSES_MAX))]
    pub(super) processes: u64,
    /// How many nodes join at the same time, as where a fleet is rolled out [default: all]
    #[arg(long, value_name = "NODES", value_parser = clap::value_parser!(u64).range(1..=NODES_MAX))]
    pub(super) at_once: Option<u64>,
    /// Timeout for all nodes to join, in seconds [default: 150]
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=JOIN_MAX))]
    pub(super) join_within: Option<u64>,
    /// Duration of the `idle` measurement, in seconds [default: 25]. Without --quick, it is
    /// extended to whole push/pull intervals of the other engines
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=IDLE_MAX))]
    pub(super) idle: Option<u64>,
    /// Shorten every phase, as a smoke test
    #[arg(long)]
    pub(super) quick: bool,
    /// Write the results to this file as JSON
    #[arg(long, value_name = "FILE")]
    pub(super) json: Option<PathBuf>,
    /// Write a report with plots here
    #[arg(long, value_name = "FILE")]
    pub(super) html: Option<PathBuf>,
    /// The `convoke` program [default: the one beside this bench, which `cargo bench` builds where it is needed]
    #[arg(long, value_name = "FILE")]
    pub(super) program: Option<PathBuf>,
    /// One round of one figure, in the namespace that this process is in
    #[arg(long, hide = true, value_parser = assignment)]
    pub(super) assignment: Option<Assignment>,
    /// What cargo tells every bench
    #[arg(long, hide = true)]
    pub(super) bench: bool,
}

fn assignment(text: &str) -> Result<Assignment, serde_json::Error> {
    serde_json::from_str(text)
}

impl Arguments {
    /// The figures, each once, in their order.
    pub(super) fn figures(&self) -> Vec<Figure> {
        let wanted = |figure: &Figure| self.figures.is_empty() || self.figures.contains(figure);
        Figure::ALL.into_iter().filter(wanted).collect()
    }

    /// The engines, each once, in their order.
    pub(super) fn subjects(&self) -> Vec<Engine> {
        let wanted = |engine: &Engine| match engine {
            // It is the one that is held to something.
            Engine::Convoke if self.aims => true,
            Engine::BareQuic if self.aims && self.subjects.is_empty() => true,
            Engine::Convoke if self.subjects.is_empty() => true,
            engine => self.subjects.contains(engine),
        };
        Engine::ALL.into_iter().filter(wanted).collect()
    }

    /// What is measured, in order: each figure of each size, as far as the engines have such. They take
    /// turns, round by round, for the speed of a machine changes within an hour.
    pub(super) fn experiments(&self) -> Vec<Assignment> {
        let mut experiments = Vec::new();
        for figure in self.figures() {
            for nodes in self.sizes(figure) {
                let rests = self.is_fleet(nodes) && figure == Figure::Idle;
                // Ten minutes are long enough by themselves.
                let rounds = if rests { 1 } else { self.rounds };
                for round in 0..rounds {
                    let engines = self.subjects().into_iter();
                    let able = engines.filter(|engine| {
                        // What a fleet's rest costs is held to nothing.
                        let asked = *engine != Engine::BareQuic || !rests;
                        asked && figure.misfit(*engine).is_none() && engine.takes(nodes)
                    });
                    experiments
                        .extend(able.map(|engine| self.experiment(figure, nodes, engine, round)));
                }
            }
        }
        experiments
    }

    /// What was asked for by name and is not measured, and why.
    pub(super) fn left_out(&self) -> Vec<String> {
        let mut words = Vec::new();
        for engine in &self.subjects {
            let name = engine.name();
            let mut sizes = BTreeSet::new();
            for figure in self.figures() {
                if let Some(why) = figure.misfit(*engine) {
                    words.push(format!("left out: {}, {name} ({why})", figure.words()));
                } else {
                    sizes.extend(self.sizes(figure));
                }
            }
            sizes.retain(|nodes| !engine.takes(*nodes));
            words.extend(sizes.into_iter().map(|nodes| {
                format!("left out: {name} N={nodes} (it has a process for each node)")
            }));
        }
        words
    }

    /// Of processes that are killed there is one size.
    fn sizes(&self, figure: Figure) -> Vec<usize> {
        let sizes = match figure {
            _ if self.aims => return aim::sizes(figure),
            Figure::Kill => std::slice::from_ref(&self.processes),
            _ => &self.nodes,
        };
        let mut seen = BTreeSet::new();
        let sizes = sizes.iter().copied().map(size);
        sizes.filter(|&nodes| seen.insert(nodes)).collect()
    }

    fn is_fleet(&self, nodes: usize) -> bool {
        self.aims && nodes == aim::FLEET
    }

    fn experiment(&self, figure: Figure, nodes: usize, engine: Engine, round: u64) -> Assignment {
        let (at_once, times) = if self.is_fleet(nodes) {
            (aim::FLEET_AT_ONCE, Times::FLEET)
        } else {
            let at_once = size(self.at_once.unwrap_or(NODES_MAX)).min(nodes);
            (at_once, self.times())
        };
        // All rest alike, as long as the one that needs it longest.
        let syncs = self.subjects().into_iter();
        let syncs = syncs.filter_map(|engine| engine.full_syncs(nodes)).max();
        let syncs = syncs.filter(|_| figure == Figure::Idle && !self.quick);
        let times = syncs.map_or(times, |interval| times.with_full_syncs(interval));
        // As the program `convoke` has for its node: at rest a second one would be woken again and again for a
        // few packets. Those who are too many to join at once need all cores for that.
        let one_thread = figure == Figure::Idle && at_once >= nodes;
        // Its nodes join by themselves.
        let at_once = if engine == Engine::BareQuic {
            nodes
        } else {
            at_once
        };
        let mut assignment = Assignment {
            engine,
            figure,
            nodes,
            at_once,
            one_thread,
            seed: self.seed.wrapping_add(round),
            times,
            program: None,
        };
        if assignment.runs_convoke() {
            assignment.program.clone_from(&self.program);
        }
        assignment
    }

    /// How long what is done lasts.
    fn times(&self) -> Times {
        let times = if self.quick {
            Times::QUICK
        } else {
            Times::FULL
        };
        Times {
            join: self.join_within.map_or(times.join, Duration::from_secs),
            idle: self.idle.map_or(times.idle, Duration::from_secs),
            ..times
        }
    }
}

fn size(given: u64) -> usize {
    usize::try_from(given).expect("the parser bounds the sizes")
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::error::ErrorKind;

    /// The figure, size and engine of each experiment.
    fn experiments(line: &str) -> Vec<(Figure, usize, Engine)> {
        let experiments = parse(line).unwrap().experiments().into_iter();
        let short = experiments.map(|given| (given.figure, given.nodes, given.engine));
        short.collect()
    }

    fn parse(line: &str) -> Result<Arguments, ErrorKind> {
        Arguments::try_parse_from(line.split_whitespace()).map_err(|error| error.kind())
    }

    #[test]
    fn figures_and_sizes_are_taken_in_their_order_and_once() {
        assert_eq!(
            experiments(
                "c --nodes 16 8 16 --figures kill,join join --processes 9 --rounds 1 --bench"
            ),
            [
                (Figure::Join, 16, Engine::Convoke),
                (Figure::Join, 8, Engine::Convoke),
                (Figure::Kill, 9, Engine::Convoke)
            ]
        );
    }

    #[test]
    fn engines_take_turns_as_far_as_they_go() {
        let line =
            "c --nodes 20,21 --figures leave,kill --rounds 2 --subjects serf,chitchat,convoke";
        assert_eq!(
            experiments(line),
            [
                (Figure::Leave, 20, Engine::Convoke),
                (Figure::Leave, 20, Engine::Serf),
                (Figure::Leave, 20, Engine::Convoke),
                (Figure::Leave, 20, Engine::Serf),
                (Figure::Leave, 21, Engine::Convoke),
                (Figure::Leave, 21, Engine::Convoke),
                (Figure::Kill, 12, Engine::Convoke),
                (Figure::Kill, 12, Engine::Convoke)
            ]
        );
        assert_eq!(
            parse(line).unwrap().left_out(),
            [
                "left out: a process is killed (kill -9), serf (only Convoke makes use of it)",
                "left out: serf N=21 (it has a process for each node)",
                "left out: one node leaves, chitchat (it has no graceful leave)",
                "left out: a process is killed (kill -9), chitchat (only Convoke makes use of it)",
            ]
        );
        assert!(parse("c --nodes 21").unwrap().left_out().is_empty());
        let of_processes = parse("c --figures kill --subjects convoke-processes").unwrap();
        assert!(of_processes.left_out().is_empty());
    }

    #[test]
    fn a_rest_has_every_full_sync_in_it_as_often_and_all_rest_alike() {
        let rests = |subjects: &str| {
            let line = "c --nodes 16,128 --figures idle --idle 40 --rounds 1 --subjects ";
            let given = parse(&(line.to_owned() + subjects)).unwrap().experiments();
            let times = given.into_iter().map(|given| given.times);
            let seconds = times.map(|times| [times.settle, times.idle].map(|time| time.as_secs()));
            seconds.collect::<Vec<_>>()
        };
        assert_eq!(rests("convoke,chitchat"), [[15, 40]; 4]);
        assert_eq!(rests("convoke,foca"), [[30, 60]; 4]);
        let [small, large] = [[30, 60], [30, 90]];
        assert_eq!(rests("foca,go-memberlist"), [small, small, large, large]);
    }

    #[test]
    fn all_engines_have_as_many_threads() {
        let one_thread = |flags: &str| {
            let line = "c --nodes 4 --rounds 1 --subjects convoke,bare-quic,go-memberlist ";
            let given = parse(&(line.to_owned() + flags)).unwrap().experiments();
            Vec::from_iter(given.iter().map(|given| given.one_thread))
        };
        assert_eq!(one_thread("--figures idle"), [true; 3]);
        assert_eq!(one_thread("--figures idle --at-once 3"), [false; 3]);
        assert_eq!(one_thread("--figures leave"), [false; 3]);
    }

    #[test]
    fn the_aims_bring_their_sizes_and_times() {
        let experiments = parse("c --aims --rounds 5").unwrap().experiments();
        let idle = |nodes, engine| {
            let is = |given: &&Assignment| {
                (given.figure, given.nodes, given.engine) == (Figure::Idle, nodes, engine)
            };
            let rounds = experiments.iter().filter(is).count();
            let given = experiments.iter().find(is).unwrap();
            (rounds, given.at_once >= nodes, given.times)
        };
        assert_eq!(idle(16, Engine::Convoke), (5, true, Times::FULL));
        assert_eq!(idle(16, Engine::BareQuic), (5, true, Times::FULL));
        assert_eq!(idle(1000, Engine::Convoke), (1, false, Times::FLEET));
        let fleets = experiments.iter().filter(|given| given.nodes == 1000);
        let mut fleets: Vec<_> = fleets.map(|given| (given.figure, given.engine)).collect();
        fleets.sort_unstable();
        fleets.dedup();
        assert_eq!(
            fleets,
            [
                (Figure::Join, Engine::Convoke),
                (Figure::Idle, Engine::Convoke),
                (Figure::Leave, Engine::Convoke),
                (Figure::Leave, Engine::BareQuic)
            ]
        );
        let beside = parse("c --aims --subjects foca").unwrap().subjects();
        assert_eq!(beside, [Engine::Convoke, Engine::Foca]);
        let refused = parse("c --aims --nodes 16").unwrap_err();
        assert_eq!(refused, ErrorKind::ArgumentConflict);
    }

    #[test]
    fn arguments_that_make_no_sense_are_usage_errors() {
        for line in [
            "c --nodes 1",
            "c --rounds 0",
            "c --idle 0",
            "c --join-within 0",
            "c --nodes 5000",
        ] {
            assert_eq!(
                parse(line).unwrap_err(),
                ErrorKind::ValueValidation,
                "{line}"
            );
        }
        assert_eq!(
            parse("c --figures what").unwrap_err(),
            ErrorKind::InvalidValue
        );
    }

    #[test]
    fn an_assignment_is_handed_over_whole() {
        let given = Assignment {
            engine: Engine::GoMemberlist,
            figure: Figure::Crash10,
            nodes: 16,
            at_once: 4,
            one_thread: true,
            seed: 7,
            times: Times::QUICK,
            program: Some("/convoke".into()),
        };
        let text = serde_json::to_string(&given).unwrap();
        let read = Arguments::try_parse_from(["c", "--assignment", &text]);
        assert_eq!(read.unwrap().assignment, Some(given));
    }
}
