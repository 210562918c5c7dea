//! What an operator is told about quorum.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use super::first_set::bootstrap::{Bootstrap, Seed};
use super::voters::{Seats, VoterSet};
use crate::members::Roster;
use crate::members::membership::Withdrawal;
use crate::model::config::{Config, QuorumRule, SplitBrain};
use crate::model::hazard::Hazard;
use crate::model::name::{NodeId, NodeName};
use crate::model::setting_names::Setting;

/// The most names that one message lists.
const NAMES_SHOWN_MAX: usize = 8;

/// A node's voter set, how many voters it may lose, and why it has no quorum if it has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuorumStatus {
    pub(super) set: Option<Arc<VoterSet>>,
    pub(super) missing: Seats,
    /// The voters that an operator has removed without quorum. They keep their seats until the next vote.
    pub(super) removed: Seats,
    pub(super) unwritable: Seats,
    /// The voters that are healthy and can write.
    pub(super) working: Seats,
    pub(crate) margin: Option<usize>,
    /// The other members would keep quorum after a graceful stop of this node.
    pub(crate) is_spare: bool,
    pub(crate) reason: Option<NoQuorum>,
    pub(crate) awaited: Option<NoQuorum>,
    pub(crate) withdrawal: Option<Withdrawal>,
}

/// Why stopping a node now could cost the other members their quorum. `Display` also gives the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum UnsafeStop {
    /// The node has no quorum, or cannot tell yet.
    NoQuorum,
    /// Too few working voters would remain. The listed voters are stopped, suspected or unable to write.
    NoMargin(Vec<NodeName>),
}

/// Why a node has no quorum. `Display` also gives the remedy, except with `{:#}`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NoQuorum {
    /// The node is new, and waits for its [`Bootstrap`] condition.
    #[non_exhaustive]
    Bootstrap {
        /// How many seeds or nodes it has met.
        met: usize,
        /// How many it must meet.
        needed: usize,
        /// The listed seeds that it has not met.
        seeds: Vec<Seed>,
        /// The listed hosts at which no node is known, as `host:port`.
        hosts: Vec<String>,
    },
    /// The node is new, and waits for discovery, or for the seeds at these addresses to say whether
    /// they have a cluster.
    Seeds(Vec<SocketAddr>),
    /// The node is new and may only join: see [`Bootstrap::JoinOnly`].
    JoinOnly,
    /// The node joined a cluster and has not received a voter set.
    NoVoterSet,
    /// These voters are unreachable, and the others are not a quorum.
    VotersUnreachable(Vec<NodeName>),
    /// Enough voters appear to be alive, but they have not confirmed quorum. The listed voters are
    /// unreachable.
    Unconfirmed(Vec<NodeName>),
    /// The node counts members instead of voters, and reaches too few. It counts members under a
    /// static rule, or while it has no voter set.
    TooFewMembers,
    /// Replies are so late that the node might not notice a partition in time.
    Overloaded,
    /// The node is new and is the only seed. It waits briefly for the members of a running cluster to
    /// dial it.
    OnlySeed,
    /// The node was removed from its cluster or lost a name conflict, and its configuration names a
    /// cluster. It waits for an operator.
    Removed,
    /// The member list shows a quorum, but too few voters have answered a ping within the quorum bound.
    /// The listed voters are silent. Only a node with short timers checks that.
    Unanswered(Vec<NodeName>),
}

impl QuorumStatus {
    /// The version of the voter set. Each vote adds one, or more if it also raises the fencing tokens.
    /// `None` while the node has no set.
    pub fn epoch(&self) -> Option<u64> {
        self.set.as_ref().map(|set| set.version.epoch)
    }

    /// The voters, in no particular order.
    pub fn voters(&self) -> impl Iterator<Item = &NodeName> {
        self.set
            .iter()
            .flat_map(|set| &set.voters)
            .map(|voter| &voter.name)
    }

    /// The voters that are not on this node's side, sorted. One that was removed without quorum is among
    /// them until the others have voted it out.
    pub fn unreachable(&self) -> Vec<NodeName> {
        let all = self.set.as_ref().map(|set| set.all()).unwrap_or_default();
        self.names(all.without(all.without(self.missing).without(self.removed)))
    }

    /// The unreachable voters that still count towards quorum, sorted.
    #[doc(hidden)]
    pub fn missing(&self) -> Vec<NodeName> {
        self.names(self.missing)
    }

    /// How the node came to be outside its cluster, if it is and that is known.
    #[doc(hidden)]
    pub fn withdrawal(&self) -> Option<&Withdrawal> {
        self.withdrawal.as_ref()
    }

