//! The members that run the services, and the overlay that connects them.
//!
//! Members lie on a ring, ordered by id. A node's neighbours are the first members at distances 1, 2,
//! 4, ... from it, about log2(n) in all. To broadcast, a node gives each neighbour the arc up to the
//! next neighbour, and each neighbour does the same within its arc. Every member gets one copy within
//! O(log n) hops, and all senders use the same few connections.
//!
//! Source: El-Ansary et al., "Efficient Broadcast in Structured P2P Networks".

use crate::member::Instance;
use crate::name::NodeId;

/// With at most this many peers, every peer is a neighbour, so no message depends on a relay.
const DIRECT_MAX: usize = 8;
/// Build metadata that a node appends to its version while it holds keys. A profile has no room for
/// a new field, and older releases relay the version intact.
const HOLDS_KEYS: &str = "+keys";
/// Build metadata of a member that is not to become a voter. It precedes [`HOLDS_KEYS`].
#[doc(hidden)]
pub const NONVOTER: &str = "+nonvoter";

/// Whether a member with this [`Profile::version`](crate::Profile::version) runs the services.
/// Release 0.1.0 does not, and an unknown version is assumed not to.
pub fn is_supported_by(version: &str) -> bool {
    Release::of(version).is_some()
}

/// Whether a member with this version announces keys, or runs release 0.1.1, which has no such
/// announcement.
pub fn may_hold_keys(version: &str) -> bool {
    Release::of(version).is_some_and(|release| release != Release::Current { holds_keys: false })
}

/// Whether a member with this version says that it holds keys.
pub(crate) fn announces_keys(version: &str) -> bool {
    version.ends_with(HOLDS_KEYS)
}

/// Whether a member with this version asks not to become a voter.
#[doc(hidden)]
pub fn is_nonvoter(version: &str) -> bool {
    version.len() > NONVOTER.len()
        && version
            .split('+')
            .skip(1)
            .any(|word| word == &NONVOTER[1..])
}

/// Whether a member with this version leaves such members out of the voter sets that it proposes.
#[doc(hidden)]
pub fn knows_nonvoters(version: &str) -> bool {
    is_at_least(version, (0, 1, 6))
}

/// Whether a member with this version runs 0.1.2 or later.
pub(crate) fn is_since_0_1_2(version: &str) -> bool {
    matches!(Release::of(version), Some(Release::Current { .. }))
}

/// Whether a member with this version runs `release` or later.
pub(crate) fn is_at_least(version: &str, release: (u64, u64, u64)) -> bool {
    numbers(version) >= Some(release)
}

fn numbers(version: &str) -> Option<(u64, u64, u64)> {
    let mut numbers = version.split(['.', '-', '+']).map(|it| it.parse().ok());
    Some((numbers.next()??, numbers.next()??, numbers.next()??))
}

/// The [`Profile::version`](crate::Profile::version) of a node that runs `release`, given
/// [`Services::holds_keys`](super::Services::holds_keys).
pub fn announced_version(release: &str, holds_keys: bool) -> String {
    [release, if holds_keys { HOLDS_KEYS } else { "" }].concat()
}

/// The release in an [announced version](announced_version): the text before its build metadata.
pub fn release_of(version: &str) -> &str {
    // For a few bytes, a scan is much cheaper than a pattern search.
    let end = version.bytes().position(|byte| byte == b'+');
    &version[..end.unwrap_or(version.len())]
}

/// A running member, as the services see it.
#[derive(Clone, Copy, Debug)]
pub struct Peer {
    pub(super) id: NodeId,
    pub(super) release: Release,
    instance: Instance,
    is_suspect: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Release {
    /// 0.1.1.
    Old,
    Current {
        holds_keys: bool,
    },
}

impl Peer {
    /// Takes the fields of the member's [`Profile`](crate::Profile). `None` if its version does not
    /// [support](is_supported_by) the services.
    pub fn new(id: NodeId, instance: Instance, version: &str, is_suspect: bool) -> Option<Self> {
        Some(Self {
            id,
            release: Release::of(version)?,
            instance,
            is_suspect,
        })
    }

