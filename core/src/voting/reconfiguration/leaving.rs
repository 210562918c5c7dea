//! What a leaving node asks its ring neighbors before it goes.
//!
//! Most leaves need no vote, but the node cannot tell that from its own view: a vote that makes it a
//! voter may be under way, and other voters may be leaving too. So it queries its neighbors. One that
//! is also leaving sends its leave message before it answers. The answer tells whether the neighbor
//! has accepted a successor set.
//!
//! A node that is about to join another cluster asks in the same way. It is still listed as alive, so
//! the nonce of its query tells the neighbors not to seat it again.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::voting::fleet::Fleet;
use crate::voting::message::nonce::Nonce;
use crate::voting::message::{Body, Sender};

/// Time between two queries to a neighbor that is silent or voting.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(in crate::voting) struct Leaving {
    nonce: Nonce,
    /// `None` until the current neighbors have been asked.
    neighbors: Option<Vec<NodeId>>,
    /// The neighbors that answered at this node's version, and whether each is in a vote.
    answers: BTreeMap<NodeId, bool>,
    retry_at: Instant,
}

impl Leaving {
    pub(in crate::voting) fn new(now: Instant, nonce: Nonce) -> Self {
        Self {
            nonce,
            neighbors: None,
            answers: BTreeMap::new(),
            retry_at: now,
        }
    }

    pub(in crate::voting) fn for_move(now: Instant) -> Self {
        Self::new(now, Nonce::Moving(0))
    }

    pub(in crate::voting) fn query(&self) -> Body {
        Body::Query(self.nonce)
    }

    pub(in crate::voting) fn retry_at(&self) -> Instant {
        self.retry_at
    }

    /// The voter set changed, so the answers are void.
    pub(in crate::voting) fn restart(&mut self, now: Instant) {
        *self = Self::new(now, self.nonce.next());
    }

    /// A member appeared that may be a neighbor.
    pub(in crate::voting) fn on_member_added(&mut self, now: Instant) {
        (self.neighbors, self.retry_at) = (None, now);
    }

    /// Discards an answer that a neighbor may have given before it knew of the leave.
    pub(in crate::voting) fn ask_again(&mut self, now: Instant, id: NodeId) {
        if self.answers.get(&id) == Some(&false) {
            self.answers.remove(&id);
            self.retry_at = now;
        }
    }

    /// The query to send now, and to whom.
    pub(in crate::voting) fn retry(
        &mut self,
        now: Instant,
        neighbors: &[NodeId],
    ) -> (Body, Vec<NodeId>) {
        (self.neighbors, self.retry_at) = (Some(neighbors.to_vec()), now + RETRY_INTERVAL);
        self.answers.retain(|id, _| neighbors.contains(id));
        let mut targets = neighbors.to_vec();
        targets.retain(|id| self.answers.get(id) != Some(&false));
        (self.query(), targets)
    }

    /// Handles a message from a node with the same voter set.
    pub(in crate::voting) fn on_message(&mut self, from: NodeId, sender: Sender, body: &Body) {
        if *body == Body::Status(Some(self.nonce)) {
            self.answers
                .insert(from, sender.pending && sender.confirmed);
        }
    }

    pub(in crate::voting) fn sees_vote(&self) -> bool {
        self.answers.values().any(|&is_voting| is_voting)
    }

    /// Whether `id` is a neighbor that has not answered.
    pub(in crate::voting) fn awaits(&self, id: NodeId) -> bool {
        let is_neighbor = |neighbors: &Vec<NodeId>| neighbors.contains(&id);
        self.neighbors.as_ref().is_none_or(is_neighbor) && !self.answers.contains_key(&id)
    }

    pub(in crate::voting) fn is_answered(&self, fleet: Fleet<'_>) -> bool {
        let is_done = |id: &NodeId| self.answers.contains_key(id) || !fleet.is_healthy(*id);
        self.neighbors
            .as_ref()
            .is_some_and(|neighbors| neighbors.iter().all(is_done))
    }
}
