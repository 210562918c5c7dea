//! Checks long-running processes for memory growth.
//!
//! Most processes are killed too soon for a leak to show. A few are never killed, and their final
//! memory is compared with their memory after the warm-up.

use std::fmt;
use std::time::Duration;

use convoke_tests::Node;

/// The warm-up, in which a process fills its pools and tables and pages in its code, lasts for the
/// run's length divided by this, but at most [`WARM_UP_MAX`].
const WARM_UP_SHARE: u32 = 3;
const WARM_UP_MAX: Duration = Duration::from_secs(5 * 60);
/// The growth allowed after the warm-up, in a run of any length. The journal of 4,096 events grows
/// for hours, to at most 3 MiB. The rest of the allowance is for the allocator.
const GROWTH_MAX: u64 = 4 << 20;
/// Memory counts as flat up to 1.5 times its initial size plus this many bytes.
const ALLOWANCE: u64 = 4 << 20;

/// The time of the first measurement in a run of this length.
pub(crate) fn warm_up(length: Duration) -> Duration {
    (length / WARM_UP_SHARE).min(WARM_UP_MAX)
}

/// The resident memory of one process at two times, in bytes.
#[derive(Clone, Copy)]
pub(crate) struct Growth {
    pub(crate) host: u8,
    pub(crate) from: u64,
    pub(crate) to: u64,
    /// The time between the two measurements.
    pub(crate) over: Duration,
}

impl Growth {
    /// Checks that the growth is within [`GROWTH_MAX`].
    pub(crate) fn check(&self) -> Result<(), String> {
        if self.to > self.from + GROWTH_MAX {
            return Err(format!("memory grows on host {self}"));
        }
        Ok(())
    }
}

impl fmt::Display for Growth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mib = |bytes: u64| bytes as f64 / f64::from(1 << 20);
        let (from, to, minutes) = (mib(self.from), mib(self.to), self.over.as_secs_f64() / 60.0);
        let slope = (to - from) * 1024.0 / minutes;
        let host = self.host;
        write!(
            f,
            "{host}: from {from:.1} to {to:.1} MiB over {minutes:.1} minutes, {slope:+.0} KiB a minute"
        )
    }
}

/// The median and the maximum of the nodes' resident memory, in bytes.
#[derive(Clone, Copy)]
pub(crate) struct Memory {
    median: u64,
    most: u64,
}

impl Memory {
    pub(crate) fn of(nodes: &[Node]) -> Self {
        let mut resident: Vec<u64> = nodes.iter().map(Node::resident).collect();
        resident.sort_unstable();
        Self {
            median: resident[resident.len() / 2],
            most: *resident.last().expect("twelve nodes"),
        }
    }

    /// Checks that neither figure has grown beyond the limit: see [`ALLOWANCE`].
    pub(crate) fn check_flat(&self, before: &Self) -> Result<(), String> {
        let limit = |before: u64| before + before / 2 + ALLOWANCE;
        if self.median > limit(before.median) || self.most > limit(before.most) {
            return Err(format!("memory has grown from {before} to {self}"));
        }
        Ok(())
    }
}

impl fmt::Display for Memory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mib = |bytes: u64| bytes as f64 / f64::from(1 << 20);
        let (median, most) = (mib(self.median), mib(self.most));
        write!(f, "{median:.1} MiB a node (median), {most:.1} MiB (most)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn a_short_run_is_warm_after_a_third_and_a_long_one_after_five_minutes() {
        assert_eq!(warm_up(3 * MINUTE), MINUTE);
        assert_eq!(warm_up(30 * MINUTE), 5 * MINUTE);
    }

    #[test]
    fn a_leak_shows_and_noise_does_not() {
        let grown = |kib_a_minute: u64| Growth {
            host: 6,
            from: 20 << 20,
            to: (20 << 20) + 25 * (kib_a_minute << 10),
            over: 25 * MINUTE,
        };
        assert_eq!(grown(100).check(), Ok(()));
        let told =
            "memory grows on host 6: from 20.0 to 24.9 MiB over 25.0 minutes, +200 KiB a minute";
        assert_eq!(grown(200).check(), Err(told.to_owned()));
    }
}
