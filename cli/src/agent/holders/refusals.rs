//! The holds that the node has refused lately.
//!
//! A refused client has no holder, and its own error may go to a log that nobody reads. `run` tries
//! again every second while its command runs, so a refusal is current until the same tags are
//! accepted, or the attempts stop.

use std::collections::VecDeque;
use std::time::Duration;

use convoke::ServiceError;
use convoke_core::services::Rejected;
use tokio::time::Instant;
use tracing::warn;

use super::Tags;
use crate::model::holds::{bounded, show_tags};

/// How long a refusal is current after the last attempt.
const LIFETIME: Duration = Duration::from_secs(30);
/// A further refusal replaces the one with the oldest attempt.
const REFUSALS_MAX: usize = 16;

/// Ordered by the time of the last attempt.
#[derive(Default)]
pub(super) struct Refusals(VecDeque<Refusal>);

struct Refusal {
    /// Shortened, because a request may have any number of tags.
    tags: String,
    reason: String,
    at: Instant,
}

impl Refusals {
    /// Records the outcome of an attempt to hold `tags`. A node that stops refuses every hold, which
    /// needs no attention.
    pub(super) fn on_attempt(&mut self, now: Instant, tags: &Tags, error: Option<&ServiceError>) {
        let tags = bounded(&show_tags(tags));
        self.0.retain(|it| now < it.at + LIFETIME);
        let earlier = self.0.iter().position(|it| it.tags == tags);
        let earlier = earlier.and_then(|index| self.0.remove(index));
        let reason = match error {
            None | Some(ServiceError::Stopped | ServiceError::Rejected(Rejected::Draining)) => {
                return;
            }
            Some(error) => bounded(&error.to_string()),
        };
        if earlier.is_none() {
            warn!(tags, "refused a hold: {reason}");
        }
        if self.0.len() == REFUSALS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Refusal {
            tags,
            reason,
            at: now,
        });
    }

    /// The tags and the reason of each current refusal, sorted.
    pub(super) fn current(&self, now: Instant) -> Vec<String> {
        let current = self.0.iter().filter(|it| now < it.at + LIFETIME);
        let mut lines: Vec<_> = current
            .map(|it| format!("[{}]: {}", it.tags, it.reason))
            .collect();
        lines.sort_unstable();
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tags(value: usize) -> Tags {
        Tags::from([("a".into(), value.to_string())])
    }

    #[test]
    fn a_refusal_lasts_until_its_tags_are_accepted_or_its_attempts_stop() {
        let (mut refusals, start) = (Refusals::default(), Instant::now());
        let held = ServiceError::TagHeld("a".into());
        for value in [1, 2, 3] {
            refusals.on_attempt(start, &tags(value), Some(&held));
        }
        refusals.on_attempt(start + LIFETIME / 2, &tags(1), Some(&held));
        refusals.on_attempt(start + LIFETIME / 2, &tags(2), None);
        let line = |value| format!("[a={value}]: {held}");
        assert_eq!(refusals.current(start + LIFETIME / 2), [line(1), line(3)]);
        assert_eq!(refusals.current(start + LIFETIME), [line(1)]);
        assert!(refusals.current(start + LIFETIME * 2).is_empty());
    }

    #[test]
    fn refusals_are_limited_and_omit_those_of_a_stop() {
        let (mut refusals, now) = (Refusals::default(), Instant::now());
        for error in [ServiceError::Stopped, Rejected::Draining.into()] {
            refusals.on_attempt(now, &tags(0), Some(&error));
        }
        assert!(refusals.current(now).is_empty());
        for value in 0..REFUSALS_MAX * 2 {
            refusals.on_attempt(now, &tags(value), Some(&ServiceError::InvalidTag));
        }
        assert_eq!(refusals.current(now).len(), REFUSALS_MAX);
    }
}
