//! By how many seats the voter set has grown since a given time.

use crate::member::Instance;
use crate::time::Instant;
use crate::voting::voters::VoterSet;

/// The sizes of the sets that this process has held in its current history.
#[derive(Debug, Default)]
pub(in crate::voting) struct Growth {
    history: Option<Instance>,
    /// Each set that was smaller than all later ones: its seats, and until when it was held. Both rise,
    /// so there is at most one entry for each size.
    minima: Vec<(usize, Instant)>,
}

impl Growth {
    pub(in crate::voting) fn on_adopted(&mut self, now: Instant, set: &VoterSet) {
        if std::mem::replace(&mut self.history, set.version.founded) != self.history {
            self.minima.clear();
        }
        self.push(now, set.voters.len());
    }

    fn push(&mut self, now: Instant, seats: usize) {
        if let Some((_, until)) = self.minima.last_mut() {
            *until = now;
        }
        self.minima.retain(|&(earlier, _)| earlier < seats);
        self.minima.push((seats, Instant::NEVER));
    }

    /// By how much `seats` exceeds the smallest set that was held after `time`.
    pub(super) fn since(&self, time: Instant, seats: usize) -> usize {
        let smallest = self.minima.iter().find(|&&(_, until)| until > time);
        smallest.map_or(0, |&(least, _)| seats.saturating_sub(least))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::fixture::at;

    #[test]
    fn growth_is_counted_from_the_smallest_set_of_the_period() {
        let mut growth = Growth::default();
        let mut sizes = Vec::new();
        let mut rng = fastrand::Rng::with_seed(1);
        for now in 0..100 {
            let seats = rng.usize(1..=9);
            sizes.push(seats);
            growth.push(at(now), seats);
            for then in 0..=now {
                let least = sizes[then as usize..].iter().min().unwrap();
                assert_eq!(growth.since(at(then), seats), seats - least);
            }
            assert!(growth.minima.len() <= seats);
        }
    }
}
