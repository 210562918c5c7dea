//! Limits the rate at which one node sends user events, so that peers can keep up and repair.

use std::time::Duration;

use crate::model::time::Instant;

/// One byte per microsecond: 1 MB/s.
const BYTE_COST: Duration = Duration::from_micros(1);
/// A burst of 2 MB.
const BURST: Duration = Duration::from_secs(2);

/// A token bucket, kept as the time at which it is full again.
#[derive(Debug, Default)]
pub(super) struct Budget {
    full_at: Instant,
}

impl Budget {
    /// Spends `bytes`, or returns how long to wait for them.
    pub(super) fn spend(&mut self, now: Instant, bytes: usize) -> Result<(), Duration> {
        let cost = BYTE_COST * u32::try_from(bytes).unwrap_or(u32::MAX);
        let full_at = self.full_at.max(now) + cost;
        if full_at > now + BURST {
            return Err(full_at - (now + BURST));
        }
        self.full_at = full_at;
        Ok(())
    }
}
