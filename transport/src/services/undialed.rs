//! The peers that wait for a free connection or for their turn to be dialed.

use std::collections::BTreeMap;

use convoke_core::NodeId;

/// A point in the order in which peers began to wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Mark(u64);

/// At most one entry for each running member.
#[derive(Default)]
pub(super) struct Undialed {
    since: BTreeMap<NodeId, Mark>,
    last: Mark,
}

impl Undialed {
    pub(super) fn on_wanted(&mut self, peer: NodeId) {
        self.last.0 += 1;
        self.since.entry(peer).or_insert(self.last);
    }

    /// A handshake with the peer has begun, from either side.
    pub(super) fn on_dialed(&mut self, peer: NodeId) {
        self.since.remove(&peer);
    }

    pub(super) fn retain(&mut self, is_running: impl Fn(NodeId) -> bool) {
        self.since.retain(|&peer, _| is_running(peer));
    }

    pub(super) fn mark(&self) -> Mark {
        self.last
    }

    /// How many of `peers` have waited ever since `mark`.
    pub(super) fn count(&self, peers: impl Iterator<Item = NodeId>, mark: Mark) -> usize {
        let waiting = peers.filter_map(|peer| self.since.get(&peer));
        waiting.filter(|&&since| since <= mark).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_that_waits_for_its_second_dial_was_asked() {
        let (mut undialed, peers) = (Undialed::default(), || (0..3).map(NodeId));
        peers().for_each(|peer| undialed.on_wanted(peer));
        let began = undialed.mark();
        undialed.on_dialed(NodeId(0));
        peers().for_each(|peer| undialed.on_wanted(peer));
        assert_eq!(undialed.count(peers(), began), 2);
    }
}
