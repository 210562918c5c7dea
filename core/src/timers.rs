//! The engine's deadlines, ordered.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::message::SeqNo;
use crate::name::NodeId;
use crate::time::Instant;

/// What is to be done when a deadline passes. Each exists at most once at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// Begin the next probe.
    Probe,
    /// Look whom to probe, though nobody's turn has come: the rings may have changed.
    Look,
    /// The probe of this number goes to its next stage.
    ProbeStage(SeqNo),
    /// Probe some more members, as long as most of them stay silent.
    Burst,
    /// Tell the requester of this relayed probe that nothing was heard.
    RelayNack(SeqNo),
    /// The time to refute is over.
    Suspicion(NodeId),
    /// Too few have confirmed this node's accusation: the other observers are asked too.
    Widen(NodeId),
    /// The trial of this member goes to its next stage.
    Trial(NodeId),
    /// The time to object to somebody's verdict is over.
    Believe(NodeId),
    /// The member whose name a joiner wants has not answered in time.
    Doubt(NodeId),
    /// Send what is fresh to the ring neighbours.
    Flush,
    /// Repeat what may be missed to random neighbours.
    Gossip,
    /// As a newcomer, look whether anybody tells it anything.
    Listen,
    /// Compare with a peer that differs.
    Compare,
    /// Look at who is lost.
    Assess,
    /// Contact somebody who is lost.
    Heal,
    /// Look for the cluster of the past.
    Return,
    /// Look whether its members have come.
    Mates,
    /// The join goes to its next step, or ends.
    Join,
    /// Goodbyes are repeated, or have lingered long enough.
    Leave,
    /// Forget what is old.
    Sweep,
    /// The election has something to do.
    Vote,
    /// The split-brain policy may take this node down.
    Policy,
}

/// How much later a patient timer may expire: neighbours meet every one or two probe intervals, and it
/// comes along with that.
const LEEWAY: Duration = Duration::from_secs(2);

impl Timer {
    /// Those that may wait for something else to do. At rest, to be woken takes far longer than what
    /// is done then.
    const PATIENT: [Self; 3] = [Self::Look, Self::Heal, Self::Sweep];

    /// Those that are about no member and no probe.
    const SINGLE: [Self; 15] = [
        Self::Probe,
        Self::Look,
        Self::Burst,
        Self::Flush,
        Self::Gossip,
        Self::Listen,
        Self::Compare,
        Self::Assess,
        Self::Heal,
        Self::Return,
        Self::Mates,
        Self::Join,
        Self::Leave,
        Self::Sweep,
        Self::Vote,
    ];

    /// Its place among those.
    fn slot(self) -> Option<usize> {
        Some(match self {
            Self::Probe => 0,
            Self::Look => 1,
            Self::Burst => 2,
            Self::Flush => 3,
            Self::Gossip => 4,
            Self::Listen => 5,
            Self::Compare => 6,
            Self::Assess => 7,
            Self::Heal => 8,
            Self::Return => 9,
            Self::Mates => 10,
            Self::Join => 11,
            Self::Leave => 12,
            Self::Sweep => 13,
            Self::Vote => 14,
            _ => return None,
        })
    }

    fn is_patient(self) -> bool {
        Self::PATIENT.contains(&self)
    }

    /// Whether its expiry counts against somebody else, so that a pause of this node's own must
    /// not bring it nearer.
    fn judges(self) -> bool {
        matches!(
            self,
            Self::ProbeStage(_) | Self::Suspicion(_) | Self::Trial(_) | Self::Believe(_)
        )
    }
}

/// All deadlines. Every piece of news moves some of the single ones, so each of those has a slot.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    slots: [Option<Instant>; Timer::SINGLE.len()],
    others: Agenda,
}

/// Any number of deadlines, by timer and by time.
#[derive(Debug, Default)]
struct Agenda {
    at: BTreeMap<Timer, Instant>,
    order: BTreeSet<(Instant, Timer)>,
    /// How many of them judge.
    judging: usize,
}

