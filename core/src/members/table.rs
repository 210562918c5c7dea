//! The member table, with its counts and fingerprint kept up to date.

use std::sync::Arc;

use crate::members::id_table::IdTable;
use crate::model::member::{Fingerprint, Member, Profile, Standing, State};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::IdPrefix;

/// Live, failed and left members by id.
#[derive(Clone, Debug, Default)]
pub(super) struct MemberTable {
    members: IdTable<Member>,
    present: usize,
    failed: usize,
    /// The live members that ask not to become voters.
    workers: usize,
    /// The members in any state that announce keys.
    holders: usize,
    fingerprint: Fingerprint,
}

impl MemberTable {
    pub(super) fn get(&self, id: NodeId) -> Option<&Member> {
        self.members.get(id)
    }

    pub(super) fn get_mut(&mut self, id: NodeId) -> Option<&mut Member> {
        self.members.get_mut(id)
    }

    /// The members whose ids start with `prefix`, in no particular order.
    pub(super) fn with_prefix(&self, prefix: IdPrefix) -> impl Iterator<Item = (NodeId, &Member)> {
        self.members.with_prefix(prefix)
    }

    pub(super) fn preload(&self, prefixes: &[IdPrefix]) {
        self.members.preload(prefixes);
    }

    pub(super) fn contains(&self, id: NodeId) -> bool {
        self.members.position(id).is_some()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (NodeId, &Member)> + Clone {
        self.members
            .entries()
            .iter()
            .map(|(id, member)| (*id, member))
    }

    pub(super) fn len(&self) -> usize {
        self.members.len()
    }

    pub(super) fn present(&self) -> usize {
        self.present
    }

    pub(super) fn failed(&self) -> usize {
        self.failed
    }

    pub(super) fn workers(&self) -> usize {
        self.workers
    }

    pub(super) fn holders(&self) -> usize {
        self.holders
    }

    pub(super) fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }

    /// A random live member that passes `accept`.
    pub(super) fn random_present(
        &self,
        rng: &mut fastrand::Rng,
        mut accept: impl FnMut(NodeId, &Member) -> bool,
    ) -> Option<NodeId> {
        if self.members.entries().is_empty() {
            return None;
        }
        let mut fits = |index: usize| {
            let (id, member) = &self.members.entries()[index];
            (member.is_present() && accept(*id, member)).then_some(*id)
        };
        for _ in 0..8 {
            if let Some(id) = fits(rng.usize(..self.members.len())) {
                return Some(id);
            }
        }
        let start = rng.usize(..self.members.len());
        (0..self.members.len()).find_map(|i| fits((start + i) % self.members.len()))
    }

    /// Adds a member that is not listed.
    pub(super) fn insert(&mut self, id: NodeId, member: Member) {
        let standing = member.standing;
        self.workers += counts_as_worker(&member);
        self.holders += counts_as_holder(&member);
        self.members.push(id, member);
        self.count_in(id, standing);
    }

    /// Stores a profile if it supersedes the member's. Returns the member as it was before.
    pub(super) fn offer_profile(&mut self, id: NodeId, profile: &Arc<Profile>) -> Option<Member> {
        let member = self.members.get_mut(id)?;
        let before = member.clone();
        if profile.supersedes(&member.profile) {
            self.workers -= counts_as_worker(member);
            self.holders -= counts_as_holder(member);
            member.profile = profile.clone();
            self.workers += counts_as_worker(member);
            self.holders += counts_as_holder(member);
        }
        Some(before)
    }

    pub(super) fn set_standing(&mut self, now: Instant, id: NodeId, standing: Standing) {
        let member = self
            .members
            .get_mut(id)
            .expect("member is known: looked up by the caller");
        let (was, was_suspected) = (member.standing, member.suspected);
        if was.is_present() != standing.is_present() && member.profile.version.state().is_worker {
            self.workers -= usize::from(was.is_present());
            self.workers += usize::from(standing.is_present());
        }
        member.standing = standing;
        member.suspected = false;
        (member.refused, member.heard, member.held) = (false, false, false);
        if was.state != standing.state || was_suspected {
            member.since = now;
        }
        self.count_out(id, was);
        self.count_in(id, standing);
    }

    /// Records that a new process took over a live member's name.
    pub(super) fn mark_restarted(&mut self, now: Instant, id: NodeId) {
        if let Some(member) = self.members.get_mut(id) {
            member.since = now;
        }
    }

    /// Sets a live member's suspect flag. Returns whether it changed.
    pub(super) fn set_suspected(&mut self, now: Instant, id: NodeId, suspected: bool) -> bool {
        let Some(member) = self
            .members
            .get_mut(id)
            .filter(|m| m.is_present() && m.suspected != suspected)
        else {
            return false;
        };
        member.suspected = suspected;
        member.since = now;
        true
    }

    pub(super) fn take(&mut self, id: NodeId) -> Option<Member> {
        let (_, member) = self.members.swap_remove(id)?;
        self.workers -= counts_as_worker(&member);
        self.holders -= counts_as_holder(&member);
        self.count_out(id, member.standing);
        Some(member)
    }

    fn count_in(&mut self, id: NodeId, standing: Standing) {
        if standing.is_present() {
            self.present += 1;
            self.fingerprint = self.fingerprint.with(standing.digest(id));
        } else {
            self.failed += usize::from(standing.state == State::Failed);
        }
    }

    fn count_out(&mut self, id: NodeId, standing: Standing) {
        if standing.is_present() {
            self.present -= 1;
            self.fingerprint = self.fingerprint.without(standing.digest(id));
        } else {
            self.failed -= usize::from(standing.state == State::Failed);
        }
    }

    /// Corrupts the fingerprint, to test the checker.
    #[cfg(all(test, feature = "sim"))]
    pub(super) fn miscount(&mut self) {
        self.fingerprint = self.fingerprint.with(1);
    }
}

fn counts_as_worker(member: &Member) -> usize {
    usize::from(member.is_present() && member.profile.version.state().is_worker)
}

fn counts_as_holder(member: &Member) -> usize {
    usize::from(member.profile.version.state().holds_keys)
}
