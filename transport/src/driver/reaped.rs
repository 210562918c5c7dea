//! Keeps this node's record of reaped members in step with the engine.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use convoke_core::output::MemberEvent;
use convoke_core::voting::{Removal, Seed};
use convoke_core::{Acquaintance, ClusterId, Engine, Instant, Member, NodeId, NodeName};

use super::replies::answer;
use super::roles::Roles;
use crate::reaped::{Absentee, Absentees, RECORDED_MAX, ReapedMember};
use crate::shared::Shared;
use crate::shared::command::{AbsentSeeds, Reply};
use crate::storage::cadence;
use crate::storage::reaped::{ReapedWriter, StoredAbsentees};

/// How soon a change is written.
#[derive(Clone, Copy)]
enum Urgency {
    /// A departure or a return, which a restarted node learns again from other members.
    Routine,
    Prompt,
}

/// When the record is written.
#[derive(Default)]
struct Schedule {
    /// The earliest time for each urgency.
    routine: Instant,
    prompt: Instant,
    due: Option<Instant>,
}

impl Schedule {
    fn note(&mut self, has_changed: bool, urgency: Urgency) {
        let due = match urgency {
            Urgency::Routine => self.routine,
            Urgency::Prompt => self.prompt,
        };
        if has_changed {
            self.due = Some(self.due.map_or(due, |earlier| earlier.min(due)));
        }
    }

    /// The schedule after a write of this many entries.
    fn after(now: Instant, entries: usize) -> Self {
        Self {
            routine: now + cadence::routine_delay(entries),
            prompt: now + cadence::DELAY_MIN,
            due: None,
        }
    }
}

/// The members of the current cluster that the engine no longer lists and that were not removed.
pub(crate) struct ReapedRecord {
    shared: Arc<Shared>,
    cluster: ClusterId,
    reaped: Absentees,
    roles: Roles,
    schedule: Schedule,
    /// `None` without a data directory.
    writer: Option<ReapedWriter>,
}

impl ReapedRecord {
    pub(crate) fn new(
        shared: Arc<Shared>,
        engine: &mut Engine,
        stored: StoredAbsentees,
        writer: Option<ReapedWriter>,
    ) -> Self {
        let cluster = engine.membership().cluster;
        let (reaped, voters) = stored.of(cluster);
        let schedule = Schedule {
            routine: shared.now() + (cadence::routine_delay(reaped.len()) - cadence::DELAY_MIN),
            ..Schedule::default()
        };
        let mut record = Self {
            shared,
            cluster,
            schedule,
            reaped,
            roles: Roles::new(voters),
            writer,
        };
        record.restore_ages(engine);
        record
    }

    /// Tells the engine when its stored members were reaped. One without a time gets the present one.
    fn restore_ages(&mut self, engine: &mut Engine) {
        let now = self.shared.now();
        let wall = self.shared.clock.wall(now);
        let members = engine.reaped(now).map(|(it, _)| MemberEvent {
            name: it.name.clone(),
            life: it.standing.life,
        });
        for member in Vec::from_iter(members) {
            let id = member.name.id();
            let at = self.reaped_at(id).unwrap_or_else(|| {
                self.on_reaped(&member, wall);
                wall
            });
            engine.set_reaped_ago(now, id, wall.duration_since(at).unwrap_or_default());
        }
    }

