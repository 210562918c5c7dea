//! The local node: its profile, and the cluster that it belongs to.
//!
//! Invariants:
//!
//! 1. Its incarnation only grows, and nothing but the local node raises it.
//! 2. A leaving node stays leaving until it stops or withdraws to a cluster of its own.

use std::sync::Arc;
use std::time::Duration;

use crate::members::membership::Membership;
use crate::members::membership::Withdrawal;
use crate::model::identity::{Identity, IdentityTag, Side};
use crate::model::member::{Admission, Fingerprint, Incarnation, Instance, Life, Profile};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::Target;
use crate::wire::message::{ClusterId, Messages, Packet, Rumor};

/// What the local node counts quorum against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QuorumBasis {
    /// It is new, and has heard of no voter set.
    New,
    /// It knows that its cluster has a voter set, and waits for that.
    AwaitingVoters,
    /// Its member list, because it does not vote.
    MemberList,
    /// The set of a node that became a cluster of one at this time, without a vote.
    Alone(Instance),
    Voted(Identity),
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
    /// The last one, even if it has ended.
    withdrawal: Option<Withdrawal>,
    leaving: bool,
    quorum_basis: QuorumBasis,
    /// Whether it has taken part in an election.
    has_lease: bool,
    /// Whether this process has joined its cluster, or admitted a node to it, by a command.
    has_joined_by_command: bool,
    /// The longest interval of its discovery strategies.
    discovery_interval: Duration,
    /// See `VotingState::new_until`.
    new_until: Instant,
    /// The same for a node that its peers have taken into a cluster, which has not admitted it itself.
    adoption_grace_until: Instant,
    /// The side that the node has entered, while its voter set is on its way, and until when at most.
    provisional_side: Option<(Side, Instant)>,
    /// Whether an earlier process got its admission.
    has_stored_admission: bool,
    /// Whether the cluster ID is the one that new nodes derive from the cluster name.
    has_derived_id: bool,
}

