//! Join requests on behalf of discovery, and what their outcomes say about the seeds.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use super::Formation;
use super::decision::{
    self, Answer, Follow, INVITATION_WEIGHT, Offer, Request, UNFORMED_WEIGHT_MAX,
};
use super::faults::SeedFaults;
use super::seeds::Seeds;
use crate::context::Context;
use crate::local::History;
use crate::member::{Profile, State};
use crate::message::{Contact, Intent, JoinGranted, JoinRefused, JoinRequest, Refusal, SeqNo};
use crate::name::NodeId;
use crate::output::Target;
use crate::time::Instant;

/// Maximum number of pending requests, and of invitations.
const PROPOSALS_MAX: usize = 64;
/// Members that are met this soon after another are the same sign of a working network.
const SAME_MEETING: Duration = Duration::from_secs(1);

/// Why a join request to a seed's address cannot be answered, as found by the driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SeedFault {
    /// The address leads to the local process, or its socket cannot send there.
    NoPeer,
    /// Another process with the local node's name answered.
    SameName,
    /// A node answered, but its name is not the seed's, or one side rejected the other's credentials.
    Mismatch,
    /// A node answered, but it is stopping or too busy to accept a connection.
    Busy,
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    proposals: BTreeMap<SeqNo, Proposal>,
    /// The seeds that were told to ask this node, and until when it expects their requests.
    invited: BTreeMap<NodeId, Instant>,
    /// Whether discovery has named the local node.
    pub(super) lists_local: bool,
    pub(super) seeds: Seeds,
    pub(super) faults: SeedFaults,
    /// When a new member last restarted the wait for the seeds.
    restarted: Option<Instant>,
}

/// Why the node asks a seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    /// Its own discovery named the seed.
    Listed,
    /// The seed asked first, with this weight.
    Yielded(u32),
}

/// A pending request.
#[derive(Clone, Copy, Debug)]
struct Proposal {
    sent: Instant,
    address: SocketAddr,
    cause: Cause,
    /// Whether it stated more than the node's weight.
    is_invitation: bool,
    was_alone: bool,
}

/// What the engine knows when a grant arrives.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Situation {
    pub(crate) has_quorum: bool,
    /// No join or leave is in progress. Otherwise the node has to ask again.
    pub(crate) is_idle: bool,
}

impl Formation {
    /// Records a seed that discovery named, and asks it for admission if `may_ask`.
    pub(crate) fn on_listed(&mut self, cx: &mut Context<'_>, target: Target, may_ask: bool) {
        let requests = &mut self.requests;
        requests.lists_local |= cx.local.is(&target);
        if cx.local.is(&target) || !cx.local.has_discovery() {
            return;
        }
        let is_member = is_member(cx, &target);
        if is_member || missing(cx, &target).is_some() {
            requests.faults.on_own_seed(cx.now);
        }
        if cx.local.is_forming() && (is_member || is_joinable(cx, &target)) {
            requests.seeds.on_listed(cx.now, &target);
            if is_member {
                requests.seeds.on_met(target.address());
            }
        }
        if may_ask && !is_member {
            requests.ask(cx, target, Cause::Listed, weight(cx));
        }
    }

    /// Whether to refuse a request that discovery sent from another cluster, and to join that instead.
    pub(crate) fn yields_to(&self, cx: &Context<'_>, request: &JoinRequest) -> bool {
        let request = Request {
            weight: request.size,
            local_weight: weight(cx),
            has_lower_id: request.cluster < cx.local.cluster(),
            is_invited: self.requests.is_invited(cx, request.profile.id()),
            has_discovery: cx.local.has_discovery(),
            is_unattached: cx.local.is_forming()
                || (cx.local.history() == History::Unvoted && !cx.local.is_admitted()),
        };
        decision::answer(&request) == Answer::Yield
    }

    /// Asks for admission at a node to which this one has yielded.
    pub(crate) fn on_yielded(&mut self, cx: &mut Context<'_>, to: Contact, its_weight: u32) {
        self.requests
            .ask(cx, Target::Node(to), Cause::Yielded(its_weight), weight(cx));
    }

    /// Returns whether to use a grant, or `None` if it does not answer a request of discovery.
    pub(crate) fn on_granted(
        &mut self,
        cx: &mut Context<'_>,
        seed: &Contact,
        granted: &JoinGranted,
        situation: Situation,
    ) -> Option<bool> {
        let asked = self.requests.proposals.remove(&granted.seq)?;
        if granted.cluster != cx.local.cluster() && !asked.cause.may_move(cx) {
            return Some(false);
        }
        let follow = decision::follow(&self.offer(cx, seed, granted, asked, situation));
        let requests = &mut self.requests;
        match follow {
            Follow::Join => return Some(requests.take_offer(cx, seed, granted, asked, situation)),
            Follow::Invite => requests.invite(cx, seed, asked),
            Follow::Keep | Follow::Ignore if asked.cause != Cause::Listed => {}
            Follow::Keep => requests.faults.on_declined_seed(cx.now, &seed.name),
            Follow::Ignore => requests.faults.on_foreign_seed(cx.now, &seed.name),
        }
        Some(false)
    }

