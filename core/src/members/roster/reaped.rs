//! The record of reaped members: who was reaped, when, and whether it may vote.
//!
//! Autoclean drops a member from the list, but a secret rotation must not lock it out unnoticed, and a lost
//! voter must be told from a lost worker. The record also takes what other nodes have recorded, so it may
//! name members that this node has never seen. It therefore never counts towards quorum.
//!
//! A role is part of a member's version, which is gone after a reaping or a restart. Workers are many and
//! come and go, so the record names the others.

use std::time::Duration;

use super::Roster;
use crate::members::absentees::{Absentee, Absentees, RECORDED_MAX};
use crate::model::member::{Member, State};
use crate::model::name::NodeId;
use crate::model::time::Instant;

/// A member that was reaped this long ago is more likely gone for good than behind a partition.
const LONG_GONE_AFTER: Duration = Duration::from_secs(2 * 24 * 3600);
/// Maximum number of recorded voters. In a full record, a new one replaces the oldest that is not listed.
const VOTERS_MAX: usize = 256;

#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    /// The members that are no longer listed and were not removed.
    members: Absentees,
    /// The members that may vote and were not removed. Listed ones are left out until `has_workers`.
    voters: Absentees,
    has_workers: bool,
    /// Set by a change, until the driver has been told. `true` if the change is urgent.
    unreported: Option<bool>,
}

impl Record {
    fn note(&mut self, has_changed: bool, is_urgent: bool) {
        self.unreported = self.unreported.max(has_changed.then_some(is_urgent));
    }

    /// A change is urgent if so few members may vote that each of them matters.
    fn note_voters(&mut self, has_changed: bool) {
        let is_urgent = self.voters.count() < VOTERS_MAX / 2;
        self.note(has_changed && self.has_workers, is_urgent);
    }
}

impl Roster {
    pub(crate) fn reaped_members(&self) -> &Absentees {
        &self.record.members
    }

    /// The members that may vote, whether they run or not. `None` in a cluster without workers, where all may.
    pub(crate) fn recorded_voters(&self) -> Option<&Absentees> {
        self.record.has_workers.then_some(&self.record.voters)
    }

    /// Whether a node was reaped so long ago that it is unlikely to return.
    pub(crate) fn is_long_gone(&self, id: NodeId, now: Instant) -> bool {
        let entry = self.record.members.get(id);
        entry.is_some_and(|it| now.since(it.listed) >= LONG_GONE_AFTER)
            && self.book.get(id).is_some_and(|it| it.forgotten)
    }

    /// Takes the stored record. The address book is stored at other times, so a reaped member that only
    /// it names is recorded as reaped now.
    pub(crate) fn restore_record(
        &mut self,
        now: Instant,
        mut members: Absentees,
        voters: Option<Absentees>,
    ) {
        let stored = members.count();
        for (entry, _) in self.reaped() {
            if members.get(entry.name.id()).is_none() {
                let known = Absentee::of(entry.name.clone(), entry.standing.life);
                members.insert(Absentee {
                    listed: now,
                    ..known
                });
            }
        }
        self.record = Record {
            unreported: (members.count() > stored.min(RECORDED_MAX)).then_some(false),
            members,
            has_workers: voters.is_some(),
            voters: voters.unwrap_or_default(),
        };
    }

    /// Every member that is not running: reaped, failed, left, not seen since a restart, or among `theirs`.
    pub(crate) fn absentees(&self, me: NodeId, theirs: Absentees) -> Absentees {
        let mut all = self.record.members.clone();
        all.merge(theirs);
        for known in self.known_peers(me) {
            if !self.is_present(known.name.id()) {
                all.insert(Absentee::of(known.name, known.standing.life));
            }
        }
        self.only_absent(me, all)
    }

    /// Those that may vote. Beside workers, a member whose role is unknown counts as one more worker.
    pub(crate) fn absent_voters(&self, me: NodeId) -> Absentees {
        match self.recorded_voters() {
            Some(voters) => self.only_absent(me, voters.clone()),
            None => self.absentees(me, Absentees::default()),
        }
    }

    fn only_absent(&self, me: NodeId, mut members: Absentees) -> Absentees {
        members.retain(|id| id != me && !self.is_present(id));
        members.apply_removals(self.tombstones());
        members
    }

    /// Records what other members have listed.
    pub(crate) fn learn_absentees(&mut self, me: NodeId, theirs: Absentees) {
        let mut members = self.absentees(me, theirs);
        members.retain(|id| !self.table.contains(id));
        self.record.note(members != self.record.members, false);
        self.record.members = members;
    }

    /// Call before the member leaves the table.
    pub(super) fn record_reaping(&mut self, now: Instant, id: NodeId) {
        self.record_role(id);
        if let Some(member) = self.table.get(id) {
            self.record.members.insert(Absentee {
                listed: now,
                ..absentee(member)
            });
            self.record.note(true, false);
        }
    }

    /// Brings the record up to date with a member that has changed.
    pub(crate) fn record_change(&mut self, id: NodeId) {
        if !self.record.has_workers && self.is_worker(id) {
            self.record.has_workers = true;
            self.record.note_voters(true);
            let listed: Vec<_> = self.members().map(|(id, _)| id).collect();
            listed.into_iter().for_each(|id| self.record_role(id));
        } else if self.record.has_workers {
            self.record_role(id);
        }
        let Record {
            members, voters, ..
        } = &self.record;
        if members.get(id).is_none() && voters.get(id).is_none() {
            return;
        }
        if self.is_present(id) {
            let has_returned = self.record.members.remove(id);
            self.record.note(has_returned, false);
        } else if self.tombstone(id).is_some() {
            let record = &mut self.record;
            let is_removed = record.members.apply_removals(self.tombstones.iter());
            record.note(is_removed, true);
            let is_removed = record.voters.apply_removals(self.tombstones.iter());
            record.note_voters(is_removed);
        }
    }

    fn record_role(&mut self, id: NodeId) {
        let member = self.table.get(id);
        let Some(member) = member.filter(|it| it.standing.state != State::Removed) else {
            return;
        };
        let voters = &mut self.record.voters;
        let known = voters.get(id).map(|it| it.admission);
        let version = &member.profile.version;
        let has_changed = if version.state().is_worker {
            voters.remove(id)
        } else if version.is_unknown() || known >= Some(member.standing.life.admission) {
            false
        } else {
            if known.is_none() && voters.count() >= VOTERS_MAX {
                let ages = voters.iter().map(|it| (it.listed, it.name.id()));
                let Some((_, oldest)) = ages.filter(|&(_, id)| !self.table.contains(id)).min()
                else {
                    return;
                };
                voters.remove(oldest);
            }
            voters.insert(absentee(member));
            true
        };
        self.record.note_voters(has_changed);
    }

    /// The node has left the cluster that the record is about.
    pub(crate) fn clear_record(&mut self) {
        let old = std::mem::take(&mut self.record);
        let was_stored = old.members.count() > 0 || old.has_workers || old.unreported.is_some();
        self.record.note(was_stored, true);
    }

    /// If the record has changed: whether that is urgent, and whether it has dropped members for lack of room.
    pub(crate) fn take_record_change(&mut self) -> Option<(bool, bool)> {
        let is_urgent = self.record.unreported.take()?;
        Some((is_urgent, self.record.members.trim()))
    }
}

fn absentee(member: &Member) -> Absentee {
    Absentee::of(member.profile.name.clone(), member.standing.life)
}
