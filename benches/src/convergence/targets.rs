//! The performance targets of `--aims`.

use std::collections::BTreeSet;

use super::figure::{ALL_KNOW, CPU, FALSE_FAILURES, Figure, MEMORY, Quantity, RECOVERED, TRAFFIC};
use super::subject::Engine;
use super::task::Task;
use crate::harness::record::{Limit, Record, Target};
use crate::harness::report::Run;

/// A cluster of this size joins in batches, and idles for ten minutes.
pub(super) const LARGE: usize = 1000;
pub(super) const LARGE_AT_ONCE: usize = 32;

/// Each entry is a figure, a quantity, the cluster sizes, and the upper limit in the quantity's unit.
const TARGETS: [(Figure, Quantity, &[usize], f64); 18] = [
    (Figure::Join, ALL_KNOW, &[128], 1000.0),
    (Figure::Join, ALL_KNOW, &[256], 2000.0),
    (Figure::Join, ALL_KNOW, &[512], 5000.0),
    (Figure::Join, ALL_KNOW, &[LARGE], 300_000.0),
    (Figure::Idle, CPU, &[16, 64, 128, 256, 512], 400.0),
    (Figure::Idle, TRAFFIC, &[16, 64, 128, 256, 512], 350.0),
    (Figure::Idle, MEMORY, &[128], 0.8),
    (Figure::Idle, FALSE_FAILURES, &[LARGE], 0.0),
    (Figure::Leave, ALL_KNOW, &[128], 50.0),
    (Figure::Leave, ALL_KNOW, &[256], 80.0),
    (Figure::Leave, ALL_KNOW, &[LARGE], 250.0),
    (Figure::Crash, ALL_KNOW, &[128, 256], 5000.0),
    (Figure::Crash10, ALL_KNOW, &[128], 8000.0),
    (Figure::Kill, ALL_KNOW, &[12], 1500.0),
    (Figure::Kill, MEMORY, &[12], 16.0),
    (Figure::Loss5, FALSE_FAILURES, &[128], 0.0),
    (Figure::Loss20, FALSE_FAILURES, &[128], 0.0),
    (Figure::Partition, RECOVERED, &[128], 2000.0),
];

/// The sizes at which a figure has targets, in ascending order.
pub(super) fn sizes(figure: Figure) -> Vec<usize> {
    let targets = TARGETS.iter().filter(|target| target.0 == figure);
    Vec::from_iter(BTreeSet::from_iter(targets.flat_map(|it| it.2).copied()))
}

/// Adds the task's targets to its run. The target for false failures applies to the worst round,
/// and the others to the median.
pub(super) fn apply(task: &Task, run: &mut Run) {
    for (figure, quantity @ (name, unit), sizes, most) in TARGETS {
        if (task.engine, task.figure) == (Engine::Convoke, figure) && sizes.contains(&task.nodes) {
            let target = Some(match quantity {
                FALSE_FAILURES => Target::Max(Limit::AtMost(most)),
                _ => Target::Median(Limit::AtMost(most)),
            });
            run.add(Record {
                target,
                ..Record::new(name, unit, [])
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::super::arguments::Arguments;
    use super::*;

    fn missed(arguments: &str, (name, unit): Quantity, rounds: &[f64]) -> usize {
        let args = Arguments::parse_from(["c"].into_iter().chain(arguments.split(' ')));
        let task = &args.tasks()[0];
        let mut run = task.new_run();
        run.add(Record::new(name, unit, rounds.iter().copied()));
        apply(task, &mut run);
        run.missed()
    }

    #[test]
    fn times_count_by_the_median_and_false_failures_by_the_worst_round() {
        let join = |rounds| missed("--figures join --nodes 128", ALL_KNOW, rounds);
        assert_eq!(join(&[1000.0, 1010.0, 1000.0]), 0);
        assert_eq!((join(&[1010.0]), join(&[])), (1, 1));
        let loss = |rounds| missed("--figures loss20 --nodes 128", FALSE_FAILURES, rounds);
        assert_eq!((loss(&[0.0; 3]), loss(&[0.0, 1.0, 0.0])), (0, 1));
    }

    #[test]
    fn other_sizes_and_engines_have_no_targets() {
        for other in ["--nodes 127", "--nodes 128 --subjects foca"] {
            assert_eq!(
                missed(&format!("--figures join {other}"), ALL_KNOW, &[9e9]),
                0
            );
        }
        assert_eq!(sizes(Figure::Idle), [16, 64, 128, 256, 512, 1000]);
    }
}
