//! The hybrid logical clock that orders writes.
//!
//! The clock follows the wall clock and the timestamps of peers, but never a timestamp that is far
//! ahead, so a wrong clock does not spread. A write is also stamped above the entry that it
//! replaces. If that entry's time is far ahead, the write begins a new era, which outranks every
//! timestamp of earlier eras and carries the true time. Later writes to the key are then ordered by
//! time again.
//!
//! ```text
//! era 0       0 | milliseconds (47 bits) | counter (16 bits)
//! later eras  1 | era - 1 (17 bits) | milliseconds (42 bits) | counter (4 bits)
//! ```
//!
//! Source: Kulkarni et al., "Logical Physical Clocks".

use serde::{Deserialize, Serialize};

const COUNTER_BITS: u32 = 16;
const ERA_ONE: u64 = 1 << 63;
const ERA_COUNTER_BITS: u32 = 4;
const ERA_MS_MAX: u64 = (1 << 42) - 1;
/// The distance between two eras.
const ERA: u64 = (ERA_MS_MAX + 1) << ERA_COUNTER_BITS;
/// Wall-clock readings above this value are clamped to it.
const WALL_MS_MAX: u64 = (ERA_ONE - 1) >> COUNTER_BITS;
/// How far ahead of the wall clock the logical clock may run.
const DRIFT_MS_MAX: u64 = 60_000;
/// How far ahead a replaced timestamp must be to begin an era. An era is permanent, and outranks writes
/// by nodes that have never seen the key, so ordinary clock skew must not begin one.
const ERA_SKEW_MS_MIN: u64 = 600_000;

/// A hybrid logical timestamp. It orders the writes to one key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Stamp(u64);

impl Stamp {
    /// The wall-clock part, in milliseconds since 1970.
    pub fn millis(self) -> u64 {
        match self.era() {
            None => self.0 >> COUNTER_BITS,
            Some(era) => (self.0 - era) >> ERA_COUNTER_BITS,
        }
    }

    /// Orders the writes of one millisecond.
    pub fn counter(self) -> u16 {
        let bits = self.era().map_or(COUNTER_BITS, |_| ERA_COUNTER_BITS);
        (self.0 % (1 << bits)) as u16
    }

    /// A timestamp below that of any write, and below the earlier ones of its kind.
    pub(super) fn lowest(wall_ms: u64) -> Self {
        Self(ERA_MS_MAX.saturating_sub(wall_ms))
    }

    fn at(wall_ms: u64) -> Self {
        Self(wall_ms.min(WALL_MS_MAX) << COUNTER_BITS)
    }

    /// The start of this timestamp's era, or `None` in era 0.
    fn era(self) -> Option<u64> {
        (self.0 >= ERA_ONE).then_some(self.0 - self.0 % ERA)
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
    /// Always in era 0.
    last: Stamp,
}

impl Clock {
    pub(super) fn observe(&mut self, stamp: Stamp, wall_ms: u64) {
        if stamp.is_plausible(wall_ms) {
            let time = stamp.era().map_or(stamp, |_| Stamp::at(stamp.millis()));
            self.last = self.last.max(time);
        }
    }

    /// A timestamp for a write that replaces one stamped `replaced`.
    pub(super) fn stamp(&mut self, replaced: Stamp, wall_ms: u64) -> Stamp {
        if !self.last.is_plausible(wall_ms) {
            // The wall clock was ahead and has been corrected.
            self.last = Stamp::default();
        }
        self.last = self.last.next().max(Stamp::at(wall_ms));
        let is_near = replaced.millis() <= wall_ms.saturating_add(ERA_SKEW_MS_MIN);
        let era = match (replaced.era(), is_near) {
            (era, true) => era,
            (None, false) => Some(ERA_ONE),
            (Some(era), false) => Some(era.checked_add(ERA).unwrap_or(era)),
        };
        let time = self.last.millis().min(ERA_MS_MAX) << ERA_COUNTER_BITS;
        let stamp = era.map_or(self.last, |era| Stamp(era + time));
        stamp.max(replaced.next())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_outranks_what_it_replaces_and_shows_its_own_time() {
        const NOW: u64 = 1_800_000_000_000;
        let mut rng = fastrand::Rng::with_seed(1);
        let mut held = Stamp::default();
        for step in 0..10_000 {
            let wall_ms = [NOW + step, NOW * 2, NOW / 2, 0, u64::MAX][rng.usize(..5)];
            let stamp = Clock::default().stamp(held, wall_ms);
            assert!(stamp > held, "{stamp:?} replaces {held:?}");
            if wall_ms != u64::MAX {
                assert_eq!(stamp.millis(), wall_ms);
            }
            held = stamp;
        }
    }
}
