//! The suspicion timeout: how long a suspect has to refute.
//!
//! SWIM's timeout is fixed, and grows with the logarithm of the cluster size (§4.2). Lifeguard's
//! timeout starts at a multiple of SWIM's, and independent confirmations reduce it to SWIM's
//! timeout (§IV.B, LHA-Suspicion). A single reporter, which may itself be unhealthy, therefore
//! waits longest.

use std::time::Duration;

use crate::model::name::NodeId;
use crate::model::time::Instant;

use super::config::Config;

/// The bounds of a suspicion's timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Window {
    min: Duration,
    max: Duration,
    /// Number of confirmations that reduce the timeout to its minimum.
    expected: u32,
}

impl Window {
    /// The bounds for a cluster of `members`, including dead ones that are not yet reaped.
    pub(super) fn new(config: &Config, members: usize) -> Self {
        let min = config.suspicion_min(members);
        let expected = config.suspicion_mult.saturating_sub(2);
        // The suspect and the first reporter cannot confirm.
        let others = u32::try_from(members.saturating_sub(2)).unwrap_or(u32::MAX);
        Self {
            min,
            max: min * config.suspicion_max_mult,
            expected: if config.confirmations && others >= expected {
                expected
            } else {
                0
            },
        }
    }

    /// The timeout after this many confirmations, in whole milliseconds.
    pub(super) fn timeout(&self, confirmations: u32) -> Duration {
        if self.expected == 0 {
            return self.min;
        }
        let weight = f64::from(confirmations + 1).ln() / f64::from(self.expected + 1).ln();
        let shortened = (self.max - self.min).as_secs_f64() * weight.min(1.0);
        let millis = ((self.max.as_secs_f64() - shortened) * 1000.0 + ROUNDING).floor();
        Duration::from_millis(millis as u64).max(self.min)
    }
}

/// Added before rounding down, so that floating-point error cannot lower an exact result on any
/// machine.
const ROUNDING: f64 = 1e-6;

/// The base-10 logarithm of the member count, but at least 1, in thousandths.
pub(super) fn per_mille(members: usize) -> u32 {
    let scale = (members.max(1) as f64).log10().max(1.0);
    (scale * 1000.0 + ROUNDING) as u32
}

/// An open suspicion.
#[derive(Debug)]
pub(super) struct Suspicion {
    started: Instant,
    window: Window,
    /// The first reporter, followed by at most [`Window::expected`] confirmers.
    reporters: Vec<NodeId>,
}

impl Suspicion {
    pub(super) fn new(window: Window, by: NodeId, now: Instant) -> Self {
        Self {
            started: now,
            window,
            reporters: vec![by],
        }
    }

    /// Records a report, and returns whether it counts as a confirmation. A report counts if it is
    /// from a new reporter and confirmations are still expected.
    pub(super) fn confirm(&mut self, by: NodeId) -> bool {
        let new = self.confirmations() < self.window.expected && !self.reporters.contains(&by);
        if new {
            self.reporters.push(by);
        }
        new
    }

    /// When the suspicion expires.
    pub(super) fn deadline(&self) -> Instant {
        self.started + self.window.timeout(self.confirmations())
    }

    fn confirmations(&self) -> u32 {
        u32::try_from(self.reporters.len() - 1).unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timeouts(members: usize) -> [u64; 3] {
        let window = Window::new(&Config::lifeguard(), members);
        [0, 1, 2].map(|c| u64::try_from(window.timeout(c).as_millis()).unwrap())
    }

    #[test]
    fn the_minimum_grows_with_the_logarithm_and_the_maximum_is_six_times_that() {
        assert_eq!(timeouts(10), [24_000, 11_381, 4000]);
        assert_eq!(timeouts(100), [48_000, 22_762, 8000]);
        assert_eq!(timeouts(128), [50_568, 23_980, 8428]);
        assert_eq!(timeouts(1000), [72_000, 34_144, 12_000]);
        assert_eq!(timeouts(10_000), [96_000, 45_525, 16_000]);
    }

    #[test]
    fn the_minimum_applies_at_once_if_too_few_members_can_confirm() {
        assert_eq!(timeouts(3), [4000; 3]);
        assert_eq!(timeouts(4)[0], 24_000);
    }

    #[test]
    fn plain_swim_waits_the_minimum_and_ignores_confirmations() {
        let window = Window::new(&Config::swim(), 1000);
        assert_eq!(window.timeout(0), Duration::from_secs(12));
        let mut suspicion = Suspicion::new(window, NodeId(1), Instant::ORIGIN);
        assert!(!suspicion.confirm(NodeId(2)));
        assert_eq!(suspicion.deadline(), Instant::from_micros(12_000_000));
    }

    #[test]
    fn only_new_reporters_confirm_and_only_up_to_the_expected_number() {
        let window = Window::new(&Config::lifeguard(), 100);
        let mut suspicion = Suspicion::new(window, NodeId(1), Instant::ORIGIN);
        assert!(!suspicion.confirm(NodeId(1)));
        assert!(suspicion.confirm(NodeId(2)));
        assert!(!suspicion.confirm(NodeId(2)));
        assert!(suspicion.confirm(NodeId(3)));
        assert!(!suspicion.confirm(NodeId(4)));
        assert_eq!(suspicion.deadline(), Instant::from_micros(8_000_000));
    }
}
