//! A log of recent events, which readers can resume after they reconnect.
//!
//! One task appends the node's notices to a bounded log. Each reader follows it at its own pace,
//! and resumes from the sequence number of the last event that it saw. A reader that has fallen
//! behind the start of the log is told how many events it missed.
//!
//! A process counts on from its start time in microseconds. The numbers of two processes therefore
//! do not overlap, and a number from another process is reported as a gap.
//!
//! A change of cluster resets the member list, which readers see as `missed` with a count of 0. A reset
//! has no number of its own, so a reader that resumes at the event before it always gets it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use convoke::{NodeName, Notice, Received, Subscription};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::task::coop::consume_budget;

use super::crashes::Crashes;
use super::leader_log::{LeaderLog, LeaderReader};
use crate::model::{Detail, EventObject, OVERFLOW, STARTED, rfc3339};

/// Events kept for readers that reconnect.
const EVENTS_MAX: usize = 4096;

/// The log, shared by the writer and its readers. It is not on the packet path, so a lock is
/// acceptable.
#[derive(Clone, Debug)]
pub struct Journal {
    /// The number before that of the first event.
    origin: u64,
    log: Arc<Mutex<Log>>,
    latest: watch::Receiver<u64>,
    leaders: LeaderLog,
}

#[derive(Debug, Default)]
struct Log {
    events: VecDeque<Kept>,
    /// The latest reset after each event, by that event's number.
    resets: BTreeMap<u64, Reset>,
    /// The number of resets so far.
    reset_count: u64,
    /// The notices and resets that the subscription has dropped since the latest event.
    dropped: u64,
    crashes: Crashes,
}

#[derive(Clone, Debug)]
struct Kept {
    seq: u64,
    at: SystemTime,
    /// An [`EventObject`] takes six times the memory.
    json: Arc<str>,
}

/// Where a replay begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Beginning {
    /// No event from this time on is missing.
    pub(crate) at: SystemTime,
    /// Why that is later than the reader has asked for.
    pub(crate) reason: Option<&'static str>,
}

#[derive(Clone, Copy, Debug)]
struct Reset {
    ordinal: u64,
    at: SystemTime,
}

/// A reader's position in the log.
#[derive(Debug)]
pub(crate) struct Reader {
    journal: Journal,
    last: u64,
    /// The ordinal of the last reset that the reader need not be told of.
    last_reset: u64,
    /// Whether the reader has yet to be told that its position was not from this process.
    is_foreign: bool,
    /// Set if the reader has asked for every event from this time on.
    replay_since: Option<SystemTime>,
    leaders: Option<LeaderReader>,
}

impl Journal {
    /// Starts recording a node's notices. The task ends with the node.
    pub fn keep(mut subscription: Subscription) -> (Self, JoinHandle<()>) {
        let started = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let (journal, latest) = Self::new(started.as_micros() as u64);
        let writer = journal.clone();
        let task = tokio::spawn(async move {
            while let Some(received) = subscription.next().await {
                latest.send_replace(writer.record(received));
                // In a fleet-wide event the queue is never empty, and probes and commands share this thread.
                consume_budget().await;
            }
        });
        (journal, task)
    }

    fn new(origin: u64) -> (Self, watch::Sender<u64>) {
        let (sender, latest) = watch::channel(origin);
        (
            Self {
                origin,
                log: Arc::default(),
                latest,
                leaders: LeaderLog::default(),
            },
            sender,
        )
    }

    /// A reader that starts after event `last`, or by default after the latest one. With 0, it gets
    /// every event. With a number from another process, it gets `missed` and then every event.
    pub(crate) fn read_after(&self, last: Option<u64>) -> Reader {
        let latest = *self.latest.borrow();
        let last_reset = if last.is_some() {
            0
        } else {
            self.lock().reset_count
        };
        let last = last.unwrap_or(latest);
        let is_own = (self.origin..=latest).contains(&last);
        Reader {
            journal: self.clone(),
            last: if is_own { last } else { self.origin },
            last_reset,
            is_foreign: !is_own && last != 0,
            replay_since: (last == 0).then_some(SystemTime::UNIX_EPOCH),
            leaders: None,
        }
    }

