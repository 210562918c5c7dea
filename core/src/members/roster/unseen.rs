//! Stored members that the local node has not seen since it restarted.
//!
//! They count as missing from the start, so a node that restarts alone is not a majority.

use super::Roster;
use crate::model::member::{Life, State};
use crate::model::name::NodeId;
use crate::wire::message::Contact;

impl Roster {
    /// Starts waiting for a stored member.
    pub(crate) fn expect(&mut self, id: NodeId) {
        self.unseen.insert(id);
    }

    /// Stops waiting for a node if its state is now known. Returns whether it was unseen and is live.
    pub(crate) fn resolve_unseen(&mut self, id: NodeId) -> bool {
        if !self.has_unseen() {
            return false;
        }
        let known = self.member(id).is_some() || self.tombstone(id).is_some();
        known && self.unseen.remove(&id) && self.is_present(id)
    }

    /// Stops waiting for all of them.
    pub(crate) fn clear_unseen(&mut self) {
        self.unseen.clear();
    }

    /// The unseen members, in id order.
    pub(crate) fn unseen(&self) -> impl ExactSizeIterator<Item = NodeId> {
        self.unseen.iter().copied()
    }

    pub(crate) fn has_unseen(&self) -> bool {
        !self.unseen.is_empty()
    }

    pub(crate) fn is_unseen(&self, id: NodeId) -> bool {
        self.unseen.contains(&id)
    }

    /// Whether a member is unseen and was live when the local node stopped, which means that no
    /// known partition separates the two.
    pub(crate) fn is_awaited(&self, id: NodeId) -> bool {
        let entry = self.known_peer(id);
        entry.is_some_and(|entry| entry.standing.state == State::Alive) && self.is_unseen(id)
    }

    /// Whether autoclean has dropped a former member.
    pub(crate) fn is_reaped(&self, id: NodeId) -> bool {
        self.known_peer(id).is_some_and(|entry| entry.forgotten)
    }

    /// The contact of a member, seen or unseen.
    pub(crate) fn contact_or_unseen(&self, id: NodeId) -> Option<Contact> {
        let stored = || self.known_peer(id).filter(|_| self.is_unseen(id));
        self.contact(id).or_else(|| Some(stored()?.contact()))
    }

    /// Number of failed and unseen members.
    pub(crate) fn missing(&self) -> usize {
        self.failed() + self.unseen.len()
    }

    /// The size of the cluster for quorum: live, failed and unseen members.
    pub(crate) fn cluster_size(&self) -> usize {
        self.present() + self.missing()
    }

    /// The nodes that [`Roster::cluster_size`] counts, with their versions.
    pub(crate) fn cluster_members(&self) -> impl Iterator<Item = (NodeId, Life)> {
        let members = self.members().map(|(id, member)| (id, member.standing));
        let members =
            members.filter(|(_, held)| matches!(held.state, State::Alive | State::Failed));
        let unseen = self.unseen();
        let unseen = unseen.filter_map(|id| Some((id, self.known_peer(id)?.standing)));
        members.chain(unseen).map(|(id, held)| (id, held.life))
    }
}