    /// A member whose profile is not known.
    pub(super) fn unknown((id, is_suspect): (NodeId, bool)) -> Self {
        Self {
            id,
            release: Release::Old,
            instance: Instance::UNKNOWN,
            is_suspect,
        }
    }
}

impl Release {
    fn of(version: &str) -> Option<Self> {
        let holds_keys = announces_keys(version);
        match numbers(version)? {
            (0, 0, _) | (0, 1, 0) => None,
            (0, 1, 1) => Some(Self::Old),
            _ => Some(Self::Current { holds_keys }),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Peers {
    me: Peer,
    /// Sorted by id, without this node.
    all: Vec<Peer>,
    /// Nearest first. Suspects are not used as relays.
    neighbours: Vec<NodeId>,
    has_holder: bool,
}

impl Peers {
    /// Builds the ring as seen from the local node `id`, which `members` may or may not include.
    pub(super) fn new(id: NodeId, members: impl IntoIterator<Item = Peer>) -> Self {
        let mut all: Vec<_> = members.into_iter().collect();
        all.sort_unstable_by_key(|peer| peer.id);
        let place = all.partition_point(|peer| peer.id < id);
        let me = match all.get(place).is_some_and(|peer| peer.id == id) {
            true => all.remove(place),
            false => Peer::unknown((id, false)),
        };
        let is_small = all.len() <= DIRECT_MAX;
        let ring = all[place..].iter().chain(&all[..place]);
        let relays = ring.filter(|peer| is_small || !peer.is_suspect);
        let mut neighbours: Vec<_> = relays.map(|peer| peer.id).collect();
        if !is_small {
            neighbours.dedup_by_key(|peer| peer.0.wrapping_sub(id.0).ilog2());
            neighbours.shrink_to_fit();
        }
        let holder = Release::Current { holds_keys: true };
        Self {
            has_holder: all.iter().any(|peer| peer.release == holder),
            me,
            all,
            neighbours,
        }
    }

    /// The peers, without this node.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Peer> {
        self.all.iter()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Whether a peer announces keys.
    pub(super) fn has_holder(&self) -> bool {
        self.has_holder
    }

    /// Whether the local node announces keys.
    pub(super) fn is_holder(&self) -> bool {
        self.me.release == Release::Current { holds_keys: true }
    }

    /// Whether this is a peer or the local node.
    pub(super) fn contains(&self, id: NodeId) -> bool {
        self.get(id).is_some()
    }

    /// The process that runs a member.
    pub(super) fn instance(&self, id: NodeId) -> Option<Instance> {
        self.get(id).map(|peer| peer.instance)
    }

    /// Whether a member understands the messages that release 0.1.2 added.
    pub(super) fn is_since_0_1_2(&self, id: NodeId) -> bool {
        (self.get(id)).is_some_and(|peer| peer.release != Release::Old)
    }

    /// Whether the local node has the lowest id, and so does the chores that one node should do.
    pub(super) fn is_first(&self) -> bool {
        self.all.first().is_none_or(|first| self.me.id < first.id)
    }

    fn get(&self, id: NodeId) -> Option<&Peer> {
        let place = self.all.binary_search_by_key(&id, |peer| peer.id);
        (place.ok().map(|place| &self.all[place])).or((id == self.me.id).then_some(&self.me))
    }

    pub(super) fn neighbours(&self) -> &[NodeId] {
        &self.neighbours
    }

    /// The neighbours before `until`, each with the end of its arc. `until == me` is the whole ring.
    /// The farthest comes first, because it has the most to relay.
    pub(super) fn branches(&self, until: NodeId) -> Vec<(NodeId, NodeId)> {
        let position = |id: NodeId| id.0.wrapping_sub(self.me.id.0).wrapping_sub(1);
        let within = |id: &&NodeId| position(**id) < position(until);
        let mut end = until;
        let farthest_first = self.neighbours.iter().rev().filter(within);
        farthest_first
            .map(|&id| (id, std::mem::replace(&mut end, id)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broadcast_reaches_every_member_once_in_few_hops() {
        let mut rng = fastrand::Rng::with_seed(1);
        for size in [1, 2, 9, 10, 64, 500] {
            let mut ids: Vec<_> = (0..size).map(|_| NodeId(rng.u64(..))).collect();
            let (mut reached, mut queue) = (Vec::new(), vec![(ids[0], ids[0], 0)]);
            while let Some((node, until, hops)) = queue.pop() {
                let peers = Peers::new(node, ids.iter().map(|&id| Peer::unknown((id, false))));
                assert!(hops <= 14 && peers.neighbours().len() <= 16);
                reached.push(node);
                let branches = peers.branches(until).into_iter();
                queue.extend(branches.map(|(to, until)| (to, until, hops + 1)));
            }
            reached.sort();
            ids.sort();
            assert_eq!(reached, ids);
        }
    }

    #[test]
    fn support_follows_the_version() {
        for version in ["0.1.1", "0.1.10", "0.2.0-rc.1", "1.0.0+build"] {
            assert!(is_supported_by(version), "{version}");
        }
        for version in ["0.1.0", "0.0.9", "", "0.2", "new"] {
            assert!(!is_supported_by(version), "{version}");
        }
    }
}