    /// The voters that have reported a failing disk, sorted. They cannot vote.
    pub fn unwritable(&self) -> Vec<NodeName> {
        self.names(self.unwritable)
    }

    /// How many more voters may crash, whichever they are, before the rest lose quorum or the ability
    /// to vote. Under a static rule it counts members. `None` without quorum.
    pub fn margin(&self) -> Option<usize> {
        self.margin
    }

    /// Checks that the other members would keep quorum if this node stopped gracefully now.
    ///
    /// # Errors
    /// If this node has no quorum, or too few working voters would remain.
    pub fn check_stop(&self) -> Result<(), UnsafeStop> {
        self.is_spare.ok_or_else(|| self.unsafe_stop())
    }

    /// Checks that the other members would keep quorum if these running members stopped at once. That
    /// leaves no time for a vote, so they count as crashed. `config` is this node's.
    ///
    /// # Errors
    /// If this node has no quorum, or too few working voters would remain.
    #[doc(hidden)]
    pub fn check_stop_of(&self, members: &[NodeId], config: &Config) -> Result<(), UnsafeStop> {
        if config.quorum == QuorumRule::None && config.split_brain == SplitBrain::Off {
            return Ok(());
        }
        let margin = self.margin.ok_or(UnsafeStop::NoQuorum)?;
        let is_safe = match &self.set {
            // The margin assumes the worst choice of voters, but these are known.
            Some(set) if !matches!(config.quorum, QuorumRule::Static(_)) => {
                let stopping = set.seats(|voter| members.contains(&voter.id()));
                set.serves(self.working.without(stopping), config)
            }
            _ => members.len() <= margin,
        };
        is_safe.ok_or_else(|| self.unsafe_stop())
    }

    fn unsafe_stop(&self) -> UnsafeStop {
        if self.margin.is_none() {
            return UnsafeStop::NoQuorum;
        }
        let all = self.set.as_ref().map(|set| set.all()).unwrap_or_default();
        UnsafeStop::NoMargin(self.names(all.without(self.working)))
    }

    /// Computes the margin of a side that has quorum. `has_successor`: the node is alone, or another member
    /// could take over its seat. `gone`: the voters that have stopped or were reaped.
    pub(super) fn assess(&mut self, config: &Config, me: NodeId, has_successor: bool, gone: Seats) {
        let Some(set) = &self.set else {
            return;
        };
        let others = self.working.without(set.seats(|voter| voter.id() == me));
        self.margin = Some(set.margin(self.working, config).unwrap_or(0));
        // If all other voters work, the node can be voted out, even if they are not a quorum of the current set.
        let can_vote = self.working == set.all().without(gone) && set.serves(self.working, config);
        self.is_spare = set.serves(others, config) || (can_vote && has_successor);
    }

    fn names(&self, seats: Seats) -> Vec<NodeName> {
        let voters = self.set.iter().flat_map(|set| set.seated(seats));
        let mut names: Vec<_> = voters.map(|voter| voter.name.clone()).collect();
        names.sort_unstable();
        names
    }

    /// Why the node has no quorum, or `None` if it has quorum.
    pub fn reason(&self) -> Option<&NoQuorum> {
        self.reason.as_ref()
    }

    /// Why the node would have no quorum under the majority rule, whichever rule it follows.
    pub fn awaited(&self) -> Option<&NoQuorum> {
        self.awaited.as_ref()
    }
}

impl NoQuorum {
    /// `awaited`: why the node abstains from the first vote, if it does.
    pub(super) fn bootstrap(bootstrap: &Bootstrap, roster: &Roster, awaited: Option<Self>) -> Self {
        let is_met = |seed: &Seed| {
            roster.members().any(|(_, member)| {
                member.is_present() && seed.is(&member.profile.name, member.profile.address)
            })
        };
        let seeds: Vec<_> = bootstrap
            .seeds()
            .iter()
            .filter(|seed| !is_met(seed))
            .cloned()
            .collect();
        let met = match bootstrap.listed() {
            0 => roster.present() - roster.workers(),
            _ => bootstrap.seeds().len() - seeds.len(),
        };
        let hosts = bootstrap.hosts().iter();
        let hosts = hosts.map(|(host, port)| format!("{host}:{port}")).collect();
        let needed = bootstrap.needed();
        match awaited {
            Some(Self::Removed) => Self::Removed,
            _ if *bootstrap == Bootstrap::JoinOnly => Self::JoinOnly,
            Some(awaited) if met >= needed => awaited,
            None if met >= needed
                && let Some(failed) = failed_majority(roster) =>
            {
                Self::VotersUnreachable(failed)
            }
            _ => Self::Bootstrap {
                met,
                needed,
                seeds,
                hosts,
            },
        }
    }

