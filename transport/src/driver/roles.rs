//! Remembers which members may vote, so that a lost voter can be told from a lost worker.
//!
//! A member's role is part of its version, which the engine forgets when it reaps the member or restarts.
//! Workers are many and come and go, so this records the others.

use convoke_core::release::Announcement;
use convoke_core::voting::Removal;
use convoke_core::{Engine, NodeId, State};

use crate::reaped::{Absentee, Absentees};

/// Maximum number of recorded members. A full record takes no more until a member is reaped.
const RECORDED_MAX: usize = 256;

#[derive(Default)]
pub(super) struct Roles {
    /// The members that may vote and were not removed, whether they run or not.
    voters: Absentees,
    has_seen_worker: bool,
}

impl Roles {
    pub(super) fn new(stored: Option<Absentees>) -> Self {
        Self {
            has_seen_worker: stored.is_some(),
            voters: stored.unwrap_or_default(),
        }
    }

    /// The members that may vote. `None` in a cluster without workers, where all may.
    pub(super) fn voters(&self) -> Option<&Absentees> {
        self.has_seen_worker.then_some(&self.voters)
    }

    /// Whether so few members may vote that each of them matters.
    pub(super) fn are_few(&self) -> bool {
        self.voters.len() < RECORDED_MAX / 2
    }

    /// Returns whether [`Self::voters`] has changed.
    pub(super) fn on_changed(&mut self, engine: &Engine, id: NodeId) -> bool {
        let member = engine
            .member(id)
            .filter(|it| it.standing.state != State::Removed);
        let member = member.map(|it| (it, Announcement::parse(&it.profile.version)));
        let has_changed = match member {
            None => self.drop_if_removed(engine, id) || self.make_room(engine),
            Some((_, announced)) if announced.is_unknown() => false,
            Some((_, announced)) if announced.words.is_worker => {
                let is_first = !std::mem::replace(&mut self.has_seen_worker, true);
                self.voters.remove(id) || is_first
            }
            Some((member, _)) => self.record(Absentee::of(
                member.profile.name.clone(),
                member.standing.life,
            )),
        };
        has_changed && self.has_seen_worker
    }

    fn record(&mut self, voter: Absentee) -> bool {
        let is_new = match self.voters.get(voter.name.id()) {
            Some(known) => known.admission < voter.admission,
            None => self.voters.len() < RECORDED_MAX,
        };
        if is_new {
            self.voters.insert(voter);
        }
        is_new
    }

    fn drop_if_removed(&mut self, engine: &Engine, id: NodeId) -> bool {
        let known = self.voters.get(id);
        known.is_some_and(|voter| engine.removal(&voter.name) == Removal::Done)
            && self.voters.apply_removals(&engine.tombstones())
    }

    /// Drops the oldest reaped member from a full record.
    fn make_room(&mut self, engine: &Engine) -> bool {
        if self.voters.len() < RECORDED_MAX {
            return false;
        }
        let ages = self
            .voters
            .iter()
            .map(|voter| (voter.listed, voter.name.id()));
        let oldest = ages.filter(|&(_, id)| engine.member(id).is_none()).min();
        oldest.is_some_and(|(_, id)| self.voters.remove(id))
    }
}
