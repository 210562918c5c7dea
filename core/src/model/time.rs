//! Monotonic time, which the driver passes to the engine.
//!
//! The engine never reads a clock. A driver starts its clock at [`Instant::from_unix`] of the time of
//! day, and then advances it monotonically. Fencing tokens derive from this clock, so with any other
//! origin a cluster that is rebuilt or restored gives the same tokens again.

use std::fmt;
use std::ops::{Add, AddAssign, Sub};
use std::time::Duration;

/// How far the origin lies before 1970. Some hosts start their clock at 1970 with each boot. This
/// offset gives a valid time to events that peers report from before that boot.
const BEFORE_1970: Duration = Duration::from_secs(100 * 24 * 3600);

/// A point on the driver's monotonic clock, in microseconds since [`Instant::ORIGIN`].
///
/// Unlike [`std::time::Instant`], it can be constructed from a number. Arithmetic saturates and
/// never panics.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Instant(u64);

impl Instant {
    /// The origin of the driver's clock: 100 days before 1970.
    pub const ORIGIN: Self = Self(0);
    /// Later than every other instant.
    pub(crate) const NEVER: Self = Self(u64::MAX);

    /// The instant at which a driver starts its clock, given the time since 1970.
    pub fn from_unix(time: Duration) -> Self {
        Self::ORIGIN + BEFORE_1970 + time
    }

    /// The instant `micros` microseconds after the origin.
    pub const fn from_micros(micros: u64) -> Self {
        Self(micros)
    }

    /// Microseconds since the origin.
    pub const fn as_micros(self) -> u64 {
        self.0
    }

    /// The time from `earlier` to `self`, or zero if `earlier` is later.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }
}

impl Instant {
    /// The instant `duration` before `self`, or the origin if that is later.
    pub fn before(self, duration: Duration) -> Self {
        let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        Self(self.0.saturating_sub(micros))
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        Self(self.0.saturating_add(micros))
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl Sub<Instant> for Instant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.since(earlier)
    }
}

impl fmt::Debug for Instant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", Duration::from_micros(self.0))
    }
}
