//! Seeds that must not be joined: members of another cluster, and processes with the local name.
//!
//! A side that has a seed in its own cluster is bound to that cluster, and a gap in discovery must not
//! free it. It stays bound while its discovery fails or rests, and until discovery has named only other
//! nodes for a minute, in at least two passes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use super::LISTED_FOR;
use crate::context::Context;
use crate::hazard::Hazard;
use crate::name::NodeName;
use crate::time::Instant;

/// A foreign seed is reported only if it is still foreign after this time, because seeds also look
/// foreign while two clusters merge.
const REPORT_AFTER: Duration = Duration::from_secs(2);
/// The seeds of one discovery pass are named within this time.
const PASS_MAX: Duration = Duration::from_secs(10);
/// Maximum number of foreign seeds that are remembered.
const FOREIGN_MAX: usize = 64;

#[derive(Debug, Default)]
pub(super) struct SeedFaults {
    /// For how long discovery has named only other nodes since it named a member of the local cluster.
    /// Time in which discovery rests or fails counts only between two passes that name no such member.
    own_unlisted_for: Option<Duration>,
    /// When discovery last named any seed.
    listed: Instant,
    /// When each foreign seed was first and last found in another cluster.
    foreign: BTreeMap<NodeName, (Instant, Instant)>,
    /// The seed whose keys this node would overwrite, and when it was last found.
    foreign_keys: Option<(NodeName, Instant)>,
    /// The address of a process with the local name, and when it was last found.
    same_name: Option<(SocketAddr, Instant)>,
}

impl SeedFaults {
    pub(super) fn on_own_seed(&mut self, now: Instant) {
        (self.own_unlisted_for, self.listed) = (Some(Duration::ZERO), now);
    }

    pub(super) fn on_other_seed(&mut self, now: Instant) {
        let gap = now.since(std::mem::replace(&mut self.listed, now));
        let unlisted_for = self.own_unlisted_for.map(|time| {
            // The previous seed may belong to the pass that named a member.
            let gap_max = if time < PASS_MAX { PASS_MAX } else { gap };
            time + gap.min(gap_max)
        });
        self.own_unlisted_for = unlisted_for.filter(|it| *it < LISTED_FOR);
    }

    pub(super) fn on_same_name(&mut self, now: Instant, address: SocketAddr) {
        let known = self.same_name.map(|(address, _)| address);
        self.same_name = Some((known.unwrap_or(address), now));
    }

    /// Records a listed seed that stays in another cluster.
    pub(super) fn on_foreign_seed(&mut self, now: Instant, seed: &NodeName) {
        if self.foreign.len() < FOREIGN_MAX || self.is_foreign(seed) {
            self.foreign.entry(seed.clone()).or_insert((now, now)).1 = now;
        }
    }

    pub(super) fn on_foreign_keys(&mut self, now: Instant, seed: &NodeName) {
        self.foreign_keys
            .get_or_insert_with(|| (seed.clone(), now))
            .1 = now;
    }

    pub(super) fn has_own_seed(&self) -> bool {
        self.own_unlisted_for.is_some()
    }

    pub(super) fn is_foreign(&self, seed: &NodeName) -> bool {
        self.foreign.contains_key(seed)
    }

    pub(super) fn sweep(&mut self, cx: &Context<'_>) {
        let is_recent = |at: Instant| cx.now.since(at) < LISTED_FOR;
        self.same_name.take_if(|(_, at)| !is_recent(*at));
        self.foreign_keys
            .take_if(|(seed, at)| !is_recent(*at) || cx.roster.is_present(seed.id()));
        self.foreign
            .retain(|seed, (_, last)| is_recent(*last) && !cx.roster.is_present(seed.id()));
    }

    pub(super) fn hazards(&self) -> impl Iterator<Item = Hazard> {
        let mut foreign = self.foreign.iter();
        let lasting = foreign.find(|(_, (first, last))| last.since(*first) >= REPORT_AFTER);
        let foreign = lasting.map(|(seed, _)| Hazard::ForeignSeed(seed.clone()));
        let same_name = self.same_name.map(|(at, _)| Hazard::NameInUse(at));
        let keys = self
            .foreign_keys
            .as_ref()
            .map(|(seed, _)| Hazard::ForeignKeys(seed.clone()));
        keys.or(foreign).into_iter().chain(same_name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_own_seed_is_forgotten_only_while_discovery_names_others() {
        let (mut faults, at) = (SeedFaults::default(), |s| {
            Instant::ORIGIN + Duration::from_secs(s)
        });
        faults.on_own_seed(at(0));
        for pass in 0..10 {
            faults.on_other_seed(at(3600 + pass * 5));
            assert!(faults.has_own_seed(), "pass {pass}");
        }
        faults.on_other_seed(at(3650));
        assert!(!faults.has_own_seed());
    }

    #[test]
    fn new_seeds_take_a_minute_and_two_passes_at_any_interval() {
        for (interval, expected) in [(1, 60), (5, 12), (30, 3), (60, 2), (3600, 2)] {
            let at = |pass: u64| Instant::ORIGIN + Duration::from_secs(pass * interval);
            let mut faults = SeedFaults::default();
            faults.on_own_seed(at(0));
            let passes = (1..100).find(|&pass| {
                faults.on_other_seed(at(pass));
                faults.on_other_seed(at(pass));
                !faults.has_own_seed()
            });
            assert_eq!(passes, Some(expected), "every {interval} s");
        }
    }

    #[test]
    fn a_slow_pass_that_names_an_own_seed_among_others_frees_nobody() {
        let at = |seconds| Instant::ORIGIN + Duration::from_secs(seconds);
        let mut faults = SeedFaults::default();
        for hour in (0..5).map(|hour| hour * 3600) {
            faults.on_own_seed(at(hour + 4));
            for second in [8, 3600, 3603] {
                faults.on_other_seed(at(hour + second));
                assert!(faults.has_own_seed());
            }
        }
    }
}
