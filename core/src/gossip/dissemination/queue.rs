//! The rumor queue: at most one rumor per member, indexed by member and by send priority.
//!
//! A storm queues thousands of rumors, so each operation on one rumor takes logarithmic time. A
//! pass over all of them is needed only at the end of a gossip round, and when enough peers show
//! the local fingerprint.
//!
//! Most rumors that arrive are duplicates. They are only counted, and change a rumor's priority when
//! that is next needed. By then, many such rumors are finished.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::members::id_table::IdTable;
use crate::model::name::NodeId;
use crate::wire::message::{IdPrefix, Rumor};

/// Maximum number of gossip rounds that a rumor stays, even if it was never retransmitted.
pub(super) const TICKS_MAX: u8 = 15;

#[derive(Debug)]
struct Queued {
    rumor: Rumor,
    /// The peer from which it was first received.
    from: Option<NodeId>,
    /// Lower values are sent first.
    urgency: u8,
    arrival: u64,
    /// Whether it has yet to be sent for the first time.
    fresh: bool,
    /// Whether an equal fingerprint shows that a peer has it.
    in_fingerprint: bool,
    /// Whether only the version in its profile is new.
    restated: bool,
    /// See [`super::Traits::routine`].
    routine: bool,
    /// Whether it replaced a queued rumor with a new profile, which peers may lack.
    replaces_new: bool,
    /// Retransmissions plus the duplicates that its rank reflects.
    sent: u8,
    /// Duplicates that have yet to be added to `sent`.
    duplicates: u8,
    ticks: u8,
}

#[derive(Debug)]
pub(super) struct Queue {
    rumors: IdTable<Queued>,
    order: Order,
    /// The members whose rumors may have `duplicates`. No longer than `rumors` has been.
    duplicated: Vec<NodeId>,
    arrivals: u64,
    retransmits_max: u8,
}

