//! What a member list claims, and which answers prove it to the [quorum check](super::check).
//!
//! The quorum rule and the split-brain policy can claim different things. Three of five nodes lack the
//! four members of `static:4`, but are the majority that `keep-majority` keeps up.

use std::cmp::Reverse;

use crate::context::Context;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::voting::VotingState;

#[derive(Clone, Copy, Debug)]
pub(super) struct Claim {
    pub(super) need: Need,
    /// The member list shows a side that is large enough, or the side is about to go down. Otherwise
    /// there is nothing to check.
    pub(super) is_open: bool,
    /// The side had quorum, or was winning, until now.
    pub(super) was_held: bool,
}

/// Who must be on the local side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// At least this many members.
    Members(u32),
    /// A quorum of the voters, which under `keep-oldest` can be a minority.
    Voters,
    /// A quorum of the voters that is also their majority.
    Majority,
}

impl Need {
    /// The other nodes whose answers count.
    pub(super) fn counted_peers(self, cx: &Context<'_>, voting: &VotingState) -> Vec<NodeId> {
        let mut ids: Vec<_> = match self {
            Self::Members(_) => cx.roster.present_ids().collect(),
            Self::Voters | Self::Majority => voting.voter_ids().collect(),
        };
        ids.retain(|&id| id != cx.me);
        ids
    }

    /// The latest time since which enough pings were sent and answered. `answers` has the time for each node.
    pub(super) fn met_since(
        self,
        cx: &Context<'_>,
        voting: &VotingState,
        answers: impl Iterator<Item = (NodeId, Instant)>,
    ) -> Option<Instant> {
        let mut answers: Vec<_> = answers.collect();
        answers.sort_by_key(|&(_, sent)| Reverse(sent));
        let (ids, times): (Vec<_>, Vec<_>) = answers.into_iter().unzip();
        let needed = self.first_quorum(cx, voting, &ids)?.len();
        Some(times[..needed].last().copied().unwrap_or(cx.now))
    }

    /// The shortest start of `others` that meets the need together with the local node.
    pub(super) fn first_quorum<'a>(
        self,
        cx: &Context<'_>,
        voting: &VotingState,
        others: &'a [NodeId],
    ) -> Option<&'a [NodeId]> {
        let starts: Vec<_> = (0..=others.len()).map(|len| &others[..len]).collect();
        let too_short = starts.partition_point(|ids| !self.is_met(cx, voting, ids));
        starts.get(too_short).copied()
    }

    fn is_met(self, cx: &Context<'_>, voting: &VotingState, others: &[NodeId]) -> bool {
        let is_here = |id| id == cx.me || others.contains(&id);
        match self {
            Self::Members(least) => others.len() + 1 >= least as usize,
            Self::Voters => voting.is_quorum(cx.config, is_here),
            Self::Majority => {
                // Rule: the-check-needs-a-majority
                voting.is_quorum(cx.config, is_here) && voting.is_majority(cx.config, is_here)
            }
        }
    }
}
