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
//! A small cluster calls the roll only if its timers give it a [short quorum bound](is_hurried).

mod decision;
mod list_check;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::config::Config;
use crate::context::{Context, Purpose, Timer};
use crate::members::SMALL_CLUSTER_MAX;
use crate::message::{Message, PingRequest};
use crate::name::NodeId;
use crate::output::Class;
use crate::time::Instant;
use crate::voting::VotingState;
use decision::{CONVINCING, Facts, RETRIED, ROUNDS, Stage, Step, decide};
use list_check::ListCheck;

/// In a cluster of up to this size, the detector is quick enough.
const UNCALLED_MAX: usize = 64;
/// Up to this many voters are asked all at once, and only a quorum of them ends the roll call.
const UNSAMPLED_MAX: usize = 32;
/// The number of voters that a round asks through relays. More would crowd out the detector's indirect probes.
const RELAYED: usize = 8;
/// The shortest `suspicion_max` of any profile.
const PROFILE_SUSPICION_MAX: Duration = Config::local().suspicion_max;

#[derive(Debug, Default)]
pub(crate) struct RollCall {
    call: Option<Box<Call>>,
    rest_until: Instant,
    /// Whether the cluster was large when the last call began.
    is_in_large_cluster: bool,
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

    /// Whether the node is outnumbered, and will take long to correct its member list.
    pub(crate) fn is_list_lagging(&self) -> bool {
        self.is_in_large_cluster && self.outnumbered().is_some()
    }

    pub(crate) fn is_running(&self) -> bool {
        self.call.is_some()
    }

    /// Starts a roll call if the cluster needs one, unless one is running or has just ended.
    pub(crate) fn start(&mut self, cx: &mut Context<'_>, voting: &VotingState) {
        let is_due = !self.is_running() && cx.now >= self.rest_until;
        if is_due && (cx.roster.present() > UNCALLED_MAX || is_hurried(cx)) && may_ask(cx, voting) {
            self.call = Some(Call::start(cx, voting, false));
            self.is_in_large_cluster = !is_hurried(cx);
        }
    }

    /// A failed member is listed as alive again, while the node has no quorum. The source may be the stale
    /// list of a peer that is cut off itself. A short bound leaves no time to find that out afterwards, so
    /// the node is outnumbered until the voters answer.
    pub(crate) fn on_returned(&mut self, cx: &mut Context<'_>, voting: &VotingState, id: NodeId) {
        if !may_ask(cx, voting) {
            return;
        }
        if self.outnumbered().is_none() {
            (self.call, self.is_in_large_cluster) = (Some(Call::recount(cx, voting)), false);
        } else if voting.voter_ids().any(|voter| voter == id) {
            cx.ping(id, Purpose::Contact, None);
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
            if call.has_stale_answers(cx) {
                *call = Call::recount(cx, voting);
            } else {
                self.end(cx);
            }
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
        let rest = if is_hurried(cx) {
            cx.config.probe_interval
        } else {
            cx.config.suspicion_min
        };
        (self.call, self.rest_until) = (None, cx.now + rest);
    }
}

/// Whether a small cluster needs roll calls, because its detector is too slow for its quorum bound.
pub(crate) fn is_hurried(cx: &Context<'_>) -> bool {
    // Fast probes do not help a throttled node. Its stalls extend suspicions, and displace the late acks
    // that would slow it. The profiles' bounds leave time for that.
    let is_throttled =
        cx.config.suspicion_max < PROFILE_SUSPICION_MAX && cx.overload.had_busy_host();
    (cx.config.has_short_quorum_bound() || is_throttled) && cx.roster.present() <= UNCALLED_MAX
}

/// The length of each of the four rounds, which together tolerate the same pause as a suspicion. A slowed
/// node's answers are late, so it waits for at least a quarter of the bound.
fn hurried_round(cx: &Context<'_>) -> Duration {
    let usual = (cx.config.suspicion_min / 4).max(cx.config.probe_timeout_min);
    if cx.overload.is_slowed() {
        usual.max(cx.config.suspicion_max / 8)
    } else {
        usual
    }
}

/// An overloaded node opens no connections, and withholds quorum by its own rule. That rule leaves a small
/// cluster to the detector, which is too slow for a short bound. All members are connected there anyway.
fn may_ask(cx: &Context<'_>, voting: &VotingState) -> bool {
    let is_indispensable = is_hurried(cx) && cx.roster.present() <= SMALL_CLUSTER_MAX;
    voting.has_voters() && (is_indispensable || !cx.overload.is_slowed()) && !cx.local.is_leaving()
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
    fn new(cx: &mut Context<'_>, voting: &VotingState, is_outnumbered: bool) -> Box<Self> {
        Box::new(Self {
            began: cx.now,
            stage: Stage::Neighbors,
            is_outnumbered,
            voters: voting.voter_ids().collect(),
            asked: neighbors(cx),
            answered: BTreeSet::from([cx.me]),
            list: ListCheck::new(cx),
        })
    }

    fn start(cx: &mut Context<'_>, voting: &VotingState, is_outnumbered: bool) -> Box<Self> {
        let mut call = Self::new(cx, voting, is_outnumbered);
        call.ask(cx);
        call
    }

    /// Asks all voters again. The node is outnumbered until a quorum of them has answered.
    fn recount(cx: &mut Context<'_>, voting: &VotingState) -> Box<Self> {
        let mut call = Self::new(cx, voting, true);
        call.enter(cx, voting, Stage::Voters(0));
        call
    }

    /// Whether the first answers are so old that a cut after them would leave no time for the next call.
    fn has_stale_answers(&self, cx: &Context<'_>) -> bool {
        // A round trip that a probe tolerates must fit, or every new call would be stale too.
        let fresh_for = (cx.config.suspicion_max / 4 * 3).max(cx.config.probe_timeout_max * 2);
        let is_old = cx.now.since(self.began) > fresh_for;
        is_old && self.is_outnumbered && is_hurried(cx)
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
            is_sample: self.is_sample(cx),
            is_hurried: is_hurried(cx),
            is_isolated,
        }
    }