impl Agenda {
    fn set(&mut self, timer: Timer, at: Instant) {
        match self.at.insert(timer, at) {
            Some(former) => {
                self.order.remove(&(former, timer));
            }
            None => self.judging += usize::from(timer.judges()),
        }
        self.order.insert((at, timer));
    }

    fn stop(&mut self, timer: Timer) {
        if let Some(at) = self.at.remove(&timer) {
            self.order.remove(&(at, timer));
            self.judging -= usize::from(timer.judges());
        }
    }
}

impl Timers {
    /// Sets a timer, in place of its former deadline.
    pub(crate) fn set(&mut self, timer: Timer, at: Instant) {
        match timer.slot() {
            Some(slot) => self.slots[slot] = Some(at),
            None => self.others.set(timer, at),
        }
    }

    /// Sets a timer unless it is set for an earlier moment.
    pub(crate) fn set_by(&mut self, timer: Timer, at: Instant) {
        if self.at(timer).is_none_or(|set| at < set) {
            self.set(timer, at);
        }
    }

    /// To be called before somebody new is judged. From then on no timer is patient, and those that have waited
    /// as they may must not pass for late: that would look like a pause of this node's own.
    pub(crate) fn end_patience(&mut self, now: Instant) {
        if self.others.judging > 0 {
            return;
        }
        for timer in Timer::PATIENT {
            if let Some(at) = self.at(timer).filter(|&at| at < now) {
                self.set(timer, now.min(at + LEEWAY));
            }
        }
    }

    /// Forgets a timer.
    pub(crate) fn stop(&mut self, timer: Timer) {
        match timer.slot() {
            Some(slot) => self.slots[slot] = None,
            None => self.others.stop(timer),
        }
    }

    /// Forgets all of them.
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Whether a timer is set.
    pub(crate) fn is_set(&self, timer: Timer) -> bool {
        self.at(timer).is_some()
    }

    /// When a timer expires, where it is set.
    pub(crate) fn at(&self, timer: Timer) -> Option<Instant> {
        match timer.slot() {
            Some(slot) => self.slots[slot],
            None => self.others.at.get(&timer).copied(),
        }
    }

    /// How many are set.
    pub(crate) fn len(&self) -> usize {
        self.slots.iter().flatten().count() + self.others.at.len()
    }

    /// Those of which one is the next.
    fn candidates(&self) -> impl Iterator<Item = (Instant, Timer)> {
        let single = self.slots.iter().zip(&Timer::SINGLE);
        let single = single.filter_map(|(&at, &timer)| Some((at?, timer)));
        single.chain(self.others.order.first().copied())
    }

    /// By when something has to be done. While anybody is judged no timer is patient: a pause of this
    /// node's own shows in how late the next one is, and must not count against others.
    pub(crate) fn next(&self) -> Option<Instant> {
        let may_wait = |timer: Timer| timer.is_patient() && self.others.judging == 0;
        self.candidates().fold(None, |next, (at, timer)| {
            let latest = if may_wait(timer) { at + LEEWAY } else { at };
            Some(next.map_or(latest, |next| latest.min(next)))
        })
    }

    /// Takes a patient timer that may expire, unless there is one that has to: that is judged after
    /// everything that waits to be read.
    pub(crate) fn expire_along(&mut self, now: Instant) -> Option<Timer> {
        let is_due = |timer| self.at(timer).is_some_and(|at| at <= now);
        if !Timer::PATIENT.into_iter().any(is_due) || self.next()? <= now {
            return None;
        }
        self.expire(now)
    }

    /// Takes the earliest timer that has expired.
    pub(crate) fn expire(&mut self, now: Instant) -> Option<Timer> {
        let (_, timer) = self.candidates().filter(|&(at, _)| at <= now).min()?;
        self.stop(timer);
        Some(timer)
    }

