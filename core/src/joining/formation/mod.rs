//! Formation: how a node that has started finds its cluster or forms one, and when it may answer
//! for that cluster.
//!
//! ```text
//!   no voter set:  Discovering ─▶ Asking ─▶ Listening ─▶ Alone, Founding or Following    Removed
//!                                                           ▼
//!   a voter set:                                         Reaching ─▶ Reached
//! ```
//!
//! The first row is that of a new node, which must rule out a running cluster before it helps to form one. A
//! *pass* is one round in which discovery names its seeds, and a *proposal* is a pending join request to one of
//! them. In the second row, the node has a cluster, and waits until its member list can be trusted.
//!
//! A node goes from any stage to `Reaching` when it hears of a voter set, and starts again when it
//! changes its cluster. The times are those of [`Config::lan`](crate::Config::lan).
//!
//! | Stage | Waits for | At most | [`NoQuorum`] |
//! |---|---|---|---|
//! | `Discovering` | A strategy to be attached | 5 s | `Seeds`, empty |
//! | | Its first answer | 30 s | |
//! | `Asking` | A seed that is silent or does not resolve, if the node [needs evidence](Bootstrap::needs_evidence) | While it is listed | `Seeds` |
//! | | Any other seed that is silent, closed or does not resolve | `suspicion_min`, 3 s | |
//! | | Such seeds, if they are enough to be a cluster | `suspicion_max`, 12 s | |
//! | | A seed that refuses the node, or enough that reject its credentials | While it is listed | |
//! | `Listening` | Members to notice this node, one of their seeds | 1 s from the start | `Seeds`, empty |
//! | `ListeningAlone` | Members to dial this node, their only seed | One discovery interval, 7 s | `OnlySeed` |
//! | `Founding` | The [`Bootstrap`] condition | No limit | `Bootstrap` |
//! | | A member that is silent in the vote | 3 × `suspicion_max` | `Bootstrap` |
//! | | A member in an earlier stage | Its own wait, or its second quick restart | |
//! | `Following` | Another node to found the cluster | No limit | `JoinOnly`, `NoVoterSet` |
//! | | That, or the first answer of discovery, if the node needs evidence | No limit | `Seeds`, empty |
//! | `Removed` | An operator | No limit | `Removed` |
//! | `Reaching` | The voter set that it has heard of | No limit | `NoVoterSet` |
//! | | A peer, or quorum | No limit | `VotersUnreachable` |
//! | | The other stored members, with a majority | `probe_interval`, 1 s | |
//! | | The same, without one | `suspicion_min` | |
//!
//! Invariants:
//!
//! 1. A node takes part in the [vote on a first voter set](crate::voting) only in `Founding` and `Following`.
//! 2. A node that has a voter set starts in `Reaching`, unless it was alone and now has a cluster to find.
//! 3. A node in `Reached` that has quorum is certain: a ready node answers.
//!
//! Formation asks the seeds. [`crate::joining::meeting`] decides what to do with their grants.

mod certainty;
mod contact;
mod decision;
mod faults;
mod requests;
mod restarts;
mod seeds;

use std::time::Duration;

use crate::context::output::Membership;
use crate::context::{Context, Timer};
use crate::members::Roster;
use crate::members::local::LocalNode;
use crate::model::hazard::Hazard;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::model::uncertainty::{Support, Uncertainty};
use crate::voting::{Bootstrap, Founding, NoQuorum, VotingState};
use crate::wire::message::Contact;
use certainty::Certainty;
use contact::ContactWatch;
pub(crate) use contact::PeerCounts;
use decision::NewNode;
use requests::Requests;
pub use requests::SeedFault;
pub(crate) use requests::{Cause, Proposal, is_joinable, is_member};
use restarts::Restarts;

