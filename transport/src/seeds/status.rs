//! The status of every seed: whether it was resolved and joined, and why not.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use convoke_core::{Host, Instant, NodeId, Profile, Target as EngineTarget};
use tokio::sync::Notify;

use super::Target;
use crate::peer::Peer;

/// Room for the seed names of one discovery pass and for their addresses. When the table is full, it is
/// emptied. That makes lasting failures appear in the log again, but no new failure is missed.
const SEEDS_MAX: usize = 2 * convoke_discovery::SEEDS_MAX;
/// A seed that was not proposed for this long is taken to be no longer listed.
const UNLISTED_AFTER: Duration = Duration::from_secs(30);

/// The status of each seed. Discovery records a lookup with the seed as written as its key, and the
/// driver records a dial with the address as its key. Nothing waits, logs or does I/O under the lock.
#[derive(Debug, Default)]
pub(crate) struct SeedTable {
    seeds: Mutex<HashMap<Target, Status>>,
    /// Notified when discovery lists an address that it did not list before.
    pub(crate) listed: Notify,
    /// The longest interval of the node's strategies, in seconds.
    interval_secs: AtomicU64,
    is_stopping: AtomicBool,
}

#[derive(Debug, Default)]
struct Status {
    proposed: Instant,
    is_unlisted: bool,
    /// How the address was last proposed.
    target: Option<EngineTarget>,
    /// The host name that resolved to the address, unless the target has it.
    host: Option<Host>,
    /// Whether the last lookup or dial failed.
    is_lost: bool,
    /// The node that the seed names, or that answered at the seed's address. That node may advertise a
    /// different address.
    node: Option<NodeId>,
    failure: Option<String>,
    /// Whether that failure is a refusal of credentials or of the cluster name.
    is_mismatch: bool,
}

impl SeedTable {
    /// Records the outcome of a lookup, and logs it if it has changed.
    pub(crate) fn resolved(&self, seed: &Target, failure: Option<&str>, now: Instant) {
        let was_lost = match failure {
            None => self.lock().remove(seed).is_some(),
            Some(reason) => self.list(seed.clone(), now, |status| {
                status.failure = Some(reason.to_owned());
                std::mem::replace(&mut status.is_lost, true)
            }),
        };
        match (was_lost, failure) {
            (false, Some(error)) if !self.is_stopping.load(Relaxed) => {
                tracing::warn!(%seed, %error, "skipping seed until it resolves");
            }
            (true, None) => tracing::info!(%seed, "seed resolves again"),
            _ => {}
        }
    }

    /// Records that an address was proposed, perhaps with the node that is expected there.
    pub(crate) fn propose(&self, target: &EngineTarget, now: Instant) {
        let (address, node) = match target {
            EngineTarget::Node(contact) => (contact.address, Some(contact.id())),
            EngineTarget::Address(address) => (*address, None),
        };
        let is_new = self.list(key(address), now, |it| {
            it.node = node.or(it.node);
            it.target.replace(target.clone()).is_none()
        });
        if is_new {
            self.listed.notify_waiters();
        }
    }

    pub(crate) fn is_proposed(&self, address: SocketAddr) -> bool {
        (self.lock().get(&key(address))).is_some_and(|it| it.target.is_some())
    }

    /// Records that a listed host name has resolved to these addresses.
    pub(crate) fn set_host(&self, host: &Host, addresses: &[SocketAddr], now: Instant) {
        for &address in addresses {
            self.list(key(address), now, |it| it.host = Some(host.clone()));
        }
    }

    /// The host name that a proposed seed was found under, if it has one.
    pub(crate) fn host(&self, seed: &EngineTarget) -> Option<Host> {
        let host = match seed {
            EngineTarget::Node(contact) => contact.name.host(),
            EngineTarget::Address(address) => self.lock().get(&key(*address))?.host.clone()?,
        };
        matches!(host, Host::Domain(_)).then_some(host)
    }

    /// The proposed seeds that `select` accepts by their address and their node, sorted by address.
    pub(crate) fn listed(
        &self,
        select: impl Fn(SocketAddr, Option<NodeId>) -> bool,
    ) -> Vec<EngineTarget> {
        let seed = |(seed, status): (&Target, &Status)| match seed {
            Target::Peer(Peer::Address(address)) if select(*address, status.node) => {
                Some((*address, status.target.clone()?))
            }
            _ => None,
        };
        let seeds: BTreeMap<_, _> = self.lock().iter().filter_map(seed).collect();
        seeds.into_values().collect()
    }

    /// Records which node answered a dial, if any. Returns whether this is a seed that has become
    /// unreachable, or reachable again, before the node began to stop.
    pub(crate) fn dialed(&self, address: SocketAddr, answered: Option<NodeId>) -> bool {
        self.lock().get_mut(&key(address)).is_some_and(|status| {
            let was_lost = std::mem::replace(&mut status.is_lost, answered.is_none());
            status.node = answered.or(status.node);
            status.failure.take_if(|_| was_lost && answered.is_some());
            was_lost != status.is_lost && !self.is_stopping.load(Relaxed)
        })
    }

