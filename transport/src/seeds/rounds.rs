//! Combines the passes of a node's strategies, so that the engine sees one source.

use convoke_core::Instant;

/// A round ends when every strategy has had a successful pass, or has no reason for another.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    strategies: Vec<Progress>,
    /// When the last two rounds ended, the earlier one first.
    ends: [Instant; 2],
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

    /// Records a successful pass. If it ends a round, returns when the round before this one began.
    pub(super) fn on_pass(
        &mut self,
        strategy: usize,
        is_settled: bool,
        now: Instant,
    ) -> Option<Instant> {
        self.strategies[strategy] = if is_settled {
            Progress::Settled
        } else {
            Progress::Passed
        };
        if self.strategies.contains(&Progress::Pending) {
            return None;
        }
        for progress in &mut self.strategies {
            if *progress == Progress::Passed {
                *progress = Progress::Pending;
            }
        }
        let [began, last] = self.ends;
        self.ends = [last, now];
        Some(began)
    }
}
