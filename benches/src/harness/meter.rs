//! Measures CPU time, memory and loopback traffic.

use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;
use nix::time::{ClockId, clock_getcpuclockid};
use nix::unistd::Pid;

use super::agent::Agent;
use super::namespace::report;

/// Nanoseconds of CPU that [`Scope::Own`] does not count.
static EXCLUDED_NANOS: AtomicU64 = AtomicU64::new(0);

/// The processes whose CPU time and memory are counted. Traffic is always counted for the whole
/// namespace.
#[derive(Clone, Debug)]
pub(crate) enum Scope {
    /// This process.
    Own,
    /// All other processes in the namespace, including the CPU time of those that have exited.
    Others,
    Processes(Vec<u32>),
}

impl Scope {
    pub(crate) fn of(agents: &[Agent]) -> Self {
        Self::Processes(agents.iter().map(Agent::pid).collect())
    }

    /// The sum of a field of `/proc/PID/status` such as `VmRSS`, in bytes.
    pub(crate) fn memory(&self, field: &str) -> anyhow::Result<f64> {
        self.sum(|pid| {
            let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
            let line = status.lines().find(|line| line.starts_with(field))?;
            Some(line.split_whitespace().nth(1)?.parse::<f64>().ok()? * 1024.0)
        })
    }

    /// User and system time of all threads, in seconds.
    fn cpu(&self) -> anyhow::Result<f64> {
        let running = self.sum(|pid| {
            let clock = clock_getcpuclockid(Pid::from_raw(pid.cast_signed())).ok()?;
            Some(Duration::from(clock.now().ok()?).as_secs_f64())
        })?;
        Ok(match self {
            Self::Own => running - EXCLUDED_NANOS.load(Ordering::Relaxed) as f64 / 1e9,
            Self::Others => {
                let reaped = getrusage(UsageWho::RUSAGE_CHILDREN)?;
                let micros = (reaped.user_time() + reaped.system_time()).num_microseconds();
                running + micros as f64 / 1e6 + self.sum(reaped_seconds)?
            }
            Self::Processes(_) => running,
        })
    }

    fn sum(&self, read: impl Fn(u32) -> Option<f64>) -> anyhow::Result<f64> {
        let own = std::process::id();
        let required = |pid| read(pid).with_context(|| format!("process {pid} has exited"));
        match self {
            Self::Own => required(own),
            Self::Processes(pids) => pids.iter().copied().map(required).sum(),
            Self::Others => {
                let entries = fs::read_dir("/proc")?.flatten();
                let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
                Ok(pids.filter(|pid| *pid != own).filter_map(&read).sum())
            }
        }
    }
}

/// The CPU time of the children that a process has waited for, such as handlers.
fn reaped_seconds(pid: u32) -> Option<f64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // `cutime` and `cstime`, in hundredths of a second.
    let fields = stat.rsplit_once(')')?.1.split_whitespace().skip(13).take(2);
    fields.map(|it| Some(it.parse::<f64>().ok()? / 100.0)).sum()
}

/// Excludes the calling thread's CPU time so far from [`Scope::Own`]. Only one thread may call it.
pub(crate) fn exclude_this_thread() {
    if let Ok(time) = ClockId::CLOCK_THREAD_CPUTIME_ID.now() {
        EXCLUDED_NANOS.store(Duration::from(time).as_nanos() as u64, Ordering::Relaxed);
    }
}

/// The counters at the start of a measurement.
#[derive(Debug)]
pub(crate) struct Meter {
    scope: Scope,
    cpu: f64,
    traffic: (f64, f64),
    began: Instant,
}

/// What a measurement used. Times are in seconds, and bytes include IP headers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cost {
    pub(crate) seconds: f64,
    pub(crate) cpu: f64,
    pub(crate) bytes: f64,
    pub(crate) packets: f64,
}

impl Meter {
    pub(crate) fn start(scope: Scope) -> anyhow::Result<Self> {
        Ok(Self {
            cpu: scope.cpu()?,
            scope,
            traffic: loopback()?,
            began: Instant::now(),
        })
    }

    pub(crate) fn read(&self) -> anyhow::Result<Cost> {
        let now = Self::start(self.scope.clone())?;
        Ok(Cost {
            seconds: (now.began - self.began).as_secs_f64(),
            cpu: now.cpu - self.cpu,
            bytes: now.traffic.0 - self.traffic.0,
            packets: now.traffic.1 - self.traffic.1,
        })
    }
}

impl Cost {
    /// What all other processes in the namespace use during `work`.
    pub(crate) fn of(work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<Self> {
        let meter = Meter::start(Scope::Others)?;
        work()?;
        meter.read()
    }

    /// What all other processes in the namespace use while this process sleeps for `duration`.
    pub(crate) fn of_waiting(duration: Duration) -> anyhow::Result<Self> {
        Self::of(|| {
            std::thread::sleep(duration);
            Ok(())
        })
    }

    /// Reports the CPU and traffic per node.
    pub(crate) fn report_total(&self, name: &str, nodes: usize) {
        let nodes = nodes as f64;
        report(format!("{name}: CPU"), "ms", self.cpu * 1e3 / nodes);
        report(format!("{name}: traffic"), "KB", self.bytes / 1e3 / nodes);
    }

    /// Reports the CPU and traffic per node and second.
    pub(crate) fn report_rate(&self, name: &str, nodes: usize) {
        let seconds = self.seconds * nodes as f64;
        report(format!("{name}: CPU"), "µs/s", self.cpu * 1e6 / seconds);
        report(format!("{name}: traffic"), "B/s", self.bytes / seconds);
    }
}

/// The bytes and packets that the loopback interface has carried.
fn loopback() -> anyhow::Result<(f64, f64)> {
    let text = fs::read_to_string("/proc/self/net/dev")?;
    let parse = |line: &str| {
        let mut fields = line.trim().strip_prefix("lo:")?.split_whitespace();
        Some((fields.next()?.parse().ok()?, fields.next()?.parse().ok()?))
    };
    let counters = text.lines().find_map(parse);
    counters.context("no loopback interface")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_and_memory_are_counted() {
        for scope in [Scope::Own, Scope::Processes(vec![std::process::id()])] {
            let meter = Meter::start(scope.clone()).unwrap();
            while meter.read().unwrap().cpu < 0.005 {
                assert!(meter.read().unwrap().seconds < 60.0, "{scope:?}");
            }
            assert!(scope.memory("VmRSS").unwrap() > 100_000.0, "{scope:?}");
        }
    }
}
