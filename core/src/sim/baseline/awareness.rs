//! Local health: a score that the node's own failed probes raise, and that lengthens its probes
//! (Lifeguard §IV.A, LHA-Probe).

use std::time::Duration;

/// The local health score, from 0 (healthy) to `levels - 1`.
#[derive(Debug)]
pub(super) struct Awareness {
    score: u32,
    levels: u32,
}

impl Awareness {
    pub(super) fn new(levels: u32) -> Self {
        Self { score: 0, levels }
    }

    pub(super) fn improve(&mut self) {
        self.score = self.score.saturating_sub(1);
    }

    pub(super) fn worsen(&mut self, by: u32) {
        let score_max = self.levels.saturating_sub(1);
        self.score = self.score.saturating_add(by).min(score_max);
    }

    /// Multiplies `time` by the score plus one.
    pub(super) fn stretch(&self, time: Duration) -> Duration {
        time * (1 + self.score)
    }

    #[cfg(test)]
    pub(super) fn score(&self) -> u32 {
        self.score
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eight_levels_are_the_scores_0_to_7() {
        let mut awareness = Awareness::new(8);
        awareness.worsen(20);
        assert_eq!(awareness.score(), 7);
        assert_eq!(
            awareness.stretch(Duration::from_secs(1)),
            Duration::from_secs(8)
        );
        awareness.improve();
        assert_eq!(awareness.score(), 6);
    }

    #[test]
    fn with_one_level_the_score_stays_zero() {
        let mut awareness = Awareness::new(1);
        awareness.worsen(3);
        awareness.improve();
        assert_eq!(awareness.score(), 0);
    }
}
