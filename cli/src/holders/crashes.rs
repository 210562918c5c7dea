//! Services whose command keeps crashing.
//!
//! Each start of such a command is a new holder, which ends before its checks can fail. So the node
//! remembers the crashes, and reports a failing check of its own from the second one on.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime};

use tokio::time::Instant;
use tracing::warn;

use super::Tags;
use crate::model::holds::{CheckState, CheckStatus, show_tags};
use crate::model::rfc3339;

/// How long a crash is remembered, unless another follows.
pub(super) const LIFETIME: Duration = Duration::from_secs(30);
/// A further service replaces the one whose last crash is the oldest.
const SERVICES_MAX: usize = 16;

/// Ordered by the time of the last crash.
#[derive(Default)]
pub(super) struct Crashes(VecDeque<Series>);

/// The crashes of the holders that have the same tags.
struct Series {
    tags: Tags,
    count: u64,
    first: SystemTime,
    last: Instant,
}

impl Crashes {
    /// Returns whether the service keeps crashing. Workers that end together are one failure, so a
    /// second crash counts only if its holder was `opened` after the first.
    pub(super) fn record(&mut self, now: Instant, opened: Instant, tags: Tags) -> bool {
        self.0.retain(|it| now < it.last + LIFETIME);
        let earlier = self.0.iter().position(|it| it.tags == tags);
        if earlier.is_some_and(|index| self.0[index].count == 1 && opened < self.0[index].last) {
            return false;
        }
        let earlier = earlier.and_then(|index| self.0.remove(index));
        let (count, first) = earlier.map_or((1, SystemTime::now()), |it| (it.count + 1, it.first));
        if count == 2 {
            warn!(tags = show_tags(&tags), "a service keeps crashing");
        }
        if self.0.len() == SERVICES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Series {
            tags,
            count,
            first,
            last: now,
        });
        count > 1
    }

    /// A failing check for each service that keeps crashing.
    pub(super) fn checks(&self, now: Instant) -> Vec<CheckStatus> {
        let repeated = (self.0.iter()).filter(|it| it.count > 1 && now < it.last + LIFETIME);
        let check = |it: &Series| CheckStatus {
            name: "restarts".into(),
            state: CheckState::Failing.as_str().into(),
            since: rfc3339(it.first),
            output: format!("its command has crashed {} times: see its log", it.count),
            tags: it.tags.clone(),
            falls: it.count,
        };
        repeated.map(check).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workers_that_crash_together_are_one_failure() {
        let (mut crashes, opened) = (Crashes::default(), Instant::now());
        let [first, restart, second] = [1, 2, 3].map(|it| opened + Duration::from_secs(it));
        for _ in 0..3 {
            assert!(!crashes.record(first, opened, Tags::new()));
        }
        assert_eq!(crashes.checks(first), []);
        assert!(crashes.record(second, restart, Tags::new()));
    }

    #[test]
    fn only_repeated_crashes_of_one_service_fail_and_only_for_a_while() {
        let (mut crashes, start) = (Crashes::default(), Instant::now());
        let tags = |value: usize| Tags::from([("a".into(), value.to_string())]);
        for (at, value) in [(start, 1), (start, 2), (start + LIFETIME, 1)] {
            crashes.record(at, at, tags(value));
            assert_eq!(crashes.checks(at), []);
        }
        let last = start + LIFETIME * 3 / 2;
        crashes.record(last, last, tags(1));
        assert_eq!(crashes.checks(last + LIFETIME / 2)[0].tags, tags(1));
        assert_eq!(crashes.checks(last + LIFETIME), []);
        for value in 0..SERVICES_MAX * 4 {
            crashes.record(last, last, tags(value / 2));
        }
        assert_eq!(crashes.checks(last).len(), SERVICES_MAX);
    }
}
