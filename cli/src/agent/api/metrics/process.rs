//! The conventional `process_*` metrics. They are omitted where `/proc` is unavailable.

use std::fs::read_to_string;

use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

/// Linux's `USER_HZ`, which does not depend on the kernel's tick rate.
const TICKS_PER_SECOND: f64 = 100.0;

pub(super) fn register(registry: &mut Registry) {
    let read = |path| read_to_string(path).unwrap_or_default();
    if let Some(seconds) = cpu_seconds(&read("/proc/self/stat")) {
        registry.register(
            "process_cpu_seconds",
            "User and system CPU time",
            ConstCounter::new(seconds),
        );
    }
    if let Some(bytes) = resident_bytes(&read("/proc/self/status")) {
        registry.register(
            "process_resident_memory_bytes",
            "Resident memory",
            ConstGauge::new(bytes),
        );
    }
}

/// Adds `utime` and `stime`, fields 14 and 15. Field 2, the command, may contain anything.
fn cpu_seconds(stat: &str) -> Option<f64> {
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let mut ticks = || fields.next()?.parse::<f64>().ok();
    Some((ticks()? + ticks()?) / TICKS_PER_SECOND)
}

fn resident_bytes(status: &str) -> Option<u64> {
    let value = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))?;
    Some(value.trim().strip_suffix(" kB")?.parse::<u64>().ok()? * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proc_files_are_converted_to_seconds_and_bytes() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194304 90 0 0 0 125 25 3 4 20 0";
        assert_eq!(cpu_seconds(stat), Some(1.5));
        assert_eq!(resident_bytes("VmHWM:\t 9 kB\nVmRSS:\t 8 kB\n"), Some(8192));
        assert_eq!((cpu_seconds(""), resident_bytes("")), (None, None));
    }
}
