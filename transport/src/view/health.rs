//! Whether a node's driver task is making progress.
//!
//! A stuck driver cannot report that it is stuck. Each turn of its loop therefore records a heartbeat
//! with an expiry time, which readers compare with the clock. A heartbeat never expires before the
//! driver's next planned wake-up, so no extra timer is needed to renew it.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use convoke_core::Instant;

/// A planned wake-up may always be this late without counting as a stall, even if the pause
/// tolerance is shorter than an idle period.
const GRACE: Duration = Duration::from_millis(500);

/// The state of the task that runs a node's protocol: see [`Node::health`](crate::Node::health).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Health {
    /// The task is making progress.
    Running,
    /// The task has not run for this long, so its peers may have declared the node failed. The
    /// process was paused, or its runtime is blocked. The node recovers when the task runs again.
    Stalled(Duration),
    /// The task panicked, or another that the node needs did, which ended the node.
    Panicked,
    /// The node was shut down, halted or aborted, or its runtime has ended, or a task that it needs has returned.
    Stopped,
}

/// One heartbeat: the period for which the published view can be trusted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Beat {
    renewed: Instant,
    expires: Instant,
}

impl Beat {
    /// The tolerance counts from `now`, because a pause may begin as soon as the driver sleeps.
    pub(crate) fn new(now: Instant, wake: Instant, tolerance: Duration) -> Self {
        Self {
            renewed: now,
            expires: (now + tolerance).max(wake.max(now) + GRACE),
        }
    }

    pub(crate) fn has_expired(self, now: Instant) -> bool {
        now >= self.expires
    }
}

/// The driver's latest beat, and how the driver ended.
#[derive(Debug, Default)]
pub(crate) struct Heartbeat {
    renewed: AtomicU64,
    expires: AtomicU64,
    end: OnceLock<Health>,
}

impl Heartbeat {
    /// Call this after publishing the view that the beat covers.
    pub(crate) fn renew(&self, beat: Beat) {
        self.expires
            .store(beat.expires.as_micros(), Ordering::Release);
        self.renewed
            .store(beat.renewed.as_micros(), Ordering::Release);
    }

    /// Records the final state. The first call wins.
    pub(crate) fn end(&self, health: Health) {
        let _ = self.end.set(health);
    }

    pub(crate) fn health(&self, now: Instant) -> Health {
        let load = |at: &AtomicU64| Instant::from_micros(at.load(Ordering::Acquire));
        let beat = Beat {
            renewed: load(&self.renewed),
            expires: load(&self.expires),
        };
        match self.end.get() {
            Some(end) => *end,
            None if beat.has_expired(now) => Health::Stalled(now - beat.renewed),
            None => Health::Running,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::from_micros(millis * 1000)
    }

    #[test]
    fn a_pause_is_measured_from_the_last_turn() {
        let (heartbeat, tolerance) = (Heartbeat::default(), Duration::from_secs(3));
        heartbeat.renew(Beat::new(at(1000), at(3500), tolerance));
        assert_eq!(heartbeat.health(at(3999)), Health::Running);
        assert_eq!(heartbeat.health(at(4000)), Health::Stalled(tolerance));
    }

    #[test]
    fn a_planned_sleep_is_not_a_stall() {
        let beat = Beat::new(at(0), at(2500), Duration::from_millis(600));
        assert!(!beat.has_expired(at(2999)));
        assert!(beat.has_expired(at(3000)));
    }
}
