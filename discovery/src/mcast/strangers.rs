//! Counts rejected datagrams, and logs them at a limited rate.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};

use super::beacon::Stranger;

/// Minimum time between two log lines about the same kind of datagram.
const QUIET: Duration = Duration::from_secs(600);
const KINDS: usize = 3;

/// The number of rejected datagrams of each kind.
#[derive(Debug, Default)]
pub(super) struct Strangers {
    counts: [AtomicU64; KINDS],
    /// When each kind was last logged.
    told: Mutex<[Option<Instant>; KINDS]>,
}

impl Strangers {
    pub(super) fn count(&self) -> u64 {
        self.counts.iter().map(|count| count.load(Relaxed)).sum()
    }

    /// Counts a datagram, and logs it unless its kind was logged recently.
    pub(super) fn note(&self, stranger: Stranger, from: SocketAddr, now: Instant) {
        let kind = match stranger {
            Stranger::Noise => 0,
            Stranger::Version(_) => 1,
            Stranger::Unproven => 2,
        };
        let count = self.counts[kind].fetch_add(1, Relaxed) + 1;
        if !self.is_news(kind, now) {
            return;
        }
        match stranger {
            Stranger::Noise => {
                info!(%from, count, "ignoring unrelated traffic on the multicast group");
            }
            Stranger::Version(version) => {
                warn!(%from, count, version, "ignoring a multicast beacon with an unsupported version; the sender cannot discover this node");
            }
            Stranger::Unproven => {
                warn!(%from, count, "ignoring a multicast beacon with a different cluster name or secret");
            }
        }
    }

    fn is_news(&self, kind: usize, now: Instant) -> bool {
        // Each update is a single assignment, so the value is consistent even after a panic.
        let mut told = self.told.lock().unwrap_or_else(PoisonError::into_inner);
        let news = told[kind].is_none_or(|at| now.saturating_duration_since(at) >= QUIET);
        if news {
            told[kind] = Some(now);
        }
        news
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_is_counted_always_and_told_seldom() {
        let (strangers, at) = (Strangers::default(), Instant::now());
        let from = "10.0.0.9:5".parse().unwrap();
        for _ in 0..1000 {
            strangers.note(Stranger::Unproven, from, at);
        }
        assert_eq!(strangers.count(), 1000);
        assert!(!strangers.is_news(2, at) && strangers.is_news(0, at));
        assert!(!strangers.is_news(2, at + QUIET / 2));
        assert!(strangers.is_news(2, at + QUIET) && !strangers.is_news(2, at + QUIET));
    }
}
