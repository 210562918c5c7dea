//! Single members that turn out to have been cut off.
//!
//! A single silent member cannot be told from a crash until the same process returns and names its side.
//! That partition is reported only when it is over.
//!
//! It is not reported if the member was reaped meanwhile, or if another partition had ended less than
//! `suspicion_max` before it fell silent, because the others cannot tell that from a pause.

use std::collections::BTreeSet;

use super::Transition;
use super::failures::Failures;
use crate::model::config::Config;
use crate::model::name::NodeId;
use crate::model::time::Instant;

#[derive(Debug, Default)]
pub(super) struct Singles {
    /// The side ids that members have named on their return since the last assessment.
    sides: BTreeSet<NodeId>,
    /// When the first of those members fell silent.
    since: Option<Instant>,
    /// When such returns were last reported.
    reported: Option<Instant>,
}

impl Singles {
    /// Records a member that returned outside any partition, and named its `side`. Returns whether it
    /// counts as cut off. `last_ended` is when the previous partition ended.
    pub(super) fn on_returned(
        &mut self,
        id: NodeId,
        side: NodeId,
        failures: &Failures,
        last_ended: Option<Instant>,
        config: &Config,
    ) -> bool {
        let Some(silent) = failures.silent_since(id) else {
            return false;
        };
        // A side that chose its id early may have taken that of a member of the local side.
        let is_other_side = failures.is_silent(side) || self.sides.contains(&side);
        let healed = last_ended.max(self.reported);
        let is_straggler = healed.is_some_and(|at| silent <= at + config.suspicion_max);
        if !is_other_side || is_straggler {
            return false;
        }
        self.since = Some(self.since.map_or(silent, |since| since.min(silent)));
        self.sides.insert(side);
        true
    }

    /// Takes the returns since the last assessment, as one healed partition.
    pub(super) fn take(&mut self, now: Instant) -> Option<Transition> {
        let since = self.since.take()?;
        self.reported = Some(now);
        Some(Transition::Healed {
            lasted: now.since(since),
            sides: 1 + std::mem::take(&mut self.sides).len(),
        })
    }
}
