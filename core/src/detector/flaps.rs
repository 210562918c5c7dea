//! Flap damping: how often each member recently refuted a suspicion.

use std::collections::BTreeMap;
use std::time::Duration;

#[cfg(feature = "sim")]
use crate::limit::Limit;
use crate::name::NodeId;
use crate::time::Instant;

/// Maximum number of members tracked. Further ones are not damped.
const FLAPS_MEMBERS_MAX: usize = 4096;

/// A count per member that halves once per half-life.
#[derive(Debug, Default)]
pub(super) struct Flaps(BTreeMap<NodeId, (u32, Instant)>);

impl Flaps {
    pub(super) fn add(&mut self, id: NodeId, half_life: Duration, now: Instant) {
        if self.0.len() >= FLAPS_MEMBERS_MAX {
            self.sweep(half_life, now);
        }
        let count = self.count(id, half_life, now).saturating_add(1);
        if self.0.len() < FLAPS_MEMBERS_MAX || self.0.contains_key(&id) {
            self.0.insert(id, (count, now));
        }
    }

    pub(super) fn count(&self, id: NodeId, half_life: Duration, now: Instant) -> u32 {
        self.0
            .get(&id)
            .map_or(0, |&(count, at)| decayed(count, at, half_life, now))
    }

    #[cfg(feature = "sim")]
    pub(super) fn limit(&self) -> Limit {
        ("flaps", self.0.len(), FLAPS_MEMBERS_MAX)
    }

    /// Drops the counts that have decayed to zero.
    pub(super) fn sweep(&mut self, half_life: Duration, now: Instant) {
        self.0
            .retain(|_, &mut (count, at)| decayed(count, at, half_life, now) > 0);
    }
}

fn decayed(count: u32, at: Instant, half_life: Duration, now: Instant) -> u32 {
    let halvings = now.since(at).as_micros() / half_life.as_micros().max(1);
    u32::try_from(halvings)
        .ok()
        .and_then(|halvings| count.checked_shr(halvings))
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flaps_fade_by_halves() {
        let half_life = Duration::from_secs(60);
        let at = |secs| Instant::ORIGIN + Duration::from_secs(secs);
        let mut flaps = Flaps::default();
        for _ in 0..5 {
            flaps.add(NodeId(1), half_life, at(0));
        }
        assert_eq!(
            [0, 59, 60, 120, 180, 100_000].map(|s| flaps.count(NodeId(1), half_life, at(s))),
            [5, 5, 2, 1, 0, 0]
        );
        flaps.sweep(half_life, at(200));
        assert!(flaps.0.is_empty());
    }
}
