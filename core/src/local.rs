//! The local node: its profile, and the cluster that it belongs to.
//!
//! Invariants:
//!
//! 1. Its incarnation only grows, and nothing but the local node raises it.
//! 2. A leaving node stays leaving until it stops or withdraws to a cluster of its own.

use std::sync::Arc;

use crate::member::{Admission, Incarnation, Life, Profile};
use crate::message::{ClusterId, Rumor};
use crate::name::NodeId;
use crate::output::{Membership, Target};
use crate::time::Instant;

/// How the local node got its voter set. It decides whether discovery may move the node to another
/// cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum History {
    /// It is new, and has heard of no voter set.
    None,
    /// Its cluster was formed without a vote: the node has always been alone, or counts quorum from
    /// its member list.
    Unvoted,
    /// It voted on the first voter set because its seeds led to no cluster, and it still has those seeds.
    Founded,
    /// It joined an existing cluster, or its cluster was formed by an operator or with other seeds.
    Joined,
}

#[derive(Debug)]
pub(crate) struct LocalNode {
    id: NodeId,
    profile: Arc<Profile>,
    cluster_name: Arc<str>,
    cluster: ClusterId,
    admitted: bool,
    discovery: bool,
    withdrawn: bool,
    leaving: bool,
    history: History,
    /// See `VotingState::new_until`.
    new_until: Instant,
}

impl LocalNode {
    pub(crate) fn new(profile: Profile, cluster_name: Arc<str>, membership: &Membership) -> Self {
        Self {
            id: profile.id(),
            profile: Arc::new(profile),
            cluster_name,
            cluster: membership.cluster,
            admitted: membership.admitted,
            discovery: membership.discovery,
            withdrawn: membership.withdrawn,
            leaving: false,
            history: History::Unvoted,
            new_until: Instant::ORIGIN,
        }
    }

    pub(crate) fn id(&self) -> NodeId {
        self.id
    }

    pub(crate) fn profile(&self) -> &Arc<Profile> {
        &self.profile
    }

    pub(crate) fn life(&self) -> Life {
        self.profile.life
    }

    pub(crate) fn cluster(&self) -> ClusterId {
        self.cluster
    }

    pub(crate) fn cluster_name(&self) -> &Arc<str> {
        &self.cluster_name
    }

    /// See [`Membership::admitted`].
    pub(crate) fn is_admitted(&self) -> bool {
        self.admitted
    }

    pub(crate) fn has_discovery(&self) -> bool {
        self.discovery
    }

    /// See [`Membership::withdrawn`].
    pub(crate) fn is_withdrawn(&self) -> bool {
        self.withdrawn
    }

