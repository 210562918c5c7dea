//! The members that were added to the roster most recently. One that returns from a failure is not added again.

use std::collections::{BTreeSet, VecDeque};

use crate::model::name::NodeId;
use crate::model::time::Instant;

/// About twice the largest voter set, whose successors these may be. Beyond it, the earliest is dropped.
const ARRIVALS_MAX: usize = 256;

#[derive(Clone, Debug, Default)]
pub(crate) struct Arrivals(VecDeque<(NodeId, Instant)>);

impl Arrivals {
    pub(super) fn push(&mut self, id: NodeId, at: Instant) {
        if self.0.len() == ARRIVALS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((id, at));
    }

    /// The members that were added after `time`. They may have gone since.
    pub(crate) fn after(&self, time: Instant) -> BTreeSet<NodeId> {
        let latest = self.0.iter().rev().take_while(|&&(_, at)| at > time);
        latest.map(|&(id, _)| id).collect()
    }
}
