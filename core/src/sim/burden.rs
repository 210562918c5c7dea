//! Hosts with their own CPUs, on which a busy application delays the agent.

use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

use crate::model::time::Instant;

/// What delays the process on one host, whatever its own load. See
/// [`World::burdens`](super::World::burdens).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Burden {
    /// Nothing.
    #[default]
    None,
    /// A CPU limit that the application uses up. The periods of different hosts are not aligned.
    Quota {
        /// For how long the process can run at the start of each period. Must not be zero.
        runs: Duration,
        /// The length of a period.
        period: Duration,
    },
    /// Timers fire this late, unless a packet wakes the process sooner.
    Slack(Duration),
}

impl Burden {
    /// The process stands still for 0.2 s of each second.
    pub(super) const LONG_STALLS: Self = Self::quota(800, 1000);

    /// A CPU limit that is used up after this many milliseconds of each `period_ms`.
    pub const fn quota(runs_ms: u64, period_ms: u64) -> Self {
        Self::Quota {
            runs: Duration::from_millis(runs_ms),
            period: Duration::from_millis(period_ms),
        }
    }

    /// The burdens of a chaos run. One seed in five has some, on all hosts or on a part of them.
    pub(super) fn draw(seed: u64) -> Vec<Self> {
        if seed % 5 != 2 {
            return Vec::new();
        }
        let kinds = [
            Self::None,
            Self::quota(25, 100),
            Self::quota(3, 100),
            Self::LONG_STALLS,
            Self::Slack(Duration::from_millis(10)),
            Self::Slack(Duration::from_millis(80)),
        ];
        let mut rng = fastrand::Rng::with_seed(seed);
        let hosts = 0..rng.usize(1..=3);
        hosts.map(|_| kinds[rng.usize(..kinds.len())]).collect()
    }

    /// If a node's quota is used up, when its next period begins.
    pub(super) fn throttled_until(self, node: usize, now: Instant) -> Option<Instant> {
        let Self::Quota { runs, period } = self else {
            return None;
        };
        let phase = xxh3_64(&(node as u64).to_le_bytes());
        let elapsed = (u128::from(now.as_micros()) + u128::from(phase)) % period.as_micros();
        let elapsed = Duration::from_micros(elapsed as u64);
        (elapsed >= runs).then(|| now + (period - elapsed))
    }

    /// When a timer with this deadline fires.
    pub(super) fn fires_at(self, deadline: Instant, now: Instant) -> Instant {
        match self {
            // A process does not go to sleep for a timer that has already expired.
            Self::Slack(slack) if deadline > now => deadline + slack,
            Self::None | Self::Quota { .. } | Self::Slack(_) => deadline,
        }
    }
}
