//! Everything that the node has found out about its seeds.
//!
//! Discovery records what the lookup of a seed gave, under the seed as it is written. The driver records
//! what a dial gave, under the address. Nothing waits, logs or does I/O under the lock.

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use convoke_core::{Host, Instant, NodeId, NodeName, Profile, Seed, Target as EngineTarget};
use tokio::sync::Notify;

use super::rounds::Rounds;
use super::{Target, TargetError};
use crate::net::failure::Failure;

/// Room for the lookups or the addresses of two discovery passes. A full table is emptied. That makes
/// lasting failures appear in the log again, but no new failure is missed.
const SEEDS_MAX: usize = 2 * convoke_discovery::SEEDS_MAX;
/// A seed that was not proposed for this long is taken to be no longer listed.
const UNLISTED_AFTER: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(crate) struct SeedTable {
    rows: Mutex<Rows>,
    /// Notified when discovery lists an address that it did not list before.
    pub(crate) listed: Notify,
    /// The longest interval of the node's strategies, in seconds.
    interval_secs: AtomicU64,
    is_stopping: AtomicBool,
}

#[derive(Debug, Default)]
struct Rows {
    lookups: HashMap<Target, Lookup>,
    places: HashMap<SocketAddr, Place>,
    /// A lookup that has not failed since this time is no longer made.
    expired: Option<Instant>,
    rounds: Rounds,
}

/// A seed as it is written.
#[derive(Debug, Default, PartialEq)]
struct Lookup {
    /// When and why its last lookup failed.
    failure: Option<(Instant, TargetError)>,
    /// What a static seed stood for at its last successful lookup, or else as it is written.
    stands_for: Option<Vec<Target>>,
    meaning: Option<Meaning>,
}

/// What a seed of one word has turned out to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// The node `word@127.0.0.1` has run.
    Local,
    /// A member has run on the host `word`.
    Host,
}

/// The address of a seed.
#[derive(Debug, Default)]
struct Place {
    listed: Instant,
    /// Whether its failure is too old to report.
    is_unlisted: bool,
    /// How it was last proposed.
    target: Option<EngineTarget>,
    /// The host name that resolved to it, unless the target has that.
    host: Option<Host>,
    /// The node that the seed names, or that answered here. That node may advertise another address.
    node: Option<NodeId>,
    /// The node that answered here, if the bootstrap condition lists the address.
    identified: Option<NodeName>,
    /// Whether the last dial failed.
    is_lost: bool,
    failure: Option<Failure>,
}

/// Lookups.
impl SeedTable {
    /// Records the outcome of a lookup, and logs it if it has changed.
    pub(crate) fn resolved(&self, seed: &Target, failure: Option<&TargetError>, now: Instant) {
        let mut rows = self.lock();
        let earlier = match failure {
            None => {
                let earlier = rows.lookups.get_mut(seed).and_then(|it| it.failure.take());
                if rows.lookups.get(seed) == Some(&Lookup::default()) {
                    rows.lookups.remove(seed);
                }
                earlier
            }
            Some(reason) => {
                let lookup = row(&mut rows.lookups, seed.clone());
                lookup.failure.replace((now, reason.clone()))
            }
        };
        if let Some((last, _)) = earlier {
            rows.rounds.on_named_again(last);
        }
        drop(rows);
        match (earlier, failure) {
            (None, Some(error)) if !self.is_stopping.load(Relaxed) => {
                tracing::warn!(%seed, %error, "seed does not resolve; retrying");
            }
            (Some(_), None) => tracing::info!(%seed, "seed resolves again"),
            _ => {}
        }
    }

    /// The failed lookups of the seeds that `select` maps to a value, sorted. The second argument of
    /// `select` is true if discovery no longer lists the seed.
    pub(crate) fn unresolved<T: Ord>(
        &self,
        select: impl Fn(&Target, bool) -> Option<T>,
    ) -> Vec<(T, String)> {
        let rows = self.lock();
        let failure = |(seed, lookup): (_, &Lookup)| {
            let (at, reason) = lookup.failure.as_ref()?;
            Some((select(seed, Some(*at) <= rows.expired)?, reason.to_string()))
        };
        let mut failures: Vec<_> = rows.lookups.iter().filter_map(failure).collect();
        failures.sort();
        failures
    }

