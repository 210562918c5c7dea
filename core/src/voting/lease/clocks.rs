//! What the clocks of other members show, so that one wrong clock does not decide the tokens.

use std::collections::BTreeMap;

use super::SKEW_MAX;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::voting::fleet::Fleet;

/// Maximum number of members whose clocks are remembered. A further one replaces another.
const CLOCKS_MAX: usize = 16;

/// For each member, its last reading and the local time at which that arrived.
#[derive(Debug, Default)]
pub(in crate::voting) struct Clocks(BTreeMap<NodeId, (Instant, Instant)>);

impl Clocks {
    pub(in crate::voting) fn on_reading(&mut self, now: Instant, member: NodeId, reading: Instant) {
        if self.0.len() == CLOCKS_MAX && !self.0.contains_key(&member) {
            self.0.pop_first();
        }
        self.0.insert(member, (reading, now));
    }

    /// What the clocks of the other healthy members show now.
    pub(in crate::voting) fn others(&self, fleet: Fleet<'_>) -> impl Iterator<Item = Instant> {
        let clocks = self.0.iter();
        let healthy = clocks.filter(move |&(&id, _)| id != fleet.me() && fleet.is_healthy(id));
        healthy.map(move |(_, &(reading, arrived))| reading + fleet.now.since(arrived))
    }

    /// Whether the local clock is ahead of all others that the node has seen, if it has seen any.
    pub(in crate::voting) fn is_local_ahead(&self, fleet: Fleet<'_>) -> bool {
        self.supported(fleet) < fleet.now
    }

    /// The local clock, or the latest of the others if the local one is ahead of them all.
    pub(in crate::voting) fn supported(&self, fleet: Fleet<'_>) -> Instant {
        let others = self.0.iter().filter(|&(&id, _)| id != fleet.me());
        let clocks = others.map(|(_, &(reading, arrived))| reading + fleet.now.since(arrived));
        let latest = clocks.max().filter(|&it| it + SKEW_MAX < fleet.now);
        latest.unwrap_or(fleet.now)
    }

    /// The median of the other clocks and the local clock. Of two middle ones it is the earlier, because a
    /// voter with a later clock can still raise the tokens, but nobody can lower them.
    pub(in crate::voting) fn median(&self, fleet: Fleet<'_>) -> Instant {
        let mut clocks: Vec<_> = self.others(fleet).chain([fleet.now]).collect();
        clocks.sort_unstable();
        clocks[(clocks.len() - 1) / 2]
    }
}
