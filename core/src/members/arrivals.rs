//! The members that were added to the roster most recently. One that returns from a failure is not added again.

use std::collections::{BTreeSet, VecDeque};

use crate::name::NodeId;
use crate::time::Instant;

/// About twice the largest voter set, whose successors these may be. Beyond it, the earliest is dropped.
const ARRIVALS_MAX: usize = 256;

#[derive(Clone, Debug, Default)]
pub(crate) struct Arrivals(VecDeque<Arrival>);

#[derive(Clone, Debug)]
struct Arrival {
    id: NodeId,
    at: Instant,
    is_stranger: bool,
}

impl Arrivals {
    pub(super) fn push(&mut self, id: NodeId, at: Instant, is_stranger: bool) {
        if self.0.len() == ARRIVALS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Arrival {
            id,
            at,
            is_stranger,
        });
    }

    /// The members that were added after `time`. They may have gone since.
    pub(crate) fn after(&self, time: Instant) -> BTreeSet<NodeId> {
        self.latest(time).map(|arrival| arrival.id).collect()
    }

    /// Those of them that this node had neither reaped nor known before its restart.
    pub(crate) fn strangers_after(&self, time: Instant) -> BTreeSet<NodeId> {
        let strangers = self.latest(time).filter(|arrival| arrival.is_stranger);
        strangers.map(|arrival| arrival.id).collect()
    }

    fn latest(&self, after: Instant) -> impl Iterator<Item = &Arrival> {
        let latest_first = self.0.iter().rev();
        latest_first.take_while(move |arrival| arrival.at > after)
    }
}
