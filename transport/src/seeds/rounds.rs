//! Combines the passes of a node's strategies, so that the engine sees one source.
//!
//! The engine knows seeds by their addresses. One whose lookup fails is unlisted here, by the same rule.

use convoke_core::{Instant, OMISSIONS, OMISSIONS_MAX};

/// A round ends when every strategy has had a successful pass, or has no reason for another.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    strategies: Vec<Progress>,
    /// When the last rounds began, the current one first.
    starts: [Instant; OMISSIONS_MAX as usize + 1],
    /// Discovery has named a seed again that it had omitted.
    is_partial: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Pending,
    Passed,
    /// See [`Strategy::is_settled`](convoke_discovery::Strategy::is_settled).
    Settled,
}

impl Rounds {
    /// Adds a strategy, and returns its number.
    pub(super) fn add(&mut self) -> usize {
        self.strategies.push(Progress::Pending);
        self.strategies.len() - 1
    }

    /// A seed that was last named before this time is unlisted.
    pub(super) fn listed_since(&self) -> Instant {
        let omissions = if self.is_partial {
            OMISSIONS_MAX
        } else {
            OMISSIONS
        };
        self.starts[usize::from(omissions)]
    }

    /// Records that the current round names a seed that was last named at this time.
    pub(super) fn on_named_again(&mut self, last: Instant) {
        self.is_partial |= last < self.starts[1];
    }

    pub(super) fn on_partial_answers(&mut self) {
        self.is_partial = true;
    }

    /// Records a successful pass, and returns whether it ends a round.
    pub(super) fn on_pass(&mut self, strategy: usize, is_settled: bool, now: Instant) -> bool {
        self.strategies[strategy] = if is_settled {
            Progress::Settled
        } else {
            Progress::Passed
        };
        if self.strategies.contains(&Progress::Pending) {
            return false;
        }
        for progress in &mut self.strategies {
            if *progress == Progress::Passed {
                *progress = Progress::Pending;
            }
        }
        self.starts.rotate_right(1);
        self.starts[0] = now;
        true
    }
}
