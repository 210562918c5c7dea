//! Builds rumors from the roster.
//!
//! A peer that is behind needs a rumor that states what the local node knows. A peer that sends a compact
//! rumor relies on the same knowledge: it names a member by a prefix of its id, and the roster supplies the
//! rest.

use super::Roster;
use crate::model::member::{Member, Standing, State};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::compact::version_tag;
use crate::wire::message::{Failed, IdPrefix, Refutation, Rumor, Short};

impl Roster {
    /// The full record of a node.
    pub(crate) fn rumor(&self, id: NodeId, now: Instant) -> Option<Rumor> {
        match self.member(id) {
            Some(member) if member.is_present() => Some(Rumor::Alive(member.profile.clone())),
            Some(member) => Some(Rumor::Absent {
                profile: member.profile.clone(),
                standing: member.standing,
                age: u32::try_from(now.since(member.since).as_secs()).unwrap_or(u32::MAX),
                refused: member.refused,
                heard: member.heard,
            }),
            // Anti-entropy compares the tombstone of a non-member even if the node has rejoined since.
            None => self
                .tombstones
                .get(id)
                .map(|admission| Rumor::Removed { id, admission }),
        }
    }

    /// A rumor that outranks `theirs`, a peer's state for this node. It is for updates that
    /// anti-entropy would not find, because the member has been reaped here or is about to be.
    pub(crate) fn uncompared_update(
        &self,
        id: NodeId,
        theirs: Standing,
        now: Instant,
    ) -> Option<Rumor> {
        if let Some(member) = self.member(id) {
            return self.rumor(id, now).filter(|_| member.standing > theirs);
        }
        let floor = self.book.get(id)?.standing;
        if floor <= theirs {
            return None;
        }
        let life = floor.life;
        match floor.state {
            // The address book does not record who declared the failure.
            State::Failed => Some(Rumor::Failed(Failed::new(id, life, id, 0))),
            State::Left => Some(Rumor::Left { id, life }),
            State::Alive | State::Removed => None,
        }
    }

    /// Whether a peer's record shows that it has missed a removal which anti-entropy would not bring it.
    pub(crate) fn misses_uncompared_removal(&self, record: &Rumor) -> bool {
        let (id, theirs) = (record.id(), record.standing());
        let removed = self.tombstones.get(id).map(Standing::removed);
        removed > Some(theirs) && self.tombstones.compared(id).is_none()
    }

    /// The declaration that a compact one stands for, if a member matches it.
    pub(crate) fn expand_failure(&self, short: Short) -> Option<Rumor> {
        let by = self.pick_by_prefix(short.judge, |id, _| Some(id));
        let by = by.unwrap_or_else(|| short.judge.unknown());
        let (id, life) = self.pick_by_prefix(short.prefix, |id, member| {
            let life = member.standing.life;
            (version_tag(id, life) == short.life).then_some((id, life))
        })?;
        Some(Rumor::Failed(short.about(id, life, by)))
    }

    /// The profile that a compact refutation stands for, if a member matches it.
    pub(crate) fn expand_refutation(
        &self,
        refutation: Refutation,
        side: Option<NodeId>,
    ) -> Option<Rumor> {
        self.pick_by_prefix(refutation.prefix, |_, member| {
            refutation.restate(&member.profile, side)
        })
        .map(Rumor::Alive)
    }

    /// Brings these members into the processor's cache.
    pub(crate) fn preload(&self, prefixes: &[IdPrefix]) {
        self.table.preload(prefixes);
    }

    /// What `pick` gives for a member whose id starts with `prefix`. If it accepts several, which is rare,
    /// the lowest id wins.
    fn pick_by_prefix<T>(
        &self,
        prefix: IdPrefix,
        pick: impl Fn(NodeId, &Member) -> Option<T>,
    ) -> Option<T> {
        let members = self.table.with_prefix(prefix);
        let picked = members.filter_map(|(id, member)| Some((id, pick(id, member)?)));
        Some(picked.min_by_key(|(id, _)| *id)?.1)
    }
}
