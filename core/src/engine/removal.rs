//! `force-leave`: removing other members.
//!
//! A removal is a tombstone, which its member cannot refute. If both sides of a partition removed each
//! other, each would gain quorum. So a node needs quorum to remove a member, and proves it with a vote
//! before it announces the tombstone. Only an operator can waive that.

use super::Engine;
use super::merge::Gossip;
use crate::context::decision_log::What;
use crate::context::output::{Class, ForceLeaveError, Signal};
use crate::members::absentees::Absentees;
use crate::model::member::Life;
use crate::model::name::{NodeId, NodeName};
use crate::model::time::Instant;
use crate::voting::{Removal, VotingState};
use crate::wire::message::{Message, Rumor};

/// With more absent members than this, one that is removed gets a datagram instead of a stream. The dials
/// of streams have priority, and those to a dead rack would hold up the node's probes.
const STREAMED_MAX: usize = 64;

impl Engine {
    /// Removes members, whether they are running, absent or reaped, and returns a result for each name.
    ///
    /// A node with quorum asks the voters first. The result is then [`Removal::Pending`], and
    /// [`Signal::RemovalEnded`] follows within [`crate::Config::suspicion_max`], or 20 s if that is less.
    ///
    /// A node [without quorum](Engine::lacks_quorum_to_remove) refuses, unless the caller sets
    /// `without_quorum`, and so asserts that no other side has quorum. If one has, both sides can serve,
    /// and the removed members leave when the network returns. The flag never skips a vote.
    pub fn remove(
        &mut self,
        now: Instant,
        names: &[NodeName],
        without_quorum: bool,
    ) -> Vec<Result<Removal, ForceLeaveError>> {
        self.remove_known(now, names, without_quorum, &self.absentees())
    }

    /// [`Engine::remove`], which looks in `absent` for the members that are no longer listed.
    pub(crate) fn remove_known(
        &mut self,
        now: Instant,
        names: &[NodeName],
        without_quorum: bool,
        absent: &Absentees,
    ) -> Vec<Result<Removal, ForceLeaveError>> {
        // Each removal changes the count of the members, so quorum is tested once, before the first.
        let is_allowed = without_quorum || !self.lacks_quorum_to_remove();
        let remove = |name: &NodeName| {
            // A wrong name is reported first, because quorum would not help it.
            let life = self.removable(name.id(), absent)?;
            is_allowed.ok_or(ForceLeaveError::NoQuorum)?;
            Ok(self.begin_removal(now, name.id(), life))
        };
        names.iter().map(remove).collect()
    }

    /// The member version that a removal ends.
    fn removable(&self, id: NodeId, absent: &Absentees) -> Result<Life, ForceLeaveError> {
        let roster = &self.shared.roster;
        if id == self.shared.local.id() {
            return Err(ForceLeaveError::Myself);
        }
        let member = roster.member(id).map(|member| member.standing.life);
        let unseen = roster.known_peer(id).filter(|_| roster.is_unseen(id));
        let voting = self.quorum.voting();
        // The voter set can name a member that the list lacks, or a later version of one.
        let voter = voting.and_then(|voting| voting.removable(roster, id));
        let life = member
            .or(unseen.map(|entry| entry.standing.life))
            .max(voter);
        let reaped = absent.get(id).map(|entry| Life {
            admission: entry.admission,
            ..Life::ZERO
        });
        life.or(reaped).ok_or(ForceLeaveError::NotInCluster)
    }

    fn begin_removal(&mut self, now: Instant, id: NodeId, life: Life) -> Removal {
        let voting = self.quorum.voting();
        // The node may be cut off without having noticed, so only a vote proves its quorum.
        if voting.is_some_and(|voting| voting.votes_on_removal(self.shared.local.id(), id)) {
            self.vote(now, |voting, fleet| voting.dismiss(fleet, id, life));
            return Removal::Pending;
        }
        // Removing a voter without a vote changes which side can have a quorum of the voters. That rests on
        // the operator's assertion even if this node has quorum by a rule that counts members.
        let voter = voting.and_then(|voting| voting.removable(&self.shared.roster, id));
        let is_asserted = voter.is_some() || !self.has_quorum();
        self.announce_removal(now, id, life);
        self.vote(now, |voting, fleet| voting.on_force_leave(fleet, id));
        if is_asserted {
            Removal::Asserted
        } else {
            Removal::Done
        }
    }

    /// Ends the removals whose vote has succeeded, or has been given up.
    pub(super) fn end_removals(&mut self, now: Instant) {
        // Announcing a removal is an input to voting, which calls this function again. So all ended
        // removals are taken before the first is announced.
        let voted: Vec<_> = std::iter::from_fn(|| self.quorum.take_removal()).collect();
        let abandoned = self.quorum.take_abandoned_removals();
        self.announce_voted_removals(now, &voted);
        for id in voted.into_iter().map(|(id, _)| id).chain(abandoned) {
            // The vote alone does not give the result. Another node may have removed the member while this
            // node's vote failed, and a member that has joined again during the vote outranks the tombstone.
            let removal = if self.shared.roster.tombstone(id).is_some() {
                Removal::Done
            } else {
                Removal::Unconfirmed
            };
            let ended = Signal::RemovalEnded(id, removal);
            self.shared.at(now).signal(ended);
        }
    }

    /// Announces the removals that a vote has just confirmed. A voter that had the new set, but had not
    /// heard of the removal of a running member, would seat that member again. Gossip can take that long
    /// if the removed members were to relay it, so the voters are told directly.
    fn announce_voted_removals(&mut self, now: Instant, removals: &[(NodeId, Life)]) {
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
        for &(id, life) in removals {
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
        // A leaving node may be gone before its next round of gossip.
        if self.shared.local.is_leaving() {
            self.flush(now);
        }
    }
}
