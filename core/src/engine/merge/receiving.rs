//! Screens the rumors and records of peers. The detector decides on failures, and the rest is merged.

use super::Gossip;
use crate::context::output::Class;
use crate::detector::Decision;
use crate::engine::Engine;
use crate::gossip::anti_entropy::exchange;
use crate::model::member::{Instance, Life, Member, Standing, State};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::partition::retraction::Answer;
use crate::wire::message::{Contact, Failed, Message, Rumor};

impl Engine {
    /// Handles a gossiped rumor. `None` is a compact one that matches no member.
    pub(in crate::engine) fn on_rumor(
        &mut self,
        now: Instant,
        from: &Contact,
        rumor: Option<Rumor>,
    ) {
        let Some(rumor) = rumor else {
            self.shared.stats.stale_rumors += 1;
            return;
        };
        if rumor.id() == self.shared.local.id() {
            return self.on_rumor_about_local(now, from, &rumor);
        }
        self.dissemination.on_update(from.id(), now);
        self.look_for_heal(now, &rumor);
        match rumor {
            Rumor::Failed(failed) => self.on_declaration(now, from.id(), failed),
            Rumor::Absent { .. } => {
                self.on_record(now, from, &rumor, Gossip::Spread);
                self.detector.start_queued(&mut self.shared.at(now));
            }
            _ => {
                let sender = (rumor.id() == from.id())
                    .then(|| self.member(from.id()))
                    .flatten();
                let failed = sender.filter(|it| it.is_failed());
                let failed = failed.map(|it| (it.standing.life, it.profile.instance));
                self.merge(now, &rumor, Some(from.id()), Gossip::Spread);
                if let Some((life, instance)) = failed {
                    self.tell_of_failure(now, from.id(), (life, instance), Class::Datagram);
                }
            }
        }
    }

    /// A member that has returned may have refuted only a suspicion. It has to know that it was listed as
    /// failed, because others may have taken over its work.
    ///
    /// A node sends this notice if it had listed the member as failed, and gets the refutation from the
    /// member itself. The node that declared the failure also sends it, if the member returns within
    /// `suspicion_min`.
    pub(super) fn tell_of_failure(
        &mut self,
        now: Instant,
        to: NodeId,
        (life, instance): (Life, Instance),
        class: Class,
    ) {
        let member = self.member(to);
        if member.is_some_and(|it| it.is_present() && it.profile.instance == instance) {
            let cx = &mut self.shared.at(now);
            let failed = Failed::new(to, life, cx.me, cx.config.verdict_quorum);
            cx.send(to, class, [Message::Rumor(Rumor::Failed(failed))]);
        }
    }

    fn on_declaration(&mut self, now: Instant, from: NodeId, failed: Failed) {
        let Some(held) = self.member(failed.id).map(|member| member.standing) else {
            self.shared.stats.stale_rumors += 1;
            return;
        };
        let standing = Standing::failed(failed.life);
        if standing > held {
            let decision = self
                .detector
                .on_declaration(&mut self.shared.at(now), failed, from);
            return self.apply(now, decision);
        }
        let trusted = failed.by == self.shared.local.id()
            || self.member(failed.by).is_none_or(Member::is_present);
        if !(standing == held && trusted && self.merge_failure_details(now, from, &failed)) {
            self.on_stale(&Rumor::Failed(failed));
        }
    }

    /// Handles the records that anti-entropy brought. A joiner does not gossip the list that it is
    /// fetching.
    pub(in crate::engine) fn on_records(
        &mut self,
        now: Instant,
        from: &Contact,
        records: &[Rumor],
    ) {
        self.dissemination.on_update(from.id(), now);
        let gossip = match self.hear_witness(now, from.id(), records) {
            Answer::Unrelated if self.lifecycle.is_catching_up() => Gossip::Skip,
            Answer::Unrelated => Gossip::Spread,
            Answer::Sample => return,
            // The large side knows all this, and each node of this side fetches it.
            Answer::Partial | Answer::Complete(_) => Gossip::Skip,
        };
        exchange::send_missed_removals(&mut self.shared.at(now), from, records);
        let cluster = self.shared.local.cluster();
        for record in records {
            if record.id() == self.shared.local.id() {
                self.on_rumor_about_local(now, from, record);
            } else {
                self.on_record(now, from, record, gossip);
            }
            if self.shared.local.cluster() != cluster {
                return;
            }
        }
        self.detector.start_queued(&mut self.shared.at(now));
    }

    /// Merges a record. If the record marks a live member as failed, the detector decides instead.
    fn on_record(&mut self, now: Instant, from: &Contact, record: &Rumor, gossip: Gossip) {
        let standing = record.standing();
        let is_outranked = |member: &Member| member.is_present() && standing > member.standing;
        if standing.state != State::Failed || !self.member(record.id()).is_some_and(is_outranked) {
            self.merge(now, record, Some(from.id()), gossip);
            return;
        }
        match self
            .detector
            .on_failure_record(&mut self.shared.at(now), record, from)
        {
            Some(Decision::Accept { failed, from }) => {
                self.merge(now, &Rumor::Failed(failed), Some(from), gossip);
            }
            decision => self.apply(now, decision),
        }
    }
}