    /// Records a successful pass of a strategy, and returns whether it ends a [round](Rounds).
    pub(crate) fn on_pass(&self, strategy: usize, is_settled: bool, now: Instant) -> bool {
        self.lock().rounds.on_pass(strategy, is_settled, now)
    }

    /// The engine has found that discovery gives partial answers.
    pub(crate) fn on_partial_answers(&self) {
        self.lock().rounds.on_partial_answers();
    }

    /// The listed seeds whose lookup fails, each with whether it may be running.
    pub(crate) fn failed_lookups(&self) -> Vec<(Target, bool)> {
        let rows = self.lock();
        let began = rows.rounds.listed_since();
        let recent = |(seed, lookup): (&Target, &Lookup)| {
            let (_, error) = lookup.failure.as_ref().filter(|(at, _)| *at >= began)?;
            Some((seed.clone(), error.is_silent))
        };
        rows.lookups.iter().filter_map(recent).collect()
    }

    /// Records what a static seed stands for. After a failed lookup the previous result remains, so that a
    /// DNS outage changes no count.
    pub(crate) fn set_stands_for(&self, target: &Target, seeds: &[Target], is_found: bool) {
        let mut rows = self.lock();
        let known = &mut row(&mut rows.lookups, target.clone()).stands_for;
        if is_found || known.is_none() {
            *known = Some(seeds.to_vec());
        }
    }

    pub(super) fn stands_for(&self, target: &Target) -> Option<Vec<Target>> {
        self.lock().lookups.get(target)?.stands_for.clone()
    }

    pub(crate) fn set_meaning(&self, word: &Target, meaning: Meaning) {
        row(&mut self.lock().lookups, word.clone()).meaning = Some(meaning);
    }

    pub(crate) fn meaning(&self, word: &Target) -> Option<Meaning> {
        self.lock().lookups.get(word)?.meaning
    }

    /// Forgets a static seed that is no longer configured.
    pub(crate) fn unlist(&self, target: &Target) {
        self.lock().lookups.remove(target);
    }
}

/// Addresses.
impl SeedTable {
    /// Records that an address was proposed, perhaps with the node that is expected there.
    pub(crate) fn propose(&self, target: &EngineTarget, now: Instant) {
        let (address, node) = match target {
            EngineTarget::Node(contact) => (contact.address, Some(contact.id())),
            EngineTarget::Address(address) => (*address, None),
        };
        let is_new = self.list(address, now, |it| {
            it.node = node.or(it.node);
            it.target.replace(target.clone()).is_none()
        });
        if is_new {
            self.listed.notify_waiters();
        }
    }

    pub(crate) fn is_proposed(&self, address: SocketAddr) -> bool {
        (self.lock().places.get(&address)).is_some_and(|it| it.target.is_some())
    }

    /// Records that a listed host name has resolved to these addresses.
    pub(crate) fn set_host(&self, host: &Host, addresses: &[SocketAddr], now: Instant) {
        for &address in addresses {
            self.list(address, now, |it| it.host = Some(host.clone()));
        }
    }

    /// The host name that a proposed seed was found under, if it has one.
    pub(crate) fn host(&self, seed: &EngineTarget) -> Option<Host> {
        let host = match seed {
            EngineTarget::Node(contact) => contact.name.host(),
            EngineTarget::Address(address) => self.lock().places.get(address)?.host.clone()?,
        };
        matches!(host, Host::Domain(_)).then_some(host)
    }

    /// The proposed seeds, each with its node if that is known, sorted by address.
    pub(crate) fn proposed(&self) -> Vec<(EngineTarget, Option<NodeId>)> {
        let seed = |(&address, it): (_, &Place)| Some((address, (it.target.clone()?, it.node)));
        let seeds: BTreeMap<SocketAddr, _> = self.lock().places.iter().filter_map(seed).collect();
        seeds.into_values().collect()
    }

