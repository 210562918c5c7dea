//! The search for witnesses: is the large side back, or only another small one?
//!
//! The node asks its nearest failed members for their records of each other. They are a random sample
//! of the lost members, and the node needs connections to them after the heal anyway. One that lists
//! half of the sample as alive, at the addresses that the node knows, is a witness.
//!
//! At first it asks only as many as it needs. If the whole fleet was split into racks, every node
//! canvasses, and more handshakes would delay the merge.

use crate::context::output::Class;
use crate::context::{Context, Timer};
use crate::model::member::Member;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::{Contact, Message, Rumor};

#[derive(Debug)]
pub(super) struct Canvass {
    sample: Vec<NodeId>,
    /// How many of the sample have been asked.
    asked: usize,
    /// The nodes that were asked and have not answered.
    silent: Vec<Contact>,
    has_stranger: bool,
    witnesses: usize,
    witnesses_min: usize,
    /// The number of answers from small sides.
    small_side_answers: usize,
    until: Instant,
    /// An earlier deadline, while all answers are from small sides.
    merge_at: Option<Instant>,
}

/// Whom the canvass has reached.
pub(super) enum Reached {
    /// Enough witnesses have answered. The last answer is from one of them.
    LargeSide,
    SmallSides,
}

impl Canvass {
    /// `None` if too few members have failed.
    pub(super) fn start(cx: &mut Context<'_>, witnesses_min: usize) -> Option<Self> {
        if cx.roster.failed() < witnesses_min {
            return None;
        }
        let mut canvass = Self {
            sample: cx.observers(cx.me, Member::is_failed),
            asked: 0,
            silent: Vec::new(),
            has_stranger: false,
            witnesses: 0,
            witnesses_min,
            small_side_answers: 0,
            // An overloaded fleet takes seconds to answer, and a wave of refutations would add to its load.
            until: cx.now + cx.config.suspicion_max,
            merge_at: None,
        };
        canvass.widen(cx, witnesses_min);
        canvass.set_timer(cx);
        Some(canvass)
    }

    pub(super) fn deadline(&self) -> Instant {
        // Rule: small-sides-merge-soon
        let merge_at = self.merge_at.filter(|_| self.witnesses == 0);
        merge_at.map_or(self.until, |at| at.min(self.until))
    }

    pub(super) fn sample(&self) -> &[NodeId] {
        &self.sample
    }

    /// Whether any failed member has been heard.
    pub(super) fn had_contact(&self) -> bool {
        self.has_stranger
    }

    /// Asks the silent again. They may be dead, so it asks the rest of the sample too, unless the answers
    /// suggest that there is no large side.
    pub(super) fn retry(&mut self, cx: &mut Context<'_>) {
        for contact in &self.silent {
            self.ask_one(cx, contact);
        }
        if self.small_side_answers <= self.witnesses {
            self.widen(cx, self.sample.len());
        }
        self.set_timer(cx);
    }

    fn widen(&mut self, cx: &mut Context<'_>, count: usize) {
        for &id in self.sample.iter().skip(self.asked).take(count) {
            if let Some(contact) = cx.roster.contact(id) {
                self.ask_one(cx, &contact);
                self.silent.push(contact);
            }
            self.asked += 1;
        }
    }

    fn set_timer(&self, cx: &mut Context<'_>) {
        let next = cx.now + cx.config.probe_interval;
        cx.timers.set(Timer::Retraction, next.min(self.deadline()));
    }

    /// The recipient's own record comes first, so that the answer is never empty, and can be recognized.
    fn ask_one(&self, cx: &mut Context<'_>, to: &Contact) {
        let others = self.sample.iter().copied().filter(|&id| id != to.id());
        let ids = [to.id()].into_iter().chain(others).collect();
        cx.reply(to, Class::Datagram, [Message::Want(ids)]);
    }

    /// Also asks the first stranger that makes contact, because another small side rarely has a member in
    /// the sample.
    pub(super) fn on_stranger(&mut self, cx: &mut Context<'_>, stranger: &Contact) {
        if std::mem::replace(&mut self.has_stranger, true) {
            return;
        }
        match self.sample.iter().position(|&id| id == stranger.id()) {
            Some(index) if index < self.asked => {}
            Some(index) => {
                self.sample.swap(index, self.asked);
                self.widen(cx, 1);
            }
            None => {
                self.ask_one(cx, stranger);
                self.silent.push(stranger.clone());
            }
        }
    }

    pub(super) fn is_answer(&self, from: NodeId, records: &[Rumor]) -> bool {
        self.silent.iter().any(|asked| asked.id() == from)
            && records.first().is_some_and(|record| record.id() == from)
    }

    /// Whether the record shows a member of the sample running where it is asked.
    fn can_answer(&self, cx: &Context<'_>, record: &Rumor) -> bool {
        let Rumor::Alive(profile) = record else {
            return false;
        };
        let known = cx.roster.member(profile.id());
        self.sample.contains(&profile.id())
            && known.is_some_and(|it| it.profile.address == profile.address)
    }

    pub(super) fn on_answer(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        records: &[Rumor],
    ) -> Option<Reached> {
        self.silent.retain(|asked| asked.id() != from);
        let reachable = records.iter().filter(|record| self.can_answer(cx, record));
        if reachable.count() * 2 >= self.sample.len() {
            // A stranger was not chosen at random, so its answer does not show that many can be reached.
            self.witnesses += usize::from(self.sample.contains(&from));
            if self.witnesses >= self.witnesses_min {
                return Some(Reached::LargeSide);
            }
            // Some of those that were asked may be dead or slow.
            self.widen(cx, 2);
            return None;
        }
        // Two racks may be returning together, so the large side gets the time of a handshake to answer.
        let merge_at = cx.now + cx.overload.stretch(cx.config.cold_timeout());
        self.merge_at.get_or_insert(merge_at);
        cx.timers.set_by(Timer::Retraction, self.deadline());
        self.small_side_answers += 1;
        let is_hopeless = self.small_side_answers >= self.witnesses + self.witnesses_min;
        is_hopeless.then_some(Reached::SmallSides)
    }
}
