//! The conventional `process_*` metrics. They are omitted where `/proc` is unavailable.

use procfs_core::FromRead as _;
use procfs_core::process::Stat;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

/// Linux's `USER_HZ`, which does not depend on the kernel's tick rate.
const TICKS_PER_SECOND: f64 = 100.0;

pub(super) fn register(registry: &mut Registry) {
    let Ok(stat) = Stat::from_file("/proc/self/stat") else {
        return;
    };
    let seconds = (stat.utime + stat.stime) as f64 / TICKS_PER_SECOND;
    registry.register(
        "process_cpu_seconds",
        "User and system CPU time",
        ConstCounter::new(seconds),
    );
    let bytes = stat.rss * rustix::param::page_size() as u64;
    registry.register(
        "process_resident_memory_bytes",
        "Resident memory",
        ConstGauge::new(bytes),
    );
}
