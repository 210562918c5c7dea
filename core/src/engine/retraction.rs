//! Connects [retraction](crate::partition::retraction) to the roster, partitions and quorum.

use std::sync::Arc;

use super::Engine;
use crate::context::decision_log::What;
use crate::model::member::{Profile, State};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::partition::retraction::Answer;
use crate::wire::message::{Contact, Rumor};

impl Engine {
    pub(super) fn on_sign_of_heal(&mut self, now: Instant, stranger: Option<&Contact>) {
        // A witness may just have been cut off too, and still list everybody as alive. Its list would then
        // give this node a false quorum. A roll call ends that in time, but only a node with voting calls one.
        if !self.quorum.is_held() && self.quorum.is_voting() {
            self.retraction
                .on_sign_of_heal(&mut self.shared.at(now), stranger);
        }
    }

    /// Gossip shows a heal if a member refutes, or if a failed one is said to be alive.
    #[inline]
    pub(super) fn look_for_heal(&mut self, now: Instant, rumor: &Rumor) {
        if !self.quorum.is_held()
            && let Rumor::Alive(profile) = rumor
            && let Some(member) = self.member(profile.id())
            && (member.is_failed()
                || (profile.life > member.standing.life && profile.restates(&member.profile)))
        {
            self.on_sign_of_heal(now, None);
        }
    }

    pub(super) fn on_retraction_timer(&mut self, now: Instant) {
        self.retraction.on_timer(&mut self.shared.at(now));
        self.refute_deferred(now);
    }

    /// Passes on records that may be the answer of a witness.
    pub(super) fn hear_witness(&mut self, now: Instant, from: NodeId, records: &[Rumor]) -> Answer {
        let cx = &mut self.shared.at(now);
        let answer = self.retraction.on_records(cx, from, records);
        self.refute_deferred(now);
        if let Answer::Complete(alive) = &answer {
            self.retract(now, alive);
        }
        answer
    }

    /// The refutation is sent at once, while the node's neighbors are still those of its own side. It
    /// spreads the news of the heal there.
    fn refute_deferred(&mut self, now: Instant) {
        if let Some((from, failed)) = self.retraction.take_deferred() {
            self.on_rumor_about_local(now, &from, &Rumor::Failed(failed));
            self.flush(now);
        }
    }

    /// Lists these members as alive again, without gossip.
    fn retract(&mut self, now: Instant, alive: &[Arc<Profile>]) {
        // The witness's list may be outdated, so it must not give quorum by itself. Where voters
        // are counted, the inquiry sees to that. Where members are, they have to answer pings first.
        if self.counts_members() {
            self.partitions.begin_verification(now);
        }
        let side = alive.iter().map(|profile| profile.id()).min();
        for profile in alive {
            if self.shared.roster.retract(now, profile) {
                let id = profile.id();
                self.dissemination.withdraw(id);
                let cx = &mut self.shared.at(now);
                cx.record(id, profile.life, What::Returned);
                self.partitions.on_retracted(cx, id, side);
                self.on_joined(now, id, Some(State::Failed), Some(profile.instance));
            }
        }
        if self.counts_members() {
            self.check_reach(now);
        }
    }
}
