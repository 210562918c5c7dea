//! The seeds that discovery proposed, and why any of them could not be joined.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::voting::{Bootstrap, Seed as BootstrapSeed};
use convoke_core::{Engine, Instant, NodeId, NodeName, Profile, Target};

use crate::quic::address_of;
use crate::quic::shared::SeedFailures;

/// Seeds that are remembered. Before more all are forgotten: what is lost is told once more then.
const SEEDS_MAX: usize = 1024;
/// A seed that was not proposed for this long is taken to be no longer listed.
const UNLISTED_AFTER: Duration = Duration::from_secs(30);

/// What is to be told of a seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// It can't be reached any more, or could not at the first try.
    Lost,
    /// It is reached after all.
    Found,
}

/// Seeds by address.
#[derive(Debug, Default)]
pub(crate) struct Seeds {
    seeds: HashMap<SocketAddr, Seed>,
    failures: BTreeMap<SocketAddr, String>,
    unpublished: bool,
    /// As configured.
    bootstrap: Bootstrap,
    /// The nodes that answered at the addresses in `bootstrap`.
    names: HashMap<SocketAddr, NodeName>,
}

#[derive(Debug, Default)]
struct Seed {
    proposed: Instant,
    /// Whether the last dial failed.
    lost: bool,
    /// The node that was named or that answered. It may advertise another address.
    node: Option<NodeId>,
}

impl Seeds {
    pub(crate) fn new(bootstrap: Bootstrap) -> Self {
        Self {
            bootstrap,
            ..Self::default()
        }
    }

    pub(crate) fn set_bootstrap(&mut self, bootstrap: Bootstrap) {
        self.names.retain(|address, _| lists(&bootstrap, *address));
        self.bootstrap = bootstrap;
    }

    /// The bootstrap condition, with names for the addresses whose nodes are known. A seed then
    /// counts even if it advertises another address, and only once if it is listed in several forms.
    pub(crate) fn bootstrap(&self, engine: &Engine) -> Bootstrap {
        name_seeds(&self.bootstrap, |address| {
            let mut members = engine.members().map(|(_, member)| member);
            let mut advertiser =
                || members.find(|of| of.is_present() && of.profile.address == address);
            let answered = self.names.get(&address);
            answered
                .or_else(|| Some(&advertiser()?.profile.name))
                .cloned()
        })
    }

    /// Whether the bootstrap condition lists this address.
    pub(crate) fn lists(&self, address: SocketAddr) -> bool {
        lists(&self.bootstrap, address)
    }

    /// Records who answered at an address. Returns whether [`Seeds::bootstrap`] changed.
    pub(crate) fn identify(&mut self, address: SocketAddr, name: &NodeName) -> bool {
        lists(&self.bootstrap, address)
            && self.names.insert(address, name.clone()).as_ref() != Some(name)
    }

    /// Discovery proposed it.
    pub(crate) fn propose(&mut self, target: &Target, now: Instant) {
        let address = address_of(target);
        if self.seeds.len() >= SEEDS_MAX && !self.seeds.contains_key(&address) {
            self.seeds.clear();
            self.failures.clear();
            self.unpublished = true;
        }
        let seed = self.seeds.entry(address).or_default();
        seed.proposed = now;
        if let Target::Node(contact) = target {
            seed.node = Some(contact.id());
        }
    }

    /// It was dialed, and this node answered or none did. Returns what has changed by that.
    pub(crate) fn dialed(&mut self, target: &Target, answered: Option<NodeId>) -> Option<Change> {
        let seed = self.seeds.get_mut(&address_of(target))?;
        seed.node = answered.or(seed.node);
        match (
            std::mem::replace(&mut seed.lost, answered.is_none()),
            answered,
        ) {
            (false, None) => Some(Change::Lost),
            (true, Some(_)) => {
                self.unpublished |= self.failures.remove(&address_of(target)).is_some();
                Some(Change::Found)
            }
            _ => None,
        }
    }

    /// Records a failure, if the address is a seed that is not a running member.
    pub(crate) fn failed(
        &mut self,
        address: SocketAddr,
        reason: &str,
        is_present: impl FnOnce(NodeId) -> bool,
    ) {
        let seed = self.seeds.get(&address);
        if seed.is_some_and(|seed| !seed.node.is_some_and(is_present)) {
            let previous = self.failures.insert(address, reason.to_owned());
            self.unpublished |= previous.as_deref() != Some(reason);
        }
    }

    /// Clears the failure of a seed that became a member.
    pub(crate) fn joined(&mut self, member: &Profile) {
        if let Some(seed) = self.seeds.get_mut(&member.address) {
            seed.node = Some(member.id());
        }
        let before = self.failures.len();
        self.failures
            .retain(|address, _| self.seeds[address].node != Some(member.id()));
        self.unpublished |= self.failures.len() < before;
    }

    /// Clears the failures of seeds that discovery no longer lists.
    pub(crate) fn expire(&mut self, now: Instant) {
        let before = self.failures.len();
        self.failures
            .retain(|address, _| now - self.seeds[address].proposed < UNLISTED_AFTER);
        self.unpublished |= self.failures.len() < before;
    }

    pub(crate) fn publish(&mut self, to: &SeedFailures) {
        if std::mem::take(&mut self.unpublished) {
            to.store(Arc::new(self.failures.clone().into_iter().collect()));
        }
    }
}

/// Replaces each address in a list of seeds by the name of its node, if `name` knows it.
pub(crate) fn name_seeds(
    bootstrap: &Bootstrap,
    name: impl Fn(SocketAddr) -> Option<NodeName>,
) -> Bootstrap {
    let mut named = bootstrap.clone();
    if let Bootstrap::Seeds(seeds) = &mut named {
        for seed in seeds {
            if let BootstrapSeed::Address(address) = seed
                && let Some(name) = name(*address)
            {
                *seed = BootstrapSeed::Name(name);
            }
        }
    }
    named
}

fn lists(bootstrap: &Bootstrap, address: SocketAddr) -> bool {
    matches!(bootstrap, Bootstrap::Seeds(seeds) if seeds.contains(&BootstrapSeed::Address(address)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_is_told_of_once_until_it_changes() {
        let seed = Target::Address(SocketAddr::from(([127, 0, 0, 1], 1)));
        let mut seeds = Seeds::default();
        assert_eq!(seeds.dialed(&seed, None), None, "nobody proposed it");
        seeds.propose(&seed, Instant::ORIGIN);
        assert_eq!(seeds.dialed(&seed, Some(NodeId(1))), None);
        assert_eq!(seeds.dialed(&seed, None), Some(Change::Lost));
        assert_eq!(seeds.dialed(&seed, None), None);
        assert_eq!(seeds.dialed(&seed, Some(NodeId(1))), Some(Change::Found));
    }

    #[test]
    fn however_many_there_were_a_new_one_is_told_of() {
        let seed = |n: u16| Target::Address(SocketAddr::from(([127, 0, 0, 1], n)));
        let mut seeds = Seeds::default();
        for n in 1..=4 * SEEDS_MAX as u16 {
            seeds.propose(&seed(n), Instant::ORIGIN);
            assert_eq!(seeds.dialed(&seed(n), None), Some(Change::Lost));
            assert!(seeds.seeds.len() <= SEEDS_MAX);
        }
    }
}
