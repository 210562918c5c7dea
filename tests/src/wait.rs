//! Waiting for conditions.

use std::time::{Duration, Instant};

use crate::long::long;

/// Shortest polling interval. Long mode always uses it, so it is the resolution of the measured times.
const POLL_MIN: Duration = Duration::from_millis(20);
/// Longest polling interval. Answering status requests costs a node more CPU time than gossip.
const POLL_MAX: Duration = Duration::from_millis(400);
/// The timeout of every wait. It only ends a test that is stuck. Latency is asserted by the
/// simulator's scenarios instead, in virtual time.
///
/// To show that a result does not come from one of the node's timers, a test sets that timer to more
/// than this. The default `cluster.autoclean` of five minutes is already longer.
pub const TIMEOUT: Duration = Duration::from_secs(180);

/// Polls `probe` until it succeeds, and returns its value.
///
/// # Panics
/// After [`TIMEOUT`], with `what` and the last error of `probe`.
#[track_caller]
pub fn eventually<T>(what: &str, mut probe: impl FnMut() -> Result<T, String>) -> T {
    let began = Instant::now();
    loop {
        match probe() {
            Ok(found) => return found,
            Err(reason) if began.elapsed() >= TIMEOUT => {
                panic!("timed out after {TIMEOUT:?}: {what}: {reason}")
            }
            Err(_) => std::thread::sleep(poll_interval(began)),
        }
    }
}

/// Polls `probe` for `span`.
///
/// # Panics
/// As soon as `probe` fails.
pub fn throughout(what: &str, span: Duration, mut probe: impl FnMut() -> Result<(), String>) {
    let began = Instant::now();
    while began.elapsed() < span {
        if let Err(reason) = probe() {
            panic!(
                "stopped holding after {:?}: {what}: {reason}",
                began.elapsed()
            );
        }
        let remaining = span.saturating_sub(began.elapsed());
        std::thread::sleep(poll_interval(began).min(remaining));
    }
}

/// Backs off in proportion to the time already waited.
fn poll_interval(began: Instant) -> Duration {
    let max = if long() { POLL_MIN } else { POLL_MAX };
    (began.elapsed() / 4).clamp(POLL_MIN, max)
}
