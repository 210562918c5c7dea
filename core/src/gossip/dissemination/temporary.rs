//! Temporary gossip peers: members that receive every fresh rumor for a while.
//!
//! A member that just returned may be the only link to a whole side of a partition, and a member
//! that just joined is on nobody's rings yet.
//!
//! A member stays a temporary peer for `bridge`, 3 s by default, and a node keeps up to 64.

use std::collections::BTreeMap;

use crate::context::Context;
use crate::model::name::NodeId;
use crate::model::time::Instant;

const PEERS_MAX: usize = 64;
/// A member whose return is known only from gossip is added only if there are fewer temporary peers
/// than this. Each peer costs every node a handshake and a copy of all rumors, which delays a merge
/// on busy hosts. With no such peer at all, sides merge slowly.
const INDIRECT_MAX: usize = 1;
/// Approximate number of nodes that add a member whose return they know only from gossip.
/// Handshakes from all nodes could overload that member.
const INDIRECT_SAMPLE: usize = 16;
/// A joiner is added only if there are fewer temporary peers than this. In a join storm, a higher
/// limit would cost the seed megabytes of traffic.
const JOINERS_MAX: usize = 8;

/// The temporary peers, each with its expiry time.
#[derive(Debug, Default)]
pub(super) struct TemporaryPeers(BTreeMap<NodeId, Instant>);

/// Why a member becomes a temporary peer.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Cause {
    /// It contacted the local node across what may have been a partition.
    Contact,
    /// Others reported its return.
    Gossip,
    /// The local node admitted it.
    Join,
}

impl TemporaryPeers {
    pub(super) fn add(&mut self, cx: &mut Context<'_>, id: NodeId, cause: Cause) {
        let allowed = match cause {
            Cause::Contact => self.0.len() < PEERS_MAX || self.0.contains_key(&id),
            // Rule: few-dial-a-returning-member
            Cause::Gossip => cx.is_sampled(INDIRECT_SAMPLE) && self.0.len() < INDIRECT_MAX,
            // Rule: seed-sends-updates
            Cause::Join => self.0.len() < JOINERS_MAX,
        };
        // Rule: temporary-peers
        if allowed {
            self.0.insert(id, cx.now + cx.config.bridge);
        }
    }

    pub(super) fn current(&self, now: Instant) -> impl Iterator<Item = NodeId> {
        let current = self.0.iter().filter(move |(_, until)| **until > now);
        current.map(|(&id, _)| id)
    }

    pub(super) fn sweep(&mut self, now: Instant) {
        self.0.retain(|_, until| *until > now);
    }

    #[cfg(feature = "sim")]
    pub(super) fn limit(&self) -> crate::model::limit::Limit {
        ("temporary peers", self.0.len(), PEERS_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::fixture::Fixture;

    #[test]
    fn weaker_causes_leave_room_for_direct_contacts() {
        let (mut node, mut peers) = (Fixture::new(5), TemporaryPeers::default());
        let counts = [Cause::Gossip, Cause::Join, Cause::Contact].map(|cause| {
            (0..100).for_each(|id| peers.add(&mut node.cx(), NodeId(id), cause));
            peers.current(node.now).count()
        });
        assert_eq!(counts, [INDIRECT_MAX, JOINERS_MAX, PEERS_MAX]);
        assert_eq!(
            peers.current(node.now + node.shared.config.bridge).count(),
            0
        );
    }
}