    /// The seeds and hosts of the bootstrap condition that have not been met.
    pub(crate) fn unmet(&self) -> Vec<String> {
        let Self::Bootstrap { seeds, hosts, .. } = self else {
            return Vec::new();
        };
        let seeds = seeds.iter().map(Seed::to_string);
        seeds.chain(hosts.iter().cloned()).collect()
    }

    pub(crate) fn observation(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bootstrap { met, needed, .. } if met >= needed => f.write_str("waiting for the vote on the first voter set"),
            Self::Bootstrap { met, needed, .. } => {
                let seeds = &self.unmet();
                f.write_str("waiting to join a member that has quorum, or to meet ")?;
                match seeds.is_empty() {
                    true => write!(f, "enough nodes for a new cluster (met {met}, need {needed}; see {})", Setting("cluster.expect")),
                    false => write!(f, "a majority of the seeds (met {met}, need {needed}); not met: {}", list(seeds)),
                }
            }
            Self::Seeds(seeds) if seeds.is_empty() => f.write_str("waiting for discovery to say whether a cluster exists"),
            Self::Seeds(seeds) => write!(f, "waiting for these seeds, which may belong to a running cluster: {}", list(seeds)),
            Self::JoinOnly => write!(f, "waiting to join a member that has quorum: {} or {} does not let this node form a cluster", Setting("cluster.founder"), Setting("cluster.voter")),
            Self::OnlySeed => f.write_str("this node is the only seed, and waits for one discovery interval in case the members of a running cluster dial it"),
            Self::Removed => Hazard::Withdrawn.observation(f),
            Self::NoVoterSet => f.write_str("waiting for the voter set from the other members"),
            Self::VotersUnreachable(names) => write!(f, "waiting for unreachable voters: {}", list(names)),
            Self::Unconfirmed(names) if names.is_empty() => f.write_str("waiting for the voters to confirm quorum"),
            Self::Unconfirmed(names) => write!(f, "waiting for the voters to confirm quorum; unreachable: {}", list(names)),
            Self::Unanswered(names) if names.is_empty() => f.write_str("too few voters have answered the quorum check in time"),
            Self::Unanswered(names) => write!(f, "too few voters have answered the quorum check in time; silent: {}", list(names)),
            Self::Overloaded => f.write_str("this node or its peers are overloaded, so a partition might go unnoticed"),
            Self::TooFewMembers => write!(f, "too few members are reachable for {}", Setting("cluster.quorum")),
        }
    }

    /// Whether the node has never been in a cluster.
    pub(crate) fn is_first_start(&self) -> bool {
        match self {
            Self::Bootstrap { .. } | Self::Seeds(_) | Self::JoinOnly | Self::OnlySeed => true,
            Self::NoVoterSet
            | Self::VotersUnreachable(_)
            | Self::Unconfirmed(_)
            | Self::Unanswered(_)
            | Self::TooFewMembers
            | Self::Overloaded
            | Self::Removed => false,
        }
    }
}

/// The failed members that may vote, sorted, if they are at least half of all. A first set includes them.
fn failed_majority(roster: &Roster) -> Option<Vec<NodeName>> {
    let failed = roster
        .members()
        .filter(|&(id, it)| it.is_failed() && !roster.is_worker(id));
    let mut names: Vec<_> = failed.map(|(_, it)| it.profile.name.clone()).collect();
    names.sort_unstable();
    (!names.is_empty() && names.len() >= roster.present() - roster.workers()).then_some(names)
}

impl UnsafeStop {
    /// The message, up to the risky step that [`crate::remedy`] adds.
    pub(crate) fn observation(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoQuorum => f.write_str(
                "this node has no confirmed quorum, so it cannot tell whether the others need it",
            ),
            Self::NoMargin(names) if names.is_empty() => {
                f.write_str("too few members would remain for quorum. Add a member first")
            }
            Self::NoMargin(names) => write!(
                f,
                "too few working voters would remain for quorum. First start or repair these voters: {}",
                list(names)
            ),
        }
    }
}

impl std::error::Error for UnsafeStop {}

/// The first few items, and the number of the others.
pub(crate) fn list(items: &[impl ToString]) -> String {
    let shown: Vec<_> = items
        .iter()
        .take(NAMES_SHOWN_MAX)
        .map(ToString::to_string)
        .collect();
    match items.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}
