//! Outgoing voting messages. Votes are held here until the record that contains them is stored.

use std::collections::{BTreeMap, VecDeque};

use super::{Body, VotePacket};
use crate::model::name::NodeId;
use crate::wire::message::Contact;

#[derive(Debug, Default)]
pub(in crate::voting) struct Outbox {
    /// Counts the changes of the record.
    revision: u64,
    stored: u64,
    /// The last revision that the driver was asked to store.
    requested: u64,
    /// The latest vote for each proposer, with the revision that it waits for.
    held: BTreeMap<NodeId, (u64, Contact, VotePacket)>,
    ready: VecDeque<(Contact, VotePacket)>,
}

impl Outbox {
    /// Returns the new revision.
    pub(in crate::voting) fn on_record_changed(&mut self) -> u64 {
        self.revision += 1;
        self.revision
    }

    pub(in crate::voting) fn revision(&self) -> u64 {
        self.revision
    }

    pub(in crate::voting) fn is_stored(&self, revision: u64) -> bool {
        self.stored >= revision
    }

    pub(in crate::voting) fn unstored(&self) -> Option<u64> {
        (self.stored < self.revision).then_some(self.revision)
    }

    /// Returns each unstored revision once.
    pub(in crate::voting) fn poll_unstored(&mut self) -> Option<u64> {
        self.requested = self.unstored().filter(|&it| it > self.requested)?;
        Some(self.requested)
    }

    pub(in crate::voting) fn on_stored(&mut self, revision: u64) {
        self.stored = self.stored.max(revision.min(self.revision));
        let released = self
            .held
            .extract_if(.., |_, (needed, ..)| *needed <= revision);
        self.ready
            .extend(released.map(|(_, (_, to, packet))| (to, packet)));
    }

    pub(in crate::voting) fn push(&mut self, to: Contact, packet: VotePacket) {
        match (&packet.vote.body, self.unstored()) {
            (Body::Promise(..) | Body::Accepted(_), Some(revision)) => {
                self.held.insert(to.id(), (revision, to, packet));
            }
            _ => self.ready.push_back((to, packet)),
        }
    }

    pub(in crate::voting) fn pop(&mut self) -> Option<(Contact, VotePacket)> {
        self.ready.pop_front()
    }

    pub(in crate::voting) fn has_own(&self, me: NodeId) -> bool {
        self.ready.iter().any(|(to, _)| to.id() == me)
    }

    /// Takes a message that the node addressed to itself.
    pub(in crate::voting) fn pop_own(&mut self, me: NodeId) -> Option<(Contact, VotePacket)> {
        let position = self.ready.iter().position(|(to, _)| to.id() == me)?;
        self.ready.remove(position)
    }

    /// Drops the votes on a set that has been replaced.
    pub(in crate::voting) fn drop_held(&mut self) {
        self.held.clear();
    }
}
