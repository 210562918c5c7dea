//! `force-leave`: removing another member.

use super::Engine;
use super::merge::Gossip;
use crate::context::decision_log::What;
use crate::context::output::{Class, ForceLeaveError};
use crate::model::member::{Admission, Life};
use crate::model::name::{NodeId, NodeName};
use crate::model::time::Instant;
use crate::voting::{Removal, VotingState};
use crate::wire::message::{Message, Rumor};

/// With more absent members than this, one that is removed gets a datagram instead of a stream. The dials
/// of streams have priority, and those to a dead rack would hold up the node's probes.
const STREAMED_MAX: usize = 64;

impl Engine {
    /// Removes a member, running or not. The member cannot refute its removal. A stored member that
    /// has not been seen since this node started can be removed too.
    ///
    /// A node with quorum asks the voters first. The result is then [`Removal::Pending`], and
    /// [`Engine::removal`] gives the final one within [`crate::Config::suspicion_max`], or 20 s if that is less.
    ///
    /// # Errors
    /// If `name` is this node or is unknown, or this node [has no quorum](Engine::lacks_quorum_to_remove).
    pub fn remove(&mut self, now: Instant, name: &NodeName) -> Result<Removal, ForceLeaveError> {
        self.remove_known(now, name, None)
    }

    /// Like [`Engine::remove`], but also accepts a node that is no longer listed, if the caller
    /// passes the admission at which that node was `reaped`.
    ///
    /// # Errors
    /// As for [`Engine::remove`].
    pub fn remove_known(
        &mut self,
        now: Instant,
        name: &NodeName,
        reaped: Option<Admission>,
    ) -> Result<Removal, ForceLeaveError> {
        if self.lacks_quorum_to_remove() {
            self.removable(name.id(), reaped)?;
            return Err(ForceLeaveError::NoQuorum);
        }
        self.remove_without_quorum(now, name, reaped)
    }

    /// Like [`Engine::remove_known`], but also on a node without quorum. The
    /// caller asserts that no other side has quorum. If one has, both sides can serve, and the removed
    /// members leave when the network returns. A node with quorum still asks the voters.
    ///
    /// # Errors
    /// If `name` is this node or is unknown.
    pub fn remove_without_quorum(
        &mut self,
        now: Instant,
        name: &NodeName,
        reaped: Option<Admission>,
    ) -> Result<Removal, ForceLeaveError> {
        let id = name.id();
        let life = self.removable(id, reaped)?;
        let voting = self.quorum.voting();
        if voting.is_some_and(|voting| voting.votes_on_removal(self.shared.local.id(), id)) {
            self.vote(now, |voting, fleet| voting.dismiss(fleet, id, life));
            return Ok(Removal::Pending);
        }
        let voter = voting.and_then(|voting| voting.removable(&self.shared.roster, id));
        let asserts = voter.is_some() || !self.has_quorum();
        self.announce_removal(now, id, life);
        self.vote(now, |voting, fleet| voting.on_force_leave(fleet, id));
        Ok(if asserts {
            Removal::Asserted
        } else {
            Removal::Done
        })
    }

    /// The member version that a removal ends.
    fn removable(&self, id: NodeId, reaped: Option<Admission>) -> Result<Life, ForceLeaveError> {
        let roster = &self.shared.roster;
        if id == self.shared.local.id() {
            return Err(ForceLeaveError::Myself);
        }
        let member = roster.member(id).map(|member| member.standing.life);
        let unseen = roster.known_peer(id).filter(|_| roster.is_unseen(id));
        let voting = self.quorum.voting();
        let voter = voting.and_then(|voting| voting.removable(roster, id));
        let life = member
            .or(unseen.map(|entry| entry.standing.life))
            .max(voter);
        let reaped = reaped.map(|admission| Life {
            admission,
            ..Life::ZERO
        });
        life.or(reaped).ok_or(ForceLeaveError::NotInCluster)
    }

    /// What became of a removal that was [`Removal::Pending`]. Call it after every input until it
    /// returns something else.
    pub fn removal(&self, name: &NodeName) -> Removal {
        let id = name.id();
        let voting = self.quorum.voting();
        match self.shared.roster.tombstone(id) {
            _ if voting.is_some_and(|voting| voting.is_dismissing(id)) => Removal::Pending,
            Some(_) => Removal::Done,
            None => Removal::Unconfirmed,
        }
    }

    /// Announces the removals that a vote has just confirmed. A voter that had the new set, but had not
    /// heard of the removal of a running member, would seat that member again. Gossip can take that long
    /// if the removed members were to relay it, so the voters are told directly.
    pub(super) fn announce_voted_removals(&mut self, now: Instant, first: (NodeId, Life)) {
        let removals: Vec<_> =
            std::iter::successors(Some(first), |_| self.quorum.take_removal()).collect();
        let cx = &mut self.shared.at(now);
        let running = removals.iter().filter(|(id, _)| cx.roster.is_present(*id));
        let rumors: Vec<_> = running
            .map(|&(id, Life { admission, .. })| Message::Rumor(Rumor::Removed { id, admission }))
            .collect();
        for voter in self
            .quorum
            .voting()
            .into_iter()
            .flat_map(VotingState::voter_ids)
        {
            if !rumors.is_empty() && voter != cx.me && cx.roster.is_present(voter) {
                cx.send(voter, Class::Reliable, rumors.clone());
            }
        }
        for (id, life) in removals {
            self.announce_removal(now, id, life);
        }
    }

    fn announce_removal(&mut self, now: Instant, id: NodeId, life: Life) {
        let cx = &mut self.shared.at(now);
        cx.record(id, life, What::Removed { via: None });
        let admission = life.admission;
        let rumor = Rumor::Removed { id, admission };
        let absent = cx.roster.len() - cx.roster.present();
        let class = if cx.roster.is_present(id) || absent <= STREAMED_MAX {
            Class::Reliable
        } else {
            Class::Datagram
        };
        cx.send(id, class, [Message::Rumor(rumor.clone())]);
        self.merge(now, &rumor, None, Gossip::Spread);
        if self.shared.local.is_leaving() {
            self.flush(now);
        }
    }
}
