//! The recipients of a flush, and which fresh rumors each one gets.

use super::backlog::{Fresh, Reach};
use crate::members::distinct;
use crate::name::NodeId;

pub(super) struct Recipient {
    pub(super) id: NodeId,
    /// Its index among the successors; `usize::MAX` if it is not one.
    rank: usize,
    is_adjacent: bool,
}

impl Recipient {
    /// Lists ring neighbors, and `direct` peers that get every rumor.
    pub(super) fn list(successors: &[NodeId], direct: &[NodeId], adjacent: &[NodeId]) -> Vec<Self> {
        let ids = distinct(
            [successors, direct, adjacent]
                .into_iter()
                .flatten()
                .copied(),
        );
        let recipients = ids.into_iter().map(|id| {
            let is_direct = direct.contains(&id);
            let rank = successors.iter().position(|&other| other == id);
            Self {
                id,
                rank: rank.or(is_direct.then_some(0)).unwrap_or(usize::MAX),
                is_adjacent: is_direct || adjacent.contains(&id),
            }
        });
        recipients.collect()
    }

    /// Whether it is within the rumor's reach, and neither its subject nor a sender.
    pub(super) fn needs(&self, fresh: &Fresh) -> bool {
        let needs = match fresh.reach {
            Reach::Successors(count) => self.rank < count && fresh.senders.first != Some(self.id),
            Reach::Adjacent => self.is_adjacent && !fresh.senders.contains(self.id),
        };
        needs && fresh.rumor.id() != self.id
    }
}
