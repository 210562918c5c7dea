//! The addresses of members that joined recently.
//!
//! If another member answers at a failed member's address, the network path works: the failed
//! member crashed, and is not behind a partition.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::members::Roster;
use crate::model::name::NodeId;
use crate::model::time::Instant;

/// Maximum number of recorded addresses. If a joiner is not recorded, the failed member that had
/// its address looks partitioned until it is reaped.
const ARRIVALS_MAX: usize = 1024;

#[derive(Debug, Default)]
pub(crate) struct Arrivals {
    by_address: BTreeMap<SocketAddr, (NodeId, Instant)>,
    /// No arrival is older, so most sweeps need no pass.
    oldest: Instant,
    has_news: bool,
}

impl Arrivals {
    /// Whether a member has joined at a recorded address since the last call.
    pub(crate) fn take_news(&mut self) -> bool {
        std::mem::take(&mut self.has_news)
    }

    pub(crate) fn insert(&mut self, now: Instant, id: NodeId, address: SocketAddr) {
        if self.by_address.len() < ARRIVALS_MAX {
            self.by_address.insert(address, (id, now));
        }
        self.has_news |= self.by_address.contains_key(&address);
    }

    /// Whether another live member, or the local node `me`, has the address of `failed`.
    pub(crate) fn is_replaced(&self, failed: NodeId, me: NodeId, roster: &Roster) -> bool {
        let Some(address) = roster.member(failed).map(|member| member.profile.address) else {
            return false;
        };
        let candidates = self
            .by_address
            .get(&address)
            .map(|&(id, _)| id)
            .into_iter()
            .chain([me]);
        candidates
            .filter_map(|id| roster.member(id))
            .any(|member| member.is_present() && member.profile.address == address)
    }

    pub(crate) fn sweep(&mut self, now: Instant, age_max: Duration) {
        if now.since(self.oldest) < age_max {
            return;
        }
        self.by_address
            .retain(|_, (_, at)| now.since(*at) < age_max);
        self.oldest = self
            .by_address
            .values()
            .map(|&(_, at)| at)
            .min()
            .unwrap_or(now);
    }
}
