//! The command line, and the rounds that it asks for.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Parser, ValueEnum as _, value_parser};

use super::figure::Figure;
use super::subject::{Engine, FULL_SYNC_INTERVAL};
use super::targets;
use super::task::{Task, Times};

/// Measures convergence time, resource use and false failures of real nodes over QUIC. Each round runs in
/// a new network namespace, with all nodes in one process (one process per node for `kill`,
/// `convoke-processes` and `serf`).
#[derive(Clone, Debug, Parser)]
#[command(name = "convergence")]
pub(super) struct Arguments {
    /// Cluster sizes
    #[arg(long, num_args = 1.., value_delimiter = ',', default_values_t = [16, 64, 128],
          value_parser = value_parser!(u16).range(2..=4096))]
    pub(super) nodes: Vec<u16>,
    /// Measurements [default: all]
    #[arg(long, num_args = 1.., value_delimiter = ',', value_enum)]
    pub(super) figures: Vec<Figure>,
    /// Measure every performance target at its cluster size, and fail if one is missed.
    /// Three rounds take an hour on two cores
    #[arg(long, conflicts_with_all = ["nodes", "figures", "processes", "at_once", "join_within", "idle", "quick"])]
    pub(super) aims: bool,
    /// Implementations to compare [default: convoke, and with --aims also bare-quic]. Those from
    /// `foca` to `go-memberlist` need the feature `peers`
    #[arg(long, num_args = 1.., value_delimiter = ',', value_enum)]
    pub(super) subjects: Vec<Engine>,
    /// Repetitions of each measurement
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u64).range(1..=1000))]
    pub(super) rounds: u64,
    /// Seed for choosing the nodes that leave or crash, and the sides of a partition
    #[arg(long, default_value_t = 1)]
    pub(super) seed: u64,
    /// Number of `convoke` processes for `kill`
    #[arg(long, default_value_t = 12, value_parser = value_parser!(u16).range(2..=128))]
    pub(super) processes: u16,
    /// Number of nodes that join at the same time [default: all]
    #[arg(long, value_name = "NODES", value_parser = value_parser!(u16).range(1..=4096))]
    pub(super) at_once: Option<u16>,
    /// Timeout for all nodes to join, in seconds [default: 150]
    #[arg(long, value_name = "SECONDS", value_parser = value_parser!(u64).range(1..=3600))]
    pub(super) join_within: Option<u64>,
    /// Duration of the `idle` measurement, in seconds [default: 25]. Without --quick, it is
    /// extended to whole push/pull intervals of the other engines
    #[arg(long, value_name = "SECONDS", value_parser = value_parser!(u64).range(1..=86_400))]
    pub(super) idle: Option<u64>,
    /// Shorten every phase, as a smoke test
    #[arg(long)]
    pub(super) quick: bool,
    /// Write the results to this file as JSON
    #[arg(long, value_name = "FILE")]
    pub(super) json: Option<PathBuf>,
    /// Write a report with plots to this file
    #[arg(long, value_name = "FILE")]
    pub(super) html: Option<PathBuf>,
    /// The `convoke` program [default: the one beside this program, which `cargo bench` builds]
    #[arg(long, value_name = "FILE")]
    pub(super) program: Option<PathBuf>,
    /// Passed by `cargo bench`
    #[arg(long, hide = true)]
    pub(super) bench: bool,
}

impl Arguments {
    /// Every round, in order. Engines alternate, because a machine's speed changes within an hour.
    pub(super) fn tasks(&self) -> Vec<Task> {
        let mut tasks = Vec::new();
        for figure in self.figures() {
            for nodes in self.sizes(figure) {
                // A large idle round takes ten minutes and has no cost target, so it runs once.
                let long = self.is_large(nodes) && figure == Figure::Idle;
                for round in 0..if long { 1 } else { self.rounds } {
                    let engines = self.subjects().filter(|&engine| {
                        let possible = figure.obstacle(engine).is_none() && engine.supports(nodes);
                        possible && !(long && engine == Engine::BareQuic)
                    });
                    tasks.extend(engines.map(|engine| self.task(figure, nodes, engine, round)));
                }
            }
        }
        tasks
    }