impl Queue {
    pub(super) fn new(retransmits_max: u8) -> Self {
        Self {
            rumors: IdTable::default(),
            duplicated: Vec::new(),
            order: Order::default(),
            arrivals: 0,
            retransmits_max,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.rumors.len()
    }

    pub(super) fn preload(&self, prefixes: &[IdPrefix]) {
        self.rumors.preload(prefixes);
    }

    pub(super) fn has_fresh(&self) -> bool {
        let first = self.order.ranks.first_key_value();
        first.is_some_and(|(rank, _)| *rank < Rank::FIRST_DUE)
    }

    /// Whether a fresh rumor has one of these urgencies.
    pub(super) fn has_fresh_of(&self, urgencies: RangeInclusive<u8>) -> bool {
        let ranks = Rank::fresh(*urgencies.start(), 0)..Rank::fresh(urgencies.end() + 1, 0);
        self.order.ranks.range(ranks).next().is_some()
    }

    /// Appends a rumor, replacing any older one about the same member.
    pub(super) fn push(
        &mut self,
        rumor: Rumor,
        from: Option<NodeId>,
        urgency: u8,
        in_fingerprint: bool,
    ) {
        let id = rumor.id();
        self.arrivals += 1;
        let queued = Queued {
            rumor,
            from,
            urgency,
            arrival: self.arrivals,
            fresh: true,
            in_fingerprint,
            restated: false,
            routine: false,
            replaces_new: false,
            sent: 0,
            duplicates: 0,
            ticks: 0,
        };
        self.order.enter(id, queued.position(self.retransmits_max));
        if let Some(held) = self.rumors.get_mut(id) {
            let older = std::mem::replace(held, queued);
            self.order.leave(older.position(self.retransmits_max));
            held.replaces_new = older.replaces_new || older.has_new_profile();
        } else {
            self.rumors.push(id, queued);
        }
    }

    /// Drops a finished rumor if there is one. Otherwise drops the least urgent rumor, and among
    /// those the most sent and then the newest.
    pub(super) fn drop_least(&mut self) {
        self.add_duplicates();
        let ranks = &self.order.ranks;
        let last = ranks.last_key_value();
        let sent = last.filter(|(rank, _)| **rank >= Rank::FIRST_DUE);
        let fresh = sent.and_then(|_| ranks.range(..Rank::FIRST_DUE).next_back());
        let least = fresh
            .into_iter()
            .chain(last)
            .max_by_key(|(rank, _)| rank.dispensability());
        if let Some((_, &id)) = least {
            self.remove(id);
        }
    }

    pub(super) fn remove(&mut self, id: NodeId) {
        if let Some((_, queued)) = self.rumors.swap_remove(id) {
            self.order.leave(queued.position(self.retransmits_max));
        }
    }

    /// Counts a duplicate in place of one retransmission.
    pub(super) fn count_duplicate(&mut self, rumor: &Rumor) {
        let queued = self.rumors.get_mut(rumor.id());
        let Some(queued) = queued.filter(|queued| queued.is(rumor)) else {
            return;
        };
        if queued.duplicates == 0 {
            self.duplicated.push(rumor.id());
        }
        queued.duplicates = queued.duplicates.saturating_add(1);
        if self.duplicated.len() > self.rumors.len() {
            self.add_duplicates();
        }
    }

    /// Records that the local fingerprint now reflects this rumor.
    pub(super) fn cover(&mut self, rumor: &Rumor) {
        let id = rumor.id();
        if self.rumors.get(id).is_some_and(|queued| queued.is(rumor)) {
            self.change(id, |queued| queued.in_fingerprint = true);
        }
    }

    /// Records that only the version in this rumor's profile is new.
    pub(super) fn restate(&mut self, rumor: &Rumor) {
        let queued = self.rumors.get_mut(rumor.id());
        if let Some(queued) = queued.filter(|queued| queued.is(rumor)) {
            queued.restated = true;
        }
    }

    /// Lets the rumor about this member go to fewer recipients.
    pub(super) fn mark_routine(&mut self, id: NodeId) {
        if let Some(queued) = self.rumors.get_mut(id) {
            queued.routine = true;
        }
    }

    pub(super) fn is_routine(&self, rumor: &Rumor) -> bool {
        let queued = self.rumors.get(rumor.id());
        queued.is_some_and(|queued| queued.routine)
    }

    /// Whether the next rumor to retransmit is a routine one.
    pub(super) fn has_routine_due(&mut self) -> bool {
        self.add_duplicates();
        let mut due = self.order.ranks.range(Rank::FIRST_DUE..Rank::FIRST_DONE);
        let next = due.next().and_then(|(_, &id)| self.rumors.get(id));
        next.is_some_and(|queued| queued.routine)
    }

    /// Whether the rumor may be sent in compact form.
    pub(super) fn is_restated(&self, rumor: &Rumor) -> bool {
        let queued = self.rumors.get(rumor.id());
        queued.is_some_and(|queued| queued.is(rumor) && queued.is_restated())
    }

    /// Takes up to `max` fresh rumors by urgency and age, each with its sender.
    pub(super) fn take_fresh(&mut self, max: usize) -> Vec<(Rumor, Option<NodeId>)> {
        let fresh = self.order.ranks.range(..Rank::FIRST_DUE).take(max);
        let fresh: Vec<_> = fresh.map(|(_, &id)| id).collect();
        let taken = fresh.into_iter().filter_map(|id| {
            let queued = self.change(id, |queued| queued.fresh = false)?;
            Some((queued.rumor.clone(), queued.from))
        });
        taken.collect()
    }

    /// Passes each rumor to retransmit, with its `restated` flag, to `take` until that returns
    /// false. The order is most urgent, then least sent, then oldest. If `uncovered` is true,
    /// rumors that the fingerprint reflects are skipped.
    pub(super) fn take_due(&mut self, uncovered: bool, mut take: impl FnMut(&Rumor, bool) -> bool) {
        self.add_duplicates();
        let order = &self.order;
        let index = if uncovered {
            &order.uncovered
        } else {
            &order.ranks
        };
        let due = index.range(Rank::FIRST_DUE..Rank::FIRST_DONE);
        let due = due.map(|(_, &id)| id);
        let taken = due.take_while(|id| {
            let queued = self.rumors.get(*id).expect("a ranked rumor is queued");
            take(&queued.rumor, queued.is_restated())
        });
        for id in taken.collect::<Vec<_>>() {
            self.change(id, |queued| queued.sent += 1);
        }
    }

    /// Ends a gossip round, dropping rumors that were sent often enough or are too old.
    pub(super) fn end_tick(&mut self) {
        let retransmits_max = self.retransmits_max;
        self.retain(|queued| {
            queued.ticks = queued.ticks.saturating_add(u8::from(!queued.fresh));
            queued.fresh || (queued.copies() < retransmits_max && queued.ticks < TICKS_MAX)
        });
    }

    /// Drops the rumors that were sent and that the fingerprint reflects.
    pub(super) fn drop_in_fingerprint(&mut self) {
        self.retain(|queued| queued.fresh || !queued.in_fingerprint);
    }

    pub(super) fn clear(&mut self) {
        self.rumors = IdTable::default();
        self.duplicated = Vec::new();
        self.order = Order::default();
    }

    /// Brings the order of the sent rumors up to date.
    fn add_duplicates(&mut self) {
        for id in std::mem::take(&mut self.duplicated) {
            self.change(id, |queued| {
                queued.sent = queued.copies();
                queued.duplicates = 0;
            });
        }
    }

    fn change(&mut self, id: NodeId, change: impl FnOnce(&mut Queued)) -> Option<&Queued> {
        let queued = self.rumors.get_mut(id)?;
        let was = queued.position(self.retransmits_max);
        change(queued);
        self.order
            .replace(id, was, queued.position(self.retransmits_max));
        Some(queued)
    }

    fn retain(&mut self, mut keep: impl FnMut(&mut Queued) -> bool) {
        let (order, retransmits_max) = (&mut self.order, self.retransmits_max);
        self.rumors.retain(|queued| {
            let kept = keep(queued);
            if !kept {
                order.leave(queued.position(retransmits_max));
            }
            kept
        });
        if self.rumors.entries().is_empty() {
            self.duplicated = Vec::new();
        }
    }
}

/// Send priority, packed for fast comparison: fresh, due or done; then urgency, send count and
/// arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank(u64);

impl Rank {
    /// Enough for 9,000 years at 1,000 rumors per second.
    const ARRIVAL_BITS: u32 = 48;
    const SENT_BITS: u32 = 8;
    const FIRST_DUE: Self = Self(1 << 63);
    const FIRST_DONE: Self = Self(Self::FIRST_DUE.0 | 1 << 62);

