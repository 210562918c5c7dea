//! The members that this node has just declared failed.
//!
//! After a short cut, a member may refute its suspicion at a node that the declaration has not reached.
//! It would never learn that others had listed it as failed, so the node that declared it tells it. After
//! a longer cut, every node lists it as failed, and the first that it contacts tells it.

use std::collections::VecDeque;

use crate::model::member::Life;
use crate::model::name::NodeId;
use crate::model::time::Instant;

/// Older declarations are dropped. This limits the messages of a node when many members return.
const DECLARED_MAX: usize = 8;

/// Each member, with its version and the time until which it is told. Oldest first.
#[derive(Debug, Default)]
pub(super) struct Declared(VecDeque<(NodeId, Life, Instant)>);

impl Declared {
    pub(super) fn insert(&mut self, id: NodeId, life: Life, until: Instant) {
        self.0.retain(|&(other, ..)| other != id);
        if self.0.len() == DECLARED_MAX {
            self.0.pop_front();
        }
        self.0.push_back((id, life, until));
    }

    /// The version at which a member that has returned was declared failed, if it is to be told.
    pub(super) fn take(&mut self, id: NodeId, now: Instant) -> Option<Life> {
        let index = self.0.iter().position(|&(other, ..)| other == id)?;
        let (_, life, until) = self.0.remove(index)?;
        (now < until).then_some(life)
    }
}
