//! The members that were added to the roster most recently. One that returns from a failure is not added again.

use std::collections::VecDeque;

use crate::name::NodeId;
use crate::time::Instant;

/// About twice the largest voter set, whose successors these may be. Beyond it, the earliest is dropped.
const ARRIVALS_MAX: usize = 256;

#[derive(Clone, Debug, Default)]
pub(super) struct Arrivals(VecDeque<(NodeId, Instant)>);

impl Arrivals {
    pub(super) fn push(&mut self, id: NodeId, now: Instant) {
        if self.0.len() == ARRIVALS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((id, now));
    }

    pub(super) fn after(&self, time: Instant) -> impl Iterator<Item = NodeId> {
        let latest_first = self.0.iter().rev();
        latest_first.map_while(move |&(id, at)| (at > time).then_some(id))
    }
}
