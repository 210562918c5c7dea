//! Whether another side could have the quorum that this node lacks.
//!
//! A node cannot tell a dead member from one that is cut off. If those that it misses are too few for a
//! quorum, that does not matter: nobody else acts for the cluster. Otherwise the node is *outvoted*.

use super::Quorum;
use crate::config::{Config, QuorumRule, QuorumTie};
use crate::members::Roster;
use crate::name::NodeId;
use crate::partition::Reachability;

impl Quorum {
    pub(crate) fn is_outvoted(
        &self,
        config: &Config,
        roster: &Roster,
        me: NodeId,
        reach: Reachability<'_>,
    ) -> bool {
        if self.held {
            return false;
        }
        let is_alone = reach.isolated || reach.unverified;
        let here = if is_alone { 1 } else { roster.present() };
        let elsewhere = (roster.present() + roster.missing()).saturating_sub(here);
        let meets_count = match config.quorum {
            QuorumRule::Static(least) => elsewhere >= least as usize,
            QuorumRule::Majority | QuorumRule::None => false,
        };
        match self.voting().filter(|_| self.is_voting()) {
            Some(voting) if voting.is_forming() => false,
            Some(voting) => meets_count || voting.is_outvoted(config, me, self.check.has_lapsed()),
            // This side has no quorum, so a tie that has a winner goes to the other.
            None => {
                let loses_tie = elsewhere == here && config.quorum_tie == QuorumTie::Oldest;
                meets_count || elsewhere > here || loses_tie
            }
        }
    }
}
