//! A compact member table that supports random selection and round-robin probing.
//!
//! A fleet of 10,000 processes has 100 million entries in all. Names and profiles are therefore
//! kept in a shared [`Directory`], and each process stores only 12 bytes per entry, plus 4 for the
//! probe order. A process keeps its own copy of profiles that changed or are not in the shared
//! directory.

use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasherDefault;
use std::sync::Arc;

use crate::model::id_map::IdHasher;
use crate::model::member::{Admission, Incarnation, Life, Profile, Standing};
use crate::model::name::NodeId;
use crate::model::time::Instant;

/// Maximum number of members, including dead ones. Further members are ignored.
pub(super) const MEMBERS_MAX: usize = 1 << 17;

/// A member's index in one process's table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Slot(u32);

/// A member's recorded state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// Never known, or reaped.
    Unknown,
    Alive,
    Suspect,
    /// It did not refute a suspicion in time.
    Dead,
    /// It left gracefully.
    Left,
}

/// One process's record of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// The incarnation that the state applies to.
    pub(super) incarnation: u32,
    /// When the state last changed, in milliseconds since the origin.
    since_ms: u32,
    pub(super) state: State,
}

/// Profiles by slot, and slots by id.
#[derive(Clone, Debug, Default)]
pub(super) struct Directory {
    slots: ById<Slot>,
    profiles: Vec<Arc<Profile>>,
}

/// A map keyed by member id. It is never iterated, so that hash order cannot affect a run.
pub(super) type ById<T> = HashMap<NodeId, T, BuildHasherDefault<IdHasher>>;

/// The member table of one process.
#[derive(Clone, Debug)]
pub(super) struct Members {
    shared: Arc<Directory>,
    /// Members that are not in the shared directory. Their slots are numbered after the shared slots.
    own: Directory,
    /// Updated profiles of members in the shared directory.
    changed: BTreeMap<Slot, Arc<Profile>>,
    /// Reusable slots of `own`.
    free: Vec<Slot>,
    entries: Vec<Entry>,
    /// The probe order: all known members, shuffled.
    order: Vec<Slot>,
    turn: usize,
    present: usize,
    digest: u64,
}

impl Slot {
    fn at(index: usize) -> Self {
        Self(u32::try_from(index).expect("fewer than MEMBERS_MAX"))
    }

    fn index(self) -> usize {
        self.0 as usize
    }
}

impl State {
    pub(super) fn is_present(self) -> bool {
        matches!(self, Self::Alive | Self::Suspect)
    }

    pub(super) fn is_gone(self) -> bool {
        matches!(self, Self::Dead | Self::Left)
    }
}

impl Entry {
    const UNKNOWN: Self = Self {
        incarnation: 0,
        since_ms: 0,
        state: State::Unknown,
    };

    /// Whether the state last changed before `moment`.
    pub(super) fn is_older_than(&self, moment: Instant) -> bool {
        self.since_ms < millis(moment)
    }
}

fn millis(moment: Instant) -> u32 {
    u32::try_from(moment.as_micros() / 1000).unwrap_or(u32::MAX)
}

impl Members {
    pub(super) fn empty() -> Self {
        Self::sharing(Arc::default())
    }

    /// A table with these members in the given order, all alive at `incarnation`.
    pub(super) fn fleet(profiles: &[Arc<Profile>], incarnation: u32, now: Instant) -> Self {
        let slots = profiles.iter().enumerate();
        let mut members = Self::sharing(Arc::new(Directory {
            slots: slots.map(|(i, p)| (p.id(), Slot::at(i))).collect(),
            profiles: profiles.to_vec(),
        }));
        for slot in (0..profiles.len()).map(Slot::at) {
            members.order.push(slot);
            members.set(slot, incarnation, State::Alive, now);
        }
        members
    }

    fn sharing(shared: Arc<Directory>) -> Self {
        let entries = vec![Entry::UNKNOWN; shared.profiles.len()];
        Self {
            shared,
            own: Directory::default(),
            changed: BTreeMap::new(),
            free: Vec::new(),
            entries,
            order: Vec::new(),
            turn: 0,
            present: 0,
            digest: 0,
        }
    }

    /// Shuffles the probe order, and starts at a random position in it.
    pub(super) fn scatter(&mut self, rng: &mut fastrand::Rng) {
        rng.shuffle(&mut self.order);
        self.turn = rng.usize(..=self.order.len());
    }

    /// The slot of a known member.
    pub(super) fn find(&self, id: NodeId) -> Option<Slot> {
        let slot = self.place(id)?;
        (self.entry(slot).state != State::Unknown).then_some(slot)
    }

    fn place(&self, id: NodeId) -> Option<Slot> {
        let shared = self.shared.slots.get(&id);
        shared.or_else(|| self.own.slots.get(&id)).copied()
    }

    pub(super) fn entry(&self, slot: Slot) -> Entry {
        self.entries[slot.index()]
    }

    pub(super) fn profile(&self, slot: Slot) -> &Arc<Profile> {
        let shared = &self.shared.profiles;
        match slot.index().checked_sub(shared.len()) {
            Some(own) => &self.own.profiles[own],
            None if self.changed.is_empty() => &shared[slot.index()],
            None => self.changed.get(&slot).unwrap_or(&shared[slot.index()]),
        }
    }

