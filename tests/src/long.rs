//! Long mode (`tests/run --long`), in which tests last longer and repeat more often to give
//! meaningful figures.

use std::time::Duration;

/// Whether `TESTS_LONG` is 1.
pub fn long() -> bool {
    std::env::var_os("TESTS_LONG").is_some_and(|value| value == "1")
}

/// `short` seconds, or `long_one` seconds in long mode.
pub fn lasting(short: u64, long_one: u64) -> Duration {
    Duration::from_secs(if long() { long_one } else { short })
}

/// `short` rounds, or `long_one` rounds in long mode.
pub fn rounds(short: usize, long_one: usize) -> usize {
    if long() { long_one } else { short }
}
