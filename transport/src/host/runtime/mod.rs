//! Tokio support for a node: its tasks, threads, clock, timers and timeouts.
//!
//! Nothing here knows about peers or connections. All protocol timing is monotonic.

pub(crate) mod clock;
pub(crate) mod tasks;
pub(crate) mod timeout;
pub(crate) mod timer;
pub(crate) mod virtual_host;

use ring::rand::{SecureRandom, SystemRandom};

/// Random bytes from the operating system.
pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new()
        .fill(&mut bytes)
        .expect("the system has random numbers");
    bytes
}
