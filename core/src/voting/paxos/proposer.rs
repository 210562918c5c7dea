//! When this node proposes a voter set, and how long it keeps trying.
//!
//! Any voter may propose. To avoid duels, the oldest healthy voter goes first and the others wait
//! according to their rank. Changes are batched for longer in a larger cluster.

use std::time::Duration;

use super::record::Ballot;
use super::round::Round;
use crate::model::name::NodeId;
use crate::model::sizes::GROWTH_VOTERS_MIN;
use crate::model::time::Instant;
use crate::voting::fleet::Fleet;
use crate::voting::message::Body;
use crate::voting::voters::VOTERS_MAX;

/// Batching delay per voter.
const BATCH_PER_VOTER: Duration = Duration::from_millis(10);
/// Batching delay per voter while a leaving voter or a side without quorum waits for the result.
const URGENT_BATCH_PER_VOTER: Duration = Duration::from_millis(1);

/// A vote that only admits new voters waits until nobody has joined for this long per voter. A vote
/// costs the proposer a handshake with every voter, and costs each voter three synchronous writes.
const GROWTH_QUIET_PER_VOTER: Duration = Duration::from_millis(100);
/// Continuous joins defer such a vote by at most this time multiplied by the square of the number
/// of voters: 1.4 s for 12 and 161 s for 127.
const GROWTH_DELAY_MAX: Duration = Duration::from_millis(10);
/// On a busy host, that limit is this many times longer.
const GROWTH_BUSY_FACTOR: u32 = 4;
/// A node waits rank × slowdown steps of `probe_timeout_max` for its turn, up to this many steps.
const STAGGER_STEPS_MAX: u32 = 512;
/// The allowance for a busy host grows with the rank, up to this rank.
const BUSY_RANK_MAX: usize = 4;

#[derive(Debug, Default)]
pub(in crate::voting) struct Proposer {
    growth: Option<Growth>,
    /// Since when the voter set may differ from the member list, and when to compare them.
    review: Option<(Instant, Instant)>,
    urgent: bool,
    /// The highest ballot seen, and the deadline by which it should finish.
    highest: (Ballot, Instant),
    attempt: Option<Attempt>,
}

/// A deferred vote on new voters.
#[derive(Clone, Copy, Debug)]
struct Growth {
    /// The number of live members at the last review.
    members: usize,
    since: Instant,
    due: Instant,
}

#[derive(Debug)]
pub(in crate::voting) struct Attempt {
    pub(in crate::voting) round: Round,
    /// The nodes whose votes count.
    pub(in crate::voting) electorate: Vec<NodeId>,
    began: Instant,
    resend_at: Instant,
}

impl Proposer {
    pub(in crate::voting) fn deadline(&self) -> Option<Instant> {
        match &self.attempt {
            Some(attempt) => Some(attempt.resend_at.min(self.highest.1)),
            None => self
                .review
                .map(|(_, at)| at.max(self.highest.1))
                .or(self.growth.map(|growth| growth.due)),
        }
    }

    pub(in crate::voting) fn is_attempting(&self) -> bool {
        self.attempt.is_some()
    }

    /// Schedules a comparison of the voter set with the member list.
    pub(in crate::voting) fn review_soon(&mut self, fleet: Fleet<'_>, urgent: bool) {
        self.urgent |= urgent;
        let soon = fleet.now + self.batch(fleet);
        let (_, at) = self.review.get_or_insert((fleet.now, soon));
        *at = soon.min(*at);
    }

    /// Postpones the review until `at`, although it is this node's turn to start the vote.
    pub(in crate::voting) fn postpone(&mut self, at: Instant) {
        self.review = self.review.map(|(since, _)| (since, at));
    }

    /// The comparison found nothing to propose.
    pub(in crate::voting) fn rest(&mut self) {
        (self.review, self.growth, self.urgent) = (None, None, false);
    }

    /// For how long the node has wanted a vote.
    pub(in crate::voting) fn waited(&self, now: Instant) -> Duration {
        self.review
            .map_or(Duration::ZERO, |(since, _)| now.since(since))
    }

    /// Resets the time that `waited` returns, because another node is not ready to vote.
    pub(in crate::voting) fn restart_wait(&mut self, fleet: Fleet<'_>) {
        if let Some((since, _)) = &mut self.review {
            *since = fleet.now;
        }
    }

    /// Whether a vote that removes no unhealthy voter should still wait for more joins.
    pub(in crate::voting) fn defers_growth(&mut self, fleet: Fleet<'_>, voters: usize) -> bool {
        if voters < GROWTH_VOTERS_MIN {
            return false;
        }
        let (members, voters) = (fleet.roster.present(), voters as u32);
        let quiet = fleet.now + GROWTH_QUIET_PER_VOTER * voters;
        let growth = self.growth.get_or_insert(Growth {
            members,
            since: fleet.now,
            due: quiet,
        });
        if std::mem::replace(&mut growth.members, members) < members || fleet.slowdown > 1 {
            let factor = if fleet.busy { GROWTH_BUSY_FACTOR } else { 1 };
            growth.due = quiet.min(growth.since + GROWTH_DELAY_MAX * voters.pow(2) * factor);
        }
        let defers = fleet.now < growth.due;
        if defers {
            (self.review, self.urgent) = (None, false);
        }
        defers
    }

