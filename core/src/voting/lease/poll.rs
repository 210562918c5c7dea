//! The answers to one claim or renewal, and when they decide it.

use std::collections::BTreeSet;

use super::{Circumstances, Consents, Demands};
use crate::name::NodeId;
use crate::time::Instant;

/// One request to all voters.
#[derive(Debug)]
pub(super) struct Poll {
    pub(super) began: Instant,
    pub(super) send_at: Instant,
    pub(super) consents: Consents,
    pub(super) demands: Demands,
    pub(super) refusers: BTreeSet<NodeId>,
}

impl Poll {
    pub(super) fn is_won(&self, cx: &Circumstances<'_>) -> bool {
        let tie = cx.fleet.config.quorum_tie;
        (cx.set).is_some_and(|set| self.consents.are_quorum(set, cx.successors, tie))
    }

    /// Whether the claim has failed: either too many voters have refused, or all have answered and
    /// it could win only with a higher token floor.
    pub(super) fn is_lost(&self, cx: &Circumstances<'_>) -> bool {
        let is_silent = |id| {
            cx.fleet.may_answer(id) && !self.refusers.contains(&id) && !self.demands.contains(id)
        };
        cx.set.is_none_or(|set| {
            let may_consent = |id| is_silent(id) || self.demands.contains(id);
            let has_all = set
                .voters
                .iter()
                .all(|it| self.consents.is_final(it.id()) || !is_silent(it.id()));
            let is_refused = !self.refusers.is_empty() && !self.suffices_with(cx, &may_consent);
            is_refused || (has_all && !self.is_won(cx) && self.floor(cx).is_some())
        })
    }

    /// The lowest floor under which the claim would have won.
    pub(super) fn floor(&self, cx: &Circumstances<'_>) -> Option<u64> {
        self.demands.lowest(|met| self.suffices_with(cx, met))
    }

    /// Whether the consents would be a quorum together with those of `others`.
    fn suffices_with(&self, cx: &Circumstances<'_>, others: &dyn Fn(NodeId) -> bool) -> bool {
        cx.set.is_some_and(|set| {
            let side = set.seats(|it| self.consents.is_final(it.id()) || others(it.id()));
            set.is_quorum(side, set.all(), cx.fleet.config.quorum_tie)
        })
    }
}
