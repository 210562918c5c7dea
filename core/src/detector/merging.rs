//! How many declarations a node verifies at once while the sides of a large cluster merge.
//!
//! A returning side brings a stale declaration about every other member, and several nodes get all of them.
//! Each verification costs a handshake. Hundreds at once would delay each other until they time out, and
//! so fail running members. With a few at a time, most members have refuted before their turn comes.
//!
//! The limit applies among more than 64 members, for `suspicion_max` after a member has returned. It
//! starts at eight, and each true declaration in a row adds seven.

use crate::context::Context;
use crate::model::sizes::ALL_TO_ALL_MAX;
use crate::model::time::Instant;

const AT_ONCE_MIN: usize = 8;
/// Each true declaration makes room for this many more verifications, so that a mass failure needs few rounds.
const GROWTH: usize = 7;

#[derive(Debug, Default)]
pub(super) struct MergePace {
    until: Instant,
    /// The number of declarations in a row that were true.
    confirmed: usize,
}

impl MergePace {
    /// A failed member has returned without a restart.
    pub(super) fn on_returned(&mut self, cx: &Context<'_>) {
        if cx.roster.len() > ALL_TO_ALL_MAX {
            self.until = cx.now + cx.config.suspicion_max;
            self.confirmed = 0;
        }
    }

    pub(super) fn on_verified(&mut self, was_true: bool) {
        self.confirmed = if was_true { self.confirmed + 1 } else { 0 };
    }

    /// `None` unless sides are merging.
    pub(super) fn limit(&self, now: Instant) -> Option<usize> {
        // Rule: merge-pace
        (now < self.until).then(|| AT_ONCE_MIN + self.confirmed * GROWTH)
    }
}