    fn offer(
        &self,
        cx: &Context<'_>,
        seed: &Contact,
        granted: &JoinGranted,
        asked: Proposal,
        situation: Situation,
    ) -> Offer {
        let (history, faults) = (cx.local.history(), &self.requests.faults);
        let has_voted = matches!(history, History::Founded | History::Joined);
        let may_list_own = cx.now < self.discovery_due && cx.roster.has_unseen();
        Offer {
            has_other_id: granted.cluster != cx.local.cluster(),
            seed_has_quorum: granted.quorum,
            seed_is_alone: granted.size <= 1,
            seed_is_foreign: faults.is_foreign(&seed.name),
            seed_is_listed: asked.cause == Cause::Listed,
            seed_has_asked_as_cluster: matches!(asked.cause, Cause::Yielded(weight) if weight > UNFORMED_WEIGHT_MAX),
            seed_is_invited: self.requests.is_invited(cx, seed.id()),
            answers_invitation: asked.is_invitation,
            has_asked_alone: asked.was_alone,
            knows_member: has_voted && granted.members.iter().any(|it| is_known(cx, it)),
            is_new: cx.local.is_forming(),
            has_voted,
            is_founder: history == History::Founded,
            has_quorum: situation.has_quorum,
            is_alone: cx.roster.present() <= 1,
            has_own_seed: faults.has_own_seed() || may_list_own,
        }
    }

    pub(crate) fn on_refused(&mut self, now: Instant, from: &Contact, refused: &JoinRefused) {
        let Requests {
            proposals,
            seeds,
            faults,
            ..
        } = &mut self.requests;
        let Some(asked) = proposals.remove(&refused.seq) else {
            return;
        };
        seeds.on_refused(now, asked.address, &refused.refusal);
        match refused.refusal {
            Refusal::NameInUse { address } => faults.on_same_name(now, address),
            Refusal::SmallerCluster | Refusal::Removed { .. } => {
                faults.on_foreign_seed(now, &from.name);
            }
            _ => {}
        }
    }

    /// Lets a new node ask again at the next sweep.
    pub(crate) fn on_unreachable(&mut self, cx: &Context<'_>, to: &Target) {
        if cx.local.is_forming() {
            (self.requests.proposals).retain(|_, it| it.address != to.address());
        }
    }

    pub(crate) fn on_fault(&mut self, now: Instant, address: SocketAddr, fault: SeedFault) {
        self.requests.seeds.on_fault(now, address, fault);
        if fault == SeedFault::SameName {
            self.requests.faults.on_same_name(now, address);
        }
    }

    pub(crate) fn on_stall(&mut self, now: Instant, stall: Duration) {
        self.requests.seeds.on_stall(now, stall);
        self.started = now.min(self.started + stall);
    }

    /// Expires old entries. If `may_ask`, it also repeats the requests that a new node waits for.
    pub(crate) fn sweep(&mut self, cx: &mut Context<'_>, may_ask: bool) {
        let requests = &mut self.requests;
        let is_pending = |it: &Proposal| cx.now.since(it.sent) < cx.config.join_timeout;
        requests.proposals.retain(|_, it| is_pending(it));
        requests.invited.retain(|_, until| cx.now < *until);
        requests.faults.sweep(cx);
        for target in requests.seeds.sweep(cx) {
            if may_ask && !is_asking(&requests.proposals, target.address()) {
                requests.ask(cx, target, Cause::Listed, weight(cx));
            }
        }
    }

    #[cfg(feature = "sim")]
    pub(crate) fn limits(&self) -> [crate::limit::Limit; 3] {
        let Requests {
            proposals,
            invited,
            seeds,
            ..
        } = &self.requests;
        let proposals = ("proposals", proposals.len(), PROPOSALS_MAX);
        [
            proposals,
            ("invitations", invited.len(), PROPOSALS_MAX),
            seeds.limit(),
        ]
    }
}

impl Requests {
    /// Forgets the state of the current cluster. `is_discovered` is true if discovery found the
    /// next cluster, which therefore contains one of the seeds.
    pub(super) fn reset(&mut self, now: Instant, is_discovered: bool) {
        (self.proposals, self.invited, self.faults) = Default::default();
        self.seeds.reset(now);
        if is_discovered {
            self.faults.on_own_seed(now);
        }
    }

