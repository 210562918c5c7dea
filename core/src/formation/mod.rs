//! Formation: how a node that has started finds its cluster or forms one, and when it may answer
//! for that cluster.
//!
//! ```text
//!   no voter set:  Discovering ─▶ Asking ─▶ Listening ─▶ Voting ─┐        Removed
//!                                                                ▼
//!   a voter set:                                              Reaching ─▶ Reached
//! ```
//!
//! A node goes from any stage to `Reaching` when it hears of a voter set, and starts again when it
//! changes its cluster. The times are those of [`Config::lan`](crate::Config::lan).
//!
//! | Stage | Waits for | At most | [`NoQuorum`] |
//! |---|---|---|---|
//! | `Discovering` | A strategy to be attached | 5 s | `Seeds`, empty |
//! | | Its first answer | 30 s | |
//! | `Asking` | A seed that is silent or does not resolve | `suspicion_min`, 3 s | `Seeds` |
//! | | Such seeds, if they are enough to be a cluster | `suspicion_max`, 12 s | |
//! | | A seed that refuses the node, or enough that reject its credentials | 60 s after the last time | |
//! | `Listening` | Members to dial this node, their only seed | One discovery interval, 7 s | `OnlySeed` |
//! | `Voting` | The [`Bootstrap`] condition | No limit | `Bootstrap`, `JoinOnly` |
//! | | A member that is silent in the vote | 3 × `suspicion_max` | `Bootstrap` |
//! | | A member in an earlier stage | Its own wait, or its second quick restart | |
//! | `Removed` | An operator | No limit | `Removed` |
//! | `Reaching` | A peer, or quorum | No limit | `VotersUnreachable` |
//! | | The other stored members, with a majority | `probe_interval`, 1 s | |
//! | | The same, without one | `suspicion_min` | |
//!
//! Invariants:
//!
//! 1. A node takes part in the [vote on a first voter set](crate::voting) only in `Voting`.
//! 2. A node that has a voter set starts in `Reaching`. Only [`resumes_alone`] makes an exception.
//! 3. A node in `Reached` that has quorum is certain: a ready node answers.

mod certainty;
mod faults;
mod requests;
mod restarts;
mod seeds;

use std::time::Duration;

use crate::context::{Context, Timer};
use crate::hazard::Hazard;
use crate::local::LocalNode;
use crate::members::Roster;
use crate::name::NodeId;
use crate::output::Membership;
use crate::time::Instant;
use crate::uncertainty::{Support, Uncertainty};
use crate::voting::{Bootstrap, NoQuorum};
use certainty::Certainty;
use requests::Requests;
pub use requests::SeedFault;
pub(crate) use requests::is_member;
use restarts::Restarts;

/// A seed that discovery has not named for this long is taken to be no longer listed.
const LISTED_FOR: Duration = Duration::from_secs(60);
/// How long a node waits for its first seeds if the driver reports no [`DiscoveryStep`].
const SEEDS_WAIT: Duration = Duration::from_secs(1);
const ATTACH_WAIT: Duration = Duration::from_secs(5);
/// The wait is limited because a source may fail until some node is ready, as the DNS name of a
/// Kubernetes Service does.
const ANSWER_WAIT: Duration = Duration::from_secs(30);
const PROPOSAL_WAIT: Duration = Duration::from_millis(100);
/// Time for a dial, after the discovery pass of another member.
const DIAL_TIME: Duration = Duration::from_millis(750);

/// How far the driver's discovery has come: see [`Engine::handle_discovery`](crate::Engine::handle_discovery).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DiscoveryStep {
    /// The node has started, and its configuration has no discovery.
    Unconfigured,
    /// The node has started, and its configuration has discovery, although that may be turned off.
    Configured,
    /// A strategy is looking for seeds, and does so again at this interval, with up to 25% of jitter.
    Asking(Duration),
    /// The strategy's seeds have been proposed, except this many that do not resolve.
    Answered(usize),
    /// The application has proposed a seed without a strategy, and may propose more.
    Proposed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Discovering,
    Asking,
    Listening,
    Voting,
    Removed,
    Reaching,
    Reached,
}