    pub(super) fn set_profile(&mut self, slot: Slot, profile: &Arc<Profile>) {
        if Arc::ptr_eq(self.profile(slot), profile) {
            return;
        }
        match slot.index().checked_sub(self.shared.profiles.len()) {
            Some(own) => self.own.profiles[own] = profile.clone(),
            None => drop(self.changed.insert(slot, profile.clone())),
        }
    }

    /// Number of known members, including the local node and dead members that are not yet reaped.
    pub(super) fn len(&self) -> usize {
        self.order.len()
    }

    /// Number of alive or suspect members.
    pub(super) fn present(&self) -> usize {
        self.present
    }

    /// A hash of the alive or suspect members and their incarnations.
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    /// All known members, in probe order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (Slot, Entry)> + Clone {
        self.order.iter().map(|&slot| (slot, self.entry(slot)))
    }

    /// Adds an unknown member at a random position of the probe order (SWIM §4.3). It is dead until
    /// its state is set. Returns `None` if the table is full.
    pub(super) fn insert(
        &mut self,
        profile: &Arc<Profile>,
        rng: &mut fastrand::Rng,
        now: Instant,
    ) -> Option<Slot> {
        if self.order.len() >= MEMBERS_MAX {
            return None;
        }
        let id = profile.id();
        let slot = self.place(id).unwrap_or_else(|| self.add(id, profile));
        self.set_profile(slot, profile);
        self.set(slot, 0, State::Dead, now);
        let last = self.order.len();
        self.order.push(slot);
        self.order.swap(rng.usize(..=last), last);
        Some(slot)
    }

    /// Allocates a slot for a member that is not in the shared directory.
    fn add(&mut self, id: NodeId, profile: &Arc<Profile>) -> Slot {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.entries.push(Entry::UNKNOWN);
            self.own.profiles.push(profile.clone());
            Slot::at(self.entries.len() - 1)
        });
        self.own.slots.insert(id, slot);
        slot
    }

    /// Sets a member's state, and updates the live count and the digest.
    pub(super) fn set(&mut self, slot: Slot, incarnation: u32, state: State, now: Instant) {
        let old = self.entry(slot);
        let id = self.profile(slot).id();
        if old.state.is_present() {
            self.present -= 1;
            self.digest = self.digest.wrapping_sub(share(id, old.incarnation));
        }
        if state.is_present() {
            self.present += 1;
            self.digest = self.digest.wrapping_add(share(id, incarnation));
        }
        let since_ms = if state == old.state {
            old.since_ms
        } else {
            millis(now)
        };
        self.entries[slot.index()] = Entry {
            incarnation,
            since_ms,
            state,
        };
    }

    /// The next member in probe order. After `None`, call [`Members::begin_pass`].
    pub(super) fn next_turn(&mut self) -> Option<Slot> {
        let slot = self.order.get(self.turn).copied()?;
        self.turn += 1;
        Some(slot)
    }

    /// Starts a pass: reaps the members that died or left before `gone_before`, and shuffles the rest.
    /// Returns the reaped members. It takes linear time, once per pass.
    pub(super) fn begin_pass(
        &mut self,
        gone_before: Instant,
        rng: &mut fastrand::Rng,
    ) -> Vec<(Arc<Profile>, u32)> {
        let entries = &self.entries;
        let old = |slot: &Slot| {
            let entry = entries[slot.index()];
            entry.state.is_gone() && entry.is_older_than(gone_before)
        };
        let forgotten: Vec<Slot> = self.order.iter().copied().filter(old).collect();
        if !forgotten.is_empty() {
            self.order.retain(|slot| !old(slot));
        }
        rng.shuffle(&mut self.order);
        self.turn = 0;
        forgotten
            .into_iter()
            .map(|slot| self.forget(slot))
            .collect()
    }

    fn forget(&mut self, slot: Slot) -> (Arc<Profile>, u32) {
        let profile = self.profile(slot).clone();
        let incarnation = self.entry(slot).incarnation;
        self.entries[slot.index()] = Entry::UNKNOWN;
        self.changed.remove(&slot);
        if self.own.slots.remove(&profile.id()).is_some() {
            self.free.push(slot);
        }
        (profile, incarnation)
    }

    /// Selects up to `count` distinct random members that satisfy `suits`. It gives up after three
    /// draws per known member, and needs few draws unless almost no member qualifies.
    pub(super) fn pick(
        &self,
        count: usize,
        rng: &mut fastrand::Rng,
        suits: impl Fn(Slot, Entry) -> bool,
    ) -> Vec<Slot> {
        let mut picked = Vec::with_capacity(count);
        for _ in 0..3 * self.order.len() {
            if picked.len() == count {
                break;
            }
            let slot = self.order[rng.usize(..self.order.len())];
            if !picked.contains(&slot) && suits(slot, self.entry(slot)) {
                picked.push(slot);
            }
        }
        picked
    }

    /// Asserts that the cached counts and the digest match the entries.
    #[cfg(test)]
    pub(super) fn audit(&self) {
        let mut places: Vec<_> = self.order.clone();
        places.sort();
        places.dedup();
        assert_eq!(places.len(), self.order.len(), "nobody is listed twice");
        let known = self.entries.iter().filter(|e| e.state != State::Unknown);
        assert_eq!(known.count(), self.order.len(), "everyone is listed");
        let present = self.iter().filter(|(_, entry)| entry.state.is_present());
        assert_eq!(present.clone().count(), self.present);
        let digest = present.fold(0u64, |sum, (slot, entry)| {
            sum.wrapping_add(share(self.profile(slot).id(), entry.incarnation))
        });
        assert_eq!(digest, self.digest);
    }
}