    fn reaped_at(&self, id: NodeId) -> Option<SystemTime> {
        SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(self.reaped.get(id)?.listed))
    }

    /// The reaped members that the engine still knows, sorted by name.
    pub(super) fn list_reaped(&self, engine: &Engine) -> Vec<ReapedMember> {
        let now = self.shared.now();
        let describe = |(entry, redial): (&Acquaintance, _)| ReapedMember {
            name: entry.name.clone(),
            address: entry.address,
            incarnation: entry.standing.life.incarnation,
            at: (self.reaped_at(entry.name.id())).unwrap_or_else(|| self.shared.clock.wall(now)),
            redial,
        };
        let mut members = Vec::from_iter(engine.reaped(now).map(describe));
        members.sort_by(|a, b| a.name.cmp(&b.name));
        members
    }

    /// Every member that is not running: reaped, failed, left, or not seen since this node started.
    pub(super) fn list(&self, engine: &Engine) -> Absentees {
        self.list_with(engine, Absentees::default())
    }

    /// Those of them that may vote. Beside workers, a member whose role is unknown counts as one more worker.
    pub(super) fn list_voters(&self, engine: &Engine) -> Absentees {
        let Some(mut voters) = self.roles.voters().cloned() else {
            return self.list(engine);
        };
        let local = self.shared.name().id();
        voters.retain(|id| id != local && !is_running(engine, id));
        voters.apply_removals(&engine.tombstones());
        voters
    }

    /// Records what other members of `cluster` have listed, and returns the union.
    pub(super) fn learn(
        &mut self,
        engine: &Engine,
        cluster: ClusterId,
        theirs: Absentees,
    ) -> Absentees {
        if cluster != self.cluster {
            return self.list(engine);
        }
        let all = self.list_with(engine, theirs);
        let mut reaped = all.clone();
        reaped.retain(|id| engine.member(id).is_none());
        self.schedule.note(reaped != self.reaped, Urgency::Routine);
        self.reaped = reaped;
        all
    }

    pub(super) fn on_reaped(&mut self, member: &MemberEvent, at: SystemTime) {
        let since_1970 = at.duration_since(SystemTime::UNIX_EPOCH);
        self.reaped.insert(Absentee {
            name: member.name.clone(),
            admission: member.life.admission,
            listed: since_1970.unwrap_or_default().as_secs(),
        });
        self.schedule.note(true, Urgency::Routine);
    }

    /// Records a member's role, and drops its entry if it has returned or was removed.
    pub(super) fn on_changed(&mut self, engine: &Engine, id: NodeId) {
        self.note_role(engine, id);
        let Some(entry) = self.reaped.get(id) else {
            return;
        };
        if is_running(engine, id) {
            self.schedule.note(self.reaped.remove(id), Urgency::Routine);
        } else if engine.removal(&entry.name) == Removal::Done {
            let is_removed = self.reaped.apply_removals(&engine.tombstones());
            self.schedule.note(is_removed, Urgency::Prompt);
        }
    }

    fn note_role(&mut self, engine: &Engine, id: NodeId) {
        let urgency = if self.roles.are_few() {
            Urgency::Prompt
        } else {
            Urgency::Routine
        };
        self.schedule
            .note(self.roles.on_changed(engine, id), urgency);
    }

    pub(super) fn on_cluster(&mut self, engine: &Engine, cluster: ClusterId, has_moved: bool) {
        if std::mem::replace(&mut self.cluster, cluster) != cluster || has_moved {
            let had_reaped = std::mem::take(&mut self.reaped) != Absentees::default();
            let had_roles = std::mem::take(&mut self.roles).voters().is_some();
            self.schedule.note(had_reaped || had_roles, Urgency::Prompt);
            for (id, _) in engine.members() {
                self.note_role(engine, id);
            }
        }
    }

    /// When [`Self::store`] has something to write.
    pub(super) fn due(&self) -> Option<Instant> {
        self.schedule.due
    }

    /// Bounds the record, and writes it if that is due.
    pub(super) fn store(&mut self, now: Instant) {
        if self.reaped.trim() > 0 {
            self.on_overflow();
        }
        if self.due().is_some_and(|due| due <= now) {
            self.write(now);
        }
    }

    /// Writes any change at once, and then replies.
    pub(super) fn flush(&mut self, now: Instant, reply: Reply<()>) {
        if self.due().is_some() {
            self.write(now);
        }
        let Some(attempted) = self.writer.as_ref().map(ReapedWriter::attempted) else {
            return answer(reply, ());
        };
        self.shared.tasks.spawn(async move {
            attempted.await;
            answer(reply, ());
        });
    }

    fn on_overflow(&mut self) {
        let status = self.shared.credential_store.status();
        let secret = status.secrets.first().cloned();
        if secret.is_some() && secret != self.reaped.overflow {
            tracing::warn!(node = %self.shared.name(), "more than {RECORDED_MAX} members are absent, so a secret rotation cannot name them all: force-leave members that are gone for good");
            self.reaped.overflow = secret;
            self.schedule.note(true, Urgency::Prompt);
        }
    }

    fn write(&mut self, now: Instant) {
        self.schedule = Schedule::after(now, self.reaped.len());
        if let Some(writer) = &self.writer {
            let voters = self.roles.voters().cloned();
            writer.write(self.cluster, self.reaped.clone(), voters);
        }
    }

    fn list_with(&self, engine: &Engine, theirs: Absentees) -> Absentees {
        let mut all = self.reaped.clone();
        all.merge(theirs);
        for known in engine.acquaintances() {
            if !is_running(engine, known.name.id()) {
                all.insert(Absentee::of(known.name, known.standing.life));
            }
        }
        let local = self.shared.name().id();
        all.retain(|id| id != local && !is_running(engine, id));
        all.apply_removals(&engine.tombstones());
        let status = self.shared.credential_store.status();
        all.overflow.take_if(|it| !status.secrets.contains(it));
        all
    }
}

/// Sorts out those of these seeds that are not running, by name where that is known.
pub(super) fn missing_seeds(engine: &Engine, seeds: Vec<(Seed, Option<NodeId>)>) -> AbsentSeeds {
    let (known, tombstones) = (engine.acquaintances(), engine.tombstones());
    let mut absent = AbsentSeeds::default();
    for (seed, id) in seeds {
        let former = known.iter().find(|it| match id {
            Some(id) => it.name.id() == id,
            None => seed == Seed::Address(it.address),
        });
        let name = former.map(|former| &former.name);
        let group = match (name, id.or(name.map(NodeName::id))) {
            (_, Some(id)) if is_running(engine, id) => continue,
            (Some(name), _) if engine.removal(name) == Removal::Done => &mut absent.removed,
            (None, Some(id)) if tombstones.iter().any(|it| it.0 == id) => &mut absent.removed,
            // A tombstone has no address, so any of them may be this seed's.
            (None, None) if !tombstones.is_empty() => &mut absent.unidentified,
            _ => &mut absent.missing,
        };
        group.insert(name.cloned().map_or(seed, Seed::Name));
    }
    absent
}

fn is_running(engine: &Engine, id: NodeId) -> bool {
    engine.member(id).is_some_and(Member::is_present)
}
