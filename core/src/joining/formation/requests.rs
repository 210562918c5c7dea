//! Join requests on behalf of discovery, and what their outcomes say about the seeds.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use super::Formation;
use super::faults::SeedFaults;
use super::seeds::{Origin, Seeds};
use crate::context::Context;
use crate::context::output::Target;
use crate::context::side::claim;
use crate::model::identity::{Rank, Side};
use crate::model::member::State;
use crate::model::time::Instant;
use crate::wire::message::{Claim, Contact, Intent, JoinRefused, Refusal, SeqNo};

/// Maximum number of pending requests.
pub(super) const PROPOSALS_MAX: usize = 64;
/// Minimum interval at which newly met members restart the wait for the seeds.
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
    /// Whether discovery has named the local node.
    pub(super) lists_local: bool,
    pub(super) seeds: Seeds,
    pub(super) faults: SeedFaults,
    /// When a new member last restarted the wait for the seeds.
    restarted: Option<Instant>,
    /// Whether the node has asked its admitter for lack of a voter set, and the admitter has no cluster to offer.
    is_abandoned: bool,
}

/// Why the node asks a seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// Its own discovery named the seed.
    Listed,
    /// The seed contacted the local node first, and may have the higher rank.
    Yielded,
    /// It is the best of the singletons that discovery named.
    Chosen,
    /// The seed admitted the local node earlier, but no voter set has arrived. It may have moved on since.
    NoVoterSet,
}

/// A pending request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Proposal {
    sent: Instant,
    address: SocketAddr,
    pub(crate) cause: Cause,
}

impl Formation {
    /// Records a seed that discovery named, and asks it for admission if `may_ask`.
    pub(crate) fn on_listed(&mut self, cx: &mut Context<'_>, target: Target, may_ask: bool) {
        self.requests.lists_local |= cx.local.is(&target);
        self.on_seed(cx, target, Origin::Listed(0), may_ask);
    }

    /// Treats a member that has left as a seed, because it may have left for the cluster that both look for.
    pub(crate) fn on_left(&mut self, cx: &mut Context<'_>, member: Contact, may_ask: bool) {
        self.on_seed(cx, Target::Node(member), Origin::Called(cx.now), may_ask);
    }

    fn on_seed(&mut self, cx: &mut Context<'_>, target: Target, origin: Origin, may_ask: bool) {
        let requests = &mut self.requests;
        if !cx.local.has_discovery() || cx.local.is(&target) {
            return;
        }
        let is_member = is_member(cx, &target);
        if cx.local.is_forming() && (is_member || is_joinable(cx, &target)) {
            requests.seeds.add(&target, origin);
            if is_member {
                requests.seeds.on_met(target.address());
            }
        }
        // With more seeds than pending requests, a silent seed must not keep the others from being asked.
        let has_had_turn =
            requests.seeds.is_silent(target.address()) && requests.seeds.has_backlog();
        if may_ask && !is_member && !has_had_turn {
            requests.ask(cx, target, Cause::Listed, claim(cx));
        }
    }

    /// Asks for admission at a node that has made contact first. A new node forms no cluster meanwhile.
    pub(crate) fn on_yielded(&mut self, cx: &mut Context<'_>, to: Contact) {
        let target = Target::Node(to);
        if cx.local.is_forming() && cx.local.has_discovery() && is_joinable(cx, &target) {
            self.requests.seeds.add(&target, Origin::Called(cx.now));
        }
        (self.requests).ask(cx, target, Cause::Yielded, claim(cx));
    }

    pub(crate) fn on_chosen(&mut self, cx: &mut Context<'_>, seed: Contact) {
        (self.requests).ask(cx, Target::Node(seed), Cause::Chosen, claim(cx));
    }

    pub(crate) fn on_seeds_replaced(&mut self) {
        self.requests.seeds.on_replaced();
        self.requests.faults.forget_foreign_seeds();
    }

    pub(crate) fn on_port_closed(&mut self, address: SocketAddr) {
        self.requests.seeds.on_port_closed(address);
    }