    /// A reader that starts at the oldest event that is kept and is not before `since`.
    pub(crate) fn read_since(&self, since: SystemTime, with_leaders: bool) -> (Reader, Beginning) {
        let log = self.lock();
        let oldest = log.events.front();
        let earlier = log.events.iter().take_while(|it| it.at < since).last();
        let last = (earlier.map(|it| it.seq)).or(oldest.map(|it| it.seq - 1));
        let last = last.unwrap_or(self.origin);
        let earlier_reset = log.resets.get(&last).filter(|it| it.at < since);
        let reader = Reader {
            journal: self.clone(),
            last,
            last_reset: earlier_reset.map_or(0, |it| it.ordinal),
            is_foreign: false,
            replay_since: Some(since),
            leaders: None,
        };
        let started = SystemTime::UNIX_EPOCH + Duration::from_micros(self.origin);
        let overflow = oldest.filter(|it| it.seq > self.origin + 1).map(|it| it.at);
        let limit = match overflow.max(self.leaders.overflow().filter(|_| with_leaders)) {
            Some(at) => (at, OVERFLOW),
            None => (started, STARTED),
        };
        let beginning = Beginning {
            at: since.max(limit.0),
            reason: (limit.0 > since).then_some(limit.1),
        };
        (reader, beginning)
    }

    /// Whether the `unreachable` members of the node's current partition have only crashed.
    pub(crate) fn have_crashed(&self, unreachable: &[NodeName]) -> bool {
        self.lock().crashes.explain(unreachable)
    }

    pub(super) fn write_leader_change(&self, change: &EventObject) {
        let after = *self.latest.borrow();
        self.leaders.write(after, change);
    }

    /// The members that the retained events are about.
    pub(crate) fn members(&self) -> BTreeSet<NodeName> {
        let events = self.lock().events.clone();
        let member = |event: Kept| serde_json::from_str::<Detail>(&event.json).ok()?.node;
        events.into_iter().filter_map(member).collect()
    }

    /// Returns the number of the latest event.
    fn record(&self, received: Received) -> u64 {
        match received {
            Received::Notice(notice) => {
                // Dropped notices leave a gap in the numbers, which readers report. The other dropped
                // items were resets.
                let gap = self.origin + notice.seq - self.latest_in(&self.lock()) - 1;
                let dropped = std::mem::take(&mut self.lock().dropped);
                if dropped > gap {
                    self.write_reset();
                }
                self.write(&notice)
            }
            Received::Missed(0) => self.write_reset(),
            Received::Missed(count) => {
                let mut log = self.lock();
                log.dropped += count;
                // The dropped notices may have reported a member's return.
                log.crashes = Crashes::default();
                self.latest_in(&log)
            }
        }
    }

    fn latest_in(&self, log: &Log) -> u64 {
        log.events.back().map_or(self.origin, |it| it.seq)
    }

    /// Returns the event's number.
    fn write(&self, notice: &Notice) -> u64 {
        let seq = self.origin + notice.seq;
        let event = EventObject {
            seq,
            ..EventObject::of(notice)
        };
        let json = serde_json::to_string(&event).expect("an event is plain data");
        let mut log = self.lock();
        log.crashes.record(&notice.event);
        if log.events.len() == EVENTS_MAX
            && let Some(dropped) = log.events.pop_front()
        {
            log.resets.retain(|after, _| *after >= dropped.seq);
        }
        log.events.push_back(Kept {
            seq,
            at: notice.at,
            json: json.into(),
        });
        seq
    }

    /// Returns the number of the latest event.
    fn write_reset(&self) -> u64 {
        let mut log = self.lock();
        let after = self.latest_in(&log);
        log.reset_count += 1;
        log.crashes = Crashes::default();
        let reset = Reset {
            ordinal: log.reset_count,
            at: SystemTime::now(),
        };
        log.resets.insert(after, reset);
        after
    }