    /// Whether the leave message was sent. A leaving node neither probes nor refutes.
    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving
    }

    /// Whether the node has ever left a cluster, or was removed from one.
    pub(crate) fn has_left_before(&self) -> bool {
        self.life().admission > Admission(1)
    }

    pub(crate) fn history(&self) -> History {
        self.history
    }

    /// Whether the node is new, and has neither found nor formed a cluster.
    pub(crate) fn is_forming(&self) -> bool {
        self.history == History::None
    }

    /// Whether the cluster's id differs from the one that new nodes derive from the cluster name.
    pub(crate) fn has_moved(&self) -> bool {
        self.cluster() != ClusterId::from_name(self.cluster_name())
    }

    /// Whether the node has been a member of the cluster, and so can have been removed from it. Having
    /// just discovered other new nodes is not enough.
    pub(crate) fn was_member(&self, now: Instant) -> bool {
        self.admitted && (now >= self.new_until || !self.discovery)
    }

    pub(crate) fn set_history(&mut self, history: History, new_until: Instant) {
        (self.history, self.new_until) = (history, new_until);
    }

    /// Whether `target` is the local node's name or address.
    pub(crate) fn is(&self, target: &Target) -> bool {
        match target {
            Target::Node(contact) => contact.id() == self.id,
            Target::Address(address) => *address == self.profile.address,
        }
    }

    /// The state to persist.
    pub(crate) fn membership(&self, down: bool) -> Membership {
        Membership {
            cluster: self.cluster,
            admission: self.life().admission,
            admitted: self.admitted,
            incarnation: self.life().incarnation,
            discovery: self.discovery,
            withdrawn: self.withdrawn,
            down,
        }
    }

    pub(crate) fn alive_rumor(&self) -> Rumor {
        Rumor::Alive(self.profile.clone())
    }

    pub(crate) fn leave_rumor(&self) -> Rumor {
        Rumor::Left {
            id: self.id,
            life: self.life(),
        }
    }

    /// The local profile at a version above both the current one and `other` (SWIM §4.2).
    pub(crate) fn profile_above(&self, other: Life) -> Profile {
        let own = Life {
            admission: self.life().admission.max(other.admission),
            ..self.life()
        };
        self.profile_at(own.above(other.incarnation))
    }

    pub(crate) fn set_profile(&mut self, profile: Profile) {
        self.profile = Arc::new(profile);
    }

    /// Returns whether the setting changed. Enabling discovery ends a withdrawal.
    pub(crate) fn set_discovery(&mut self, on: bool) -> bool {
        let changed = self.discovery != on;
        if changed {
            self.discovery = on;
            self.withdrawn &= !on;
        }
        changed
    }

    /// Records that the cluster has other members. Returns whether that is new.
    pub(crate) fn mark_admitted(&mut self) -> bool {
        let changed = !self.admitted || self.withdrawn;
        (self.admitted, self.withdrawn) = (true, false);
        changed
    }

    pub(crate) fn mark_leaving(&mut self) {
        self.leaving = true;
    }

    /// Moves to a cluster that granted `admission` and has seen incarnations up to `floor`.
    pub(crate) fn enter(&mut self, cluster: ClusterId, admission: Admission, floor: Incarnation) {
        self.mark_admitted();
        self.move_to(cluster, admission, floor);
    }

    /// Moves to a new cluster of its own, with discovery off.
    pub(crate) fn withdraw(&mut self, cluster: ClusterId) {
        (self.withdrawn, self.discovery, self.leaving) = (true, false, false);
        self.start_over(cluster);
    }

    /// Moves to a new cluster of its own.
    pub(crate) fn start_over(&mut self, cluster: ClusterId) {
        self.admitted = false;
        // Raise the admission, because the next seed may not have heard that this admission ended.
        let admission = Admission(self.life().admission.0.saturating_add(1));
        self.move_to(cluster, admission, Incarnation(0));
    }

    fn move_to(&mut self, cluster: ClusterId, admission: Admission, floor: Incarnation) {
        self.cluster = cluster;
        self.set_profile(self.profile_at(Life {
            admission,
            incarnation: self.life().above(floor).incarnation,
        }));
    }

    fn profile_at(&self, life: Life) -> Profile {
        Profile {
            life,
            ..(*self.profile).clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::fixtures::{life, profile};

    fn local() -> LocalNode {
        let profile = (*profile("a@10.0.0.1", life(2, 5))).clone();
        let membership = Membership::founding(ClusterId(1), Incarnation(5), true);
        LocalNode::new(profile, "test".into(), &membership)
    }

    #[test]
    fn a_refutation_outranks_both_versions() {
        for other in [life(1, 9), life(2, 1), life(2, 5), life(3, 0)] {
            let refuted = local().profile_above(other).life;
            assert!(refuted > other && refuted > local().life(), "{other:?}");
        }
    }

    #[test]
    fn a_withdrawal_ends_a_leave_and_lasts_until_discovery_is_enabled() {
        let mut local = local();
        local.mark_leaving();
        local.withdraw(ClusterId(2));
        assert_eq!(local.life(), life(3, 6));
        assert!(local.is_withdrawn() && !local.is_leaving() && !local.has_discovery());
        assert!(!local.set_discovery(false) && local.is_withdrawn());
        assert!(local.set_discovery(true) && !local.is_withdrawn());
    }
}
