//! Waiting for conditions.

use std::time::{Duration, Instant};

use crate::long::long;

/// Shortest polling interval, and the resolution of the figures of a long run.
const POLL_MIN: Duration = Duration::from_millis(20);
/// Longest polling interval. Answering status requests costs a node more CPU time than gossip.
const POLL_MAX: Duration = Duration::from_millis(400);
/// Shortest deadline while many tests share the machine.
const DEADLINE_MIN: Duration = Duration::from_secs(40);

/// The time allowed for something that takes at most `limit` on an idle machine: `limit` in a long
/// run, which starts few tests at once, and at least 40 s otherwise.
pub fn deadline(limit: Duration) -> Duration {
    if long() {
        limit
    } else {
        limit.max(DEADLINE_MIN)
    }
}

/// Waits until `probe` succeeds, and returns what it found.
///
/// # Panics
/// When that takes longer than the [`deadline`] for `limit`:
/// with what was waited for, and why the last try failed.
pub fn eventually<T>(
    what: &str,
    limit: Duration,
    mut probe: impl FnMut() -> Result<T, String>,
) -> T {
    let limit = deadline(limit);
    let began = Instant::now();
    loop {
        match probe() {
            Ok(found) => return found,
            Err(reason) if began.elapsed() >= limit => {
                panic!("not within {limit:?}: {what}: {reason}")
            }
            Err(_) => std::thread::sleep(poll_interval(began)),
        }
    }
}

/// Looks at `probe` again and again for `span`.
///
/// # Panics
/// As soon as it fails.
pub fn throughout(what: &str, span: Duration, mut probe: impl FnMut() -> Result<(), String>) {
    let began = Instant::now();
    while began.elapsed() < span {
        if let Err(reason) = probe() {
            panic!("no longer so after {:?}: {what}: {reason}", began.elapsed());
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