    fn lock(&self) -> MutexGuard<'_, Log> {
        // Nothing panics under the lock, and an interrupted append would leave the log usable.
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Reader {
    /// The number of the last event that was read.
    pub(crate) fn position(&self) -> u64 {
        self.last
    }

    /// Adds the past and future changes of leaders, if the reader replays the journal. Returns whether it does.
    pub(super) fn replay_leaders(&mut self) -> bool {
        self.leaders = (self.replay_since).map(|since| self.journal.leaders.read(since));
        self.leaders.is_some()
    }

    /// The next event, or a report of missed ones. `None` once the node has stopped.
    ///
    /// Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<EventObject> {
        loop {
            // A long backlog must not keep this thread from other work either.
            consume_budget().await;
            if let Some(event) = self.try_next() {
                return Some(event);
            }
            let latest = self.journal.latest.changed();
            match &mut self.leaders {
                None => latest.await.ok()?,
                Some(leaders) => tokio::select! {
                    biased;
                    () = leaders.changed() => {}
                    changed = latest => changed.ok()?,
                },
            }
        }
    }

    fn try_next(&mut self) -> Option<EventObject> {
        if std::mem::take(&mut self.is_foreign) {
            // Without a count, because the other process's events are unknown.
            let missed = EventObject::unnumbered("missed", Detail::default());
            let seq = self.last;
            return Some(EventObject { seq, ..missed });
        }
        if let Some(leaders) = &mut self.leaders
            && let Some(change) = leaders.try_next(self.last)
        {
            return Some(change);
        }
        let Kept { seq, json, .. } = {
            let log = self.journal.lock();
            if let Some(reset) = log.resets.get(&self.last)
                && reset.ordinal > self.last_reset
            {
                self.last_reset = reset.ordinal;
                return Some(EventObject {
                    at: rfc3339(reset.at),
                    ..EventObject::missed(self.last, 0)
                });
            }
            let next = log.events.partition_point(|it| it.seq <= self.last);
            log.events.get(next)?.clone()
        };
        let missed = seq - self.last - 1;
        if missed > 0 {
            self.last = seq - 1;
            return Some(EventObject::missed(self.last, missed));
        }
        self.last = seq;
        Some(serde_json::from_str(&json).expect("an event reads as it was written"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use convoke::Event;

    const ORIGIN: u64 = 1000;

    fn notice(seq: u64) -> Notice {
        let at = SystemTime::UNIX_EPOCH + Duration::from_secs(seq);
        Notice {
            seq,
            at,
            since: None,
            change: Default::default(),
            event: Event::QuorumLost,
        }
    }

    fn journal(seqs: impl IntoIterator<Item = u64>) -> (Journal, watch::Sender<u64>) {
        let (journal, latest) = Journal::new(ORIGIN);
        for seq in seqs {
            latest.send_replace(journal.write(&notice(seq)));
        }
        (journal, latest)
    }

    async fn seen(reader: &mut Reader, count: usize) -> Vec<(u64, String, Option<u64>)> {
        let mut seen = Vec::new();
        for _ in 0..count {
            let event = reader.next().await.expect("the writer lives");
            seen.push((event.seq - ORIGIN, event.event, event.detail.count));
        }
        seen
    }

    #[tokio::test]
    async fn a_reader_resumes_at_its_position() {
        let (journal, _latest) = journal(1..=5);
        let lost = || "quorum_lost".to_owned();
        let found = seen(&mut journal.read_after(Some(ORIGIN + 3)), 2).await;
        assert_eq!(found, [(4, lost(), None), (5, lost(), None)]);
    }

    #[tokio::test]
    async fn a_new_reader_sees_what_happens_from_now_on() {
        let (journal, latest) = journal(1..=5);
        let mut reader = journal.read_after(None);
        latest.send_replace(journal.write(&notice(6)));
        assert_eq!(seen(&mut reader, 1).await[0].0, 6);
        drop(latest);
        assert_eq!(reader.next().await, None);
    }

    #[tokio::test]
    async fn a_reader_that_was_away_too_long_is_told_how_many_it_missed() {
        let last = EVENTS_MAX as u64 + 10;
        let (journal, _latest) = journal(1..=last);
        let mut reader = journal.read_after(Some(ORIGIN + 4));
        assert_eq!(seen(&mut reader, 1).await, [(10, "missed".into(), Some(6))]);
        assert_eq!(seen(&mut reader, 1).await[0].0, 11);
        assert_eq!(journal.lock().events.len(), EVENTS_MAX);
    }

    #[test]
    fn a_reset_is_read_once_and_takes_no_number() {
        let (journal, latest) = journal(1..=2);
        let read = |reader: &mut Reader| -> Vec<_> {
            std::iter::from_fn(|| reader.try_next())
                .map(|event| (event.seq - ORIGIN, event.is_reset()))
                .collect()
        };
        let mut live = journal.read_after(None);
        for _ in 0..2 {
            journal.write_reset();
            assert_eq!(read(&mut live), [(2, true)]);
        }
        assert_eq!(read(&mut journal.read_after(None)), []);
        latest.send_replace(journal.write(&notice(3)));
        let resume = |seq| read(&mut journal.read_after(Some(ORIGIN + seq)));
        assert_eq!(resume(1), [(2, false), (2, true), (3, false)]);
        assert_eq!(resume(2), [(2, true), (3, false)]);
        assert_eq!(resume(3), []);

        // The reset stays for as long as a reader can resume before it without a gap.
        let last = EVENTS_MAX as u64 + 2;
        for seq in 4..=last {
            journal.write(&notice(seq));
        }
        assert_eq!(resume(2)[..2], [(2, true), (3, false)]);
        journal.write(&notice(last + 1));
        assert!(journal.lock().resets.is_empty());
    }

    #[tokio::test]
    async fn an_overflow_is_a_change_of_cluster_only_if_it_dropped_a_reset() {
        for (dropped, resets) in [(3, 0), (4, 1)] {
            let (journal, latest) = journal(1..=2);
            let mut reader = journal.read_after(None);
            for received in [
                Received::Missed(dropped),
                Received::Notice(notice(6).into()),
            ] {
                latest.send_replace(journal.record(received));
            }
            let mut expected = vec![(2, "missed".to_owned(), Some(0)); resets];
            expected.push((5, "missed".into(), Some(3)));
            expected.push((6, "quorum_lost".into(), None));
            assert_eq!(seen(&mut reader, expected.len()).await, expected);
        }
    }

    #[tokio::test]
    async fn a_number_from_another_process_is_reported_before_the_replay() {
        let (journal, _latest) = journal(1..=2);
        let lost = |seq| (seq, "quorum_lost".to_owned(), None);
        for foreign in [1, ORIGIN - 1, ORIGIN + 3, u64::MAX] {
            let found = seen(&mut journal.read_after(Some(foreign)), 3).await;
            assert_eq!(found, [(0, "missed".into(), None), lost(1), lost(2)]);
        }
        for start in [0, ORIGIN] {
            let found = seen(&mut journal.read_after(Some(start)), 2).await;
            assert_eq!(found, [lost(1), lost(2)]);
        }
    }

    #[test]
    fn a_replay_since_a_time_says_where_it_begins() {
        let second = |n| SystemTime::UNIX_EPOCH + Duration::from_secs(n);
        let started = SystemTime::UNIX_EPOCH + Duration::from_micros(ORIGIN);
        let overflowed = EVENTS_MAX as u64 + 10;
        for (written, since, first, at, reason) in [
            (0, 0, None, started, Some(STARTED)),
            (5, 0, Some(1), started, Some(STARTED)),
            (5, 3, Some(3), second(3), None),
            (5, 9, None, second(9), None),
            (overflowed, 3, Some(11), second(11), Some(OVERFLOW)),
            (overflowed, 20, Some(20), second(20), None),
        ] {
            let (journal, _latest) = journal(1..=written);
            let (mut reader, beginning) = journal.read_since(second(since), true);
            assert_eq!(beginning, Beginning { at, reason }, "{written} {since}");
            journal.write(&notice(written + 1));
            let read = std::iter::from_fn(|| reader.try_next());
            let read: Vec<_> = read.map(|event| event.seq - ORIGIN).collect();
            let expected: Vec<_> = (first.unwrap_or(written + 1)..=written + 1).collect();
            assert_eq!(read, expected, "{written} {since}");
        }
    }
}
