//! The recipients of a flush, and which fresh rumors each one gets.

use super::backlog::Fresh;
use crate::members::distinct;
use crate::model::name::NodeId;

pub(super) struct Recipient {
    pub(super) id: NodeId,
    /// Its index among the successors, or 0 for a direct peer that is not a successor.
    rank: usize,
}

impl Recipient {
    /// Lists ring successors, and `direct` peers that get every rumor.
    pub(super) fn list(successors: &[NodeId], direct: &[NodeId]) -> Vec<Self> {
        let ids = distinct(successors.iter().chain(direct).copied());
        let recipients = ids.into_iter().map(|id| Self {
            id,
            rank: successors
                .iter()
                .position(|&other| other == id)
                .unwrap_or(0),
        });
        recipients.collect()
    }

    /// Whether this recipient is within the rumor's fanout, and is neither the rumor's subject nor
    /// its sender.
    pub(super) fn needs(&self, fresh: &Fresh) -> bool {
        self.rank < fresh.fanout && fresh.from != Some(self.id) && fresh.rumor.id() != self.id
    }
}