/// What voting and quorum say about the local node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backing {
    pub(crate) support: Support,
    pub(crate) has_quorum: bool,
}

#[derive(Debug)]
pub(crate) struct Formation {
    stage: Stage,
    /// Whether the configuration has discovery, even if that is turned off.
    is_configured: bool,
    /// Until when discovery may still name its first seeds.
    discovery_due: Instant,
    /// By when a running member that lists this node as a seed has dialed it.
    dial_due: Instant,
    pub(crate) requests: Requests,
    restarts: Restarts,
    certainty: Certainty,
}

impl Formation {
    pub(crate) fn new(now: Instant, membership: &Membership) -> Self {
        Self {
            stage: match (membership.withdrawn, membership.discovery) {
                (true, _) => Stage::Removed,
                (_, true) => Stage::Discovering,
                _ => Stage::Voting,
            },
            is_configured: membership.discovery,
            discovery_due: now + SEEDS_WAIT,
            dial_due: now,
            requests: Requests::default(),
            restarts: Restarts::default(),
            certainty: Certainty::default(),
        }
    }

    /// Forgets the current cluster. `is_discovered` is true if discovery found the next one.
    pub(crate) fn reset(&mut self, now: Instant, is_discovered: bool) {
        self.stage = Stage::Asking;
        (self.restarts, self.certainty) = Default::default();
        self.requests.reset(now, is_discovered);
    }

    // ---- inputs ----

    pub(crate) fn on_discovery(&mut self, now: Instant, step: DiscoveryStep) {
        self.is_configured |= step == DiscoveryStep::Configured;
        let wait = match step {
            DiscoveryStep::Unconfigured | DiscoveryStep::Configured => ATTACH_WAIT,
            DiscoveryStep::Asking(interval) => {
                self.dial_due = now + interval.min(ANSWER_WAIT).mul_f64(1.25) + DIAL_TIME;
                ANSWER_WAIT
            }
            DiscoveryStep::Answered(unresolved) => {
                self.requests.seeds.set_unresolved(now, unresolved);
                Duration::ZERO
            }
            DiscoveryStep::Proposed => PROPOSAL_WAIT,
        };
        self.set_discovery_due(now + wait);
    }

    pub(crate) fn set_discovery_due(&mut self, due: Instant) {
        self.discovery_due = due;
    }

    pub(crate) fn on_member_changed(&mut self, cx: &Context<'_>, id: NodeId) {
        let member = cx.roster.member(id).filter(|it| it.is_present());
        if let Some(member) = member.filter(|_| cx.local.is_forming() && id != cx.me) {
            let is_new = self.restarts.on_seen(cx, &member.profile);
            (self.requests).on_met(cx.now, member.profile.address, is_new);
        }
    }

    /// A member has admitted the node. One that has quorum has the full member list.
    pub(crate) fn on_admitted(&mut self, has_quorum: bool) {
        self.certainty.has_list |= has_quorum;
    }

    /// A member has shown the same member list.
    pub(crate) fn on_agreement(&mut self) {
        self.certainty.has_agreed = true;
    }

    /// Advances the stage, and returns whether the node may begin to vote. `bootstrap` is `None` if
    /// the engine does not vote.
    pub(crate) fn update(
        &mut self,
        cx: &mut Context<'_>,
        bootstrap: Option<&Bootstrap>,
        backing: Backing,
    ) -> bool {
        if self.stage == Stage::Removed {
            // An operator may have enabled discovery, whose first pass is yet to come.
            self.discovery_due = cx.now + ATTACH_WAIT;
        }
        let (stage, due) = match bootstrap.filter(|_| cx.local.is_forming()) {
            Some(bootstrap) => self.stage_without_set(cx, bootstrap),
            None if self.has_reached() => (Stage::Reached, None),
            None => (Stage::Reaching, self.certainty.update(cx, backing)),
        };
        match due {
            Some(due) => cx.timers.set(Timer::Formation, due),
            None => cx.timers.stop(Timer::Formation),
        }
        std::mem::replace(&mut self.stage, stage) != stage && stage == Stage::Voting
    }