/// How long a node waits for its first seeds if the driver reports no [`DiscoveryStep`].
const SEEDS_WAIT: Duration = Duration::from_secs(1);
const ATTACH_WAIT: Duration = Duration::from_secs(5);
/// How long a node whose source fails keeps the other new nodes from forming a cluster.
const ANSWER_WAIT: Duration = Duration::from_secs(30);
const PROPOSAL_WAIT: Duration = Duration::from_millis(100);
/// Time for a dial, after the discovery pass of another member.
const DIAL_TIME: Duration = Duration::from_millis(750);
/// Bounds of the time for which a new seed listens. Within them it is twice `probe_timeout_max`: members
/// probe a missing seed every 0.75 s at the latest, and then need a few round trips.
const LISTEN_MIN: Duration = Duration::from_secs(1);
const LISTEN_MAX: Duration = Duration::from_secs(4);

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
    /// A pass has succeeded, and its seeds have been proposed, except this many that are known to be
    /// absent. Report every such pass, because only passes take a seed off the list. With several
    /// strategies, report it when each has had one.
    Answered(usize),
    /// The same, but one of those seeds does not resolve or is silent, and so may be running.
    Incomplete(usize),
    /// The application has proposed a seed without a strategy, and may propose more.
    Proposed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The node waits for discovery to name its seeds.
    Discovering,
    /// It waits for the seeds to answer its join requests.
    Asking,
    /// It is a seed itself, and waits for the members of a running cluster to notice it.
    Listening,
    /// It is the only seed, and waits for their next discovery pass.
    ListeningAlone,
    /// The node is about to become a cluster of one, without a vote.
    Alone,
    /// It proposes a first voter set once its bootstrap condition is met.
    Founding,
    /// It only votes on the first set of another node.
    Following,
    /// It has withdrawn from its cluster, and waits for an operator.
    Removed,
    /// It knows of a voter set, but its member list may be incomplete.
    Reaching,
    /// Its member list reflects the cluster: see [`certainty`].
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
    /// Until when discovery may still name its first seeds.
    discovery_due: Instant,
    /// Whether a strategy has yet to succeed.
    lacks_answer: bool,
    /// By when a running member that lists this node as a seed has dialed it.
    dial_due: Instant,
    /// When the node began to accept connections.
    started: Instant,
    /// See [`NewNode::was_alone`].
    was_alone: bool,
    /// Whether the process started with a stored cluster, even one of its own.
    has_resumed: bool,
    /// Whether the node started new, with a bootstrap condition that it meets by itself.
    may_start_alone: bool,
    /// The member that admitted the node to its current cluster.
    admitter: Option<Contact>,
    /// Whether that cluster had further members at the time.
    had_other_members: bool,
    requests: Requests,
    restarts: Restarts,
    certainty: Certainty,
    contact: ContactWatch,
}

impl Formation {
    pub(crate) fn new(now: Instant, membership: &Membership) -> Self {
        Self {
            stage: match (membership.withdrawn, membership.discovery) {
                (true, _) => Stage::Removed,
                (_, true) => Stage::Discovering,
                _ => Stage::Following,
            },
            discovery_due: now + SEEDS_WAIT,
            lacks_answer: false,
            dial_due: now,
            started: now,
            was_alone: false,
            has_resumed: false,
            may_start_alone: false,
            admitter: None,
            had_other_members: false,
            requests: Requests::default(),
            restarts: Restarts::default(),
            certainty: Certainty::default(),
            contact: ContactWatch::default(),
        }
    }

    /// Records how the node has started, and returns its bootstrap condition. `has_set` tells whether
    /// its stored vote record has a voter set.
    pub(crate) fn on_start(
        &mut self,
        local: &LocalNode,
        has_set: Option<bool>,
        bootstrap: Bootstrap,
    ) -> Bootstrap {
        // A withdrawn node without a set is waiting for an operator.
        let has_left = local.is_withdrawn() && has_set != Some(false);
        let bootstrap = if has_left {
            Bootstrap::Alone
        } else {
            bootstrap.of(local.profile())
        };
        self.was_alone = has_left || has_set == Some(true);
        self.has_resumed = self.was_alone;
        self.may_start_alone = !local.is_admitted() && bootstrap.is_met_by(local.profile());
        bootstrap
    }

