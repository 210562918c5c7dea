//! The CPU time and traffic of all other processes in the namespace.

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;

use super::watchdog::report;
use crate::convergence::meter::{Used, Whose};

/// What all agents used. Times are in seconds.
pub(crate) struct Cost {
    pub(crate) seconds: f64,
    pub(crate) cpu: f64,
    pub(crate) bytes: f64,
}

impl Cost {
    pub(crate) fn of(work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<Self> {
        let (before, cpu_before) = (Used::now(Whose::Others)?, cpu()?);
        work()?;
        let used = before.since_then()?;
        Ok(Self {
            seconds: used.lasted.as_secs_f64(),
            cpu: cpu()? - cpu_before,
            bytes: used.bytes as f64,
        })
    }

    /// Reports the CPU and traffic per node and second.
    pub(crate) fn report_rate(&self, name: &str, nodes: usize) -> anyhow::Result<()> {
        let node_seconds = self.seconds * nodes as f64;
        report(
            &format!("{name}: CPU"),
            "µs/s",
            self.cpu * 1e6 / node_seconds,
        )?;
        report(
            &format!("{name}: traffic"),
            "B/s",
            self.bytes / node_seconds,
        )
    }
}

/// The CPU time of all agents so far, including those that have exited.
fn cpu() -> anyhow::Result<f64> {
    let reaped = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    let reaped = (reaped.user_time() + reaped.system_time()).num_microseconds();
    Ok(Used::now(Whose::Others)?.cpu().as_secs_f64() + reaped as f64 / 1e6)
}