impl LocalNode {
    pub(crate) fn new(profile: Profile, cluster_name: Arc<str>, membership: &Membership) -> Self {
        Self {
            id: profile.id(),
            profile: Arc::new(profile),
            has_derived_id: membership.cluster == ClusterId::from_name(&cluster_name),
            has_stored_admission: membership.admitted,
            cluster_name,
            cluster: membership.cluster,
            admitted: membership.admitted,
            discovery: membership.discovery,
            withdrawn: membership.withdrawn,
            withdrawal: membership.withdrawal.clone(),
            leaving: false,
            quorum_basis: QuorumBasis::MemberList,
            has_lease: false,
            has_joined_by_command: false,
            discovery_interval: Duration::ZERO,
            new_until: Instant::ORIGIN,
            adoption_grace_until: Instant::ORIGIN,
            provisional_side: None,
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

    pub(crate) fn withdrawal(&self) -> Option<&Withdrawal> {
        self.withdrawal.as_ref().filter(|_| self.withdrawn)
    }

    /// Whether the leave message was sent. A leaving node neither probes nor refutes.
    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving
    }

    /// Whether the node has ever left a cluster, or was removed from one.
    pub(crate) fn has_left_before(&self) -> bool {
        self.life().admission > Admission(1)
    }

    pub(crate) fn quorum_basis(&self) -> QuorumBasis {
        self.quorum_basis
    }

    pub(crate) fn has_lease(&self) -> bool {
        self.has_lease
    }

    pub(crate) fn has_joined_by_command(&self) -> bool {
        self.has_joined_by_command && self.admitted
    }

    pub(crate) fn on_explicit_join(&mut self) {
        self.has_joined_by_command = true;
    }

    /// A time in which discovery makes at least two passes, and never less than a minute.
    pub(crate) fn discovery_period(&self) -> Duration {
        (self.discovery_interval.saturating_mul(3)).max(Duration::from_secs(60))
    }

    pub(crate) fn on_strategy(&mut self, interval: Duration) {
        self.discovery_interval = self.discovery_interval.max(interval);
    }

    pub(crate) fn identity(&self) -> Option<Identity> {
        match self.quorum_basis {
            QuorumBasis::Voted(identity) => Some(identity),
            _ => None,
        }
    }

    /// The identity that the node's packets state.
    #[inline]
    pub(crate) fn identity_tag(&self) -> Option<IdentityTag> {
        let provisional = || self.provisional_side()?.identity;
        self.identity().map(Identity::tag).or_else(provisional)
    }

    pub(crate) fn provisional_side(&self) -> Option<Side> {
        self.provisional_side.map(|(side, _)| side)
    }

    /// Whether any node with the local cluster ID belongs here, although one of the two has no identity.
    pub(crate) fn trusts_cluster_id(&self) -> bool {
        self.has_unique_cluster_id() || self.quorum_basis == QuorumBasis::MemberList
    }

    #[inline]
    pub(crate) fn packet(&self, fingerprint: Fingerprint, messages: Messages) -> Packet {
        Packet {
            cluster: self.cluster.tag(),
            identity: self.identity_tag(),
            fingerprint,
            messages,
        }
    }

    /// Whether the node is new, and has neither found nor formed a cluster.
    pub(crate) fn is_forming(&self) -> bool {
        self.quorum_basis == QuorumBasis::New
    }

    /// Whether the cluster's id differs from the one that new nodes derive from the cluster name.
    pub(crate) fn has_unique_cluster_id(&self) -> bool {
        !self.has_derived_id
    }

    /// Whether the node has been a member of the cluster, and so can have been removed from it. Having
    /// just discovered other new nodes is not enough.
    pub(crate) fn was_member(&self, now: Instant) -> bool {
        self.admitted && (now >= self.new_until.max(self.adoption_grace_until) || !self.discovery)
    }

    /// Whether this node was admitted after `other` had started. A member that knew nothing of `other` may
    /// then have given it the lower admission.
    pub(crate) fn succeeds(&self, other: &Profile) -> bool {
        !self.has_stored_admission && other.instance < self.profile.instance
    }

    /// The same without the other's profile. A process's incarnation begins at its start time.
    pub(crate) fn succeeds_life(&self, other: Life) -> bool {
        !self.has_stored_admission && other.incarnation.0 < self.profile.instance.started_ms()
    }

    /// Returns whether the identity has changed.
    pub(crate) fn set_quorum_basis(
        &mut self,
        quorum_basis: QuorumBasis,
        has_lease: bool,
        new_until: Instant,
    ) -> bool {
        let before = self.identity();
        (self.quorum_basis, self.has_lease, self.new_until) = (quorum_basis, has_lease, new_until);
        if self.identity().is_some() {
            self.provisional_side = None;
        }
        self.identity() != before
    }

    pub(crate) fn set_adoption_grace(&mut self, until: Instant) {
        self.adoption_grace_until = until;
    }

    /// Speaks for a side until the node has a voted set. It never gives up an identity that way.
    pub(crate) fn set_provisional_side(&mut self, side: Side, until: Instant) {
        let is_news = side.identity.is_some() || self.quorum_basis != QuorumBasis::MemberList;
        if self.identity_tag().is_none() && is_news {
            self.provisional_side = Some((side, until));
        }
    }

    pub(crate) fn sweep(&mut self, now: Instant) {
        self.provisional_side.take_if(|(_, until)| *until <= now);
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
            withdrawal: self.withdrawal().cloned(),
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
    pub(crate) fn withdraw(&mut self, cluster: ClusterId, withdrawal: Withdrawal) {
        self.withdrawal = Some(withdrawal);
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
        self.has_stored_admission = false;
        self.has_joined_by_command = false;
        self.has_derived_id = cluster == ClusterId::from_name(&self.cluster_name);
        (self.provisional_side, self.adoption_grace_until) = (None, Instant::ORIGIN);
        // Voting sets it again at once, but the packets that it sends meanwhile must not state the old one.
        if self.quorum_basis != QuorumBasis::MemberList {
            self.quorum_basis = QuorumBasis::AwaitingVoters;
        }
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
        let withdrawal = Withdrawal {
            cause: crate::members::membership::WithdrawalCause::Left,
            member: None,
        };
        local.withdraw(ClusterId(2), withdrawal.clone());
        assert_eq!(local.membership(false).withdrawal, Some(withdrawal));
        assert_eq!(local.life(), life(3, 6));
        assert!(local.is_withdrawn() && !local.is_leaving() && !local.has_discovery());
        assert!(!local.set_discovery(false) && local.is_withdrawn());
        assert!(local.set_discovery(true) && !local.is_withdrawn());
        assert_eq!(local.membership(false).withdrawal, None);
    }
}
