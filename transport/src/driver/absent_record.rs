//! Decides when the engine's record of reaped members is written, and marks a record that has overflowed.

use std::time::{Duration, SystemTime};

use convoke_core::absentees::{self, Absentees, RECORDED_MAX};
use convoke_core::{ClusterId, Engine, Instant, NodeId, NodeName};

use super::Driver;
use super::replies::answer;
use crate::links::shared::command::{Reaped, Reply};
use crate::storage::absent_file::{AbsentList, AbsentWriter, Record, StopTimes};
use crate::storage::cadence;

/// The state of `absent.json`.
pub(crate) struct AbsentRecord {
    /// `None` without a data directory.
    writer: Option<AbsentWriter>,
    /// [`AbsentList::overflow`], and the cluster that it is about.
    pub(super) overflow: Option<(ClusterId, String)>,
    /// The earliest time to write a change that a restarted node would learn again from other members.
    routine: Instant,
    /// The earliest time to write any other change.
    urgent: Instant,
    pub(super) due: Option<Instant>,
    /// Each write drops the members that the engine no longer records.
    stopped: StopTimes,
}

impl AbsentRecord {
    /// Gives the stored record to the engine.
    pub(crate) fn restore(
        engine: &mut Engine,
        now: Instant,
        stored: Record,
        writer: Option<AbsentWriter>,
    ) -> Self {
        let routine =
            now + (cadence::routine_delay(stored.absent.members.count()) - cadence::DELAY_MIN);
        engine.restore_reaped(now, stored.absent.members, stored.voters);
        Self {
            writer,
            overflow: stored
                .absent
                .overflow
                .map(|it| (engine.membership().cluster, it)),
            routine,
            urgent: now,
            due: None,
            stopped: stored.stopped,
        }
    }

    fn schedule(&mut self, is_urgent: bool) {
        let due = if is_urgent { self.urgent } else { self.routine };
        self.due = Some(self.due.map_or(due, |earlier| earlier.min(due)));
    }
}

impl Driver {
    pub(super) fn on_reaped_changed(&mut self, is_urgent: bool, is_full: bool) {
        self.absent.schedule(is_urgent);
        if is_full
            && let Some(secret) = self.shared.credential_store.status().secrets.first()
            && self.mark_overflow(secret)
        {
            tracing::warn!(node = %self.shared.name(), "more than {RECORDED_MAX} members are absent, so a secret rotation cannot name them all: force-leave members that are gone for good");
        }
    }

    /// Call before the view without the member is published.
    pub(super) fn on_reaped(&mut self, name: &NodeName) {
        let view = self.publisher.published_view();
        let member = view.member(name).filter(|it| !it.state.is_running());
        match member.and_then(|it| it.since.duration_since(SystemTime::UNIX_EPOCH).ok()) {
            Some(since) => self.absent.stopped.insert(name.id().0, since.as_secs()),
            None => self.absent.stopped.remove(&name.id().0),
        };
    }

    pub(super) fn list_reaped(&self, now: Instant) -> Vec<Reaped> {
        let time = |seconds| SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(seconds));
        let record = self.engine.reaped_record().0;
        let reaped = self.engine.reaped(now).map(|(peer, redial)| {
            let id = peer.name.id();
            let at = record.get(id).map_or(now, |it| it.listed);
            Reaped {
                peer: peer.clone(),
                since: self.absent.stopped.get(&id.0).copied().and_then(time),
                at: SystemTime::UNIX_EPOCH + Duration::from_secs(absentees::seconds(at)),
                redial,
            }
        });
        reaped.collect()
    }

    /// Returns whether the mark is new.
    fn mark_overflow(&mut self, secret: &str) -> bool {
        let mark = Some((self.engine.membership().cluster, secret.to_owned()));
        let is_new = std::mem::replace(&mut self.absent.overflow, mark) != self.absent.overflow;
        if is_new {
            self.absent.schedule(true);
        }
        is_new
    }

    /// Adds the mark of an overflow, unless its secret is retired or its cluster was left.
    pub(super) fn absent_list(&self, members: Absentees) -> AbsentList {
        let overflow = self.absent.overflow.clone().filter(|(cluster, secret)| {
            *cluster == self.engine.membership().cluster && self.accepts(secret)
        });
        let overflow = overflow.map(|(_, secret)| secret);
        AbsentList { members, overflow }
    }

    fn accepts(&self, secret: &String) -> bool {
        let status = self.shared.credential_store.status();
        status.secrets.contains(secret)
    }

    /// Records what other members of `cluster` have listed, and returns the union.
    pub(super) fn learn_absent(&mut self, cluster: ClusterId, theirs: AbsentList) -> AbsentList {
        if cluster == self.engine.membership().cluster {
            self.engine.learn_absentees(theirs.members);
            if let Some(secret) = theirs.overflow.filter(|it| self.accepts(it)) {
                self.mark_overflow(&secret);
            }
        }
        self.absent_list(self.engine.absentees())
    }

    pub(super) fn write_absent(&mut self, now: Instant) {
        let (members, voters) = self.engine.reaped_record();
        self.absent.due = None;
        self.absent.routine = now + cadence::routine_delay(members.count());
        self.absent.urgent = now + cadence::DELAY_MIN;
        (self.absent.stopped).retain(|&id, _| members.get(NodeId(id)).is_some());
        if let Some(writer) = &self.absent.writer {
            let cluster = self.engine.membership().cluster;
            let record = Record {
                absent: self.absent_list(members.clone()),
                voters: voters.cloned(),
                stopped: self.absent.stopped.clone(),
            };
            writer.write(cluster, record);
        }
    }

    /// Writes any change at once, and then replies.
    pub(super) fn flush_absent(&mut self, now: Instant, reply: Reply<()>) {
        if self.absent.due.is_some() {
            self.write_absent(now);
        }
        let Some(attempted) = self.absent.writer.as_ref().map(AbsentWriter::attempted) else {
            return answer(reply, ());
        };
        self.shared.tasks.spawn(async move {
            attempted.await;
            answer(reply, ());
        });
    }
}