    /// Asks a node for admission, if the local node may move, the other is joinable and not too many
    /// requests are pending.
    fn ask(&mut self, cx: &mut Context<'_>, target: Target, cause: Cause, stated: u32) {
        let has_room = self.proposals.len() < PROPOSALS_MAX;
        if cause.may_move(cx) && has_room && is_joinable(cx, &target) {
            let (sent, address) = (cx.now, target.address());
            let proposal = Proposal {
                sent,
                address,
                cause,
                is_invitation: stated > weight(cx),
                was_alone: weight(cx) <= UNFORMED_WEIGHT_MAX,
            };
            self.seeds.on_asked(sent, address);
            let seq = cx.request_join_as(target, Intent::Discovered, stated);
            self.proposals.insert(seq, proposal);
        }
    }

    /// Makes a seed that has no cluster ask this node for admission. Earlier releases do so too.
    fn invite(&mut self, cx: &mut Context<'_>, seed: &Contact, asked: Proposal) {
        if self.invited.len() < PROPOSALS_MAX {
            self.invited
                .insert(seed.id(), cx.now + cx.config.suspicion_min);
            self.ask(
                cx,
                Target::Node(seed.clone()),
                asked.cause,
                INVITATION_WEIGHT,
            );
        }
    }

    fn is_invited(&self, cx: &Context<'_>, id: NodeId) -> bool {
        self.invited.get(&id).is_some_and(|&until| cx.now < until)
    }

    /// Returns whether to use a grant that the node may follow.
    fn take_offer(
        &mut self,
        cx: &Context<'_>,
        seed: &Contact,
        granted: &JoinGranted,
        asked: Proposal,
        situation: Situation,
    ) -> bool {
        let is_offer = cx.local.is_forming() && granted.quorum;
        if is_offer && self.seeds.prefers_another(cx, asked.address) {
            self.seeds.reopen(asked.address);
            return false;
        }
        let is_own = granted.cluster == cx.local.cluster();
        if is_own {
            self.faults.on_own_seed(cx.now);
        }
        match is_own && (situation.is_idle || cx.roster.is_present(seed.id())) {
            true => self.seeds.on_met(asked.address),
            false => self.seeds.reopen(asked.address),
        }
        true
    }

    /// A member is running at this address. `is_new` is true if its name was not met before.
    pub(super) fn on_met(&mut self, now: Instant, address: SocketAddr, is_new: bool) {
        self.seeds.on_met(address);
        if is_new
            && self
                .restarted
                .is_none_or(|at| now.since(at) >= SAME_MEETING)
        {
            self.restarted = Some(now);
            (self.seeds).restart(now, |address| is_asking(&self.proposals, address));
        }
    }
}

impl Cause {
    /// Without discovery, a node moves only if it has yielded and has never had a peer.
    fn may_move(self, cx: &Context<'_>) -> bool {
        let has_no_ties = !cx.local.is_admitted() && !cx.local.is_withdrawn();
        cx.local.has_discovery() || (self != Self::Listed && has_no_ties)
    }
}

fn weight(cx: &Context<'_>) -> u32 {
    let has_entered = cx.local.is_admitted() && cx.local.has_moved();
    decision::weight(cx.local.is_forming(), has_entered, cx.size_on_wire())
}

/// Whether another node is or was a member, or has taken the address of a missing member.
fn is_known(cx: &Context<'_>, node: &Profile) -> bool {
    let id = node.id();
    id != cx.me
        && (cx.roster.member(id).is_some()
            || cx.roster.acquaintance(id).is_some()
            || missing(cx, &Target::Address(node.address)).is_some())
}

fn is_asking(proposals: &BTreeMap<SeqNo, Proposal>, address: SocketAddr) -> bool {
    proposals.values().any(|it| it.address == address)
}

pub(crate) fn is_member(cx: &Context<'_>, target: &Target) -> bool {
    match target {
        Target::Node(contact) => cx.roster.is_present(contact.id()),
        Target::Address(address) => cx.roster.present_at(*address).is_some(),
    }
}

/// Whether discovery may ask the target for admission.
pub(super) fn is_joinable(cx: &Context<'_>, target: &Target) -> bool {
    let is_failed = || missing(cx, target) == Some(State::Failed);
    !cx.local.is(target) && !is_member(cx, target) && (cx.config.autoheal || !is_failed())
}

/// The last known state of the target, if it is a failed member or one unseen since the restart.
fn missing(cx: &Context<'_>, target: &Target) -> Option<State> {
    if cx.roster.missing() == 0 {
        return None;
    }
    let failed = cx.roster.members().filter(|(_, member)| member.is_failed());
    let failed = failed.map(|(id, member)| (id, State::Failed, member.profile.address));
    let unseen = cx.roster.unseen().filter_map(|id| {
        let entry = cx.roster.acquaintance(id)?;
        Some((id, entry.standing.state, entry.address))
    });
    let found = failed.chain(unseen).filter(|&(id, _, at)| match target {
        Target::Node(contact) => id == contact.id(),
        Target::Address(address) => at == *address,
    });
    found.map(|(_, state, _)| state).max()
}
