//! Former members: the tombstones of removed ones, and the address book.
//!
//! A removal is final for one admission, so it leaves a tombstone. Reaping only tidies the list: the member
//! may be behind a partition, so its address and last state move to the address book. After a restart, the
//! address book also holds the stored members until they are seen again.

use std::net::SocketAddr;
use std::time::Duration;

use super::Roster;
use super::sync_view::NEVER;
use crate::members::address_book::KnownPeer;
use crate::model::member::{Admission, Incarnation, Instance, Member, Profile};
use crate::model::name::NodeId;
use crate::model::time::Instant;

impl Roster {
    // ---- reaping ----

    /// The absent members whose autoclean time has passed, in id order.
    pub(crate) fn reapable(&mut self, now: Instant) -> Vec<NodeId> {
        let over = |autoclean: &Duration| now.since(self.oldest_absent) >= *autoclean;
        let Some(autoclean) = self.autoclean.filter(over) else {
            return Vec::new();
        };
        let absent = self.members().filter(|(_, member)| !member.is_present());
        let oldest_absent = absent.clone().map(|(_, member)| member.since).min();
        let over = absent.filter(|(_, member)| now.since(member.since) >= autoclean);
        let mut over: Vec<_> = over.map(|(id, _)| id).collect();
        over.sort_unstable();
        self.oldest_absent = oldest_absent.unwrap_or(NEVER);
        over
    }

    /// Sets whether an absent member is exempt from reaping. Anti-entropy compares an exempt member
    /// at any age.
    pub(crate) fn retain(&mut self, id: NodeId, held: bool) {
        self.change(id, |roster| {
            if let Some(member) = roster.table.get_mut(id) {
                member.held = held;
            }
        });
    }

    /// Moves an absent member to the address book.
    pub(crate) fn reap(&mut self, now: Instant, id: NodeId) -> Option<Member> {
        self.record_reaping(now, id);
        let member = self.change(id, |roster| roster.table.take(id))?;
        self.book.put(KnownPeer {
            forgotten: true,
            crashed: member.refused,
            ..known_peer(&member)
        });
        Some(member)
    }

    // ---- tombstones ----

    /// The removed admission of a node, unless it has rejoined under a later one.
    pub(crate) fn tombstone(&self, id: NodeId) -> Option<Admission> {
        let removed_at = self.tombstones.get(id)?;
        // After a restart or autoclean, only the address book has the later admission.
        let listed = self.member(id).map(|member| member.standing);
        let latest = listed.or_else(|| Some(self.book.get(id)?.standing));
        let outlived = latest.is_some_and(|standing| standing.life.admission > removed_at);
        (!outlived).then_some(removed_at)
    }

    /// The admission of a tombstone that covers `admission`, even if the node has rejoined since.
    pub(crate) fn ended(&self, id: NodeId, admission: Admission) -> Option<Admission> {
        let removed_at = self.tombstones.get(id);
        removed_at.filter(|&removed_at| admission <= removed_at)
    }

    /// Whether a removal has hit this very process, and not only an earlier one with its name.
    pub(crate) fn has_removed(&self, process: &Profile) -> bool {
        let id = process.id();
        self.tombstones.cover(id, process.life.admission)
            && self.tombstones.has_process(id, process.instance)
    }

    pub(crate) fn tombstones(&self) -> impl Iterator<Item = (NodeId, Admission)> {
        self.tombstones.iter()
    }

    pub(crate) fn exceeds_tombstones_max(&self) -> bool {
        self.tombstones.has_surplus()
    }

    /// The highest admission and incarnation seen for a name.
    pub(crate) fn highest(&self, id: NodeId) -> (Admission, Incarnation) {
        let member = self
            .member(id)
            .map(|member| member.standing.life.max(member.profile.life));
        let book = self.book.get(id).map(|entry| entry.standing.life);
        let removed_at = self.tombstones.get(id).unwrap_or_default();
        let lives = member.into_iter().chain(book);
        let admission = lives
            .clone()
            .map(|life| life.admission)
            .max()
            .unwrap_or_default();
        let incarnation = lives.map(|life| life.incarnation).max().unwrap_or_default();
        (admission.max(removed_at), incarnation)
    }

