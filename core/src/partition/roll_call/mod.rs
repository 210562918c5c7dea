//! The roll call: how a node in a large cluster finds out quickly that it is on a small side.
//!
//! The detector probes a bounded number of members per second, so the time in which a cut-off rack
//! corrects its member list grows with the cluster. A roll call takes four or five rounds of pings at any size:
//!
//! ```text
//!   neighbors ──► 16 voters ──► 40 voters ──► all voters ──► outnumbered
//! ```
//!
//! It ends as soon as a round has enough answers, so a large side rarely gets past the first one. An
//! outnumbered node counts only the voters that have answered. That lasts until the voters answer, or its
//! member list has caught up. A roll call raises no suspicion and no gossip, so a wrong result stays local.
//!
//! The rounds are 0.8 s apart. Up to 32 voters are not sampled: all are asked three times, and only a
//! quorum is enough. A node may call again 3 s after a call has ended, which corrects the rare sample
//! that misleads.
//!
//! An outnumbered node asks 16 voters twice a second, so that it soon notices a heal. Without quorum,
//! its uncertainty is `cut_off`. An overloaded node calls no roll, because it must open no connections.

mod decision;
mod list_check;

use std::collections::BTreeSet;

use crate::context::{Context, Purpose, Timer};
use crate::model::name::NodeId;
use crate::model::sizes::{ALL_TO_ALL_MAX, UNSAMPLED_VOTERS_MAX};
use crate::model::time::Instant;
use crate::voting::VotingState;
use decision::{CONVINCING, Facts, RETRIED, ROUNDS, Stage, Step, decide};
use list_check::ListCheck;

#[derive(Debug, Default)]
pub(crate) struct RollCall {
    call: Option<Box<Call>>,
    rest_until: Instant,
}

#[derive(Debug)]
struct Call {
    began: Instant,
    stage: Stage,
    is_outnumbered: bool,
    /// The voters, in random order.
    voters: Vec<NodeId>,
    /// The members whose answers decide the current round. Other answers are no fair sample,
    /// because a scan finds a few members on any side.
    asked: Vec<NodeId>,
    answered: BTreeSet<NodeId>,
    /// Runs in [`Stage::Waiting`].
    list: ListCheck,
}

impl RollCall {
    /// The members that have answered, if the node is outnumbered.
    pub(crate) fn outnumbered(&self) -> Option<&BTreeSet<NodeId>> {
        let call = self.call.as_ref().filter(|it| it.is_outnumbered)?;
        Some(&call.answered)
    }

    pub(crate) fn is_running(&self) -> bool {
        self.call.is_some()
    }

    /// Starts a roll call if the cluster needs one, unless one is running or has just ended.
    pub(crate) fn start(&mut self, cx: &mut Context<'_>, voting: &VotingState) {
        let is_due = !self.is_running() && cx.now >= self.rest_until;
        // Rule: roll-call
        if is_due && cx.roster.present() > ALL_TO_ALL_MAX && may_ask(cx, voting) {
            self.call = Some(Call::start(cx, voting, false));
        }
    }

    /// A member has answered a ping that was `sent` to it.
    pub(crate) fn on_ack(
        &mut self,
        cx: &mut Context<'_>,
        voting: &VotingState,
        (id, sent): (NodeId, Instant),
        is_isolated: bool,
    ) {
        let Some(call) = self.call.as_mut().filter(|it| sent >= it.began) else {
            return;
        };
        if matches!(call.stage, Stage::Isolated) && !is_isolated {
            *call = Call::start(cx, voting, true);
        } else if call.answered.insert(id)
            && decide(&call.facts(cx, voting, is_isolated)) == Step::End
        {
            self.end(cx);
        }
    }

    pub(crate) fn on_timer(
        &mut self,
        cx: &mut Context<'_>,
        voting: &VotingState,
        is_isolated: bool,
    ) {
        let Some(call) = &mut self.call else {
            return;
        };
        let goes_on = match decide(&call.facts(cx, voting, is_isolated)) {
            Step::End => false,
            Step::Next(stage) => may_ask(cx, voting) && call.enter(cx, voting, stage),
        };
        if !goes_on {
            self.end(cx);
        }
    }

    fn end(&mut self, cx: &mut Context<'_>) {
        cx.timers.stop(Timer::RollCall);
        (self.call, self.rest_until) = (None, cx.now + cx.config.suspicion_min);
    }
}