    /// The stage of a new node, and when time alone may change it.
    fn stage_without_set(
        &self,
        cx: &Context<'_>,
        bootstrap: &Bootstrap,
    ) -> (Stage, Option<Instant>) {
        let (seeds, met) = (&self.requests.seeds, cx.roster.present());
        let is_only_seed = !bootstrap.seeds().is_empty() && bootstrap.is_met_by(cx.local.profile());
        if cx.local.is_withdrawn() {
            (Stage::Removed, None)
        } else if !cx.local.has_discovery() {
            (Stage::Voting, None)
        } else if self.awaits_discovery(cx.now) {
            (Stage::Discovering, Some(self.discovery_due))
        } else if seeds.are_awaited(cx, bootstrap.rivals_min(met)) {
            (Stage::Asking, seeds.deadline(cx))
        } else if is_only_seed && met == 1 && cx.now < self.dial_due {
            (Stage::Listening, Some(self.dial_due))
        } else {
            (Stage::Voting, None)
        }
    }

    /// Updates [`Self::uncertainty`], and returns whether it changed. `is_isolated` is true if the
    /// failure detector hears no member, whatever the roster says.
    pub(crate) fn assess(
        &mut self,
        roster: &Roster,
        backing: Backing,
        is_catching_up: bool,
        is_isolated: bool,
    ) -> bool {
        let before = self.uncertainty();
        if self.certainty.assess(roster, backing, is_isolated) && !is_catching_up {
            self.stage = Stage::Reached;
        }
        self.uncertainty() != before
    }

    // ---- queries ----

    pub(crate) fn awaits_discovery(&self, now: Instant) -> bool {
        now < self.discovery_due
    }

    /// Whether a new node must not help to form a cluster yet.
    pub(crate) fn abstains(&self) -> bool {
        !matches!(self.stage, Stage::Voting | Stage::Reaching | Stage::Reached)
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.stage == Stage::Removed
    }

    pub(crate) fn has_reached(&self) -> bool {
        self.stage == Stage::Reached
    }

    /// Whether a removal leaves the node without a cluster, instead of making it a cluster of one.
    pub(crate) fn needs_cluster(&self, local: &LocalNode) -> bool {
        self.is_configured || local.has_discovery() || local.is_forming()
    }

    /// The members whose answer the first vote does not wait for.
    pub(crate) fn restarting(&self, cx: &Context<'_>) -> Vec<NodeId> {
        self.restarts.looping(cx)
    }

    /// Why the node [abstains](Self::abstains).
    pub(crate) fn reason(&self) -> Option<NoQuorum> {
        match self.stage {
            Stage::Discovering | Stage::Asking => {
                Some(NoQuorum::Seeds(self.requests.seeds.unmet()))
            }
            Stage::Listening => Some(NoQuorum::OnlySeed),
            Stage::Removed => Some(NoQuorum::Removed),
            Stage::Voting | Stage::Reaching | Stage::Reached => None,
        }
    }

    /// The result of the last [`Self::assess`].
    pub(crate) fn uncertainty(&self) -> Option<Uncertainty> {
        match self.has_reached() {
            true => self.certainty.is_isolated.then_some(Uncertainty::Isolated),
            false => Some(Uncertainty::NotReached),
        }
    }

    pub(crate) fn hazards(&self) -> impl Iterator<Item = Hazard> {
        self.requests.faults.hazards()
    }
}

/// Whether a node that was a cluster of one without a vote still is after a restart. It is new
/// instead if its configuration has come to name a cluster, as when a package started the node with
/// the defaults: it has gained discovery, or waits for other nodes.
pub(crate) fn resumes_alone(local: &LocalNode, bootstrap: &Bootstrap) -> bool {
    let gained_discovery = local.has_discovery() && local.has_moved();
    !gained_discovery && (*bootstrap == Bootstrap::JoinOnly || bootstrap.is_met_by(local.profile()))
}