    /// What was asked for by name but cannot be measured, and why.
    pub(super) fn skipped(&self) -> BTreeSet<String> {
        let mut lines = BTreeSet::new();
        for engine in &self.subjects {
            for figure in self.figures() {
                if let Some(reason) = figure.obstacle(*engine) {
                    lines.insert(format!("skipped: {engine}, {}: {reason}", figure.title()));
                    continue;
                }
                let sizes = self.sizes(figure).into_iter();
                lines.extend(sizes.filter(|nodes| !engine.supports(*nodes)).map(|nodes| {
                    format!("skipped: {engine}, {nodes} nodes: too many for one process each")
                }));
            }
        }
        lines
    }

    fn figures(&self) -> impl Iterator<Item = Figure> {
        let all = Figure::value_variants().iter().copied();
        all.filter(|figure| self.figures.is_empty() || self.figures.contains(figure))
    }

    fn subjects(&self) -> impl Iterator<Item = Engine> {
        let all = Engine::value_variants().iter().copied();
        all.filter(|engine| match engine {
            Engine::Convoke if self.aims || self.subjects.is_empty() => true,
            Engine::BareQuic if self.aims && self.subjects.is_empty() => true,
            engine => self.subjects.contains(engine),
        })
    }

    fn sizes(&self, figure: Figure) -> Vec<usize> {
        let sizes = match figure {
            _ if self.aims => return targets::sizes(figure),
            Figure::Kill => std::slice::from_ref(&self.processes),
            _ => &self.nodes,
        };
        let mut seen = BTreeSet::new();
        let sizes = sizes.iter().map(|&nodes| usize::from(nodes));
        sizes.filter(|&nodes| seen.insert(nodes)).collect()
    }

    fn is_large(&self, nodes: usize) -> bool {
        self.aims && nodes == targets::LARGE
    }

