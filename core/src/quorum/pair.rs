//! The one case in which a node without quorum removes a member on a plain command.
//!
//! A cluster of two survives no crash, so removing the other member is its ordinary way back to quorum. That
//! does not apply if the other could have quorum by itself, and so may be serving.

use super::Quorum;
use crate::members::Roster;
use crate::model::config::{Config, QuorumTie};
use crate::model::name::NodeId;

impl Quorum {
    /// Whether the cluster has two members, and the other cannot have quorum without this node.
    pub(crate) fn is_half_of_pair(&self, config: &Config, roster: &Roster, me: NodeId) -> bool {
        let could_other_serve = match self.voting().filter(|_| self.is_voting()) {
            Some(voting) => voting.could_others_have_quorum(config, me),
            // This node has no quorum, so a tie that has a winner goes to the other.
            None => config.quorum_tie == QuorumTie::Oldest,
        };
        roster.cluster_size() <= 2 && !could_other_serve
    }
}