    /// Whether discovery may still name seeds, or one of them may still answer.
    pub(crate) fn expects_answers(&self, cx: &Context<'_>) -> bool {
        !self.requests.proposals.is_empty()
            || (cx.local.is_forming() && cx.now < self.discovery_due)
    }

    pub(crate) fn is_asking(&self, address: SocketAddr) -> bool {
        is_asking(&self.requests.proposals, address)
    }

    /// For a member without a voter set: asks its *admitter*, the node that admitted it, again. If that node has
    /// moved to another cluster, the grant leads there. Returns false if the local node is alone and has nobody
    /// to ask.
    pub(crate) fn ask_admitter(&mut self, cx: &mut Context<'_>) -> bool {
        let is_alone = cx.roster.present() <= 1;
        if std::mem::take(&mut self.requests.is_abandoned) {
            self.admitter = None;
            return cx.roster.cluster_size() > 1;
        }
        let to_ask = match &self.admitter {
            Some(admitter) => Some(admitter.clone()),
            // The admitter is not stored, so after a restart any stored peer has to do.
            None if is_alone => {
                let stored = cx.roster.known_peers(cx.me);
                let Some(entry) = cx.rng.choice(stored) else {
                    return false;
                };
                Some(entry.contact()).filter(|it| !cx.roster.is_unseen(it.id()))
            }
            None => None,
        };
        if let Some(peer) = to_ask.filter(|it| !is_asking(&self.requests.proposals, it.address)) {
            (self.requests).ask(cx, Target::Node(peer), Cause::NoVoterSet, Claim::New);
        }
        true
    }

    /// Records that the admitter has no cluster to offer.
    pub(crate) fn on_abandoned(&mut self) {
        self.requests.is_abandoned = true;
    }

    /// Whether a member without a voter set stays, although its admitter is now in another cluster, of `size`
    /// members. An admitter that had peers and is now alone has not moved, but lost its data. Those peers either
    /// have the voter set, or will follow the admitter before this node does.
    pub(crate) fn waits_for_admitter(&self, cx: &Context<'_>, size: u32) -> bool {
        size <= 1 && self.had_other_members && cx.roster.cluster_size() > 1
    }

