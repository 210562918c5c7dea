//! Recent probe outcomes and refuted suspicions, from which the node infers faults of its own.

use std::collections::VecDeque;
use std::time::Duration;

use crate::model::name::NodeId;
use crate::model::time::Instant;

/// Number of members whose last probe outcome is kept.
const OUTCOMES_MAX: usize = 32;
/// Minimum number of failed probes before the node considers that it may be cut off.
const CUT_OFF_FAILURES_MIN: usize = 3;
/// Maximum number of refuted suspicions recorded. More would change nothing.
const REFUTED_MAX: usize = 64;
/// Number of refuted suspicions at which the node assumes local loss or overload.
const UNRELIABLE_REFUTED_MIN: usize = 3;

#[derive(Debug, Default)]
pub(super) struct History {
    /// Oldest first.
    outcomes: VecDeque<Outcome>,
    /// The members that failed a probe and were reported.
    reported: Vec<(NodeId, Instant)>,
    /// The members that refuted a local report.
    refuted: Vec<(NodeId, Instant)>,
    last_refuted: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct Outcome {
    id: NodeId,
    acked: bool,
    at: Instant,
}

impl History {
    pub(super) fn on_outcome(&mut self, id: NodeId, acked: bool, now: Instant) {
        self.outcomes.retain(|outcome| outcome.id != id);
        if self.outcomes.len() == OUTCOMES_MAX {
            self.outcomes.pop_front();
        }
        self.outcomes.push_back(Outcome { id, acked, at: now });
    }

    /// Whether a member acked a probe within `window`.
    pub(super) fn acked_within(&self, id: NodeId, window: Duration, now: Instant) -> bool {
        let mut recent = self.recent(window, now);
        recent.any(|outcome| outcome.id == id && outcome.acked)
    }

    /// Whether three quarters of the members probed within `window` were silent. Members that have
    /// since been declared failed still count. Otherwise a small group of cut-off nodes would
    /// consider itself well connected once it had declared all others failed.
    pub(super) fn may_be_cut_off(&self, window: Duration, now: Instant) -> bool {
        let silent = self.count(false, window, now);
        silent >= CUT_OFF_FAILURES_MIN && silent >= self.count(true, window, now) * 3
    }

    /// Whether the node may be cut off, and fewer than `quorum` members acked within `window`.
    pub(super) fn lacks_confirmers(&self, quorum: usize, window: Duration, now: Instant) -> bool {
        self.may_be_cut_off(window, now) && self.count(true, window, now) < quorum
    }

    pub(super) fn failed_several(&self, window: Duration, now: Instant) -> bool {
        self.count(false, window, now) >= 2
    }

    fn count(&self, acked: bool, window: Duration, now: Instant) -> usize {
        let recent = self.recent(window, now);
        recent.filter(|outcome| outcome.acked == acked).count()
    }

    fn recent(&self, window: Duration, now: Instant) -> impl Iterator<Item = &Outcome> {
        let outcomes = self.outcomes.iter();
        outcomes.filter(move |outcome| now.since(outcome.at) < window)
    }

    /// Records a report after a failed probe, and drops those older than `window`.
    pub(super) fn on_reported(&mut self, id: NodeId, window: Duration, now: Instant) {
        self.reported
            .retain(|&(other, at)| other != id && now.since(at) < window);
        self.reported.push((id, now));
    }

    pub(super) fn reported_several(&self, window: Duration, now: Instant) -> bool {
        count_within(&self.reported, window, now) >= 2
    }

    pub(super) fn on_refuted(&mut self, id: NodeId, window: Duration, now: Instant) {
        self.refuted
            .retain(|&(other, at)| other != id && now.since(at) < window);
        if self.refuted.len() < REFUTED_MAX {
            self.refuted.push((id, now));
        }
        self.last_refuted = Some(now);
    }

    /// Whether several members refuted local reports within `window`, which suggests local loss.
    pub(super) fn is_unreliable(&self, window: Duration, now: Instant) -> bool {
        count_within(&self.refuted, window, now) >= UNRELIABLE_REFUTED_MIN
    }

    pub(super) fn was_refuted_within(&self, window: Duration, now: Instant) -> bool {
        self.last_refuted.is_some_and(|at| now.since(at) < window)
    }

    /// When a member last refuted a local report.
    pub(super) fn last_refuted(&self) -> Option<Instant> {
        self.last_refuted
    }

    #[cfg(feature = "sim")]
    pub(super) fn limits(&self, members_max: usize) -> [crate::model::limit::Limit; 3] {
        [
            ("recent reports", self.reported.len(), members_max),
            ("refuted reports", self.refuted.len(), REFUTED_MAX),
            ("probe outcomes", self.outcomes.len(), OUTCOMES_MAX),
        ]
    }
}

fn count_within(entries: &[(NodeId, Instant)], window: Duration, now: Instant) -> usize {
    let recent = entries.iter().filter(|&&(_, at)| now.since(at) < window);
    recent.count()
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Duration = Duration::from_secs(6);

    fn at(secs: u64) -> Instant {
        Instant::ORIGIN + Duration::from_secs(secs)
    }

    #[test]
    fn several_means_two_different_members_within_the_window() {
        let mut history = History::default();
        let several = [(1, 0), (1, 1), (2, 2), (3, 9)].map(|(id, secs)| {
            history.on_reported(NodeId(id), WINDOW, at(secs));
            history.reported_several(WINDOW, at(secs))
        });
        assert_eq!(several, [false, false, true, false]);
    }

    #[test]
    fn three_refuting_members_make_the_node_unreliable_for_a_while() {
        let mut history = History::default();
        let unreliable = [(1, 0), (1, 1), (2, 2), (3, 3)].map(|(id, secs)| {
            history.on_refuted(NodeId(id), WINDOW, at(secs));
            history.is_unreliable(WINDOW, at(secs))
        });
        assert_eq!(unreliable, [false, false, false, true]);
        assert!(!history.is_unreliable(WINDOW, at(7)));
    }

    #[test]
    fn two_acks_among_many_failures_are_too_few_confirmers_and_three_are_enough() {
        let mut history = History::default();
        (1..=20).for_each(|id| history.on_outcome(NodeId(id), id <= 2, at(0)));
        assert!(history.lacks_confirmers(3, WINDOW, at(1)));
        history.on_outcome(NodeId(3), true, at(1));
        assert!(history.may_be_cut_off(WINDOW, at(1)));
        assert!(!history.lacks_confirmers(3, WINDOW, at(1)));
        assert!(!history.may_be_cut_off(WINDOW, at(30)));
    }
}
