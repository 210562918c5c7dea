//! Evaluates the quorum rule and the split-brain policy on a snapshot. Nothing here has an effect.

use super::Evidence;
use super::count::Sides;
use super::split_brain::Among;
use crate::config::{Config, QuorumRule, SplitBrain};
use crate::context::Context;
use crate::members::Roster;
use crate::name::NodeId;
use crate::voting::{Election, Outcome};

pub(super) struct Census<'a> {
    config: &'a Config,
    roster: &'a Roster,
    pub(super) evidence: Evidence<'a>,
    election: Option<&'a Election>,
}

impl<'a> Census<'a> {
    pub(super) fn new<'c: 'a>(
        cx: &Context<'c>,
        evidence: Evidence<'a>,
        election: Option<&'a Election>,
    ) -> Self {
        Self {
            config: cx.config,
            roster: cx.roster,
            evidence,
            election,
        }
    }

    /// `None` while members are counted instead of votes.
    pub(super) fn outcome(&self) -> Option<Outcome> {
        self.election?.outcome()
    }

    pub(super) fn has_quorum(&self) -> bool {
        let (rule, tie) = (self.config.quorum, self.config.quorum_tie);
        let sides = match (rule, self.outcome()) {
            (QuorumRule::Majority, Some(outcome)) => return outcome.majority,
            (QuorumRule::Static(least), _) => self.sides_for_static(least),
            _ => self.sides(),
        };
        sides.has_quorum(rule, tie, || self.has_oldest(Among::All))
    }

    /// Whether the policy keeps this side up, by vote. `None` while members are counted.
    pub(super) fn keeps_by_vote(&self) -> Option<bool> {
        let (election, outcome) = (self.election?, self.outcome()?);
        Some(match self.config.split_brain {
            SplitBrain::Off => true,
            // A node that is down refuses joins, so a cluster that is still forming stays up.
            _ if election.is_bootstrapping() => true,
            _ if !election.has_voters() => {
                !self.evidence.reach.isolated && self.roster.failed() == 0
            }
            SplitBrain::KeepMajority => outcome.majority,
            SplitBrain::KeepOldest => election.wins_by_age(),
            SplitBrain::DownAll => outcome.majority && outcome.missing() <= 1,
            SplitBrain::StaticQuorum(least) => {
                let sides = self.sides_for_static(least);
                !sides.alone
                    && (sides.present >= least as usize || (sides.lost == 0 && outcome.confirmed))
            }
        })
    }

    /// Whether the policy keeps this side up, by member count. See [`SplitBrain::keeps`].
    pub(super) fn keeps_by_count(&self, parted: bool) -> bool {
        let (policy, tie) = (self.config.split_brain, self.config.quorum_tie);
        policy.keeps(self.sides(), tie, parted, |among| self.has_oldest(among))
    }

    pub(super) fn sides(&self) -> Sides {
        Sides {
            present: self.roster.present(),
            lost: self.roster.missing(),
            alone: self.evidence.reach.isolated || self.evidence.reach.unverified,
        }
    }

    /// The member count for a static quorum of `least`. Where that is a majority, a stale member
    /// list must not supply it: suspects do not count without the voters' confirmation.
    fn sides_for_static(&self, least: u32) -> Sides {
        let mut sides = self.sides();
        let is_majority = self.roster.cluster_size() < 2 * least as usize;
        if let Some(outcome) = self
            .outcome()
            .filter(|outcome| is_majority && !outcome.confirmed)
        {
            sides.alone |= outcome.doubtful;
            sides.present = sides.present.saturating_sub(self.evidence.suspects);
        }
        sides
    }

    /// Whether the oldest member of a group is live.
    fn has_oldest(&self, among: Among) -> bool {
        let is_parted =
            |id: &NodeId| self.roster.is_present(*id) || self.evidence.reach.lost.contains(id);
        let group = self
            .roster
            .cluster_members()
            .filter(|(id, _)| among == Among::All || is_parted(id));
        let oldest = group.min_by_key(|&(id, life)| (life.incarnation, id));
        oldest.is_some_and(|(id, _)| self.roster.is_present(id))
    }
}