    /// Records a failure, if the address is a seed that is not a running member.
    pub(crate) fn failed(
        &self,
        address: SocketAddr,
        reason: &str,
        is_present: impl FnOnce(NodeId) -> bool,
    ) {
        if let Some(status) = self.lock().get_mut(&key(address))
            && !status.node.is_some_and(is_present)
        {
            (status.failure, status.is_unlisted) = (Some(reason.to_owned()), false);
            status.is_mismatch = false;
        }
    }

    /// Marks the failure that was just recorded as a mismatch.
    pub(crate) fn mismatched(&self, address: SocketAddr) {
        if let Some(status) = self.lock().get_mut(&key(address)) {
            status.is_mismatch = true;
        }
    }

    pub(crate) fn is_mismatch(&self, address: SocketAddr) -> bool {
        (self.lock().get(&key(address))).is_some_and(|it| it.is_mismatch)
    }

    /// Clears the failure of a seed that became a member.
    pub(crate) fn joined(&self, member: &Profile) {
        let (mut seeds, node) = (self.lock(), Some(member.id()));
        if let Some(status) = seeds.get_mut(&key(member.address)) {
            status.node = node;
        }
        for status in seeds.values_mut().filter(|status| status.node == node) {
            status.failure = None;
        }
    }

    /// The node that a seed names at this address, or that answered there.
    pub(crate) fn node_at(&self, address: SocketAddr) -> Option<NodeId> {
        self.lock().get(&key(address))?.node
    }

    /// Ends the reports of lost seeds. The node needs none any more, and will abort its own dials.
    pub(crate) fn on_stopping(&self) {
        self.is_stopping.store(true, Relaxed);
    }

    pub(crate) fn on_strategy(&self, interval: Duration) {
        self.interval_secs.fetch_max(interval.as_secs(), Relaxed);
    }

    /// Marks the seeds that discovery no longer lists.
    pub(crate) fn expire(&self, now: Instant) {
        let passes = Duration::from_secs(self.interval_secs.load(Relaxed).saturating_mul(2));
        for status in self.lock().values_mut() {
            status.is_unlisted = status.proposed + UNLISTED_AFTER <= now;
            status
                .target
                .take_if(|_| status.is_unlisted && now.since(status.proposed) > passes);
        }
    }

    /// The failures of the seeds that `select` maps to a value. The second argument of `select` is true
    /// if discovery no longer lists the seed.
    pub(crate) fn failures<T: Ord>(
        &self,
        select: impl Fn(&Target, bool) -> Option<T>,
    ) -> Vec<(T, String)> {
        let failure = |(seed, status): (_, &Status)| {
            let reason = status.failure.as_ref()?;
            Some((select(seed, status.is_unlisted)?, reason.clone()))
        };
        let mut failures: Vec<_> = self.lock().iter().filter_map(failure).collect();
        failures.sort();
        failures
    }

    fn list<T>(&self, seed: Target, now: Instant, change: impl FnOnce(&mut Status) -> T) -> T {
        let mut seeds = self.lock();
        if seeds.len() >= SEEDS_MAX && !seeds.contains_key(&seed) {
            seeds.clear();
        }
        let status = seeds.entry(seed).or_default();
        status.failure.take_if(|_| status.is_unlisted);
        (status.proposed, status.is_unlisted) = (now, false);
        change(status)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Target, Status>> {
        self.seeds.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn key(address: SocketAddr) -> Target {
    Target::Peer(address.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(port: usize) -> SocketAddr {
        ([127, 0, 0, 1], port as u16).into()
    }

    #[test]
    fn a_seed_is_reported_once_until_it_changes() {
        let (seeds, seed, node) = (SeedTable::default(), address(1), Some(NodeId(1)));
        assert!(!seeds.dialed(seed, None), "nobody proposed it");
        seeds.propose(&EngineTarget::Address(seed), Instant::ORIGIN);
        let changes = [node, None, None, node].map(|answered| seeds.dialed(seed, answered));
        assert_eq!(changes, [false, true, false, true]);
    }

    #[test]
    fn a_full_table_still_reports_a_new_seed() {
        let seeds = SeedTable::default();
        for port in 1..=4 * SEEDS_MAX {
            seeds.propose(&EngineTarget::Address(address(port)), Instant::ORIGIN);
            assert!(seeds.dialed(address(port), None));
            assert!(seeds.lock().len() <= SEEDS_MAX);
        }
    }

    #[test]
    fn a_failure_ends_with_a_successful_lookup_or_with_the_listing() {
        let (seeds, host) = (SeedTable::default(), "h.invalid".parse().unwrap());
        let count = || {
            seeds
                .failures(|_, is_unlisted| (!is_unlisted).then_some(()))
                .len()
        };
        let (start, later) = (Instant::ORIGIN, Instant::ORIGIN + UNLISTED_AFTER);
        seeds.resolved(&host, Some("unknown"), start);
        seeds.propose(&EngineTarget::Address(address(1)), start);
        seeds.failed(address(1), "silent", |_| false);
        assert_eq!(count(), 2);
        seeds.resolved(&host, None, start);
        assert_eq!(count(), 1);
        seeds.expire(later);
        assert_eq!(count(), 0);
        seeds.propose(&EngineTarget::Address(address(1)), later);
        assert_eq!(count(), 0, "an expired reason does not return");
    }
}
