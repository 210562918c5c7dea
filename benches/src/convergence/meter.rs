//! What the nodes and their network have used.

use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use nix::time::clock_getcpuclockid;
use nix::unistd::Pid;
use rustix::time::{ClockId, clock_gettime};

use super::error::Error;

/// The CPU time, in nanoseconds, of the thread that looks after this process's memory: 5 % of all where it has
/// 16 nodes.
static LEFT_OUT: AtomicU64 = AtomicU64::new(0);

/// Whose CPU time and memory are those of the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Whose {
    /// This process's: the nodes run in it.
    Own,
    /// All other processes' of the namespace that this one is alone in with them.
    Others,
}

/// What was used up to a moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Used {
    whose: Whose,
    at: Instant,
    cpu: Duration,
    bytes: u64,
    packets: u64,
}

/// What was used in between.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Use {
    /// How long it was.
    pub(crate) lasted: Duration,
    /// CPU time of all threads that serve nodes, user and system, to the nanosecond.
    pub(crate) cpu: Duration,
    /// Bytes over the loopback interface, IP headers included, Ethernet's not.
    pub(crate) bytes: u64,
    /// Packets over the loopback interface.
    pub(crate) packets: u64,
}

impl Used {
    /// Up to now.
    ///
    /// # Errors
    /// Where the system has no `/proc`.
    pub(crate) fn now(whose: Whose) -> Result<Self, Error> {
        let cpu = match whose {
            Whose::Own => own_cpu(),
            Whose::Others => others()?.into_iter().map(cpu).sum(),
        };
        let (bytes, packets) = loopback()?;
        Ok(Self {
            whose,
            at: Instant::now(),
            cpu,
            bytes,
            packets,
        })
    }

    /// The total CPU time of the processes that were running.
    pub(crate) fn cpu(&self) -> Duration {
        self.cpu
    }

    /// From then on until now.
    ///
    /// # Errors
    /// Where the system has no `/proc`.
    pub(crate) fn since_then(&self) -> Result<Use, Error> {
        let now = Self::now(self.whose)?;
        Ok(Use {
            lasted: now.at - self.at,
            // Less only where a process has ended.
            cpu: now.cpu.saturating_sub(self.cpu),
            bytes: now.bytes - self.bytes,
            packets: now.packets - self.packets,
        })
    }
}

/// The memory that the nodes' processes hold, in bytes.
///
/// # Errors
/// Where the system has no `/proc`.
pub(crate) fn held(whose: Whose) -> Result<u64, Error> {
    match whose {
        Whose::Own => resident(None),
        // One that has just ended holds nothing.
        Whose::Others => Ok(others()?
            .into_iter()
            .map(|id| resident(Some(id)).unwrap_or_default())
            .sum()),
    }
}

/// Notes what the calling thread has taken so far: it serves the bench, and no node.
pub(crate) fn leave_out_this_thread() {
    let nanos = used(ClockId::ThreadCPUTime).as_nanos();
    LEFT_OUT.store(u64::try_from(nanos).unwrap_or(u64::MAX), Ordering::Relaxed);
}

fn own_cpu() -> Duration {
    let left_out = Duration::from_nanos(LEFT_OUT.load(Ordering::Relaxed));
    used(ClockId::ProcessCPUTime).saturating_sub(left_out)
}

fn used(clock: ClockId) -> Duration {
    let time = clock_gettime(clock);
    time.try_into().expect("nobody has used negative time")
}

/// The CPU time of another process, by its own clock: of all threads that it has or had. None of one that
/// has ended.
fn cpu(process: u32) -> Duration {
    let id = i32::try_from(process).expect("the system counts processes so");
    let clock = clock_getcpuclockid(Pid::from_raw(id));
    let time = clock.and_then(nix::time::clock_gettime);
    time.map(Duration::from).unwrap_or_default()
}

/// All processes of this namespace but this one.
fn others() -> Result<Vec<u32>, Error> {
    let folder = fs::read_dir("/proc").map_err(|cause| Error::File {
        path: "/proc".to_owned(),
        cause,
    })?;
    let names = folder.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let ids = names.filter_map(|name| name.parse().ok());
    Ok(ids.filter(|id| *id != std::process::id()).collect())
}

/// The memory that a process holds, in bytes (VmRSS); of this one where none is named.
///
/// # Errors
/// Where there is no such process.
pub(crate) fn resident(process: Option<u32>) -> Result<u64, Error> {
    let process = process.map_or("self".to_owned(), |id| id.to_string());
    let text = read(&format!("/proc/{process}/status"))?;
    let line = text.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    Ok(kib.unwrap_or_default() * 1024)
}

/// Bytes and packets that the loopback interface of this namespace received, which are those that
/// were sent by it.
fn loopback() -> Result<(u64, u64), Error> {
    let text = read("/proc/self/net/dev")?;
    let line = text
        .lines()
        .find_map(|line| line.trim().strip_prefix("lo:"));
    let mut numbers = line
        .unwrap_or_default()
        .split_whitespace()
        .map_while(|word| word.parse().ok());
    Ok((
        numbers.next().unwrap_or_default(),
        numbers.next().unwrap_or_default(),
    ))
}

fn read(path: &str) -> Result<String, Error> {
    fs::read_to_string(path).map_err(|cause| Error::File {
        path: path.to_owned(),
        cause,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_used_is_counted() {
        let before = Used::now(Whose::Own).unwrap();
        let mut sum = 0_u64;
        while before.since_then().unwrap().cpu < Duration::from_millis(5) {
            sum = sum.wrapping_mul(31).wrapping_add(7);
        }
        let used = before.since_then().unwrap();
        assert!(used.lasted > Duration::ZERO && used.cpu >= Duration::from_millis(5));
        assert!(held(Whose::Own).unwrap() > 100_000, "{sum}");
    }

    #[test]
    fn what_others_use_is_counted() {
        // This process as others see it: a tick late, and less the threads that have ended.
        let (began, mut seen) = (Instant::now(), Duration::ZERO);
        while seen.is_zero() && began.elapsed() < Duration::from_secs(20) {
            seen = cpu(std::process::id());
        }
        assert!(seen > Duration::ZERO && seen <= own_cpu(), "{seen:?}");
        assert!(!others().unwrap().contains(&std::process::id()));
    }
}
