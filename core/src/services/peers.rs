//! The members that run the services, and the overlay that connects them.
//!
//! Members lie on a ring, ordered by id. A node's neighbours are the first members at distances 1, 2,
//! 4, ... from it, about log2(n) in all. To broadcast, a node gives each neighbour the arc up to the
//! next neighbour, and that one does the same within its arc. Every member gets one copy within
//! O(log n) hops, and all senders use the same few connections.
//!
//! Source: El-Ansary et al., "Efficient Broadcast in Structured P2P Networks".

use crate::name::NodeId;

/// Up to this many peers are all neighbours, so no message depends on a relay.
const DIRECT_MAX: usize = 8;

/// Whether a member with this [`Profile::version`](crate::Profile::version) runs the services.
/// Release 0.1.0 does not, and an unknown version is assumed not to.
pub fn is_supported_by(version: &str) -> bool {
    let mut numbers = version.split(['.', '-', '+']).map(str::parse::<u64>);
    match (numbers.next(), numbers.next(), numbers.next()) {
        (Some(Ok(major)), Some(Ok(minor)), Some(Ok(patch))) => (major, minor, patch) >= (0, 1, 1),
        _ => false,
    }
}

#[derive(Debug)]
pub(crate) struct Peers {
    me: NodeId,
    /// Sorted, without this node.
    all: Vec<NodeId>,
    /// Nearest first.
    neighbours: Vec<NodeId>,
}

impl Peers {
    /// Each member comes with whether it is suspected. Suspects are not used as relays.
    pub(super) fn new(me: NodeId, members: impl IntoIterator<Item = (NodeId, bool)>) -> Self {
        let distance = |id: NodeId| id.0.wrapping_sub(me.0);
        let mut members: Vec<_> = members.into_iter().filter(|(id, _)| *id != me).collect();
        members.sort_unstable_by_key(|(id, _)| distance(*id));
        let mut all: Vec<_> = members.iter().map(|(id, _)| *id).collect();
        if members.len() > DIRECT_MAX {
            members.retain(|(_, suspected)| !suspected);
            members.dedup_by_key(|(id, _)| distance(*id).ilog2());
        }
        all.sort_unstable();
        let neighbours = members.into_iter().map(|(id, _)| id).collect();
        Self {
            me,
            all,
            neighbours,
        }
    }

    /// Whether this is a peer or the local node.
    pub(super) fn contains(&self, id: NodeId) -> bool {
        id == self.me || self.all.binary_search(&id).is_ok()
    }

    /// Whether the local node has the lowest id, and so does the chores that one node should do.
    pub(super) fn is_first(&self) -> bool {
        self.all.first().is_none_or(|first| self.me < *first)
    }

    pub(super) fn neighbours(&self) -> &[NodeId] {
        &self.neighbours
    }

    /// The neighbours before `until`, each with the end of its arc. `until == me` is the whole ring.
    /// The farthest comes first, because it has the most to relay.
    pub(super) fn branches(&self, until: NodeId) -> Vec<(NodeId, NodeId)> {
        let position = |id: NodeId| id.0.wrapping_sub(self.me.0).wrapping_sub(1);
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
                let peers = Peers::new(node, ids.iter().map(|&id| (id, false)));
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
