//! Keeps the local side apart from another one until formation has compared the two.
//!
//! Clusters with one name usually have one id, so any gossip between them would merge them.

use super::Engine;
use crate::config::QuorumRule;
use crate::context::Timer;
use crate::formation::{Situation, Verdict, may_mix_keys};
use crate::lifecycle::Grant;
use crate::local::History;
use crate::message::{Contact, Intent, Message, Packet, Rumor};
use crate::name::NodeId;
use crate::release::Capability;
use crate::time::Instant;
use crate::voting::{Background, VotePacket, VotingState};

impl Engine {
    /// Decides on a grant, or first asks the seed for its background.
    pub(super) fn on_grant(&mut self, now: Instant, grant: Grant) {
        let situation = self.situation(grant.seed.id());
        // A member of 0.1.0 suspends voting, and an earlier release then does not answer.
        let is_suspended = grant
            .message
            .members
            .iter()
            .any(|it| it.announcement().supports(Capability::Voting).is_no());
        let can_ask = self.quorum.voting().is_some() && (introduces(&grant) || !is_suspended);
        let cx = &self.shared.at(now);
        let may_move_alone = grant.is_explicit() && may_mix_keys(cx, &grant.message);
        if can_ask
            && (may_move_alone
                || (self.formation).needs_background(cx, &grant.seed, &grant.message, situation))
        {
            self.ask_for_background(now, &grant);
            self.lifecycle.held.insert(now, grant);
        } else {
            self.weigh(now, grant, None);
        }
    }

    fn ask_for_background(&mut self, now: Instant, grant: &Grant) {
        self.vote(now, |voting, _| {
            voting.request_introduction(&grant.seed, grant.message.cluster.tag());
        });
    }

    /// Asks the silent seeds again, because an earlier release answers by datagram. In the end, the side
    /// of such a release is inferred, and any other seed is left to the next discovery pass.
    pub(super) fn sweep_held_grants(&mut self, now: Instant) {
        let patience = self.config().suspicion_min;
        for (since, grant) in self.lifecycle.held.take_all() {
            if now.since(since) < patience {
                self.ask_for_background(now, &grant);
                self.lifecycle.held.insert(since, grant);
            } else if !introduces(&grant) {
                // The remaining grants are outdated if this one is used.
                return self.weigh(now, grant, None);
            } else if self.lifecycle.awaits(&grant) {
                // The seed may have moved, so the join asks for a new grant.
                self.shared.timers.set(Timer::Join, now);
            }
        }
    }

    /// Handles the voting packets that concern a meeting. Returns whether voting is to see the packet.
    pub(super) fn screen_vote(
        &mut self,
        now: Instant,
        from: &Contact,
        packet: &VotePacket,
    ) -> bool {
        let is_local = packet.cluster == self.shared.local.cluster().tag();
        if let Some(background) = packet.background() {
            if let Some(grant) = self.lifecycle.held.take(from.id(), background.cluster) {
                self.weigh(now, grant, Some(background));
            }
            return is_local && self.shared.roster.is_present(from.id());
        }
        if is_local && packet.is_introduction_request() {
            let situation = self.situation(from.id());
            let introduction = (self.formation).introduce(&self.shared.at(now), from, situation);
            self.vote(now, |voting, fleet| {
                voting.introduce(fleet, from, introduction);
            });
            return false;
        }
        if self.is_former_member(from.id()) {
            return false;
        }
        let is_stranger = is_local && self.is_lone() && packet.is_from_voted_set();
        if is_stranger {
            self.ask_stranger(now, from);
        }
        !is_stranger
    }

    /// Whether the node has started as a cluster of one, and has never had a peer.
    #[inline]
    pub(super) fn is_lone(&self) -> bool {
        let local = &self.shared.local;
        !local.is_admitted() && local.history() == History::Unvoted && self.quorum.is_voting()
    }

    /// Returns whether a lone node may handle a packet with its cluster id: the sender is joining it, or
    /// has done so. Any other sender takes the node for a member that once had its name or address.
    pub(super) fn screen_at_lone_node(
        &mut self,
        now: Instant,
        from: &Contact,
        packet: &Packet,
    ) -> bool {
        let is_joining = packet.messages.iter().any(|message| match message {
            Message::JoinRequest(request) => request.intent != Intent::Return,
            Message::JoinGranted(_) | Message::JoinRefused(_) => true,
            Message::Rumor(Rumor::Alive(profile)) => profile.id() == from.id(),
            _ => false,
        });
        if !is_joining {
            self.ask_stranger(now, from);
        }
        is_joining
    }

    fn ask_stranger(&mut self, now: Instant, from: &Contact) {
        let cx = &mut self.shared.at(now);
        cx.stats.unbelieved += 1;
        if self.lifecycle.is_idle() && cx.may_notify(from) {
            self.formation.on_yielded(cx, from.clone());
        }
    }

    fn weigh(&mut self, now: Instant, mut grant: Grant, background: Option<Background>) {
        let is_outdated = grant.is_explicit() && !self.lifecycle.awaits(&grant);
        if self.shared.local.is_leaving() || is_outdated {
            return;
        }
        let situation = self.situation(grant.seed.id());
        let (facts, cx) = ((situation, background), &mut self.shared.at(now));
        grant.moves_alone = grant.is_explicit()
            && may_mix_keys(cx, &grant.message)
            && situation.is_foreign_to(background)
            && !cx.roster.is_present(grant.seed.id());
        let verdict = (self.formation).on_granted(cx, &grant.seed, &grant.message, facts);
        let seed = grant.seed.name.clone();
        let own = self.lifecycle.on_verdict(cx, grant, verdict);
        let is_used = own.is_some() || self.lifecycle.is_preparing_join();
        if is_used
            && matches!(
                verdict,
                Verdict::Accept {
                    mixes_keys: true,
                    ..
                }
            )
        {
            self.vote(now, |voting, fleet| voting.on_keys_mixed(fleet, &seed));
        }
        if let Some(grant) = own {
            self.apply_grant(now, &grant);
        }
        self.update_formation(now);
    }

    fn situation(&self, other: NodeId) -> Situation {
        let voting = self.quorum.voting();
        let is_here = |id| id == self.shared.local.id() || self.shared.roster.is_healthy(id);
        let needs_only_other = self.config().quorum == QuorumRule::Majority
            && voting.is_some_and(|it| it.lacks_only(other, is_here));
        let is_confirmed = voting.and_then(VotingState::outcome).map(|it| it.confirmed);
        Situation {
            has_quorum: (self.has_quorum() && self.downed().is_none()) || needs_only_other,
            is_confirmed: is_confirmed.unwrap_or_else(|| self.shared.roster.missing() == 0),
            history: voting.and_then(|it| it.record().founded()),
            is_idle: self.lifecycle.is_idle(),
        }
    }
}

/// Whether the seed runs a release that always answers, and with an introduction.
fn introduces(grant: &Grant) -> bool {
    let seed = grant.message.members.first();
    seed.is_some_and(|it| {
        it.announcement()
            .supports(Capability::Introductions)
            .is_yes()
    })
}
