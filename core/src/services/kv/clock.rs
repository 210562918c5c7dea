//! The hybrid logical clock that orders writes.
//!
//! The clock follows the wall clock and the timestamps of peers, but never one that is far ahead, so
//! a wrong clock does not spread. A write is also stamped above the entry that it replaces, so a
//! timestamp in the future cannot pin its key.
//!
//! Source: Kulkarni et al., "Logical Physical Clocks".

use serde::{Deserialize, Serialize};

const COUNTER_BITS: u32 = 16;
/// Later readings of the wall clock are clamped, which leaves half of the range for counting.
const WALL_MS_MAX: u64 = u64::MAX >> (COUNTER_BITS + 1);
/// How far ahead of the wall clock the logical clock may run.
const DRIFT_MS_MAX: u64 = 60_000;

/// A hybrid logical timestamp: milliseconds since 1970, then a counter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Stamp(u64);

impl Stamp {
    /// The wall-clock part, in milliseconds since 1970.
    pub fn millis(self) -> u64 {
        self.0 >> COUNTER_BITS
    }

    /// Orders the writes of one millisecond.
    pub fn counter(self) -> u16 {
        self.0 as u16
    }

    fn at(wall_ms: u64) -> Self {
        Self(wall_ms.min(WALL_MS_MAX) << COUNTER_BITS)
    }

    fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    fn is_plausible(self, wall_ms: u64) -> bool {
        self.millis() <= wall_ms.saturating_add(DRIFT_MS_MAX)
    }
}

#[derive(Debug, Default)]
pub(super) struct Clock {
    last: Stamp,
}

impl Clock {
    pub(super) fn observe(&mut self, stamp: Stamp, wall_ms: u64) {
        if stamp.is_plausible(wall_ms) {
            self.last = self.last.max(stamp);
        }
    }

    /// A timestamp for a write that replaces one stamped `replaced`.
    pub(super) fn stamp(&mut self, replaced: Stamp, wall_ms: u64) -> Stamp {
        if !self.last.is_plausible(wall_ms) {
            // The wall clock was ahead and has been corrected.
            self.last = Stamp::default();
        }
        self.last = self.last.next().max(Stamp::at(wall_ms));
        self.last.max(replaced.next())
    }
}
