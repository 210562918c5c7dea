//! Keeps this node's record of reaped members in step with the engine.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use convoke_core::output::MemberEvent;
use convoke_core::voting::{Removal, Seed};
use convoke_core::{Acquaintance, ClusterId, Engine, Member, NodeId};

use super::roles::Roles;
use crate::absent::{Absentee, Absentees, RECORDED_MAX, ReapedMember};
use crate::quic::node_state::Shared;
use crate::storage::absent::{AbsentWriter, StoredAbsentees};

/// The members of the current cluster that the engine no longer lists and that were not removed.
pub(crate) struct AbsentRecord {
    shared: Arc<Shared>,
    cluster: ClusterId,
    reaped: Absentees,
    roles: Roles,
    has_changed: bool,
    /// `None` without a data directory.
    writer: Option<AbsentWriter>,
}

impl AbsentRecord {
    pub(crate) fn new(
        shared: Arc<Shared>,
        engine: &mut Engine,
        stored: StoredAbsentees,
        writer: Option<AbsentWriter>,
    ) -> Self {
        let cluster = engine.membership().cluster;
        let (reaped, voters) = stored.of(cluster);
        let mut record = Self {
            shared,
            cluster,
            has_changed: reaped.len() > RECORDED_MAX,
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
        self.has_changed |= reaped != self.reaped;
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
        self.has_changed = true;
    }

    /// Records a member's role, and drops its entry if it has returned or was removed.
    pub(super) fn on_changed(&mut self, engine: &Engine, id: NodeId) {
        self.has_changed |= self.roles.on_changed(engine, id);
        let Some(entry) = self.reaped.get(id) else {
            return;
        };
        if is_running(engine, id) {
            self.has_changed |= self.reaped.remove(id);
        } else if engine.removal(&entry.name) == Removal::Done {
            self.has_changed |= self.reaped.apply_removals(&engine.tombstones());
        }
    }

    pub(super) fn on_cluster(&mut self, engine: &Engine, cluster: ClusterId) {
        if std::mem::replace(&mut self.cluster, cluster) != cluster {
            self.has_changed |= std::mem::take(&mut self.reaped) != Absentees::default();
            self.has_changed |= std::mem::take(&mut self.roles).voters().is_some();
            for (id, _) in engine.members() {
                self.has_changed |= self.roles.on_changed(engine, id);
            }
        }
    }

    /// Bounds and stores the record, if it has changed.
    pub(super) fn store(&mut self) {
        if !std::mem::take(&mut self.has_changed) {
            return;
        }
        if self.reaped.trim() > 0 {
            let secret = self
                .shared
                .credential_store
                .status()
                .secrets
                .first()
                .cloned();
            if secret.is_some() && secret != self.reaped.overflow {
                tracing::warn!(node = %self.shared.name(), "more than {RECORDED_MAX} members are absent, so a secret rotation cannot name them all: force-leave members that are gone for good");
                self.reaped.overflow = secret;
            }
        }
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

/// Those of these seeds that are neither running nor removed, by name where that is known.
pub(super) fn missing_seeds(engine: &Engine, seeds: Vec<(Seed, Option<NodeId>)>) -> Vec<Seed> {
    let (known, tombstones) = (engine.acquaintances(), engine.tombstones());
    let missing = seeds.into_iter().filter_map(|(seed, id)| {
        let former = known.iter().find(|it| match id {
            Some(id) => it.name.id() == id,
            None => seed == Seed::Address(it.address),
        });
        let is_excused = match (former, id) {
            (Some(Acquaintance { name, .. }), _) => {
                is_running(engine, name.id()) || engine.removal(name) == Removal::Done
            }
            (None, Some(id)) => is_running(engine, id) || tombstones.iter().any(|it| it.0 == id),
            // A tombstone has no address, so any of them may be this seed's.
            (None, None) => !tombstones.is_empty(),
        };
        (!is_excused).then(|| former.map_or(seed, |it| Seed::Name(it.name.clone())))
    });
    Vec::from_iter(BTreeSet::from_iter(missing))
}

fn is_running(engine: &Engine, id: NodeId) -> bool {
    engine.member(id).is_some_and(Member::is_present)
}