    /// Puts each timer that judges others off, by its own time.
    pub(crate) fn put_off_judgement(&mut self, by: impl Fn(Timer) -> Duration) {
        let judging: Vec<_> = self
            .others
            .at
            .iter()
            .filter(|(timer, _)| timer.judges())
            .map(|(&t, &at)| (t, at))
            .collect();
        for (timer, at) in judging {
            self.set(timer, at + by(timer));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::ORIGIN + Duration::from_millis(millis)
    }

    #[test]
    fn timers_expire_in_order_and_once() {
        let mut timers = Timers::default();
        timers.set(Timer::Probe, at(20));
        timers.set(Timer::Compare, at(10));
        timers.set(Timer::Flush, at(5));
        timers.set(Timer::Flush, at(30));
        assert_eq!(timers.next(), Some(at(10)));
        assert_eq!(timers.expire(at(25)), Some(Timer::Compare));
        assert_eq!(timers.expire(at(25)), Some(Timer::Probe));
        assert_eq!(timers.expire(at(25)), None);
        timers.set_by(Timer::Flush, at(40));
        assert_eq!(timers.next(), Some(at(30)));
    }

    #[test]
    fn timers_of_one_moment_expire_in_their_own_order_wherever_they_are_kept() {
        let mut all = vec![Timer::Trial(NodeId(2)), Timer::RelayNack(SeqNo(1))];
        all.extend(Timer::SINGLE);
        let mut timers = Timers::default();
        all.iter().for_each(|&timer| timers.set(timer, at(10)));
        assert_eq!(timers.len(), all.len());
        all.sort();
        let expired: Vec<_> = std::iter::from_fn(|| timers.expire(at(10))).collect();
        assert_eq!((expired, timers.next()), (all, None));
    }

    #[test]
    fn patient_timers_have_slots_and_those_that_judge_have_none() {
        assert!(Timer::PATIENT.iter().all(|timer| timer.slot().is_some()));
        assert!(!Timer::SINGLE.into_iter().any(Timer::judges));
    }

    #[test]
    fn a_patient_timer_comes_along_with_something_else() {
        let mut timers = Timers::default();
        timers.set(Timer::Sweep, at(10));
        assert_eq!(timers.next(), Some(at(10) + LEEWAY));
        timers.set(Timer::Probe, at(500));
        assert_eq!(timers.next(), Some(at(500)));
        assert_eq!(timers.expire_along(at(5)), None, "too early");
        assert_eq!(timers.expire_along(at(500)), None, "the probe comes first");
        assert_eq!(timers.expire_along(at(499)), Some(Timer::Sweep));
        assert_eq!(timers.expire_along(at(499)), None);
    }

    #[test]
    fn none_is_patient_while_somebody_is_judged() {
        let mut timers = Timers::default();
        timers.set(Timer::Sweep, at(10));
        timers.set(Timer::Suspicion(NodeId(1)), at(900));
        timers.set(Timer::Suspicion(NodeId(1)), at(800));
        assert_eq!(timers.next(), Some(at(10)));
        assert_eq!(timers.expire_along(at(20)), None);
        timers.stop(Timer::Suspicion(NodeId(1)));
        assert_eq!(timers.next(), Some(at(10) + LEEWAY));
    }

    #[test]
    fn a_timer_whose_patience_ends_is_late_by_no_more_than_before() {
        for (now, due) in [(5, at(10)), (700, at(700)), (9000, at(10) + LEEWAY)] {
            let mut timers = Timers::default();
            timers.set(Timer::Sweep, at(10));
            timers.end_patience(at(now));
            timers.set(Timer::Believe(NodeId(1)), at(now + 200));
            assert_eq!(timers.next(), Some(due));
            timers.end_patience(at(now + 100));
            assert_eq!(timers.next(), Some(due), "a pause since then shows");
        }
    }

    #[test]
    fn a_stall_puts_off_judgement_and_nothing_else() {
        let mut timers = Timers::default();
        timers.set(Timer::Suspicion(NodeId(1)), at(10));
        timers.set(Timer::Probe, at(10));
        timers.put_off_judgement(|_| Duration::from_millis(500));
        assert_eq!(timers.expire(at(10)), Some(Timer::Probe));
        assert_eq!(timers.next(), Some(at(510)));
    }
}
