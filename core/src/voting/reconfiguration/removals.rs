//! The `force-leave` commands that wait for a vote.
//!
//! A node that has quorum may be on the losing side of a partition that it has not noticed. To remove
//! a member, it therefore proposes a set without that member, and announces the removal only once that
//! set is chosen. For a non-voter, the new set can have the same voters: the vote only proves the quorum.

use std::collections::BTreeMap;

use crate::model::member::Life;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::voting::paxos::record::VoteRecord;
use crate::voting::voters::Version;

/// The progress of [`Engine::remove`](crate::Engine::remove).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Removal {
    /// The member is removed.
    Done,
    /// The member is removed without a vote, because this node had no quorum, or no quorum of
    /// the voters. The operator has asserted that no other side has quorum.
    Asserted,
    /// The voters have yet to agree. [`Signal::RemovalEnded`](crate::Signal::RemovalEnded) follows.
    Pending,
    /// The voters did not agree in time, and the member is not removed.
    Unconfirmed,
}

#[derive(Debug, Default)]
pub(in crate::voting) struct Removals {
    pending: BTreeMap<NodeId, Request>,
    /// The members whose vote was given up, until the engine has reported that.
    abandoned: Vec<NodeId>,
}

#[derive(Debug)]
struct Request {
    /// The member version to remove.
    life: Life,
    /// The voter set at the time of the command.
    version: Version,
    deadline: Instant,
}

impl Removals {
    /// A repeated removal keeps its deadline, because the first command is still waiting for the result.
    pub(in crate::voting) fn insert(
        &mut self,
        id: NodeId,
        life: Life,
        version: Version,
        deadline: Instant,
    ) {
        let deadline = self
            .pending
            .get(&id)
            .map_or(deadline, |first| first.deadline);
        self.pending.insert(
            id,
            Request {
                life,
                version,
                deadline,
            },
        );
    }

    pub(in crate::voting) fn contains(&self, id: NodeId) -> bool {
        self.pending.contains_key(&id)
    }

    /// Whether no removal waits for a vote.
    pub(in crate::voting) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    pub(in crate::voting) fn deadline(&self) -> Option<Instant> {
        self.pending.values().map(|request| request.deadline).min()
    }

    pub(in crate::voting) fn expire(&mut self, now: Instant) {
        // This follows every input to voting, and there is rarely a removal.
        if !self.is_empty() {
            let expired = (self.pending).extract_if(.., |_, request| request.deadline <= now);
            self.abandoned.extend(expired.map(|(id, _)| id));
        }
    }

    pub(in crate::voting) fn abandon_all(&mut self) {
        let pending = std::mem::take(&mut self.pending);
        self.abandoned.extend(pending.into_keys());
    }

    pub(in crate::voting) fn has_abandoned(&self) -> bool {
        !self.abandoned.is_empty()
    }

    pub(in crate::voting) fn take_abandoned(&mut self) -> Vec<NodeId> {
        std::mem::take(&mut self.abandoned)
    }

    /// Takes one removal whose vote has succeeded: a set has been chosen since the command, and the
    /// member has no seat in it, nor in a successor that this node has accepted.
    pub(in crate::voting) fn take_unseated(
        &mut self,
        record: &VoteRecord,
    ) -> Option<(NodeId, Life)> {
        let mut requests = self.pending.iter();
        let (&id, _) =
            requests.find(|&(&id, it)| it.version != record.version() && !record.may_seat(id))?;
        self.pending.remove(&id).map(|request| (id, request.life))
    }
}
