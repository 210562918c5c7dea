//! Limits and timers of the services.

use std::time::Duration;

use thiserror::Error;

use super::payload::VALUE_BYTES_MAX;

const KV_BYTES_MAX: usize = 256 << 20;

/// Limits and timers of the services. Start from [`ServicesConfig::default`], and use the same values
/// on every node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServicesConfig {
    /// Largest value that this node writes, in bytes: from 1 to [`VALUE_BYTES_MAX`]. Default
    /// 64 KiB.
    pub value_bytes_max: usize,
    /// Size of the key-value state, in bytes, above which this node refuses writes that grow it. An
    /// entry counts as its key, its value and 128 bytes. From 1 KiB to 256 MiB. Default 16 MiB.
    pub kv_bytes_max: usize,
    /// Number of deletions whose timestamps are kept, to order them against concurrent writes. An
    /// older deletion still removes every value that the deleting node had seen. From 1 to 65,536.
    /// Default 16,384.
    pub tombstones_max: usize,
    /// Number of past writer processes that are remembered after their last value is gone. A
    /// replica that was away while more came and went moves its outdated values to a backup. From 1 to 65,536. Default 8,192.
    pub writers_max: usize,
    /// How long the keys that a node owns are kept, hidden, while that node is not running. Default 1
    /// hour.
    pub orphan_grace: Duration,
    /// How long a user event is kept for members that missed it. From 1 s to 1 hour. Default 60 s.
    pub event_window: Duration,
    /// Interval between digests. A lower value repairs a loss sooner and sends more. From 10 ms to
    /// 1 min. Default 1 s.
    pub sync_interval: Duration,
    /// How long a graceful stop may take to hand off writes and events, and to finish queries and
    /// calls. At most 1 hour. Default 15 s.
    pub drain_timeout: Duration,
}

/// A field of [`ServicesConfig`] is out of range.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{field} must be {expected}")]
#[non_exhaustive]
pub struct ServicesConfigError {
    /// The name of the field.
    pub field: &'static str,
    /// The valid range.
    pub expected: &'static str,
}

impl Default for ServicesConfig {
    fn default() -> Self {
        Self {
            value_bytes_max: 64 << 10,
            kv_bytes_max: 16 << 20,
            tombstones_max: 16_384,
            writers_max: 8192,
            orphan_grace: Duration::from_secs(3600),
            event_window: Duration::from_secs(60),
            sync_interval: Duration::from_secs(1),
            drain_timeout: Duration::from_secs(15),
        }
    }
}

impl ServicesConfig {
    /// Checks every field's range.
    ///
    /// # Errors
    /// Names the first field that is out of range.
    pub fn validate(&self) -> Result<(), ServicesConfigError> {
        let check =
            |valid: bool, field, expected| valid.ok_or(ServicesConfigError { field, expected });
        let value = (1..=VALUE_BYTES_MAX).contains(&self.value_bytes_max);
        check(value, "value_bytes_max", "from 1 byte to 1 MiB")?;
        let total = (1 << 10..=KV_BYTES_MAX).contains(&self.kv_bytes_max);
        check(total, "kv_bytes_max", "from 1 KiB to 256 MiB")?;
        let tombstones = (1..=65_536).contains(&self.tombstones_max);
        check(tombstones, "tombstones_max", "from 1 to 65,536")?;
        let writers = (1..=65_536).contains(&self.writers_max);
        check(writers, "writers_max", "from 1 to 65,536")?;
        let window = (1..=3600).contains(&self.event_window.as_secs());
        check(window, "event_window", "from 1 s to 1 h")?;
        let drain = self.drain_timeout.as_secs() <= 3600;
        check(drain, "drain_timeout", "at most 1 h")?;
        let interval = (10..=60_000).contains(&self.sync_interval.as_millis());
        check(interval, "sync_interval", "from 10 ms to 1 min")
    }

    /// The size at which even replicated data is refused. It is well above the write limit, because
    /// each side of a partition may fill that limit with different keys.
    pub fn kv_bytes_hard_max(&self) -> usize {
        self.kv_bytes_max.max(16 << 20).saturating_mul(4)
    }
}