/// An overloaded node opens no connections, and withholds quorum by its own rule.
fn may_ask(cx: &Context<'_>, voting: &VotingState) -> bool {
    voting.has_voters() && !cx.overload.is_slowed() && !cx.local.is_leaving()
}

/// Up to nine members to which the node has connections. Suspicions do not change them, so they are a
/// fair sample. Six would be too few: half of them answer one node in 2,000 on a side of 3%.
fn neighbors(cx: &mut Context<'_>) -> Vec<NodeId> {
    let rings = cx.rings();
    let mut all = [rings.successors(), rings.predecessors(), rings.nearest()].concat();
    all.sort_unstable();
    all.dedup();
    all
}

impl Call {
    fn start(cx: &mut Context<'_>, voting: &VotingState, is_outnumbered: bool) -> Box<Self> {
        let mut call = Box::new(Self {
            began: cx.now,
            stage: Stage::Neighbors,
            is_outnumbered,
            voters: voting.voter_ids().collect(),
            asked: neighbors(cx),
            answered: BTreeSet::from([cx.me]),
            list: ListCheck::new(cx),
        });
        call.ask(cx);
        call
    }

    fn facts(&self, cx: &Context<'_>, voting: &VotingState, is_isolated: bool) -> Facts {
        let has_answered = |id| self.answered.contains(&id);
        Facts {
            stage: self.stage,
            members: cx.roster.present(),
            asked: self.asked.len(),
            answers: self.asked.iter().filter(|&&id| has_answered(id)).count(),
            heard: self.answered.len(),
            has_heard_quorum: voting.is_quorum(cx.config, has_answered),
            is_sample: self.is_sample(),
            is_isolated,
        }
    }

    /// Begins the next round. Returns false if the member list has caught up.
    fn enter(&mut self, cx: &mut Context<'_>, voting: &VotingState, stage: Stage) -> bool {
        let last = std::mem::replace(&mut self.stage, stage);
        if last == Stage::Neighbors && stage != Stage::Isolated {
            cx.rng.shuffle(&mut self.voters);
        }
        self.is_outnumbered |= matches!(stage, Stage::Waiting | Stage::Isolated);
        match stage {
            Stage::Neighbors => {
                *self = *Self::start(cx, voting, true);
                return true;
            }
            Stage::FewVoters => {
                self.asked.retain(|id| self.answered.contains(id));
                let count = 2 * CONVINCING.saturating_sub(self.asked.len()) + 1;
                let unheard = self.voters.iter().filter(|id| !self.answered.contains(id));
                self.asked.extend(unheard.take(count));
            }
            Stage::Voters(round) if self.is_sample() => {
                self.asked = self.voters.iter().copied().take(ROUNDS[round].0).collect();
            }
            Stage::Voters(_) => self.asked.clone_from(&self.voters),
            Stage::Waiting => {
                if last != Stage::Waiting {
                    self.list = ListCheck::new(cx);
                } else if self.list.is_done(cx, &self.answered) {
                    return false;
                }
                self.retry(cx, voting);
            }
            Stage::Isolated => {
                self.answered = BTreeSet::from([cx.me]);
                self.asked.clear();
            }
        }
        self.ask(cx);
        stage != Stage::Isolated || cx.roster.present() > 1
    }

    /// Whether a share of the voters can end the call. Otherwise it takes a quorum.
    fn is_sample(&self) -> bool {
        self.voters.len() > UNSAMPLED_VOTERS_MAX
    }

    fn retry(&mut self, cx: &mut Context<'_>, voting: &VotingState) {
        let is_missed = |id: &NodeId| !self.answered.contains(id) && cx.roster.is_present(*id);
        self.asked = voting.voter_ids().filter(is_missed).collect();
        cx.rng.shuffle(&mut self.asked);
        self.asked.truncate(RETRIED);
    }

    fn ask(&mut self, cx: &mut Context<'_>) {
        for &id in &self.asked {
            // A voter that has left may still be handing over. Failed members are left to autoheal.
            let may_answer = cx.roster.member(id).is_some_and(|it| !it.is_failed());
            if may_answer && !self.answered.contains(&id) {
                cx.ping(id, Purpose::Contact, None);
            }
        }
        let wait = match self.stage {
            Stage::Neighbors | Stage::FewVoters | Stage::Voters(_) => cx.config.cold_timeout(),
            Stage::Waiting | Stage::Isolated => cx.config.probe_timeout_max,
        };
        cx.timers.set(Timer::RollCall, cx.now + wait);
    }
}