    /// Whether the nodes ranked before this one have had their time to propose. If not, schedules
    /// another review for this node's turn.
    pub(in crate::voting) fn is_turn(&mut self, fleet: Fleet<'_>, rank: usize) -> bool {
        let since = self.review.map_or(fleet.now, |(since, _)| since);
        let steps = rank.min(VOTERS_MAX) as u32 * fleet.slowdown;
        let stagger = fleet.config.probe_timeout_max * steps.min(STAGGER_STEPS_MAX);
        let stagger = stagger + busy_allowance(fleet) * rank.min(BUSY_RANK_MAX) as u32;
        let turn = (since + self.batch(fleet)).max(self.highest.1) + stagger;
        self.review = Some((since, turn));
        fleet.now >= turn
    }

    pub(in crate::voting) fn begin(
        &mut self,
        fleet: Fleet<'_>,
        above: Ballot,
        nonce: u64,
        electorate: Vec<NodeId>,
    ) -> Attempt {
        let round = above.max(self.highest.0).round.saturating_add(1);
        let ballot = Ballot { round, nonce };
        self.highest = Default::default();
        self.on_ballot(fleet, ballot);
        Attempt {
            round: Round::new(ballot),
            electorate,
            began: fleet.now,
            resend_at: fleet.now,
        }
    }

    /// Yields to a higher ballot. Later rounds get more time, so that slow disks can finish one.
    pub(in crate::voting) fn on_ballot(&mut self, fleet: Fleet<'_>, ballot: Ballot) {
        if ballot > self.highest.0 {
            self.highest = (ballot, fleet.now + timeout(fleet, ballot));
            self.attempt
                .take_if(|attempt| attempt.round.ballot() < ballot);
        }
    }

    /// Stops waiting for the current ballot, which lacked a quorum until an operator removed voters.
    pub(in crate::voting) fn abandon(&mut self, now: Instant) {
        (self.attempt, self.highest.1) = (None, now);
    }

    /// A ballot that is still running completed a phase or a write, and gets its full time again.
    pub(in crate::voting) fn on_progress(&mut self, fleet: Fleet<'_>) {
        let (ballot, deadline) = &mut self.highest;
        if fleet.now < *deadline {
            *deadline = fleet.now + timeout(fleet, *ballot);
        }
    }

    /// Takes the attempt in progress, unless it has timed out.
    pub(in crate::voting) fn take(&mut self, now: Instant) -> Option<Attempt> {
        self.attempt.take().filter(|_| now < self.highest.1)
    }

    /// Continues an attempt that was taken.
    pub(in crate::voting) fn resume(&mut self, attempt: Attempt) {
        self.attempt = Some(attempt);
    }

    fn batch(&self, fleet: Fleet<'_>) -> Duration {
        let per_voter = if self.urgent {
            URGENT_BATCH_PER_VOTER
        } else {
            BATCH_PER_VOTER
        };
        per_voter * fleet.roster.present().clamp(1, VOTERS_MAX) as u32 * fleet.slowdown
    }
}

fn timeout(fleet: Fleet<'_>, ballot: Ballot) -> Duration {
    fleet.config.probe_interval * ballot.round.saturating_add(1).min(8).max(fleet.slowdown)
        + busy_allowance(fleet)
}

/// How much longer a proposer on a busy host needs to reach all voters. Without this allowance the
/// next proposer would start as well, and double the work.
fn busy_allowance(fleet: Fleet<'_>) -> Duration {
    // Rule: proposers-allow-for-busy-voters
    fleet.starvation_grace * fleet.roster.present().min(VOTERS_MAX) as u32 / VOTERS_MAX as u32
}

impl Attempt {
    /// The current request, and the nodes that have yet to answer it.
    pub(in crate::voting) fn requests(&mut self, fleet: Fleet<'_>) -> (Body, Vec<NodeId>) {
        self.resend_at =
            fleet.now + fleet.config.gossip_interval * fleet.slowdown + fleet.now.since(self.began);
        let silent = |id: &NodeId| fleet.may_answer(*id) && !self.round.answers().contains(*id);
        (
            self.round.request(),
            self.electorate.iter().copied().filter(silent).collect(),
        )
    }

    /// Adds nodes to the electorate, up to its limit. Returns whether any is new.
    pub(in crate::voting) fn extend(&mut self, mut nodes: Vec<NodeId>) -> bool {
        nodes.retain(|id| !self.electorate.contains(id));
        nodes.truncate(VOTERS_MAX.saturating_sub(self.electorate.len()));
        self.electorate.extend(&nodes);
        !nodes.is_empty()
    }
}
