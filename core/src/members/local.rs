//! The local node: its profile, and the cluster that it belongs to.
//!
//! Two values name that cluster, and packets carry a digest of each:
//!
//! - The **cluster ID** exists from the first start. New nodes with discovery derive it from the cluster name,
//!   so that they can gossip before any vote, and separate clusters can therefore share it. Otherwise it is random.
//! - The **identity** is unique. The cluster's first vote draws it, and it reaches a joiner with the voter set.
//!   Until then, the joiner states the identity that it was told: see [`LocalNode::set_provisional_side`].
//!
//! The node's own version is its [`Life`]: an *admission*, which rises when its name joins as a new member, and
//! an *incarnation*, which rises with each refutation or change. A removal ends one admission of a name.
//!
//! A node that leaves, is removed or loses its name *withdraws*: it moves to a random cluster ID and turns
//! discovery off, so that only an operator brings it back.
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

/// What the local node counts quorum against. Voting decides it, and the engine copies it here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QuorumBasis {
    /// Nothing yet: the node is new, and has heard of no voter set.
    New,
    /// Nothing yet: the node knows that its cluster has a voter set, but has not received it.
    AwaitingVoters,
    /// The member list, because voting is off.
    MemberList,
    /// Only itself: the node became a cluster of one at this time, without a vote.
    Alone(Instance),
    /// The voter set of the cluster with this identity.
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
    /// The cause of the last withdrawal. It is stale unless `withdrawn` is set.
    withdrawal: Option<Withdrawal>,
    leaving: bool,
    quorum_basis: QuorumBasis,
    /// Whether its cluster has held a leader election, and so has fencing tokens to lose.
    has_lease: bool,
    /// Whether this process has joined its cluster, or admitted a node to it, by a command.
    has_joined_by_command: bool,
    /// The longest interval of its discovery strategies.
    discovery_interval: Duration,
    /// End of the grace period of a node that started without state: `suspicion_min` after it met its first
    /// peer, or as soon as it has a voter set. See [`Self::was_member`].
    new_until: Instant,
    /// End of the grace period of a new node that adopted an identity from a peer's packet. No member of that
    /// cluster has granted it an admission above those of earlier nodes with its name.
    adoption_grace_until: Instant,
    /// The rank and identity to state until the voter set arrives, and when they expire.
    provisional_side: Option<(Side, Instant)>,
    /// Whether the admission was read from storage, and not granted to this process.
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

    /// The identity in the node's voter set.
    pub(crate) fn identity(&self) -> Option<Identity> {
        match self.quorum_basis {
            QuorumBasis::Voted(identity) => Some(identity),
            _ => None,
        }
    }

    /// The identity that the node's packets state: that of its voter set, or else the provisional one.
    #[inline]
    pub(crate) fn identity_tag(&self) -> Option<IdentityTag> {
        let provisional = || self.provisional_side()?.identity;
        self.identity().map(Identity::tag).or_else(provisional)
    }

    pub(crate) fn provisional_side(&self) -> Option<Side> {
        self.provisional_side.map(|(side, _)| side)
    }

    /// Whether an equal cluster ID proves that a peer is in this cluster, if one of the two has no identity.
    /// A random ID does. A derived ID has to suffice when voting is off, because no identity will follow.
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

    /// Whether the cluster ID is random, and not the one that new nodes derive from the cluster name.
    pub(crate) fn has_unique_cluster_id(&self) -> bool {
        !self.has_derived_id
    }

    /// Whether a removal of the node's name can concern this node.
    ///
    /// Every new node starts with admission 1, so the tombstone of an earlier node with its name covers it too.
    /// During its two grace periods it therefore asks for a higher admission instead of withdrawing. A node
    /// without discovery never asks by itself, and has no grace.
    pub(crate) fn was_member(&self, now: Instant) -> bool {
        self.admitted && (now >= self.new_until.max(self.adoption_grace_until) || !self.discovery)
    }

    /// Whether this process started after `other`, another process with its name, and was admitted since. A
    /// higher admission of `other` then does not mean that it has replaced this node: the seed that admitted
    /// this node may not have heard of `other`.
    pub(crate) fn succeeds(&self, other: &Profile) -> bool {
        !self.has_stored_admission && other.instance < self.profile.instance
    }

    /// Like [`Self::succeeds`], for a rumor without a profile. A process's incarnation begins at its start time.
    pub(crate) fn succeeds_life(&self, other: Life) -> bool {
        !self.has_stored_admission && other.incarnation.0 < self.profile.instance.started_ms()
    }

    /// Copies what voting knows about the node. Returns whether the identity has changed.
    pub(crate) fn set_quorum_basis(
        &mut self,
        quorum_basis: QuorumBasis,
        has_lease: bool,
        new_until: Instant,
    ) -> bool {
        let before = self.identity();
        self.quorum_basis = quorum_basis;
        self.has_lease = has_lease;
        self.new_until = new_until;
        if self.identity().is_some() {
            self.provisional_side = None;
        }
        self.identity() != before
    }

    pub(crate) fn set_adoption_grace(&mut self, until: Instant) {
        self.adoption_grace_until = until;
    }

    /// States the rank and identity of the cluster that the node has just entered, until its voter set arrives
    /// or `until`. The node would otherwise look new to its peers, and could move on to a lesser cluster.
    ///
    /// An identity that the node already states is never replaced.
    pub(crate) fn set_provisional_side(&mut self, side: Side, until: Instant) {
        // With voting off and no identity to state, the node's own rank is already right.
        let is_news = side.identity.is_some() || self.quorum_basis != QuorumBasis::MemberList;
        if self.identity_tag().is_none() && is_news {
            self.provisional_side = Some((side, until));
        }
    }

    /// Drops the provisional side if it has expired.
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
        self.admitted = true;
        self.withdrawn = false;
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
        self.withdrawn = true;
        self.discovery = false;
        self.leaving = false;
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
        self.provisional_side = None;
        self.adoption_grace_until = Instant::ORIGIN;
        // Voting sets the basis again at once, but the packets that it sends meanwhile must not state the old
        // identity.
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