    /// Forgets the current cluster.
    pub(crate) fn reset(&mut self, now: Instant) {
        self.stage = Stage::Asking;
        self.may_start_alone = false;
        self.restarts = Restarts::default();
        self.certainty = Certainty::default();
        self.admitter = None;
        self.had_other_members = false;
        self.requests.reset(now);
    }

    pub(crate) fn has_partial_answers(&self) -> bool {
        self.requests.seeds.is_partial()
    }

    // ---- inputs ----

    pub(crate) fn on_discovery(&mut self, now: Instant, step: DiscoveryStep) {
        if step == DiscoveryStep::Configured {
            self.started = now;
        }
        let wait = match step {
            DiscoveryStep::Unconfigured | DiscoveryStep::Configured => ATTACH_WAIT,
            DiscoveryStep::Asking(interval) => {
                self.dial_due = now + interval.min(ANSWER_WAIT).mul_f64(1.25) + DIAL_TIME;
                self.lacks_answer = true;
                ANSWER_WAIT
            }
            DiscoveryStep::Answered(unresolved) | DiscoveryStep::Incomplete(unresolved) => {
                let is_silent = matches!(step, DiscoveryStep::Incomplete(_));
                (self.requests.seeds).on_pass(now, unresolved, is_silent);
                self.lacks_answer = false;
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

    /// The node has moved to the cluster of `admitter`, which had `size` members.
    pub(crate) fn on_moved(&mut self, admitter: Contact, size: u32) {
        self.admitter = Some(admitter);
        self.had_other_members = size > 1;
    }

    /// A member has admitted the node. One that has quorum has the full member list.
    pub(crate) fn on_admitted(&mut self, has_quorum: bool) {
        self.certainty.has_list |= has_quorum;
    }

    /// A member has shown the same member list.
    pub(crate) fn on_agreement(&mut self) {
        self.certainty.has_agreed = true;
    }

    /// Advances the stage, and returns whether the node's part in founding has changed. `voting` is
    /// `None` if the engine does not vote.
    pub(crate) fn update(
        &mut self,
        cx: &mut Context<'_>,
        voting: Option<&VotingState>,
        backing: Backing,
        is_catching_up: bool,
    ) -> bool {
        if self.stage == Stage::Removed {
            // An operator may have enabled discovery, whose first pass is yet to come.
            self.discovery_due = cx.now + ATTACH_WAIT;
        }
        let before = self.founding();
        self.stage = match voting.filter(|_| cx.local.is_forming()) {
            Some(voting) => decision::stage(&self.new_node(cx, voting, is_catching_up)),
            None if self.has_reached() => Stage::Reached,
            None => Stage::Reaching,
        };
        // Only the first decision after a restart may resume a cluster of one without waiting.
        self.was_alone = false;
        let due = match self.stage {
            Stage::Discovering => Some(self.discovery_due),
            Stage::Asking => self.requests.seeds.deadline(cx),
            Stage::Listening => Some(self.probe_due(cx)),
            Stage::ListeningAlone => Some(self.dial_due),
            Stage::Reaching => self.certainty.update(cx, backing),
            _ => None,
        };
        match due {
            Some(due) => cx.timers.set(Timer::Formation, due),
            None => cx.timers.stop(Timer::Formation),
        }
        self.founding() != before && matches!(self.stage, Stage::Founding | Stage::Following)
    }

    fn new_node(&self, cx: &Context<'_>, voting: &VotingState, is_catching_up: bool) -> NewNode {
        let (bootstrap, local, met) = (voting.bootstrap(), cx.local, cx.roster.present());
        let suffices = bootstrap.is_met_by(local.profile());
        let is_seed = self.requests.lists_local || bootstrap.lists(local.profile());
        let seeds = &self.requests.seeds;
        let needs_evidence = bootstrap.needs_evidence(cx.config);
        NewNode {
            was_alone: self.was_alone && voting.is_bootstrapping(),
            has_gained_discovery: local.has_discovery() && local.has_unique_cluster_id(),
            is_withdrawn: local.is_withdrawn(),
            has_discovery: local.has_discovery(),
            awaits_discovery: cx.now < self.discovery_due,
            awaits_seeds: seeds.are_awaited(cx, bootstrap.rivals_min(met))
                || (needs_evidence && seeds.has_unheard()),
            lacks_answer: needs_evidence && self.lacks_answer,
            awaits_probe: is_seed && cx.now < self.probe_due(cx),
            awaits_dial: suffices && bootstrap.listed() > 0 && cx.now < self.dial_due,
            has_peers: met > 1,
            is_join_only: *bootstrap == Bootstrap::JoinOnly,
            suffices,
            is_untouched: self.may_start_alone && voting.is_blank(),
            has_moved_in: !voting.is_bootstrapping(),
            is_expected_to_found: *bootstrap == Bootstrap::Founder || bootstrap.needed() > 1,
            is_learning: is_catching_up || cx.roster.has_unseen(),
        }
    }

    /// By when the members that miss this node as a seed have noticed and dialed it.
    fn probe_due(&self, cx: &Context<'_>) -> Instant {
        self.started + (cx.config.probe_timeout_max * 2).clamp(LISTEN_MIN, LISTEN_MAX)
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

    /// Updates [`Self::is_contact_in_doubt`], and returns whether the state behind it has changed.
    pub(crate) fn assess_contact(&mut self, now: Instant, peers: PeerCounts) -> bool {
        let is_isolated = self.uncertainty() == Some(Uncertainty::Isolated);
        self.contact.update(now, peers, is_isolated)
    }

    // ---- queries ----

    /// The node's part in the vote on a first voter set.
    pub(crate) fn founding(&self) -> Founding {
        match self.stage {
            Stage::Founding => Founding::Propose,
            Stage::Alone | Stage::Following | Stage::Reaching | Stage::Reached => Founding::Accept,
            _ => Founding::Abstain,
        }
    }

    pub(crate) fn starts_alone(&self) -> bool {
        self.stage == Stage::Alone
    }

    pub(crate) fn has_resumed(&self) -> bool {
        self.has_resumed
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.stage == Stage::Removed
    }

    pub(crate) fn has_reached(&self) -> bool {
        self.stage == Stage::Reached
    }

    /// The members whose answer the first vote does not wait for.
    pub(crate) fn restarting(&self, cx: &Context<'_>) -> Vec<NodeId> {
        self.restarts.looping(cx)
    }

    /// What the node waits for before it may propose a first voter set.
    pub(crate) fn reason(&self) -> Option<NoQuorum> {
        match self.stage {
            Stage::Discovering | Stage::Asking => {
                Some(NoQuorum::Seeds(self.requests.seeds.unmet()))
            }
            Stage::Listening => Some(NoQuorum::Seeds(Vec::new())),
            Stage::Following if self.lacks_answer => Some(NoQuorum::Seeds(Vec::new())),
            Stage::ListeningAlone => Some(NoQuorum::OnlySeed),
            Stage::Removed => Some(NoQuorum::Removed),
            _ => None,
        }
    }

    /// The result of the last [`Self::assess`].
    pub(crate) fn uncertainty(&self) -> Option<Uncertainty> {
        if self.has_reached() {
            self.certainty.is_isolated.then_some(Uncertainty::Isolated)
        } else {
            Some(Uncertainty::NotReached)
        }
    }

    /// The result of the last [`Self::assess_contact`].
    pub(crate) fn is_contact_in_doubt(&self) -> bool {
        self.contact.is_in_doubt()
    }

    pub(crate) fn hazards(&self) -> impl Iterator<Item = Hazard> {
        self.requests.faults.hazards()
    }
}
