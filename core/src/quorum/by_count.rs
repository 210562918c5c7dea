//! Decides quorum and applies the split-brain policy by counting the local member list. Used while
//! [`crate::voting`] is suspended or not enabled.

use super::census::Census;
use super::downing::Downing;
use crate::context::{Context, Timer};

pub(super) struct ByCount<'a> {
    pub(super) census: Census<'a>,
}

impl ByCount<'_> {
    pub(super) fn has_quorum(&self) -> bool {
        self.census.suffices(self.census.sides())
    }

    /// Applies the policy to the active partition.
    pub(super) fn apply_policy(&self, cx: &mut Context<'_>, downing: &mut Downing) {
        if downing.is_resuming(cx) {
            return;
        }
        let reach = self.census.evidence.reach;
        let Some(changed) = reach.changed else {
            return downing.restore(cx);
        };
        // If only one member is still missing, either it has crashed, or it is isolated and takes
        // itself down within this time.
        let wait = cx.config.suspicion_max + cx.config.stable_after;
        let given_up = reach.one_left_since.map(|since| since + wait);
        if self.keeps(given_up.is_none_or(|at| cx.now < at)) {
            return downing.restore(cx);
        }
        if let Some(at) = given_up.filter(|&at| cx.now < at) {
            cx.timers.set_by(Timer::Partition, at);
        }
        // A further failure can change the outcome, so it restarts the wait for `stable_after`.
        let due = changed.max(downing.losing_since(cx.now)) + cx.config.stable_after;
        if downing.down().is_none() && cx.now < due {
            cx.timers.set_by(Timer::Partition, due);
        } else if downing.down().is_none() {
            let sides = self.census.sides();
            downing.go_down(cx, if sides.alone { 1 } else { sides.present }, 0, false);
        }
    }

    /// Whether the policy keeps this side up. See [`crate::config::SplitBrain::keeps`].
    fn keeps(&self, parted: bool) -> bool {
        let census = self.census;
        let (policy, tie) = (census.config.split_brain, census.config.quorum_tie);
        policy.keeps(census.sides(), tie, parted, |among| {
            census.has_oldest(among)
        })
    }
}
