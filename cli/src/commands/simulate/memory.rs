//! Estimates a simulation's memory use, and how many can run in parallel.

use std::num::NonZero;
use std::thread::available_parallelism;

use convoke_core::sim::report::{Cut, Scenario, Setup};

/// Bytes per member in each node's view, in a converged cluster.
const BYTES_PER_VIEW: u64 = 120;
/// Additional bytes for each member that a node declares failed and gossips about.
const BYTES_PER_LOST: u64 = 900;
/// Additional bytes for each member that all nodes learn of at the same time.
const BYTES_PER_NEW: u64 = 200;
/// Larger simulations run one at a time.
const PARALLEL_NODES_MAX: usize = 4000;

/// The approximate peak memory use of one run, in bytes.
pub(super) fn of_world(setup: &Setup) -> u64 {
    let pairs = (setup.nodes as u64).pow(2);
    let share = |share: Option<f64>| (pairs as f64 * share.unwrap_or(1.0)) as u64;
    BYTES_PER_VIEW * pairs
        + match setup.scenario {
            Scenario::Partition => BYTES_PER_LOST * unreachable_pairs(setup),
            Scenario::JoinStorm => BYTES_PER_NEW * share(setup.params.share),
            Scenario::RestartAll => BYTES_PER_NEW * pairs,
            _ => 0,
        }
}

/// The number of unreachable members, summed over all nodes.
fn unreachable_pairs(setup: &Setup) -> u64 {
    if matches!(setup.params.cut, Some(Cut::Pairs | Cut::Lossy)) {
        return 0;
    }
    let parts = setup.params.split.as_deref().unwrap_or(&[1, 1]);
    let all = f64::from(parts.iter().sum::<u32>().max(1));
    let together = parts.iter().map(|&part| (f64::from(part) / all).powi(2));
    ((setup.nodes as f64).powi(2) * (1.0 - together.sum::<f64>())) as u64
}

/// The machine's available memory in bytes, if the kernel reports it.
pub(super) fn available() -> Option<u64> {
    parse(
        &std::fs::read_to_string("/proc/meminfo").ok()?,
        "MemAvailable:",
    )
}

/// The machine's total memory in bytes, if the kernel reports it.
pub(super) fn total() -> Option<u64> {
    parse(&std::fs::read_to_string("/proc/meminfo").ok()?, "MemTotal:")
}

fn parse(meminfo: &str, name: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix(name))?;
    let kibibytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kibibytes.checked_mul(1024)
}

/// The number of runs to execute in parallel.
pub(super) fn parallel(setup: &Setup, available: Option<u64>) -> usize {
    if setup.nodes > PARALLEL_NODES_MAX {
        return 1;
    }
    let cores = available_parallelism().map_or(1, NonZero::get);
    let fit = available.map_or(u64::MAX, |bytes| bytes / of_world(setup).max(1));
    cores.min(usize::try_from(fit).unwrap_or(usize::MAX)).max(1)
}

#[cfg(test)]
mod tests {
    use convoke_core::Config;
    use convoke_core::sim::report::{Contender, Net, Params};

    use super::*;

    fn world(scenario: Scenario, nodes: usize, split: &[u32]) -> Setup {
        let params = Params {
            split: Some(split.to_vec()),
            ..Params::default()
        };
        Setup {
            scenario,
            protocol: Contender::Convoke,
            nodes,
            loss: 0.0,
            net: Net::Lan,
            config: Config::lan(),
            params,
        }
    }

    #[test]
    fn the_largest_world_is_counted_without_overflow() {
        let rest = |nodes| of_world(&world(Scenario::Steady, nodes, &[1]));
        assert_eq!(rest(10_000), 12_000_000_000);
        assert_eq!(rest(100_000), 1_200_000_000_000);
    }

    #[test]
    fn an_even_partition_needs_more_memory() {
        let of = |split| of_world(&world(Scenario::Partition, 10_000, split));
        assert!(of(&[1, 1]) > 50_000_000_000);
        assert!(of(&[9998, 1, 1]) < 13_000_000_000);
    }

    #[test]
    fn large_worlds_and_small_machines_run_one_at_a_time() {
        let of = |nodes| world(Scenario::Steady, nodes, &[1]);
        assert_eq!(parallel(&of(4001), None), 1);
        assert_eq!(parallel(&of(1000), Some(of_world(&of(1000)) - 1)), 1);
        let cores = available_parallelism().map_or(1, NonZero::get);
        assert_eq!(parallel(&of(1000), None), cores);
    }

    #[test]
    fn meminfo_is_parsed_as_kibibytes() {
        let text = "MemTotal:       24576 kB\nMemAvailable:    2048 kB\n";
        assert_eq!(parse(text, "MemAvailable:"), Some(2 << 20));
        assert_eq!(parse("MemTotal: 1 kB", "MemAvailable:"), None);
    }
}