    pub(crate) fn on_refused(&mut self, cx: &Context<'_>, from: &Contact, refused: &JoinRefused) {
        let (requests, now) = (&mut self.requests, cx.now);
        let Some(asked) = requests.proposals.remove(&refused.seq) else {
            return;
        };
        (requests.seeds).on_refused(now, asked.address, &refused.refusal);
        match refused.refusal {
            Refusal::NameInUse { address } => requests.faults.on_same_name(now, address),
            // New nodes yield to each other all the time.
            Refusal::WrongDirection | Refusal::Removed { .. } if !cx.local.is_forming() => {
                self.on_apart(cx, from, asked);
            }
            Refusal::Withdrawn | Refusal::ClusterName { .. } => {
                requests.is_abandoned |= asked.cause == Cause::NoVoterSet;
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
    pub(crate) fn sweep(&mut self, cx: &mut Context<'_>, may_ask: bool, checks_ports: bool) {
        let requests = &mut self.requests;
        // A request keeps its place until its dial has failed. Further ones would only queue in the
        // transport, and their seeds would count as silent before they were dialed.
        let is_pending = |it: &Proposal| cx.now.since(it.sent) < cx.config.join_timeout;
        requests.proposals.retain(|_, it| is_pending(it));
        for seed in requests.faults.sweep(cx).into_iter().filter(|_| may_ask) {
            requests.ask(cx, Target::Node(seed), Cause::Listed, claim(cx));
        }
        for target in requests.seeds.sweep(cx) {
            if may_ask && !is_asking(&requests.proposals, target.address()) {
                requests.ask(cx, target, Cause::Listed, claim(cx));
            }
        }
        if checks_ports {
            requests.seeds.check_ports(cx);
        }
    }

    #[cfg(feature = "sim")]
    pub(crate) fn limits(&self) -> [crate::model::limit::Limit; 2] {
        let proposals = ("proposals", self.requests.proposals.len(), PROPOSALS_MAX);
        [proposals, self.requests.seeds.limit()]
    }

    // ---- granted requests ----

    pub(crate) fn take_proposal(&mut self, seq: SeqNo) -> Option<Proposal> {
        self.requests.proposals.remove(&seq)
    }

    /// Whether a new node ignores the grant of a cluster that contacted it first, because its own seeds may yet
    /// answer. That cluster may only remember a previous use of the host.
    pub(crate) fn prefers_own_seeds(&self, cx: &Context<'_>, asked: Proposal) -> bool {
        let seeds = &self.requests.seeds;
        cx.local.is_forming()
            && seeds.is_caller(asked.address)
            && (cx.now < self.discovery_due || seeds.may_answer_soon(cx))
    }

    /// Records a seed that is in another cluster, to which the local node does not move. If that lasts, it is
    /// reported as a hazard.
    pub(crate) fn on_apart(&mut self, cx: &Context<'_>, seed: &Contact, asked: Proposal) {
        if asked.cause == Cause::Listed {
            self.requests.faults.on_foreign_seed(cx.now, seed);
        }
    }

    /// Handles a node's join request. A new node is in no other cluster, so it stops counting as a foreign seed.
    pub(crate) fn on_applicant(&mut self, applicant: &Contact, side: Side) {
        if side.rank == Rank::New {
            self.requests.faults.forget_foreign_seed(&applicant.name);
        }
    }

    /// Records a seed that is in the local cluster. `is_met` is false if a join or leave keeps the node from
    /// using the grant, so that the seed has to be asked again.
    pub(crate) fn on_own_seed(&mut self, asked: Proposal, is_met: bool) {
        if is_met {
            self.requests.seeds.on_met(asked.address);
        } else {
            self.reopen(asked);
        }
    }

    /// A seed has answered, and has to be asked again.
    pub(crate) fn reopen(&mut self, asked: Proposal) {
        self.requests.seeds.reopen(asked.address);
    }
}

impl Requests {
    /// Forgets the state of the current cluster.
    pub(super) fn reset(&mut self, now: Instant) {
        (self.proposals, self.faults, self.is_abandoned) = Default::default();
        self.seeds.reset(now);
    }

    /// Asks a node for admission, if the local node may move, the other is joinable and not too many
    /// requests are pending.
    fn ask(&mut self, cx: &mut Context<'_>, target: Target, cause: Cause, claim: Claim) {
        let has_room = self.proposals.len() < PROPOSALS_MAX;
        if cause.may_move(cx) && has_room && is_joinable(cx, &target) {
            let (sent, address) = (cx.now, target.address());
            let proposal = Proposal {
                sent,
                address,
                cause,
            };
            self.seeds.on_asked(sent, address);
            let seq = cx.request_join_as(target, Intent::Discovered, claim);
            self.proposals.insert(seq, proposal);
        }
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
    /// Whether a request with this cause may move the node. Without discovery, a node moves only if it lacks a
    /// voter set, or if it was contacted and no operator has decided where it belongs.
    pub(crate) fn may_move(self, cx: &Context<'_>) -> bool {
        let is_placed = cx.local.is_withdrawn() || cx.local.has_joined_by_command();
        match self {
            Self::Listed | Self::Chosen => cx.local.has_discovery(),
            Self::Yielded => cx.local.has_discovery() || !is_placed,
            Self::NoVoterSet => true,
        }
    }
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
pub(crate) fn is_joinable(cx: &Context<'_>, target: &Target) -> bool {
    !cx.local.is(target) && !is_member(cx, target) && (cx.config.autoheal || !is_lost(cx, target))
}

/// Whether the target has failed, even if it was reaped since or is known only from storage.
fn is_lost(cx: &Context<'_>, target: &Target) -> bool {
    let listed = cx.roster.members().filter(|(_, member)| member.is_failed());
    let listed = listed.map(|(id, member)| (id, member.profile.address));
    let stored = (cx.roster.contactable()).filter(|it| it.standing.state == State::Failed);
    let mut lost = listed.chain(stored.map(|it| (it.name.id(), it.address)));
    lost.any(|(id, address)| match target {
        Target::Node(contact) => id == contact.id(),
        Target::Address(at) => address == *at,
    })
}