    /// Records which node answered a dial, if any. Returns whether this is a seed that has become
    /// unreachable, or reachable again, before the node began to stop.
    pub(crate) fn dialed(&self, address: SocketAddr, answered: Option<NodeId>) -> bool {
        self.lock().places.get_mut(&address).is_some_and(|place| {
            let was_lost = std::mem::replace(&mut place.is_lost, answered.is_none());
            place.node = answered.or(place.node);
            place.failure.take_if(|_| was_lost && answered.is_some());
            was_lost != place.is_lost && !self.is_stopping.load(Relaxed)
        })
    }

    /// Records which node answered at an address of the bootstrap condition. Returns whether that is news.
    pub(crate) fn identify(&self, address: SocketAddr, name: &NodeName) -> bool {
        let mut rows = self.lock();
        let known = &mut row(&mut rows.places, address).identified;
        known.replace(name.clone()).as_ref() != Some(name)
    }

    /// Forgets who answered at the addresses that the bootstrap condition no longer lists.
    pub(crate) fn retain_identified(&self, listed: &[Seed]) {
        for (&address, place) in &mut self.lock().places {
            place
                .identified
                .take_if(|_| !listed.contains(&address.into()));
        }
    }

    pub(super) fn identified(&self, address: SocketAddr) -> Option<NodeName> {
        self.lock().places.get(&address)?.identified.clone()
    }

    /// Records a failure, if the address is a seed that is not a running member.
    pub(crate) fn failed(
        &self,
        address: SocketAddr,
        failure: Failure,
        is_present: impl FnOnce(NodeId) -> bool,
    ) {
        if let Some(place) = self.lock().places.get_mut(&address)
            && !place.node.is_some_and(is_present)
        {
            place.failure = Some(Failure { address, ..failure });
            place.is_unlisted = false;
        }
    }

    /// The latest failure of each listed address that has one, sorted by address.
    pub(crate) fn failures(&self) -> Vec<Failure> {
        let failure = |it: &Place| it.failure.clone().filter(|_| !it.is_unlisted);
        let mut failures: Vec<_> = self.lock().places.values().filter_map(failure).collect();
        failures.sort_by_key(|it| it.address);
        failures
    }

    /// Clears the failure of a seed that became a member.
    pub(crate) fn joined(&self, member: &Profile) {
        let places = &mut self.lock().places;
        let node = Some(member.id());
        if let Some(place) = places.get_mut(&member.address) {
            place.node = node;
        }
        for place in places.values_mut().filter(|it| it.node == node) {
            place.failure = None;
        }
    }

    /// The node that a seed names at this address, or that answered there.
    pub(super) fn node_at(&self, address: SocketAddr) -> Option<NodeId> {
        self.lock().places.get(&address)?.node
    }

    fn list<T>(
        &self,
        address: SocketAddr,
        now: Instant,
        change: impl FnOnce(&mut Place) -> T,
    ) -> T {
        let mut rows = self.lock();
        let place = row(&mut rows.places, address);
        place.failure.take_if(|_| place.is_unlisted);
        place.listed = now;
        place.is_unlisted = false;
        change(place)
    }
}

impl SeedTable {
    /// Ends the reports of lost seeds. The node needs none any more, and will abort its own dials.
    pub(crate) fn on_stopping(&self) {
        self.is_stopping.store(true, Relaxed);
    }

    /// Adds a strategy, and returns its number.
    pub(crate) fn on_strategy(&self, interval: Duration) -> usize {
        self.interval_secs.fetch_max(interval.as_secs(), Relaxed);
        self.lock().rounds.add()
    }

    /// Marks the seeds that discovery no longer lists.
    pub(crate) fn expire(&self, now: Instant) {
        let passes = self.two_passes();
        let mut rows = self.lock();
        rows.expired =
            (now - Instant::ORIGIN >= UNLISTED_AFTER).then(|| now.before(UNLISTED_AFTER));
        for place in rows.places.values_mut() {
            let age = now.since(place.listed);
            place.is_unlisted = age >= UNLISTED_AFTER;
            place.target.take_if(|_| place.is_unlisted && age > passes);
        }
    }

