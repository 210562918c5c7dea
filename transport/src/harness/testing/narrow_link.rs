//! A link of limited bandwidth, with a queue that drops what does not fit.

use std::num::NonZeroU32;
use std::time::Duration;

use tokio::time::Instant;

/// The longest time that a datagram waits for the link.
const QUEUE_MAX: Duration = Duration::from_millis(200);

/// One direction of a host's link.
pub(super) struct NarrowLink {
    bytes_per_second: NonZeroU32,
    idle_at: Instant,
}

impl NarrowLink {
    pub(super) fn new(bytes_per_second: NonZeroU32) -> Self {
        Self {
            bytes_per_second,
            idle_at: Instant::now(),
        }
    }

    /// When a datagram that is ready `at` this time has crossed the link. `None` if it is dropped.
    pub(super) fn cross(&mut self, at: Instant, bytes: usize) -> Option<Instant> {
        let begins = self.idle_at.max(at);
        if begins - at > QUEUE_MAX {
            return None;
        }
        self.idle_at = begins + Duration::from_secs(bytes as u64) / self.bytes_per_second.get();
        Some(self.idle_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_burst_is_spread_out_and_its_tail_is_dropped() {
        let now = Instant::now();
        let mut link = NarrowLink::new(NonZeroU32::new(10_000).unwrap());
        let crossed = [(); 4].map(|()| link.cross(now, 1000).map(|at| (at - now).as_millis()));
        assert_eq!(crossed, [Some(100), Some(200), Some(300), None]);
    }
}
