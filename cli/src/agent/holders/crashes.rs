//! Services whose command keeps crashing.
//!
//! Each start of such a command is a new holder, which ends before its checks can fail. So the node
//! remembers the crashes, and reports a failing check of its own from the third one on, until the
//! service has recovered.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime};

use tokio::time::Instant;
use tracing::warn;

use super::Tags;
use crate::model::holds::{CheckState, CheckStatus, show_tags};
use crate::model::rfc3339;

/// How long a crash is remembered, unless another follows.
const LIFETIME: Duration = Duration::from_secs(30);
/// Crashes from which the check fails. Two may be a one-off job and its retry.
const CRASHES_MIN: u64 = 3;
/// How much longer than its crashed predecessors a holder must stay active to count as recovered.
const RECOVERY_MARGIN: Duration = Duration::from_secs(5);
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
    /// The longest time for which a holder was active between two of these crashes.
    uptime_max: Duration,
    /// The series outlasts a recovery, so that one more crash shows at once.
    has_recovered: bool,
}

impl Series {
    fn is_failing(&self, now: Instant) -> bool {
        self.count >= CRASHES_MIN && !self.has_recovered && now < self.last + LIFETIME
    }
}

impl Crashes {
    /// Records the crash of a holder that was active for `uptime`, and returns whether the service keeps
    /// crashing. Instances that end together are one failure, so until then a crash counts only if its
    /// holder was `opened` after the previous one.
    pub(super) fn record(
        &mut self,
        now: Instant,
        opened: Instant,
        uptime: Duration,
        tags: Tags,
    ) -> bool {
        self.0.retain(|it| now < it.last + LIFETIME);
        let earlier = self.0.iter().position(|it| it.tags == tags);
        let is_restart = earlier.is_some_and(|index| opened >= self.0[index].last);
        if !is_restart && earlier.is_some_and(|index| self.0[index].count < CRASHES_MIN) {
            return false;
        }
        let earlier = earlier.and_then(|index| self.0.remove(index));
        let (count, first, mut uptime_max) = earlier
            .map_or((1, SystemTime::now(), Duration::ZERO), |it| {
                (it.count + 1, it.first, it.uptime_max)
            });
        if is_restart {
            uptime_max = uptime_max.max(uptime);
        }
        if count == CRASHES_MIN {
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
            uptime_max,
            has_recovered: false,
        });
        count >= CRASHES_MIN
    }

    /// Notes a holder that has been active `since` then. One that was active before the last crash is
    /// another instance, and says nothing about the one that crashed.
    pub(super) fn on_active(&mut self, now: Instant, since: Instant, tags: &Tags) {
        if let Some(series) = self.0.iter_mut().find(|it| it.tags == *tags) {
            series.has_recovered |=
                since >= series.last && now >= since + series.uptime_max + RECOVERY_MARGIN;
        }
    }

    /// Whether any service keeps crashing.
    pub(super) fn is_failing(&self, now: Instant) -> bool {
        self.0.iter().any(|series| series.is_failing(now))
    }

    /// A failing check for each service that keeps crashing.
    pub(super) fn checks(&self, now: Instant) -> Vec<CheckStatus> {
        let repeated = self.0.iter().filter(|series| series.is_failing(now));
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

    const SECOND: Duration = Duration::from_secs(1);

    fn tags(value: usize) -> Tags {
        Tags::from([("a".into(), value.to_string())])
    }

    /// A service whose runs lasted these seconds, and the time of its last crash.
    fn crashed_after(uptimes: [u64; 3]) -> (Crashes, Instant) {
        let (mut crashes, mut now) = (Crashes::default(), Instant::now());
        for uptime in uptimes.map(Duration::from_secs) {
            let opened = now + SECOND;
            now = opened + uptime;
            crashes.record(now, opened, uptime, tags(1));
        }
        (crashes, now)
    }

    #[test]
    fn workers_that_crash_together_are_one_failure() {
        let (mut crashes, start) = (Crashes::default(), Instant::now());
        for round in [1, 1, 1, 2, 2, 2, 3] {
            let opened = start + SECOND * 2 * round;
            let is_failing = crashes.record(opened + SECOND, opened, SECOND, tags(1));
            assert_eq!(is_failing, round == 3);
            assert_eq!(crashes.is_failing(opened + SECOND), is_failing);
        }
    }

    #[test]
    fn only_repeated_crashes_of_one_service_fail_and_only_for_a_while() {
        let (mut crashes, start) = (Crashes::default(), Instant::now());
        let later = start + LIFETIME;
        for (at, value) in [(start, 1), (start, 1), (start, 2), (later, 1), (later, 1)] {
            crashes.record(at, at, Duration::ZERO, tags(value));
            assert_eq!(crashes.checks(at), []);
        }
        let last = start + LIFETIME * 3 / 2;
        crashes.record(last, last, Duration::ZERO, tags(1));
        assert_eq!(crashes.checks(last + LIFETIME / 2)[0].tags, tags(1));
        assert_eq!(crashes.checks(last + LIFETIME), []);
        for value in 0..SERVICES_MAX * 6 {
            crashes.record(last, last, Duration::ZERO, tags(value / 3));
        }
        assert_eq!(crashes.checks(last).len(), SERVICES_MAX);
    }

    #[test]
    fn a_service_recovers_by_outlasting_its_crashed_restarts_and_fails_at_the_next_crash() {
        for (uptimes, needed) in [([0, 0, 0], 5), ([3600, 1, 1], 6), ([10, 10, 2], 15)] {
            let (mut crashes, last) = crashed_after(uptimes);
            for seconds in 0..=needed {
                let now = last + SECOND * seconds;
                crashes.on_active(now, last, &tags(1));
                assert_eq!(crashes.is_failing(now), seconds < needed, "{uptimes:?}");
            }
            let uptime = SECOND * 20;
            crashes.record(last + uptime, last, uptime, tags(1));
            assert!(crashes.is_failing(last + uptime));
        }
    }

    #[test]
    fn another_service_or_an_older_instance_is_no_recovery() {
        let (mut crashes, last) = crashed_after([0; 3]);
        let now = last + LIFETIME / 2;
        crashes.on_active(now, last, &tags(2));
        crashes.on_active(now, last - SECOND, &tags(1));
        assert!(crashes.is_failing(now));
    }
}
