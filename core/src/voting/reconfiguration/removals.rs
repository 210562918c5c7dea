//! The `force-leave` commands that wait for a vote.
//!
//! A node that has quorum may be on the losing side of a partition that it has not noticed. To remove
//! a voter, it therefore proposes a set without that voter, and announces the removal only once that
//! set is chosen.

use std::collections::BTreeMap;

use crate::member::Life;
use crate::name::NodeId;
use crate::time::Instant;
use crate::voting::paxos::record::VoteRecord;

/// The progress of [`Engine::remove`](crate::Engine::remove).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Removal {
    /// The member is removed.
    Done,
    /// The member is removed without a vote, because this node had no quorum. The operator has
    /// asserted that no other side has quorum.
    Asserted,
    /// The voters have yet to agree.
    Pending,
    /// The voters did not agree in time, and the member is not removed.
    Unconfirmed,
}

/// At most one entry per voter: the version to remove, and when to give up.
#[derive(Debug, Default)]
pub(in crate::voting) struct Removals(BTreeMap<NodeId, (Life, Instant)>);

impl Removals {
    /// A repeated removal keeps its deadline, because the first command is still waiting for the result.
    pub(in crate::voting) fn insert(&mut self, id: NodeId, life: Life, deadline: Instant) {
        let deadline = self.0.get(&id).map_or(deadline, |&(_, first)| first);
        self.0.insert(id, (life, deadline));
    }

    pub(in crate::voting) fn contains(&self, id: NodeId) -> bool {
        self.0.contains_key(&id)
    }

    pub(in crate::voting) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(in crate::voting) fn deadline(&self) -> Option<Instant> {
        self.0.values().map(|&(_, deadline)| deadline).min()
    }

    pub(in crate::voting) fn expire(&mut self, now: Instant) {
        self.0.retain(|_, (_, deadline)| now < *deadline);
    }

    /// Takes a member that is no longer in the voter set.
    pub(in crate::voting) fn take_unseated(
        &mut self,
        record: &VoteRecord,
    ) -> Option<(NodeId, Life)> {
        let id = *self.0.keys().find(|&&id| !record.may_seat(id))?;
        self.0.remove(&id).map(|(life, _)| (id, life))
    }
}