    fn fresh(urgency: u8, arrival: u64) -> Self {
        Self(u64::from(urgency) << (Self::ARRIVAL_BITS + Self::SENT_BITS) | arrival)
    }

    fn due(urgency: u8, sent: u8, arrival: u64) -> Self {
        let sent = u64::from(sent) << Self::ARRIVAL_BITS;
        Self(Self::FIRST_DUE.0 | Self::fresh(urgency, arrival).0 | sent)
    }

    fn done(urgency: u8, sent: u8, arrival: u64) -> Self {
        Self(Self::FIRST_DONE.0 | Self::due(urgency, sent, arrival).0)
    }

    /// Higher values are dropped first. Finished rumors rank above every urgency.
    fn dispensability(self) -> u64 {
        (self.0 & !Self::FIRST_DUE.0) >> (Self::ARRIVAL_BITS + Self::SENT_BITS)
    }
}

/// A rumor's keys in the two indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Position {
    rank: Rank,
    uncovered: Option<Rank>,
}

impl Queued {
    /// Whether the queued rumor reports the same state as `rumor`, which must be about the same member.
    fn is(&self, rumor: &Rumor) -> bool {
        self.rumor.standing() == rumor.standing()
    }

    /// Retransmissions plus all duplicates.
    fn copies(&self) -> u8 {
        self.sent.saturating_add(self.duplicates)
    }

    fn is_restated(&self) -> bool {
        self.restated && !self.replaces_new
    }

    fn has_new_profile(&self) -> bool {
        matches!(self.rumor, Rumor::Alive(_) | Rumor::Absent { .. }) && !self.restated
    }

    fn position(&self, retransmits_max: u8) -> Position {
        let (urgency, sent, arrival) = (self.urgency, self.sent, self.arrival);
        let rank = match self.fresh {
            true => Rank::fresh(urgency, arrival),
            false if sent < retransmits_max => Rank::due(urgency, sent, arrival),
            false => Rank::done(urgency, sent, arrival),
        };
        Position {
            rank,
            uncovered: (!self.fresh && !self.in_fingerprint).then_some(rank),
        }
    }
}

/// Member ids by rank.
#[derive(Debug, Default)]
struct Order {
    ranks: BTreeMap<Rank, NodeId>,
    /// The sent rumors that the fingerprint does not reflect.
    uncovered: BTreeMap<Rank, NodeId>,
}

impl Order {
    fn enter(&mut self, id: NodeId, position: Position) {
        self.ranks.insert(position.rank, id);
        if let Some(rank) = position.uncovered {
            self.uncovered.insert(rank, id);
        }
    }

    fn leave(&mut self, position: Position) {
        self.ranks.remove(&position.rank);
        if let Some(rank) = position.uncovered {
            self.uncovered.remove(&rank);
        }
    }

    fn replace(&mut self, id: NodeId, was: Position, is: Position) {
        if was != is {
            self.leave(was);
            self.enter(id, is);
        }
    }
}
