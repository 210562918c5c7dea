//! The queue of rumors: at most one about each member, found by member and by turn.
//!
//! A storm fills it with thousands, so whatever one rumor does (it comes, comes again, is sent, has
//! to go) costs a few steps in a tree, however many wait. Only the end of a slow tick, and an
//! agreement, pass over all of them.

use std::collections::BTreeMap;

use super::is_goodbye;
use crate::message::Rumor;
use crate::name::NodeId;
use crate::roster::ById;

/// The most ticks that a rumor stays, even if every peer was skipped.
pub(super) const TICKS_MAX: u8 = 15;
/// The most that are remembered to have repeated a goodbye: no more are next to a node.
const TELLERS_MAX: usize = 6;
/// An empty queue keeps room for so many: what a storm took is given back.
const ROOM: usize = 16;

/// Who told of a rumor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Tellers {
    /// Whom it came from.
    pub(crate) first: Option<NodeId>,
    /// Who repeated it, if it is a goodbye: others are told all the same.
    others: Vec<NodeId>,
}

impl Tellers {
    fn new(first: Option<NodeId>) -> Self {
        Self {
            first,
            others: Vec::new(),
        }
    }

    fn add(&mut self, peer: NodeId) {
        if self.others.len() < TELLERS_MAX && !self.contains(peer) {
            self.others.push(peer);
        }
    }

    pub(crate) fn contains(&self, peer: NodeId) -> bool {
        self.first == Some(peer) || self.others.contains(&peer)
    }
}

/// A rumor that waits to be sent (again).
#[derive(Debug)]
struct Queued {
    rumor: Rumor,
    tellers: Tellers,
    /// How urgent it is: smaller first.
    urgency: u8,
    /// Its number, in the order of arrival.
    arrival: u64,
    fresh: bool,
    /// Whether the fingerprint tells that a peer knows it.
    covered: bool,
    /// Whether it says of a member what everybody knows, but the life.
    restated: bool,
    /// Whether one that it took the place of said something new of the member.
    owes: bool,
    /// How often it was repeated, here or by others to this node.
    sent: u8,
    ticks: u8,
}

/// The rumors of a node.
#[derive(Debug)]
pub(super) struct Queue {
    rumors: ById<Queued>,
    order: Order,
    arrivals: u64,
    retransmits_max: u8,
}