/// A member's contribution to the digest.
fn share(id: NodeId, incarnation: u32) -> u64 {
    Standing::alive(life(incarnation)).digest(id)
}

/// Converts an incarnation to the version that events carry. The baselines have no join epochs.
pub(super) fn life(incarnation: u32) -> Life {
    Life {
        admission: Admission(0),
        incarnation: Incarnation(incarnation.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::profile;
    use super::*;

    fn at(secs: u64) -> Instant {
        Instant::from_micros(secs * 1_000_000)
    }

    fn fleet(count: u32) -> Members {
        let profiles: Vec<_> = (0..count).map(profile).collect();
        Members::fleet(&profiles, 1, at(0))
    }

    #[test]
    fn an_entry_and_its_place_in_the_probe_order_take_sixteen_bytes() {
        assert_eq!(size_of::<Entry>() + size_of::<Slot>(), 16);
    }

    #[test]
    fn every_member_is_probed_once_in_a_pass() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut members = fleet(20);
        members.begin_pass(at(0), &mut rng);
        let mut turns: Vec<_> = std::iter::from_fn(|| members.next_turn()).collect();
        assert!(!turns.is_sorted(), "they are shuffled");
        turns.sort();
        assert_eq!(turns, (0..20).map(Slot).collect::<Vec<_>>());
    }

    #[test]
    fn a_long_dead_member_is_reaped_when_the_pass_ends() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut members = fleet(5);
        let joiner = members.insert(&profile(5), &mut rng, at(1)).unwrap();
        members.set(joiner, 1, State::Alive, at(1));
        members.set(joiner, 1, State::Dead, at(10));
        members.set(Slot(3), 1, State::Left, at(20));
        members.audit();
        assert!(members.begin_pass(at(10), &mut rng).is_empty());
        let forgotten = members.begin_pass(at(15), &mut rng);
        assert_eq!(forgotten, [(profile(5), 1)]);
        assert_eq!(members.find(profile(5).id()), None);
        assert_eq!((members.len(), members.present()), (5, 4));
        members.audit();
        // The next new member reuses the slot.
        assert_eq!(members.insert(&profile(6), &mut rng, at(30)), Some(joiner));
        assert_eq!(members.find(profile(6).id()), Some(joiner));
        members.audit();
    }

    #[test]
    fn a_reaped_shared_member_can_return_with_another_profile() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut members = fleet(3);
        let untouched = members.clone();
        members.set(Slot(1), 1, State::Dead, at(1));
        assert_eq!(members.begin_pass(at(2), &mut rng).len(), 1);
        let mut moved = (*profile(1)).clone();
        moved.address.set_port(9);
        let slot = members.insert(&Arc::new(moved.clone()), &mut rng, at(3));
        assert_eq!(slot, Some(Slot(1)));
        assert_eq!(**members.profile(Slot(1)), moved);
        assert_eq!(untouched.profile(Slot(1)), &profile(1));
        members.audit();
    }

    #[test]
    fn the_digest_is_the_same_for_the_same_members_and_only_for_them() {
        let mut rng = fastrand::Rng::with_seed(1);
        let (mut a, b) = (fleet(4), fleet(3));
        assert_ne!(a.digest(), b.digest());
        a.set(Slot(3), 1, State::Suspect, at(1));
        assert_eq!(a.digest(), fleet(4).digest());
        a.set(Slot(3), 1, State::Dead, at(1));
        assert_eq!(a.digest(), b.digest());
        let mut grown = Members::empty();
        for number in [2, 0, 1] {
            let slot = grown.insert(&profile(number), &mut rng, at(0)).unwrap();
            grown.set(slot, 1, State::Alive, at(0));
        }
        assert_eq!(grown.digest(), b.digest());
        grown.audit();
    }

    #[test]
    fn picks_are_distinct_and_satisfy_the_filter() {
        let mut rng = fastrand::Rng::with_seed(1);
        let members = fleet(10);
        for _ in 0..100 {
            let mut picked = members.pick(3, &mut rng, |slot, _| slot != Slot(4));
            picked.sort();
            picked.dedup();
            assert!(picked.len() == 3 && !picked.contains(&Slot(4)));
        }
        assert!(members.pick(3, &mut rng, |_, _| false).is_empty());
        assert!(Members::empty().pick(3, &mut rng, |_, _| true).is_empty());
    }
}
