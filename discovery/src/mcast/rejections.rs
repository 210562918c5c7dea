//! Counts rejected datagrams, and logs them at a limited rate.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};

use super::beacon::Rejection;

/// Minimum time between two log lines about the same kind of datagram.
const LOG_INTERVAL: Duration = Duration::from_secs(600);
const KINDS: usize = 3;

/// The number of rejected datagrams of each kind.
#[derive(Debug, Default)]
pub(super) struct Rejections {
    counts: [AtomicU64; KINDS],
    /// When each kind was last logged.
    logged: Mutex<[Option<Instant>; KINDS]>,
}

impl Rejections {
    pub(super) fn count(&self) -> u64 {
        self.counts.iter().map(|count| count.load(Relaxed)).sum()
    }

    /// Counts a datagram, and logs it unless its kind was logged recently.
    pub(super) fn note(&self, rejection: Rejection, from: SocketAddr, now: Instant) {
        let kind = match rejection {
            Rejection::Noise => 0,
            Rejection::Version(_) => 1,
            Rejection::Unauthenticated => 2,
        };
        let count = self.counts[kind].fetch_add(1, Relaxed) + 1;
        if !self.should_log(kind, now) {
            return;
        }
        match rejection {
            Rejection::Noise => {
                info!(%from, count, "ignoring unrelated traffic on the multicast group");
            }
            Rejection::Version(version) => {
                warn!(%from, count, version, "ignoring a multicast beacon with an unsupported version; the sender cannot discover this node");
            }
            Rejection::Unauthenticated => {
                warn!(%from, count, "ignoring a multicast beacon with a different cluster name or secret");
            }
        }
    }

    fn should_log(&self, kind: usize, now: Instant) -> bool {
        // Each update is a single assignment, so the value is consistent even after a panic.
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due =
            logged[kind].is_none_or(|at| now.saturating_duration_since(at) >= LOG_INTERVAL);
        if is_due {
            logged[kind] = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejections_are_always_counted_and_rarely_logged() {
        let (rejections, at) = (Rejections::default(), Instant::now());
        let from = "10.0.0.9:5".parse().unwrap();
        for _ in 0..1000 {
            rejections.note(Rejection::Unauthenticated, from, at);
        }
        assert_eq!(rejections.count(), 1000);
        assert!(!rejections.should_log(2, at) && rejections.should_log(0, at));
        assert!(!rejections.should_log(2, at + LOG_INTERVAL / 2));
        assert!(
            rejections.should_log(2, at + LOG_INTERVAL)
                && !rejections.should_log(2, at + LOG_INTERVAL)
        );
    }
}
