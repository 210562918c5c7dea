//! Finds and counts the listed members.
//!
//! A member is *present* while it is live, suspected or not, and *absent* once it has failed or left. The
//! counts and the fingerprint are kept up to date by each change, so reading them takes constant time.

use std::net::SocketAddr;
use std::time::Duration;

use super::Roster;
use crate::members::arrivals::Arrivals;
use crate::model::member::{Fingerprint, Life, Member, Standing, State};
use crate::model::name::NodeId;
use crate::model::release::AnnouncedState;
use crate::model::time::Instant;
use crate::wire::message::{Contact, Range};

impl Roster {
    // ---- one member ----

    pub(crate) fn member(&self, id: NodeId) -> Option<&Member> {
        self.table.get(id)
    }

    /// Whether a node is a live member, suspected or not.
    pub(crate) fn is_present(&self, id: NodeId) -> bool {
        self.member(id).is_some_and(Member::is_present)
    }

    /// Whether a node is a live member and not suspected.
    pub(crate) fn is_healthy(&self, id: NodeId) -> bool {
        self.member(id).is_some_and(Member::is_healthy)
    }

    /// The version of a live member.
    pub(crate) fn present_life(&self, id: NodeId) -> Option<Life> {
        let member = self.member(id).filter(|member| member.is_present());
        member.map(|member| member.standing.life)
    }

    pub(crate) fn contact(&self, id: NodeId) -> Option<Contact> {
        let profile = &self.member(id)?.profile;
        Some(Contact {
            name: profile.name.clone(),
            address: profile.address,
        })
    }

    pub(crate) fn is_worker(&self, id: NodeId) -> bool {
        self.announced_state(id).is_worker
    }

    /// The state that a member announces, or the default for a node that is not listed.
    pub(crate) fn announced_state(&self, id: NodeId) -> AnnouncedState {
        self.member(id)
            .map_or_default(|member| member.profile.version.state())
    }

    // ---- searches ----

    pub(crate) fn members(&self) -> impl Iterator<Item = (NodeId, &Member)> + Clone {
        self.table.iter()
    }

    /// The members in id order.
    pub(crate) fn by_id(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.index
            .ids(Range::ALL)
            .filter_map(|id| Some((id, self.member(id)?)))
    }

    pub(crate) fn present_ids(&self) -> impl Iterator<Item = NodeId> {
        let present = self.members().filter(|(_, member)| member.is_present());
        present.map(|(id, _)| id)
    }

    pub(crate) fn healthy_ids(&self) -> impl Iterator<Item = NodeId> {
        let healthy = self.members().filter(|(_, member)| member.is_healthy());
        healthy.map(|(id, _)| id)
    }

    pub(crate) fn arrivals(&self) -> &Arrivals {
        &self.arrivals
    }

    /// The live member at an address. Takes a pass over all members.
    pub(crate) fn present_at(&self, address: SocketAddr) -> Option<NodeId> {
        let mut present = self.members().filter(|(_, member)| member.is_present());
        let found = present.find(|(_, member)| member.profile.address == address);
        found.map(|(id, _)| id)
    }

    /// The lowest id of a live member.
    pub(crate) fn least_present(&self) -> Option<NodeId> {
        let mut known = self.index.ids(Range::ALL);
        known.find(|&id| self.member(id).is_some_and(Member::is_present))
    }

    /// The `number`th failed member in id order.
    pub(crate) fn failed_by_number(&self, number: usize) -> Option<(NodeId, Standing)> {
        let (bucket, number) = self.index.bucket_of_failed(number)?;
        let known = bucket.iter().filter_map(|&id| Some((id, self.member(id)?)));
        let mut failed = known.filter(|(_, member)| member.standing.state == State::Failed);
        failed.nth(number).map(|(id, member)| (id, member.standing))
    }

    /// A random live member that passes `accept`.
    pub(crate) fn random_present(
        &self,
        rng: &mut fastrand::Rng,
        accept: impl FnMut(NodeId, &Member) -> bool,
    ) -> Option<NodeId> {
        self.table.random_present(rng, accept)
    }

    // ---- counts and hashes ----

    pub(crate) fn len(&self) -> usize {
        self.table.len()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.table.len() >= self.members_max
    }

    /// Number of live members.
    pub(crate) fn present(&self) -> usize {
        self.table.present()
    }

    /// The number of live members that ask not to become voters.
    pub(crate) fn workers(&self) -> usize {
        self.table.workers()
    }

    /// Whether a listed member announces keys, even one that has failed or left.
    pub(crate) fn has_holder(&self) -> bool {
        self.table.holders() > 0
    }

    /// Number of failed members.
    pub(crate) fn failed(&self) -> usize {
        self.table.failed()
    }

    pub(crate) fn fingerprint(&self) -> Fingerprint {
        self.table.fingerprint()
    }

    /// The digest of failed, left and removed nodes, as of the last [`Roster::sweep`].
    pub(crate) fn absent_digest(&self) -> u32 {
        self.absent_digest
    }

    /// Time since that digest changed.
    pub(crate) fn absent_digest_age(&self, now: Instant) -> Duration {
        now.since(self.absent_changed)
    }
}