    fn task(&self, figure: Figure, nodes: usize, engine: Engine, round: u64) -> Task {
        let at_once = self.at_once.map_or(nodes, usize::from);
        let (at_once, mut times) = match (self.is_large(nodes), self.quick) {
            (true, _) => (targets::LARGE_AT_ONCE, Times::LARGE),
            (false, true) => (at_once, Times::QUICK),
            (false, false) => (at_once, Times::FULL),
        };
        if nodes >= targets::LARGE && !self.quick {
            times.settle = Times::LARGE.settle;
        }
        times.join = self.join_within.map_or(times.join, Duration::from_secs);
        times.idle = self.idle.map_or(times.idle, Duration::from_secs);
        // For all engines, the idle time is rounded up to a multiple of the longest interval between full
        // syncs. The engines first settle for at least `FULL_SYNC_INTERVAL`, so that full syncs have begun.
        let intervals = self
            .subjects()
            .filter_map(|it| it.full_sync_interval(nodes));
        if let Some(interval) = intervals
            .max()
            .filter(|_| figure == Figure::Idle && !self.quick)
        {
            times.settle = times.settle.max(FULL_SYNC_INTERVAL);
            times.idle = interval.mul_f64(times.idle.div_duration_f64(interval).ceil());
        }
        Task {
            engine,
            figure,
            nodes,
            // Bare QUIC nodes connect by themselves.
            at_once: if engine == Engine::BareQuic {
                nodes
            } else {
                at_once
            },
            // Idle nodes share one thread, because the agent also runs its node on one thread. A
            // cluster that is too large to join at once needs all cores.
            one_thread: figure == Figure::Idle && at_once >= nodes,
            seed: self.seed.wrapping_add(round),
            times,
            program: PathBuf::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::error::ErrorKind;

    /// The figure, size and engine of each task.
    fn tasks(line: &str) -> Vec<(Figure, usize, Engine)> {
        let tasks = parse(line).unwrap().tasks().into_iter();
        let short = tasks.map(|given| (given.figure, given.nodes, given.engine));
        short.collect()
    }

    fn parse(line: &str) -> Result<Arguments, ErrorKind> {
        Arguments::try_parse_from(line.split_whitespace()).map_err(|error| error.kind())
    }

    #[test]
    fn figures_and_sizes_are_sorted_and_deduplicated() {
        assert_eq!(
            tasks("c --nodes 16 8 16 --figures kill,join join --processes 9 --rounds 1 --bench"),
            [
                (Figure::Join, 16, Engine::Convoke),
                (Figure::Join, 8, Engine::Convoke),
                (Figure::Kill, 9, Engine::Convoke)
            ]
        );
    }

    #[test]
    fn engines_alternate_where_they_can_be_measured() {
        let line =
            "c --nodes 20,21 --figures leave,kill --rounds 2 --subjects serf,chitchat,convoke";
        assert_eq!(
            tasks(line),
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
            Vec::from_iter(parse(line).unwrap().skipped()),
            [
                "skipped: chitchat, Graceful leave: it has no graceful leave",
                "skipped: chitchat, kill -9: only Convoke tells it from a silent crash",
                "skipped: serf, 21 nodes: too many for one process each",
                "skipped: serf, kill -9: only Convoke tells it from a silent crash",
            ]
        );
        assert!(parse("c --nodes 21").unwrap().skipped().is_empty());
        let of_processes = parse("c --figures kill --subjects convoke-processes").unwrap();
        assert!(of_processes.skipped().is_empty());
    }

    #[test]
    fn all_engines_idle_for_the_same_whole_number_of_full_syncs() {
        let idle = |subjects: &str| {
            let line = "c --nodes 16,128 --figures idle --idle 40 --rounds 1 --subjects ";
            let given = parse(&(line.to_owned() + subjects)).unwrap().tasks();
            let times = given.into_iter().map(|given| given.times);
            let seconds = times.map(|times| [times.settle, times.idle].map(|time| time.as_secs()));
            seconds.collect::<Vec<_>>()
        };
        assert_eq!(idle("convoke,chitchat"), [[15, 40]; 4]);
        assert_eq!(idle("convoke,foca"), [[30, 60]; 4]);
        let [small, large] = [[30, 60], [30, 90]];
        assert_eq!(idle("foca,go-memberlist"), [small, small, large, large]);
    }

    #[test]
    fn all_engines_get_the_same_number_of_threads() {
        let one_thread = |flags: &str| {
            let line = "c --nodes 4 --rounds 1 --subjects convoke,bare-quic,go-memberlist ";
            let given = parse(&(line.to_owned() + flags)).unwrap().tasks();
            Vec::from_iter(given.iter().map(|given| given.one_thread))
        };
        assert_eq!(one_thread("--figures idle"), [true; 3]);
        assert_eq!(one_thread("--figures idle --at-once 3"), [false; 3]);
        assert_eq!(one_thread("--figures leave"), [false; 3]);
    }

    #[test]
    fn aims_select_their_own_sizes_and_durations() {
        let tasks = parse("c --aims --rounds 5").unwrap().tasks();
        let idle = |nodes, engine| {
            let is = |given: &&Task| {
                (given.figure, given.nodes, given.engine) == (Figure::Idle, nodes, engine)
            };
            let rounds = tasks.iter().filter(is).count();
            let given = tasks.iter().find(is).unwrap();
            (rounds, given.at_once >= nodes, given.times)
        };
        assert_eq!(idle(16, Engine::Convoke), (5, true, Times::FULL));
        assert_eq!(idle(16, Engine::BareQuic), (5, true, Times::FULL));
        assert_eq!(idle(1000, Engine::Convoke), (1, false, Times::LARGE));
        let large = tasks.iter().filter(|given| given.nodes == 1000);
        let mut large: Vec<_> = large.map(|given| (given.figure, given.engine)).collect();
        large.sort_unstable();
        large.dedup();
        assert_eq!(
            large,
            [
                (Figure::Join, Engine::Convoke),
                (Figure::Idle, Engine::Convoke),
                (Figure::Leave, Engine::Convoke),
                (Figure::Leave, Engine::BareQuic)
            ]
        );
        let beside = Vec::from_iter(parse("c --aims --subjects foca").unwrap().subjects());
        assert_eq!(beside, [Engine::Convoke, Engine::Foca]);
        let refused = parse("c --aims --nodes 16").unwrap_err();
        assert_eq!(refused, ErrorKind::ArgumentConflict);
    }

    #[test]
    fn values_out_of_range_are_usage_errors() {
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
}
