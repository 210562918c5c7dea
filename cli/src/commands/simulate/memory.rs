//! Estimates a simulation's memory use, and how many can run in parallel.

use std::num::NonZero;
use std::path::Path;
use std::thread::available_parallelism;

use convoke_core::sim::report::{Cut, Operation, Scenario, Script, Setup};
use rustix::process::{Resource, getrlimit};

use super::plan::Plan;

/// Bytes per member in each node's view, in a converged cluster.
const BYTES_PER_VIEW: u64 = 120;
/// Additional bytes for each member that a node declares failed and gossips about.
const BYTES_PER_LOST: u64 = 900;
/// Additional bytes for each member that all nodes learn of at the same time.
const BYTES_PER_NEW: u64 = 200;
/// A series takes up to this many times the estimates of its parallel runs. Those omit what does not grow
/// with the square of the size, and what the allocator keeps of earlier runs.
const PARALLEL_MARGIN: u64 = 3;
/// Larger simulations run one at a time.
const PARALLEL_NODES_MAX: usize = 4000;

/// The approximate peak memory use of one run, in bytes.
pub(super) fn of_run(plan: &Plan) -> u64 {
    // No node learns of a new member in a scale-in, and each learns of all in a rolling restart.
    let scenario = match plan.script {
        Script::Operation(Operation::ScaleIn) => Scenario::Leave,
        Script::Operation(_) => Scenario::RestartAll,
        // The world of the crash remains while the pauses are tried.
        Script::PauseTolerance => return 2 * of_world(&plan.setup),
        _ => plan.setup.scenario,
    };
    of_world(&Setup {
        scenario,
        ..plan.setup.clone()
    })
}

fn of_world(setup: &Setup) -> u64 {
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
    let others = setup.params.zones.map_or(1, |zones| zones as u32 - 1);
    let default = [others, 1];
    let parts = setup.params.split.as_deref().unwrap_or(&default);
    let all = f64::from(parts.iter().sum::<u32>().max(1));
    let together = parts.iter().map(|&part| (f64::from(part) / all).powi(2));
    ((setup.nodes as f64).powi(2) * (1.0 - together.sum::<f64>())) as u64
}

/// The available memory in bytes, if the kernel reports it.
pub(super) fn available() -> Option<u64> {
    within_limits("MemAvailable:")
}

/// A figure of the machine's memory, or what a container's limit or `ulimit` leaves if that is less.
fn within_limits(figure: &str) -> Option<u64> {
    let read = |path| std::fs::read_to_string(path).unwrap_or_default();
    let machine = parse(&read("/proc/meminfo"), figure);
    let container = cgroup_limit(Path::new("/sys/fs/cgroup"), &read("/proc/self/cgroup"));
    let status = read("/proc/self/status");
    let left = |resource, used| {
        let limit = getrlimit(resource).current?;
        Some(limit.saturating_sub(parse(&status, used).unwrap_or(0)))
    };
    let process = [
        left(Resource::As, "VmSize:"),
        left(Resource::Data, "VmData:"),
    ];
    [machine, container]
        .into_iter()
        .chain(process)
        .flatten()
        .min()
}

/// The lowest memory limit of these control groups and their ancestors, in version 2 or 1.
fn cgroup_limit(root: &Path, groups: &str) -> Option<u64> {
    let of_line = |line: &str| {
        let (controller, group) = line.split_once(':')?.1.split_once(":/")?;
        let file = match controller {
            "" => "memory.max",
            "memory" => "memory.limit_in_bytes",
            _ => return None,
        };
        let limit = |group| {
            let text = std::fs::read_to_string(root.join(controller).join(group).join(file));
            text.ok()?.trim().parse::<u64>().ok()
        };
        Path::new(group).ancestors().filter_map(limit).min()
    };
    groups.lines().filter_map(of_line).min()
}

/// The most memory in bytes that this process could ever get, if the kernel reports it.
pub(super) fn total() -> Option<u64> {
    within_limits("MemTotal:")
}

fn parse(meminfo: &str, name: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix(name))?;
    let kibibytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kibibytes.checked_mul(1024)
}

/// The number of runs to execute in parallel.
pub(super) fn parallel(plan: &Plan, available: Option<u64>) -> usize {
    if plan.setup.nodes > PARALLEL_NODES_MAX {
        return 1;
    }
    let cores = available_parallelism().map_or(1, NonZero::get);
    let fit = available.map_or(u64::MAX, |bytes| {
        bytes / (PARALLEL_MARGIN * of_run(plan)).max(1)
    });
    cores.min(usize::try_from(fit).unwrap_or(usize::MAX)).max(1)
}

#[cfg(test)]
mod tests {
    use convoke_core::Config;
    use convoke_core::sim::report::{Contender, Net, Params};

    use super::super::plan::tests::plan;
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
        let of = |nodes| plan(&format!("steady|--nodes|{nodes}")).unwrap();
        assert_eq!(parallel(&of(4001), None), 1);
        assert_eq!(parallel(&of(1000), Some(of_run(&of(1000)) - 1)), 1);
        assert_eq!(parallel(&of(1000), Some(500 << 20)), 1);
        let cores = available_parallelism().map_or(1, NonZero::get);
        assert_eq!(parallel(&of(1000), None), cores);
    }

    #[test]
    fn a_scale_in_needs_no_memory_for_new_members() {
        let of = |scenario| of_run(&plan(&format!("{scenario}|--nodes|10000")).unwrap());
        assert_eq!(of("scale-in"), of("leave"));
        assert_eq!(of("rolling-restart|--set|share=0.1"), of("restart-all"));
    }

    #[test]
    fn the_lowest_limit_above_the_process_counts() {
        let root = tempfile::tempdir().unwrap();
        for (file, limit) in [
            ("pod/memory.max", "2000\n"),
            ("pod/job/memory.max", "max\n"),
            ("memory/memory.limit_in_bytes", "3000\n"),
        ] {
            let file = root.path().join(file);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, limit).unwrap();
        }
        let limit = |groups| cgroup_limit(root.path(), groups);
        assert_eq!(limit("0::/pod/job\n"), Some(2000));
        assert_eq!(limit("4:memory:/docker/1f\n1:cpu:/\n0::/\n"), Some(3000));
        assert_eq!(limit("0::/\n"), None);
    }

    #[test]
    fn meminfo_is_parsed_as_kibibytes() {
        let text = "MemTotal:       24576 kB\nMemAvailable:    2048 kB\n";
        assert_eq!(parse(text, "MemAvailable:"), Some(2 << 20));
        assert_eq!(parse("MemTotal: 1 kB", "MemAvailable:"), None);
    }
}