    fn two_passes(&self) -> Duration {
        Duration::from_secs(self.interval_secs.load(Relaxed).saturating_mul(2))
    }

    fn lock(&self) -> MutexGuard<'_, Rows> {
        self.rows.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn row<K: Hash + Eq, R: Default>(rows: &mut HashMap<K, R>, key: K) -> &mut R {
    if rows.len() >= SEEDS_MAX && !rows.contains_key(&key) {
        rows.clear();
    }
    rows.entry(key).or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::failure::Cause;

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
            assert!(seeds.lock().places.len() <= SEEDS_MAX);
        }
    }

    #[test]
    fn a_failure_ends_with_a_successful_lookup_or_with_the_listing() {
        let (seeds, host) = (SeedTable::default(), "h.invalid".parse().unwrap());
        let count = || {
            let unresolved = seeds.unresolved(|_, is_unlisted| (!is_unlisted).then_some(()));
            unresolved.len() + seeds.failures().len()
        };
        let (start, later) = (Instant::ORIGIN, Instant::ORIGIN + UNLISTED_AFTER);
        let error = TargetError::new("unknown".into());
        seeds.resolved(&host, Some(&error), start);
        seeds.propose(&EngineTarget::Address(address(1)), start);
        let silent = Failure::new(address(1), Cause::Unreachable, "did not respond");
        seeds.failed(address(1), silent, |_| false);
        assert_eq!(count(), 2);
        seeds.resolved(&host, None, start);
        assert_eq!(count(), 1);
        seeds.resolved(&host, Some(&error), start);
        seeds.expire(later);
        assert_eq!(count(), 0);
        seeds.propose(&EngineTarget::Address(address(1)), later);
        assert_eq!(count(), 0, "an expired reason does not return");
    }

    #[test]
    fn a_failed_lookup_counts_until_each_strategy_has_omitted_it_twice() {
        let seeds = SeedTable::default();
        let [quick, slow, settled] =
            [1, 60, 5].map(|it| seeds.on_strategy(Duration::from_secs(it)));
        let host = "h.invalid".parse().unwrap();
        let mut now = Instant::ORIGIN;
        seeds.resolved(&host, Some(&TargetError::new("unknown".into())), now);
        let counts = [settled, quick, quick, slow, slow, quick, quick, slow].map(|strategy| {
            now += Duration::from_secs(1);
            (seeds.on_pass(strategy, strategy == settled, now))
                .then(|| seeds.failed_lookups().len())
        });
        assert_eq!(
            counts,
            [None, None, None, Some(1), None, Some(1), None, Some(0)]
        );
    }

    /// Runs a pass for each character, which names the seed if it is 1. Returns in how many it counts.
    fn counted(seeds: &SeedTable, answers: &str) -> usize {
        let strategy = seeds.on_strategy(Duration::from_secs(2));
        let host = "h.invalid".parse().unwrap();
        let error = TargetError::new("unknown".into());
        let mut now = Instant::ORIGIN;
        let counts = |answer: &char| {
            now += Duration::from_secs(1);
            if *answer == '1' {
                seeds.resolved(&host, Some(&error), now);
            }
            now += Duration::from_secs(1);
            seeds.on_pass(strategy, false, now) && !seeds.failed_lookups().is_empty()
        };
        answers.chars().filter(counts).count()
    }

    #[test]
    fn partial_answers_must_omit_a_failed_lookup_twelve_times() {
        let omitted = "0".repeat(20);
        let after = |answers| counted(&SeedTable::default(), &format!("{answers}{omitted}"));
        assert_eq!(after("111"), 3 + 1);
        assert_eq!(after("101"), 3 + 11);
        let seeds = SeedTable::default();
        seeds.on_partial_answers();
        assert_eq!(counted(&seeds, &format!("111{omitted}")), 3 + 11);
    }
}