    // ---- the address book ----

    /// The address book entry of a node that is not a member.
    pub(crate) fn known_peer(&self, id: NodeId) -> Option<&KnownPeer> {
        self.book.get(id).filter(|_| !self.table.contains(id))
    }

    /// A node's address in the address book, even if it is a member again.
    pub(crate) fn former_address(&self, id: NodeId) -> Option<SocketAddr> {
        self.book.get(id).map(|entry| entry.address)
    }

    /// The non-members in the address book that may be in this cluster.
    pub(crate) fn contactable(&self) -> impl Iterator<Item = &KnownPeer> + Clone {
        let is_contactable = |id| !self.table.contains(id) && !self.book.is_elsewhere(id);
        (self.book.iter()).filter_map(move |(id, entry)| is_contactable(id).then_some(entry))
    }

    /// The reaped members that have not returned, each with whether it may still be in this cluster.
    pub(crate) fn reaped(&self) -> impl Iterator<Item = (&KnownPeer, bool)> {
        let entries = self.book.iter();
        let reaped = entries.filter(|&(id, entry)| entry.forgotten && !self.table.contains(id));
        reaped.map(|(id, entry)| (entry, !self.book.is_elsewhere(id)))
    }

    /// A random entry of `contactable` that passes `fits`.
    pub(crate) fn random_known_peer(
        &self,
        rng: &mut fastrand::Rng,
        fits: impl Fn(&KnownPeer) -> bool,
    ) -> Option<&KnownPeer> {
        let mut peers = self.contactable().filter(|entry| fits(entry));
        let count = peers.clone().count();
        (count > 0).then(|| peers.nth(rng.usize(..count)))?
    }

    /// The entries to persist: the address book and the members, except `me`.
    pub(crate) fn known_peers(&self, me: NodeId) -> Vec<KnownPeer> {
        let book = self
            .book
            .iter()
            .filter(|(id, _)| !self.table.contains(*id))
            .map(|(_, entry)| entry.clone());
        let members = self
            .members()
            .filter(|&(id, _)| id != me)
            .map(|(_, member)| known_peer(member));
        let mut all: Vec<_> = book.chain(members).collect();
        // Drop the oldest entries first. Never drop a member, because it counts towards quorum
        // after a restart.
        let mut surplus = all.len().saturating_sub(self.book.max());
        all.retain(|entry| {
            let dropped = surplus > 0 && !self.table.contains(entry.name.id());
            surplus -= usize::from(dropped);
            !dropped
        });
        all
    }

    /// Enlarges the address book, if needed, to hold this many stored members.
    pub(crate) fn reserve(&mut self, stored: usize) {
        self.book.reserve(stored.min(self.members_max));
    }

    /// Adds an entry to the address book.
    pub(crate) fn remember(&mut self, entry: KnownPeer) {
        self.book.put(entry);
    }

    /// Stops contacting and waiting for a node that reported being in another cluster.
    pub(crate) fn mark_elsewhere(&mut self, id: NodeId) {
        self.book.mark_elsewhere(id);
        self.unseen.remove(&id);
    }

    /// Whether a stored member has reported being in another cluster, and was not seen in this one since
    /// the local node started.
    pub(crate) fn is_only_seen_elsewhere(&self, id: NodeId) -> bool {
        let is_stored = |it: &Member| it.profile.instance == Instance::UNKNOWN;
        self.book.is_elsewhere(id) && self.member(id).is_none_or(is_stored)
    }
}

/// The address book entry for a member.
pub(super) fn known_peer(member: &Member) -> KnownPeer {
    KnownPeer {
        name: member.profile.name.clone(),
        address: member.profile.address,
        standing: member.standing,
        forgotten: false,
        crashed: false,
    }
}
