//! When the consents to a request are enough, also while the voter set is being replaced.
//!
//! A voter that has accepted a successor set has already listed its leases for that set, so a later
//! renewal may never reach the successor's voters. Its consent is therefore *provisional*: it counts
//! only if a quorum of the successor has consented as well. Those nodes have not adopted the
//! successor yet, and keep backing the lease when they do. Source: the joint consensus of Ongaro and
//! Ousterhout, "In Search of an Understandable Consensus Algorithm", §6.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::model::config::QuorumTie;
use crate::model::member::Incarnation;
use crate::model::name::NodeId;
use crate::voting::paxos::round::Answers;
use crate::voting::voters::{Version, VoterSet};

/// The consent of a node that has the requester's voter set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::voting) struct Consent {
    /// The node's record holds every vote that it has cast in that set.
    pub(in crate::voting) intact: bool,
    /// When its record was created, if it has said so.
    pub(in crate::voting) since: Option<Incarnation>,
    /// The successor that it has accepted.
    pub(in crate::voting) successor: Option<Version>,
}

#[derive(Debug, Default)]
pub(in crate::voting) struct Consents(BTreeMap<NodeId, Consent>);

impl Consents {
    pub(in crate::voting) fn insert(&mut self, from: NodeId, consent: Consent) {
        if !self.is_final(from) {
            self.0.insert(from, consent);
        }
    }

    /// Whether a node has consented without a condition.
    pub(in crate::voting) fn is_final(&self, id: NodeId) -> bool {
        self.0.get(&id).is_some_and(|it| it.successor.is_none())
    }

    /// Whether the consents are a quorum of `set`. `successors` are the proposed sets that the
    /// requester knows.
    pub(in crate::voting) fn are_quorum(
        &self,
        set: &VoterSet,
        successors: &[Arc<VoterSet>],
        tie: QuorumTie,
    ) -> bool {
        let covered = successors.iter().filter(|next| self.cover(next, tie));
        let covered: Vec<_> = covered.map(|next| next.version).collect();
        let mut answers = Answers::default();
        for (&id, consent) in &self.0 {
            if consent.successor.is_none_or(|it| covered.contains(&it)) {
                answers.insert(id, consent.intact);
            }
        }
        answers.are_quorum(set, set.all(), tie)
    }

    fn cover(&self, successor: &VoterSet, tie: QuorumTie) -> bool {
        let mut answers = Answers::default();
        for voter in &successor.voters {
            if let Some(consent) = self.0.get(&voter.id()) {
                let is_intact = |since| voter.life.incarnation >= since;
                answers.insert(voter.id(), consent.since.map_or(consent.intact, is_intact));
            }
        }
        answers.are_quorum(successor, successor.all(), tie)
    }
}
