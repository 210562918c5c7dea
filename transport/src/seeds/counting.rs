//! What a list of seeds amounts to, by the table of seeds and a view: the bootstrap condition, the number
//! of nodes, and those that are missing.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use convoke_core::voting::Bootstrap;
use convoke_core::{NodeId, NodeName};

use super::Target;
use super::running::Running;
use super::table::SeedTable;
use crate::links::shared::command::Former;
use crate::net::peer::Peer;
use crate::view::View;

/// The bootstrap condition that needs a majority of these seeds.
///
/// A host counts as one seed, which cannot be met until a [`SeedList`](crate::discovery::SeedList) has found
/// its nodes.
pub fn bootstrap(targets: &[Target]) -> Bootstrap {
    let mut seeds = Vec::new();
    let mut hosts = Vec::new();
    for target in targets {
        match target {
            Target::Peer(peer) => seeds.push(peer.clone()),
            Target::NameAt(name, _) | Target::Word(name) => seeds.push(name.clone().into()),
            Target::Domain(domain, port) => hosts.push((domain.clone(), *port)),
        }
    }
    if hosts.is_empty() {
        Bootstrap::Seeds(seeds)
    } else {
        Bootstrap::SeedsAndHosts(seeds, hosts)
    }
}

/// The static seeds that are not running members. One that has been a member is listed by its name.
#[derive(Debug, Default)]
pub struct AbsentSeeds {
    /// Those that were not removed.
    pub missing: BTreeSet<Target>,
    /// Those that were.
    pub removed: BTreeSet<Target>,
    /// The addresses that may be of either kind.
    pub unidentified: BTreeSet<Target>,
}

impl SeedTable {
    /// Replaces each address in a bootstrap condition by the node that answered there or advertises it. A
    /// seed then counts even if it advertises another address, and only once if it is listed in several forms.
    pub(crate) fn name_seeds(
        &self,
        mut bootstrap: Bootstrap,
        advertiser: impl Fn(SocketAddr) -> Option<NodeName>,
    ) -> Bootstrap {
        if let Bootstrap::Seeds(seeds) | Bootstrap::SeedsAndHosts(seeds, _) = &mut bootstrap {
            for seed in seeds {
                if let Peer::Address(at) = *seed
                    && let Some(name) = self.identified(at).or_else(|| advertiser(at))
                {
                    *seed = Peer::Name(name);
                }
            }
        }
        bootstrap
    }

    /// What the targets stand for. A host that no pass has looked up is left out.
    pub(crate) fn expand(&self, targets: &[Target], view: &View) -> Vec<Target> {
        let seeds = |target: &Target| {
            // A pass may still be waiting for the lookup of such a word.
            let is_local =
                matches!(target, Target::Word(word) if view.running_member(word).is_some());
            if is_local || target.endpoint().is_none() {
                return vec![target.as_written()];
            }
            self.stands_for(target).unwrap_or_default()
        };
        targets.iter().flat_map(seeds).collect()
    }

    /// The number of distinct nodes that the targets stand for, running or not.
    pub(crate) fn node_count(&self, targets: &[Target], view: &View) -> usize {
        let running = Running::new(view, self);
        let nodes = self.expand(targets, view).into_iter().map(|seed| {
            let member = running.member(&seed).map(|it| it.name.id());
            member.or_else(|| self.node_of(&seed)).ok_or(seed)
        });
        nodes.collect::<BTreeSet<_>>().len()
    }

    /// Whether every host has been looked up, and its nodes run.
    pub(crate) fn are_found(&self, targets: &[Target], view: &View) -> bool {
        let running = Running::new(view, self);
        let all_run = |seeds: Vec<Target>| seeds.iter().all(|it| running.member(it).is_some());
        let mut hosts = targets.iter().filter(|it| it.endpoint().is_some());
        hosts.all(|host| self.stands_for(host).is_some_and(all_run))
    }

    /// Those of the seeds that the targets stand for that are not running.
    pub(crate) fn not_running(&self, targets: &[Target], view: &View) -> Vec<Target> {
        let running = Running::new(view, self);
        let mut seeds = self.expand(targets, view);
        seeds.retain(|seed| running.member(seed).is_none());
        seeds
    }

    /// Sorts seeds that are [not running](Self::not_running) by what the engine knows of former members.
    pub(crate) fn sort_out(&self, seeds: Vec<Target>, (known, tombstones): Former) -> AbsentSeeds {
        let mut absent = AbsentSeeds::default();
        for seed in seeds {
            let node = self.node_of(&seed);
            let former = known.iter().find(|it| match node {
                Some(id) => it.name.id() == id,
                None => seed == Target::Peer(it.address.into()),
            });
            let node = node.or(former.map(|it| it.name.id()));
            let admission = former.map(|it| it.standing.life.admission);
            let is_removed =
                |&(id, removed): &(NodeId, _)| Some(id) == node && admission <= Some(removed);
            let group = if tombstones.iter().any(is_removed) {
                &mut absent.removed
            } else if node.is_none() && seed.endpoint().is_none() && !tombstones.is_empty() {
                // A tombstone has no address, so any of them may be this seed's.
                &mut absent.unidentified
            } else {
                &mut absent.missing
            };
            group.insert(former.map_or(seed, |it| Target::Peer(it.name.clone().into())));
        }
        absent
    }

    /// The node that a seed names, or that was found at its address.
    fn node_of(&self, seed: &Target) -> Option<NodeId> {
        match seed {
            Target::Peer(Peer::Address(address)) => self.node_at(*address),
            Target::Peer(Peer::Name(name)) | Target::NameAt(name, _) | Target::Word(name) => {
                Some(name.id())
            }
            Target::Domain(..) => None,
        }
    }
}
