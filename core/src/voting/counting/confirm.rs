//! The fresh evidence that a node needs before it gains quorum.
//!
//! After a start, a pause or a partition, both the member list and the voter set may be stale. The
//! node queries its ring neighbours, and becomes confirmed if any of them is confirmed and has
//! no overdue vote. The first-ranked voters also query all voters, in case no node is confirmed yet.

use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::voting::fleet::Fleet;
use crate::voting::message::Sender;
use crate::voting::message::nonce::Nonce;
use crate::voting::paxos::round::Answers;
use crate::voting::voters::{Seats, VoterSet};

/// Voters ranked after this never query all voters. This bounds the load while no node can be confirmed.
const POLLING_RANK_MAX: usize = 10;
/// Number of attempts that query all neighbors. Later ones query one.
const EAGER_ATTEMPTS: u32 = 3;
/// Gossip intervals between two queries, per unit of slowdown.
const SLOWED_BACKOFF: u32 = 4;

/// A series of queries that has not yet confirmed the node.
#[derive(Debug)]
pub(in crate::voting) struct Inquiry {
    nonce: Nonce,
    /// When the nonce was drawn.
    began: Instant,
    answers: Answers,
    vouched: bool,
    polled: bool,
    attempts: u32,
    retry_at: Instant,
}

impl Sender {
    /// A node whose vote is overdue is about to lose quorum, and must not pass it on with a new deadline.
    pub(in crate::voting) fn vouches(self) -> bool {
        self.confirmed && !self.overdue
    }
}

impl Inquiry {
    pub(in crate::voting) fn new(now: Instant, nonce: Nonce) -> Self {
        Self {
            nonce,
            began: now,
            answers: Answers::default(),
            vouched: false,
            polled: false,
            attempts: 0,
            retry_at: now,
        }
    }

    pub(in crate::voting) fn nonce(&self) -> Nonce {
        self.nonce
    }

    pub(in crate::voting) fn retry_at(&self) -> Instant {
        self.retry_at
    }

    /// Discards the answers, and those in flight, once they are too old to count.
    pub(in crate::voting) fn expire(&mut self, fleet: Fleet<'_>) {
        if fleet.now.since(self.began) >= fleet.config.suspicion_min {
            *self = Self {
                attempts: self.attempts,
                retry_at: if fleet.slowdown > 1 {
                    self.retry_at
                } else {
                    fleet.now
                },
                ..Self::new(fleet.now, self.nonce.next())
            };
        }
    }

    /// Whether this inquiry has queried all voters.
    pub(in crate::voting) fn has_polled(&self) -> bool {
        self.polled
    }

    /// The nodes to query now. `alone` means that `force-leave` has changed which voters this node
    /// counts. No other node can then confirm it, so it queries all voters.
    pub(in crate::voting) fn retry(
        &mut self,
        fleet: Fleet<'_>,
        set: &VoterSet,
        neighbours: &[NodeId],
        alone: bool,
    ) -> Vec<NodeId> {
        // A neighbor that gains quorum tells this node unasked, so later attempts only make up for
        // lost packets. Each of them queries one neighbor.
        let neighbours = match self.attempts < EAGER_ATTEMPTS && fleet.slowdown == 1 {
            true => neighbours,
            false => neighbours
                .chunks(1)
                .nth(self.attempts as usize % neighbours.len().max(1))
                .unwrap_or_default(),
        };
        let mut targets = neighbours.to_vec();
        if alone || (set.seat(fleet.me()).is_some() && self.is_turn_to_poll(fleet.rank(Some(set))))
        {
            self.polled = true;
            let voters = set.voters.iter().map(|voter| voter.id());
            targets.extend(voters.filter(|&id| {
                id != fleet.me()
                    && fleet.may_answer(id)
                    && !self.answers.contains(id)
                    && !neighbours.contains(&id)
            }));
        }
        let backoff = (1 << self.attempts.min(3)).max((fleet.slowdown - 1) * SLOWED_BACKOFF);
        self.retry_at = fleet.now + fleet.config.gossip_interval * backoff;
        self.attempts = self.attempts.saturating_add(1);
        targets
    }

    /// Later ranks start later and poll less often, so that all voters together poll less than
    /// twice as often as the first-ranked voter.
    fn is_turn_to_poll(&self, rank: usize) -> bool {
        let waited = (self.attempts as usize).checked_sub(rank);
        rank <= POLLING_RANK_MAX
            && waited.is_some_and(|waited| waited.is_multiple_of((rank + 1).pow(2)))
    }

    /// Counts an answer from a node with the same voter set.
    pub(in crate::voting) fn on_answer(&mut self, from: NodeId, sender: Sender) {
        self.vouched |= sender.vouches();
        if !sender.pending {
            self.answers.insert(from, sender.intact);
        }
    }

    pub(in crate::voting) fn confirms(
        &self,
        fleet: Fleet<'_>,
        set: &VoterSet,
        base: Seats,
    ) -> bool {
        self.vouched || self.answers.are_quorum(set, base, fleet.config.quorum_tie)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::voting::voters::Version;

    #[test]
    fn a_node_with_an_overdue_vote_does_not_vouch() {
        for overdue in [false, true] {
            let mut inquiry = Inquiry::new(Instant::ORIGIN, Nonce::Plain(1));
            let sender = Sender {
                version: Version::default(),
                confirmed: true,
                intact: true,
                pending: false,
                overdue,
            };
            inquiry.on_answer(NodeId(7), sender);
            assert_eq!(inquiry.vouched, !overdue);
        }
    }
}
