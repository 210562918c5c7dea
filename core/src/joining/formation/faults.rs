//! Seeds that must not be joined: members of another cluster, and processes with the local name.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::context::Context;
use crate::model::hazard::Hazard;
use crate::model::name::NodeName;
use crate::model::time::Instant;
use crate::wire::message::Contact;

/// A foreign seed is reported only if it is still foreign after this time, because seeds also look
/// foreign while two clusters merge.
const REPORT_AFTER: Duration = Duration::from_secs(2);
/// If the next pass has not asked such a seed again after this time, the node does so by itself.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(7);
/// Maximum number of foreign seeds that are remembered.
const FOREIGN_MAX: usize = 64;

#[derive(Debug, Default)]
pub(super) struct SeedFaults {
    foreign: BTreeMap<NodeName, ForeignSeed>,
    /// The address of a process with the local name, and when it was last found.
    same_name: Option<(SocketAddr, Instant)>,
}

#[derive(Debug)]
struct ForeignSeed {
    /// When it was first and last found in another cluster.
    first: Instant,
    last: Instant,
    /// Its address, until it has been asked a second time.
    unconfirmed: Option<SocketAddr>,
}

impl SeedFaults {
    pub(super) fn on_same_name(&mut self, now: Instant, address: SocketAddr) {
        let known = self.same_name.map(|(address, _)| address);
        self.same_name = Some((known.unwrap_or(address), now));
    }

    /// Records a listed seed that stays in another cluster.
    pub(super) fn on_foreign_seed(&mut self, now: Instant, seed: &Contact) {
        if self.foreign.len() < FOREIGN_MAX || self.foreign.contains_key(&seed.name) {
            let found = ForeignSeed {
                first: now,
                last: now,
                unconfirmed: Some(seed.address),
            };
            self.foreign.entry(seed.name.clone()).or_insert(found).last = now;
        }
    }

    pub(super) fn forget_foreign_seed(&mut self, seed: &NodeName) {
        self.foreign.remove(seed);
    }

    pub(super) fn forget_foreign_seeds(&mut self) {
        self.foreign.clear();
    }

    /// Forgets what discovery has not found again, and returns the seeds to ask a second time.
    pub(super) fn sweep(&mut self, cx: &Context<'_>) -> Vec<Contact> {
        let is_recent = |at: Instant| cx.now.since(at) < cx.local.discovery_period();
        self.same_name.take_if(|(_, at)| !is_recent(*at));
        self.foreign
            .retain(|name, seed| is_recent(seed.last) && !cx.roster.is_present(name.id()));
        let due = |(name, seed): (&NodeName, &mut ForeignSeed)| {
            let is_due = !seed.is_lasting() && cx.now.since(seed.first) >= ASK_AGAIN_AFTER;
            let address = seed.unconfirmed.take_if(|_| is_due)?;
            let name = name.clone();
            Some(Contact { name, address })
        };
        self.foreign.iter_mut().filter_map(due).collect()
    }

    pub(super) fn hazards(&self) -> impl Iterator<Item = Hazard> {
        let lasting = self.foreign.iter().find(|(_, seed)| seed.is_lasting());
        let foreign = lasting.map(|(seed, _)| Hazard::ForeignSeed(seed.clone()));
        let same_name = self.same_name.map(|(at, _)| Hazard::NameInUse(at));
        foreign.into_iter().chain(same_name)
    }
}

impl ForeignSeed {
    fn is_lasting(&self) -> bool {
        self.last.since(self.first) >= REPORT_AFTER
    }
}