    /// Begins the next round. Returns false if the member list has caught up.
    fn enter(&mut self, cx: &mut Context<'_>, voting: &VotingState, stage: Stage) -> bool {
        // In a small set, a successor that was seated during the call can decide the quorum.
        if is_hurried(cx) {
            self.voters = voting.voter_ids().collect();
        }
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
            Stage::Voters(round) if self.is_sample(cx) => {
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
        if is_hurried(cx) {
            self.ask_through_relays(cx);
        }
        stage != Stage::Isolated || cx.roster.present() > 1
    }

    /// Whether a share of the voters can end the call. Otherwise it takes a quorum.
    fn is_sample(&self, cx: &Context<'_>) -> bool {
        self.voters.len() > UNSAMPLED_MAX && !is_hurried(cx)
    }

    fn retry(&mut self, cx: &mut Context<'_>, voting: &VotingState) {
        let is_missed = |id: &NodeId| !self.answered.contains(id) && cx.roster.is_present(*id);
        self.asked = voting.voter_ids().filter(is_missed).collect();
        cx.rng.shuffle(&mut self.asked);
        self.asked.truncate(RETRIED);
    }

    /// Among few voters, one or two blocked links can decide the count.
    fn ask_through_relays(&self, cx: &mut Context<'_>) {
        let is_missed = |id: &NodeId| !self.answered.contains(id) && cx.roster.is_healthy(*id);
        let mut targets: Vec<_> = self.asked.iter().copied().filter(is_missed).collect();
        let is_other = |&id: &NodeId| id != cx.me;
        let mut relays: Vec<_> = self.answered.iter().copied().filter(is_other).collect();
        cx.rng.shuffle(&mut targets);
        cx.rng.shuffle(&mut relays);
        // The link of one relay may be blocked too.
        let twice = targets.into_iter().take(RELAYED).flat_map(|id| [id; 2]);
        let patience = cx.config.probe_timeout_max.as_millis();
        for (relay, target) in relays.into_iter().cycle().zip(twice) {
            let request = PingRequest {
                seq: cx.request(target, Purpose::Contact),
                target,
                suspect: None,
                nack_after_ms: u16::try_from(patience).unwrap_or(u16::MAX),
            };
            cx.send(relay, Class::Datagram, [Message::PingRequest(request)]);
        }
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
            Stage::Neighbors | Stage::FewVoters | Stage::Voters(_) if is_hurried(cx) => {
                hurried_round(cx)
            }
            Stage::Neighbors | Stage::FewVoters | Stage::Voters(_) => cx.config.cold_patience(),
            Stage::Waiting | Stage::Isolated => cx.config.probe_timeout_max,
        };
        cx.timers.set(Timer::RollCall, cx.now + wait);
    }
}
