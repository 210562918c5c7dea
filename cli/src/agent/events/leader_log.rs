//! The recent changes of leaders, which a replay of the journal includes.
//!
//! They have no numbers of their own. Each is stored with the number of the membership event before
//! it, so that a reader gets both kinds in the order in which they happened.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::SystemTime;

use tokio::sync::watch;

use crate::model::EventObject;

/// Changes kept for a replay. The oldest is dropped first.
const CHANGES_MAX: usize = 1024;

#[derive(Clone, Debug, Default)]
pub(super) struct LeaderLog(watch::Sender<Changes>);

#[derive(Debug, Default)]
struct Changes {
    kept: VecDeque<Change>,
    dropped: u64,
}

#[derive(Debug)]
struct Change {
    /// The number of the membership event before it.
    after: u64,
    at: SystemTime,
    json: Arc<str>,
}

#[derive(Debug)]
pub(super) struct LeaderReader {
    changes: watch::Receiver<Changes>,
    /// The number of changes, including dropped ones, before the next one to read.
    position: u64,
}

impl LeaderLog {
    /// Appends a change that follows the membership event numbered `after`.
    pub(super) fn write(&self, after: u64, change: &EventObject) {
        let json = serde_json::to_string(change).expect("an event is plain data");
        self.0.send_modify(|changes| {
            if changes.kept.len() == CHANGES_MAX {
                changes.kept.pop_front();
                changes.dropped += 1;
            }
            changes.kept.push_back(Change {
                after,
                at: SystemTime::now(),
                json: json.into(),
            });
        });
    }

    /// A reader that starts at the oldest change that is kept and is not before `since`.
    pub(super) fn read(&self, since: SystemTime) -> LeaderReader {
        let changes = self.0.borrow();
        let earlier = changes.kept.iter().take_while(|it| it.at < since).count();
        LeaderReader {
            position: changes.dropped + earlier as u64,
            changes: self.0.subscribe(),
        }
    }

    /// The time of the oldest change, if earlier ones have been dropped.
    pub(super) fn overflow(&self) -> Option<SystemTime> {
        let changes = self.0.borrow();
        let oldest = changes.kept.front().filter(|_| changes.dropped > 0);
        oldest.map(|it| it.at)
    }
}

impl LeaderReader {
    /// The next change, or a report of missed ones, unless it follows a membership event later than `last`.
    pub(super) fn try_next(&mut self, last: u64) -> Option<EventObject> {
        let changes = self.changes.borrow_and_update();
        let Some(index) = self.position.checked_sub(changes.dropped) else {
            let missed = changes.dropped - self.position;
            self.position = changes.dropped;
            return Some(EventObject::missed(last, missed));
        };
        let next = changes.kept.get(index as usize);
        let Change { json, .. } = next.filter(|it| it.after <= last)?;
        self.position += 1;
        Some(serde_json::from_str(json).expect("an event reads as it was written"))
    }

    /// Completes when a change has been written since the last read. Cancel safe.
    pub(super) async fn changed(&mut self) {
        let changed = self.changes.changed().await;
        changed.expect("a reader's journal keeps the log open");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Detail;

    fn elected(token: u64) -> EventObject {
        let detail = Detail {
            token: Some(token),
            ..Detail::default()
        };
        EventObject::unnumbered("leader_elected", detail)
    }

    #[test]
    fn a_change_waits_for_the_membership_event_before_it() {
        let log = LeaderLog::default();
        let change = elected(1);
        log.write(7, &change);
        let mut reader = log.read(SystemTime::UNIX_EPOCH);
        assert_eq!(reader.try_next(6), None);
        assert_eq!(reader.try_next(7), Some(change));
        assert_eq!(reader.try_next(7), None);
    }

    #[test]
    fn only_a_reader_that_fell_behind_is_told_of_dropped_changes() {
        let log = LeaderLog::default();
        let mut slow = log.read(SystemTime::UNIX_EPOCH);
        for token in 0..CHANGES_MAX as u64 + 2 {
            log.write(7, &elected(token));
        }
        assert_eq!(slow.try_next(7).unwrap().detail.count, Some(2));
        assert!(log.overflow().is_some());
        let tomorrow = SystemTime::now() + std::time::Duration::from_hours(24);
        assert_eq!(log.read(tomorrow).try_next(7), None);
        for mut reader in [slow, log.read(SystemTime::UNIX_EPOCH)] {
            assert_eq!(reader.try_next(7).unwrap().detail.token, Some(2));
        }
    }
}