impl Queue {
    pub(super) fn new(retransmits_max: u8) -> Self {
        Self {
            rumors: ById::default(),
            order: Order::default(),
            arrivals: 0,
            retransmits_max,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.rumors.len()
    }

    pub(super) fn has_fresh(&self) -> bool {
        let first = self.order.turns.first_key_value();
        first.is_some_and(|(turn, _)| *turn < Turn::FIRST_DUE)
    }

    /// How urgent what is fresh is, the most urgent first.
    pub(super) fn fresh_urgencies(&self) -> impl Iterator<Item = u8> {
        let fresh = self.order.turns.range(..Turn::FIRST_DUE);
        fresh.filter_map(|(_, id)| Some(self.rumors.get(id)?.urgency))
    }

    /// Puts a rumor at the end, in place of an older one about the same member.
    pub(super) fn push(&mut self, rumor: Rumor, from: Option<NodeId>, urgency: u8, covered: bool) {
        let id = rumor.id();
        self.arrivals += 1;
        let queued = Queued {
            rumor,
            tellers: Tellers::new(from),
            urgency,
            arrival: self.arrivals,
            fresh: true,
            covered,
            restated: false,
            owes: false,
            sent: 0,
            ticks: 0,
        };
        self.order.enter(id, queued.place(self.retransmits_max));
        if let (index, Some(older)) = self.rumors.insert_full(id, queued) {
            self.order.leave(older.place(self.retransmits_max));
            self.rumors[index].owes = older.owes || older.says_new();
        }
    }

    /// Drops the one that matters least: one that was sent often enough, or of the least urgent the one
    /// that was sent most often, and came last.
    pub(super) fn drop_least(&mut self) {
        let turns = &self.order.turns;
        let last = turns.last_key_value();
        // In a storm nothing but what is fresh waits.
        let sent = last.filter(|(turn, _)| **turn >= Turn::FIRST_DUE);
        let fresh = sent.and_then(|_| turns.range(..Turn::FIRST_DUE).next_back());
        let least = fresh
            .into_iter()
            .chain(last)
            .max_by_key(|(turn, _)| turn.dispensability());
        if let Some(queued) = least.and_then(|(_, id)| self.rumors.swap_remove(id)) {
            self.order.leave(queued.place(self.retransmits_max));
        }
    }

    /// This very fact was repeated by somebody else.
    pub(super) fn count_heard(&mut self, rumor: &Rumor, from: Option<NodeId>) {
        self.change_fact(rumor, |queued| {
            queued.sent = queued.sent.saturating_add(1);
            if let Some(from) = from.filter(|_| is_goodbye(rumor)) {
                queued.tellers.add(from);
            }
        });
    }

    /// The fingerprint tells of this very fact by now.
    pub(super) fn cover(&mut self, rumor: &Rumor) {
        self.change_fact(rumor, |queued| queued.covered = true);
    }

    /// This very fact says of a member what was said before, but the life.
    pub(super) fn restate(&mut self, rumor: &Rumor) {
        let queued = self.rumors.get_mut(&rumor.id());
        // It stays where it is in the lines.
        if let Some(queued) = queued.filter(|queued| queued.is(rumor)) {
            queued.restated = true;
        }
    }

    /// Whether those who hear this very fact know all that it says of the member, but the life.
    pub(super) fn is_restated(&self, rumor: &Rumor) -> bool {
        let queued = self.rumors.get(&rumor.id());
        queued.is_some_and(|queued| queued.is(rumor) && queued.is_restated())
    }

    /// Takes what is fresh, the most urgent first, then the oldest, so many at the most: each with
    /// the peers that it came from, and how often it was heard again since.
    pub(super) fn take_fresh(&mut self, max: usize) -> Vec<(Rumor, Tellers, u8)> {
        let fresh = self.order.turns.range(..Turn::FIRST_DUE).take(max);
        let fresh: Vec<_> = fresh.map(|(_, &id)| id).collect();
        let taken = fresh.into_iter().filter_map(|id| {
            let queued = self.change(id, |queued| queued.fresh = false)?;
            Some((queued.rumor.clone(), queued.tellers.clone(), queued.sent))
        });
        taken.collect()
    }

    /// Gives what is to be repeated, the most urgent and least sent first, then the oldest, and
    /// whether it is restated, as long as `take` takes more. `uncovered`: only that of which the
    /// fingerprint does not tell.
    pub(super) fn take_due(&mut self, uncovered: bool, mut take: impl FnMut(&Rumor, bool) -> bool) {
        let order = &self.order;
        let line = if uncovered {
            &order.uncovered
        } else {
            &order.turns
        };
        let due = line.range(Turn::FIRST_DUE..Turn::FIRST_DONE);
        let due = due.map(|(_, &id)| id);
        let taken = due.take_while(|id| {
            let queued = &self.rumors[id];
            take(&queued.rumor, queued.is_restated())
        });
        for id in taken.collect::<Vec<_>>() {
            self.change(id, |queued| queued.sent += 1);
        }
    }

    /// A slow tick is over: what was sent often enough, or stayed long enough, goes.
    pub(super) fn end_tick(&mut self) {
        let retransmits_max = self.retransmits_max;
        self.retain(|queued| {
            queued.ticks = queued.ticks.saturating_add(u8::from(!queued.fresh));
            queued.fresh || (queued.sent < retransmits_max && queued.ticks < TICKS_MAX)
        });
    }

    /// What was sent, and is covered, goes.
    pub(super) fn drop_covered(&mut self) {
        self.retain(|queued| queued.fresh || !queued.covered);
    }

    pub(super) fn clear(&mut self) {
        self.rumors = ById::default();
        self.order = Order::default();
    }

    fn change_fact(&mut self, rumor: &Rumor, change: impl FnOnce(&mut Queued)) {
        let id = rumor.id();
        if self.rumors.get(&id).is_some_and(|queued| queued.is(rumor)) {
            self.change(id, change);
        }
    }

    fn change(&mut self, id: NodeId, change: impl FnOnce(&mut Queued)) -> Option<&Queued> {
        let queued = self.rumors.get_mut(&id)?;
        let was = queued.place(self.retransmits_max);
        change(queued);
        self.order
            .replace(id, was, queued.place(self.retransmits_max));
        Some(queued)
    }

    fn retain(&mut self, mut keep: impl FnMut(&mut Queued) -> bool) {
        let (order, retransmits_max) = (&mut self.order, self.retransmits_max);
        self.rumors.retain(|_, queued| {
            let kept = keep(queued);
            if !kept {
                order.leave(queued.place(retransmits_max));
            }
            kept
        });
        if self.rumors.is_empty() {
            self.rumors.shrink_to(ROOM);
        }
    }
}

/// When it is whose turn, as one number, which trees compare fast: what is fresh before what is to be
/// repeated, and that before what was sent often enough; then the most urgent, the least sent, the oldest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Turn(u64);

impl Turn {
    /// So many rumors come in nine thousand years, at a thousand a second.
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

    /// The greater, the less it matters that it is sent: what is done is beyond all urgencies.
    fn dispensability(self) -> u64 {
        (self.0 & !Self::FIRST_DUE.0) >> (Self::ARRIVAL_BITS + Self::SENT_BITS)
    }
}

/// Where a rumor stands in the lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Place {
    turn: Turn,
    /// The same turn, if it is to be repeated to those as well whose fingerprint is the same.
    uncovered: Option<Turn>,
}

impl Queued {
    /// Whether it is this very fact: about each member there is one.
    fn is(&self, rumor: &Rumor) -> bool {
        self.rumor.standing() == rumor.standing()
    }

    fn is_restated(&self) -> bool {
        self.restated && !self.owes
    }

    fn says_new(&self) -> bool {
        matches!(self.rumor, Rumor::Alive(_) | Rumor::Absent { .. }) && !self.restated
    }

    fn place(&self, retransmits_max: u8) -> Place {
        let (urgency, sent, arrival) = (self.urgency, self.sent, self.arrival);
        let turn = match self.fresh {
            true => Turn::fresh(urgency, arrival),
            false if sent < retransmits_max => Turn::due(urgency, sent, arrival),
            false => Turn::done(urgency, sent, arrival),
        };
        Place {
            turn,
            uncovered: (!self.fresh && !self.covered).then_some(turn),
        }
    }
}

/// The ids of the queue in the order in which they are taken. No two have the same number.
#[derive(Debug, Default)]
struct Order {
    turns: BTreeMap<Turn, NodeId>,
    /// The part of what is to be repeated that no fingerprint covers.
    uncovered: BTreeMap<Turn, NodeId>,
}

impl Order {
    fn enter(&mut self, id: NodeId, place: Place) {
        self.turns.insert(place.turn, id);
        if let Some(turn) = place.uncovered {
            self.uncovered.insert(turn, id);
        }
    }

    fn leave(&mut self, place: Place) {
        self.turns.remove(&place.turn);
        if let Some(turn) = place.uncovered {
            self.uncovered.remove(&turn);
        }
    }

    fn replace(&mut self, id: NodeId, was: Place, is: Place) {
        if was != is {
            self.leave(was);
            self.enter(id, is);
        }
    }
}
