//! The dial budget: how many connections a slowed node may open.
//!
//! A handshake costs far more than a probe, so handshakes alone can sustain an overload. The budget refills
//! more slowly as the [slowdown](crate::context::overload) grows.
//!
//! It allows one dial per 0.25 s times the slowdown. Neighbors and reliable packets may use a burst of
//! four. Joins by address are exempt. So are votes and one confirmation probe in 6 s, unless the node
//! is saturated. A probe whose dial is refused has no outcome, because nothing was sent.

use std::time::Duration;

use crate::model::config::Config;
use crate::model::time::Instant;

/// Time between two dials, per unit of slowdown.
const INTERVAL: Duration = Duration::from_millis(250);
/// Number of dials that are held in reserve for essential ones.
const RESERVE: u32 = 3;

#[derive(Debug, Default)]
pub(crate) struct DialBudget {
    /// When the budget is full again.
    refilled: Instant,
    /// When a confirmation probe last dialed outside the budget.
    confirmation_dialed: Instant,
}

impl DialBudget {
    /// Takes one dial from the budget, if there is one left.
    pub(crate) fn take(&mut self, slowdown: u32, is_essential: bool, now: Instant) -> bool {
        let interval = INTERVAL * slowdown;
        let reserve = if is_essential { RESERVE } else { 0 };
        // Rule: dial-budget
        let allowed = self.refilled <= now + interval * reserve;
        if allowed {
            self.refilled = self.refilled.max(now) + interval;
        }
        allowed
    }

    /// Takes the occasional dial that confirmation probes have outside the budget. In a partition,
    /// dials to failed members can use up the budget for minutes. The node could then verify no
    /// declaration, and would count unreachable members towards its quorum.
    pub(crate) fn take_for_confirmation(&mut self, config: &Config, now: Instant) -> bool {
        if now.since(self.confirmation_dialed) < config.suspicion_max / 2 {
            return false;
        }
        self.confirmation_dialed = now;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::fixture::at;

    #[test]
    fn optional_dials_leave_a_reserve_for_essential_ones() {
        let mut budget = DialBudget::default();
        let mut take = |is_essential, millis| budget.take(4, is_essential, at(millis));
        assert!(take(false, 1000) && !take(false, 1000));
        assert_eq!(
            [1000; 4].map(|now| take(true, now)),
            [true, true, true, false]
        );
        assert!(take(true, 2000) && !take(false, 5999) && take(false, 6000));
    }
}
