//! Tells the components and the application of a change in the roster.

use std::sync::Arc;

use crate::context::Timer;
use crate::context::output::{Event, MemberEvent, Output, Update};
use crate::engine::Engine;
use crate::gossip::dissemination::Cause;
use crate::model::member::{Instance, Profile, State};
use crate::model::name::NodeId;
use crate::model::time::Instant;

impl Engine {
    pub(in crate::engine) fn on_joined(
        &mut self,
        now: Instant,
        id: NodeId,
        was: Option<State>,
        instance: Option<Instance>,
    ) {
        // The event comes first, so that subscribers know the member before it changes their quorum.
        self.welcome(now, id, was, instance);
        self.mark_admitted(now);
        self.on_view_changed(now, id);
        // The rest sends packets or ends waits, and needs the rings and the quorum to include the member.
        self.sync_with_first_peer(now, id);
        self.dissemination.on_member_added(now);
        self.lifecycle.on_member_added(&mut self.shared.at(now), id);
        self.update_formation(now);
    }

    /// Ends what the components remember of a member's absence, and reports that it has joined.
    fn welcome(
        &mut self,
        now: Instant,
        id: NodeId,
        was: Option<State>,
        instance: Option<Instance>,
    ) {
        let cx = &mut self.shared.at(now);
        let profile = &cx.roster.member(id).expect("it just joined").profile;
        if was == Some(State::Failed) {
            let restarted = self.partitions.on_member_returned(cx, profile, instance);
            self.detector.on_member_returned(cx, id, restarted);
            self.dissemination.add_temporary_peer(cx, id, Cause::Gossip);
        }
        self.partitions.on_member_joined(profile, now);
        cx.emit(Event::MemberJoined(Arc::clone(profile)));
    }

    /// Failures and removals from the time when the node was alone were never gossiped.
    fn sync_with_first_peer(&mut self, now: Instant, id: NodeId) {
        let roster = &self.shared.roster;
        if roster.present() == 2 && (roster.failed() > 0 || roster.tombstones().next().is_some()) {
            self.sync_with(now, id);
        }
    }

    pub(super) fn on_renewed(
        &mut self,
        now: Instant,
        id: NodeId,
        was_suspected: bool,
        restarted: bool,
        previous: Arc<Profile>,
    ) {
        let cx = &mut self.shared.at(now);
        let member = cx.roster.member(id).expect("it was just renewed");
        let profile = &member.profile;
        let life = member.standing.life;
        let still_suspected =
            self.detector
                .on_member_renewed(cx, id, life, was_suspected, restarted);
        if restarted {
            cx.emit(Event::MemberJoined(profile.clone()));
        } else if was_suspected {
            let name = profile.name.clone();
            cx.emit(Event::MemberRefuted(MemberEvent { name, life }));
        }
        // A new process has joined with its whole profile, which is no update of the old one's.
        if !restarted && let Some(update) = Update::between(previous, profile) {
            if update.before.tags != update.after.tags {
                cx.emit(Event::TagsChanged(profile.clone()));
            }
            self.shared.outbox.push(Output::Updated(update));
        }
        if still_suspected {
            self.shared.roster.set_suspected(now, id, true);
        }
        self.on_view_changed(now, id);
    }

    pub(super) fn on_departed(
        &mut self,
        now: Instant,
        id: NodeId,
        was_present: bool,
        event: Option<Event>,
    ) {
        self.partitions.on_member_gone(id);
        self.partitions.schedule(&mut self.shared.at(now));
        self.on_gone(now, id, was_present, event);
    }

    pub(super) fn on_gone(
        &mut self,
        now: Instant,
        id: NodeId,
        was_present: bool,
        event: Option<Event>,
    ) {
        let cx = &mut self.shared.at(now);
        self.detector.on_member_gone(cx, id);
        self.anti_entropy.on_member_gone(id);
        if let Some(event) = event {
            cx.emit(event);
        }
        if was_present {
            self.on_view_changed(now, id);
        } else {
            self.on_absent_changed(now, id);
        }
        self.detector.start_queued(&mut self.shared.at(now));
    }

    /// Handles a change to a member that is not in the fingerprint.
    pub(super) fn on_absent_changed(&mut self, now: Instant, id: NodeId) {
        self.shared.outbox.mark_changed(id);
        self.recount(now, id);
        self.update_quorum(now);
    }

    /// Handles a change of the fingerprint.
    pub(in crate::engine) fn on_view_changed(&mut self, now: Instant, id: NodeId) {
        self.on_health_changed(now, id);
        self.dissemination.on_view_changed();
        let lag = self.dissemination.lag(now);
        self.anti_entropy
            .on_view_changed(&mut self.shared.at(now), lag);
        self.update_quorum(now);
    }

    /// Handles a member that joined, stopped being live, or changed between healthy and suspected.
    pub(in crate::engine) fn on_health_changed(&mut self, now: Instant, id: NodeId) {
        self.shared.outbox.mark_changed(id);
        self.recount(now, id);
        self.shared.rings.touch(id);
        if self.shared.rings.is_stale() {
            let soon = now + self.shared.config.probe_interval;
            self.shared.timers.set_by(Timer::RingsChanged, soon);
        }
    }
}
