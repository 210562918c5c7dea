//! When new nodes may form their first voter set.

use crate::model::config::{Config, QuorumRule};
use crate::model::member::Profile;
pub use crate::model::seed::Seed;

/// What a node that has never been in a cluster waits for before it has quorum. Joining a member
/// that has quorum always ends the wait.
///
/// With discovery, the node also waits for its seeds to answer, and forms no cluster if any of them
/// has one: see [`Engine::propose`](crate::Engine::propose). A node that its own discovery lists waits for at
/// least a second, because it may be replacing a seed of a running cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Bootstrap {
    /// The node waits for no other node, and has quorum as a cluster of one. Nodes that start
    /// separately each have quorum until they meet.
    #[default]
    Alone,
    /// A majority of these seeds. The node itself counts if it is listed. If it is the only seed, it
    /// waits for one discovery interval before it runs alone, because it may be replacing a member.
    Seeds(Vec<Seed>),
    /// Like `Seeds`, while no node is known at some of the listed hosts, which are given with their ports.
    /// Each counts as a seed that has not been met.
    #[doc(hidden)]
    SeedsAndHosts(Vec<Seed>, Vec<(String, u16)>),
    /// A majority of this many nodes, the node itself included. Nodes that may not vote do not count.
    Expect(u32),
    /// A cluster that another node formed. The node never proposes the first voter set, but it
    /// counts towards the bootstrap condition of a node that does.
    JoinOnly,
    /// Like `Alone`, for the only node that is not [`Bootstrap::JoinOnly`]. It also forms the cluster if
    /// it joins one of the others, instead of being joined.
    Founder,
}

impl Bootstrap {
    /// The condition that applies to `node`. A worker that waits for others forms no cluster. One that
    /// is to run alone does so, or a node that an operator joins to it would find no voter set.
    pub(crate) fn of(self, node: &Profile) -> Self {
        match node.version.state().is_worker && self != Self::Alone {
            true => Self::JoinOnly,
            false => self.normalized(),
        }
    }

    /// The same condition without repeated seeds.
    pub(crate) fn normalized(mut self) -> Self {
        if let Self::Seeds(seeds) | Self::SeedsAndHosts(seeds, _) = &mut self {
            seeds.sort_unstable();
            seeds.dedup();
        }
        if let Self::SeedsAndHosts(_, hosts) = &mut self {
            hosts.sort_unstable();
            hosts.dedup();
        }
        self
    }

    /// The listed nodes.
    #[doc(hidden)]
    pub fn seeds(&self) -> &[Seed] {
        match self {
            Self::Seeds(seeds) | Self::SeedsAndHosts(seeds, _) => seeds,
            _ => &[],
        }
    }

    /// The listed hosts at which no node is known.
    #[doc(hidden)]
    pub fn hosts(&self) -> &[(String, u16)] {
        match self {
            Self::SeedsAndHosts(_, hosts) => hosts,
            _ => &[],
        }
    }

    /// The number of listed nodes and hosts.
    pub(crate) fn listed(&self) -> usize {
        self.seeds().len() + self.hosts().len()
    }

    /// How many voters the cluster is meant to have, or zero if the condition does not say.
    pub(crate) fn size(&self) -> u32 {
        match self {
            Self::Expect(nodes) => *nodes,
            _ => u32::try_from(self.listed()).unwrap_or(u32::MAX),
        }
    }

    /// How many seeds or nodes must meet.
    pub(crate) fn needed(&self) -> usize {
        match self {
            Self::Expect(nodes) => *nodes as usize / 2 + 1,
            Self::JoinOnly => usize::MAX,
            _ => self.listed() / 2 + 1,
        }
    }

    pub(crate) fn lists(&self, node: &Profile) -> bool {
        self.seeds()
            .iter()
            .any(|seed| seed.is(&node.name, node.address))
    }

    /// Whether `node` meets the condition by itself.
    pub(crate) fn is_met_by(&self, node: &Profile) -> bool {
        self.weight(node) >= self.needed()
    }

    /// Whether the node forms a cluster only once discovery has succeeded, and each seed has answered or
    /// has a closed port. A founder, and a node that is told to run alone, wait only for a time.
    pub(crate) fn needs_evidence(&self, config: &Config) -> bool {
        matches!(
            self,
            Self::Alone | Self::Seeds(_) | Self::SeedsAndHosts(..) | Self::Expect(2..)
        ) && !config.has_founder
            && config.quorum != QuorumRule::None
    }

    /// How many seeds that do not answer may be a cluster, in the view of `met` nodes that have met.
    pub(crate) fn rivals_min(&self, met: usize) -> usize {
        match self.needed() {
            // The founder knows the real majority, and waits for that many itself.
            _ if *self == Self::JoinOnly => met,
            1 => met.min(2),
            needed => needed,
        }
    }

    /// How many seeds or nodes `node` counts as. It may be listed twice: by name and by address.
    pub(in crate::voting) fn weight(&self, node: &Profile) -> usize {
        if self.listed() == 0 {
            let is_worker = node.version.state().is_worker;
            return usize::from(!(matches!(self, Self::Expect(_)) && is_worker));
        }
        let seeds = self.seeds().iter();
        seeds.filter(|it| it.is(&node.name, node.address)).count()
    }
}
