//! Flap damping: how often each member recently refuted a suspicion.
//!
//! If several members did so on separate occasions, the cause is probably
//! load, and every member counts as flapping.
//!
//! Each recent refutation doubles a member's shortest suspicion timeout. With the LAN defaults, three
//! members that refute within a minute, at least 2 s apart, bring all suspicion timeouts to 12 s.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

#[cfg(feature = "sim")]
use crate::model::limit::Limit;
use crate::model::name::NodeId;
use crate::model::time::Instant;

/// Maximum number of members tracked. Further ones are not damped.
const FLAPS_MEMBERS_MAX: usize = 4096;

/// Number of members whose refutations, within one half-life, make every member count as flapping.
const WIDESPREAD_MEMBERS: usize = 3;
/// The minimum flap count of every member while refutations are widespread.
const WIDESPREAD_COUNT: u32 = 2;
/// Refutations closer together than this are one occasion, such as the end of a partition.
const OCCASION_GAP: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Flaps {
    /// A count per member that halves once per half-life.
    counts: BTreeMap<NodeId, (u32, Instant)>,
    /// The latest occasions, oldest first, each with a different member.
    occasions: VecDeque<(NodeId, Instant)>,
}

impl Flaps {
    pub(super) fn add(&mut self, id: NodeId, half_life: Duration, now: Instant) {
        if self.counts.len() >= FLAPS_MEMBERS_MAX {
            self.sweep(half_life, now);
        }
        let count = self.count(id, half_life, now).saturating_add(1);
        if self.counts.len() < FLAPS_MEMBERS_MAX || self.counts.contains_key(&id) {
            // Rule: flapping
            self.counts.insert(id, (count, now));
        }
        if self
            .occasions
            .back()
            .is_none_or(|&(_, at)| now.since(at) >= OCCASION_GAP)
        {
            self.occasions.retain(|&(other, _)| other != id);
            self.occasions.push_back((id, now));
            if self.occasions.len() > WIDESPREAD_MEMBERS {
                self.occasions.pop_front();
            }
        }
    }

    /// The minimum flap count that currently applies to every member.
    pub(super) fn count_min(&self, half_life: Duration, now: Instant) -> u32 {
        let recent = self
            .occasions
            .iter()
            .filter(|&&(_, at)| now.since(at) < half_life);
        // Rule: widespread-flapping
        if recent.count() >= WIDESPREAD_MEMBERS {
            WIDESPREAD_COUNT
        } else {
            0
        }
    }

    pub(super) fn count(&self, id: NodeId, half_life: Duration, now: Instant) -> u32 {
        self.counts
            .get(&id)
            .map_or(0, |&(count, at)| decayed(count, at, half_life, now))
    }

    #[cfg(feature = "sim")]
    pub(super) fn limit(&self) -> Limit {
        ("flaps", self.counts.len(), FLAPS_MEMBERS_MAX)
    }

    /// Drops the counts that have decayed to zero.
    pub(super) fn sweep(&mut self, half_life: Duration, now: Instant) {
        self.counts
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
        assert!(flaps.counts.is_empty());
    }
}
