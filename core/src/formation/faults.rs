//! Seeds that must not be joined: members of another cluster, and processes with the local name.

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
/// Maximum number of foreign seeds that are remembered.
const FOREIGN_MAX: usize = 64;

#[derive(Debug, Default)]
pub(super) struct SeedFaults {
    /// When each foreign seed was first and last found in another cluster.
    foreign: BTreeMap<NodeName, (Instant, Instant)>,
    /// The address of a process with the local name, and when it was last found.
    same_name: Option<(SocketAddr, Instant)>,
}

impl SeedFaults {
    pub(super) fn on_same_name(&mut self, now: Instant, address: SocketAddr) {
        let known = self.same_name.map(|(address, _)| address);
        self.same_name = Some((known.unwrap_or(address), now));
    }

    /// Records a listed seed that stays in another cluster.
    pub(super) fn on_foreign_seed(&mut self, now: Instant, seed: &NodeName) {
        if self.foreign.len() < FOREIGN_MAX || self.foreign.contains_key(seed) {
            self.foreign.entry(seed.clone()).or_insert((now, now)).1 = now;
        }
    }

    pub(super) fn forget_foreign_seeds(&mut self) {
        self.foreign.clear();
    }

    pub(super) fn sweep(&mut self, cx: &Context<'_>) {
        let is_recent = |at: Instant| cx.now.since(at) < LISTED_FOR;
        self.same_name.take_if(|(_, at)| !is_recent(*at));
        self.foreign
            .retain(|seed, (_, last)| is_recent(*last) && !cx.roster.is_present(seed.id()));
    }

    pub(super) fn hazards(&self) -> impl Iterator<Item = Hazard> {
        let mut foreign = self.foreign.iter();
        let lasting = foreign.find(|(_, (first, last))| last.since(*first) >= REPORT_AFTER);
        let foreign = lasting.map(|(seed, _)| Hazard::ForeignSeed(seed.clone()));
        let same_name = self.same_name.map(|(at, _)| Hazard::NameInUse(at));
        foreign.into_iter().chain(same_name)
    }
}
