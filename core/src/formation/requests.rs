//! Join requests on behalf of discovery, and what their outcomes say about the seeds.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use super::faults::SeedFaults;
use super::seeds::Seeds;
use crate::context::Context;
use crate::member::State;
use crate::message::{Contact, Intent, JoinGranted, Refusal, SeqNo};
use crate::output::Target;
use crate::time::Instant;

/// Maximum number of pending requests.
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
pub(crate) struct Requests {
    proposals: BTreeMap<SeqNo, Proposal>,
    pub(super) seeds: Seeds,
    pub(super) faults: SeedFaults,
    /// When a new member last restarted the wait for the seeds.
    restarted: Option<Instant>,
}

/// A pending request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Proposal {
    sent: Instant,
    address: SocketAddr,
    /// Whether the local node's discovery named the seed. Otherwise the seed asked first.
    is_listed: bool,
}

impl Requests {
    /// Forgets the state of the current cluster. `is_discovered` is true if discovery found the
    /// next cluster, which therefore contains one of the seeds.
    pub(super) fn reset(&mut self, now: Instant, is_discovered: bool) {
        self.proposals.clear();
        self.seeds.reset(now);
        self.faults = SeedFaults::default();
        if is_discovered {
            self.faults.on_own_seed(now);
        }
    }

    /// Records a seed that discovery named. Returns whether it is another node and not a live member.
    pub(crate) fn on_listed(&mut self, cx: &Context<'_>, target: &Target) -> bool {
        if cx.local.is(target) || !cx.local.has_discovery() {
            return false;
        }
        let is_member = is_member(cx, target);
        if is_member || missing(cx, target).is_some() {
            self.faults.on_own_seed(cx.now);
        }
        if cx.local.is_forming() && (is_member || is_joinable(cx, target)) {
            self.seeds.on_listed(cx.now, target);
            if is_member {
                self.seeds.on_met(target.address());
            }
        }
        !is_member
    }

    /// Asks a node for admission, if discovery is on, the node is joinable and not too many
    /// requests are pending.
    pub(crate) fn ask(&mut self, cx: &mut Context<'_>, target: Target, is_listed: bool) {
        let has_room = self.proposals.len() < PROPOSALS_MAX;
        if cx.local.has_discovery() && has_room && is_joinable(cx, &target) {
            let (sent, address) = (cx.now, target.address());
            let proposal = Proposal {
                sent,
                address,
                is_listed,
            };
            self.seeds.on_asked(sent, address);
            let seq = cx.request_join(target, Intent::Discovered);
            self.proposals.insert(seq, proposal);
        }
    }

    /// Expires old entries. If `may_ask`, it also repeats the requests that a new node waits for.
    pub(crate) fn sweep(&mut self, cx: &mut Context<'_>, may_ask: bool) {
        let is_pending = |it: &Proposal| cx.now.since(it.sent) < cx.config.join_timeout;
        self.proposals.retain(|_, proposal| is_pending(proposal));
        self.faults.sweep(cx);
        for target in self.seeds.sweep(cx) {
            if may_ask && !is_asking(&self.proposals, target.address()) {
                self.ask(cx, target, true);
            }
        }
    }

    /// Lets a new node ask again at the next sweep.
    pub(crate) fn on_unreachable(&mut self, cx: &Context<'_>, to: &Target) {
        if cx.local.is_forming() {
            self.proposals.retain(|_, it| it.address != to.address());
        }
    }

    pub(crate) fn on_fault(&mut self, now: Instant, address: SocketAddr, fault: SeedFault) {
        self.seeds.on_fault(now, address, fault);
        if fault == SeedFault::SameName {
            self.faults.on_same_name(now, address);
        }
    }

    /// Takes the request that a reply answers.
    pub(crate) fn take(&mut self, seq: SeqNo) -> Option<Proposal> {
        self.proposals.remove(&seq)
    }

    /// Returns whether to use the grant of a request. If `is_idle` is false, the node cannot enter
    /// a cluster now, and has to ask again. `is_early` is true if discovery may name more seeds.
    pub(crate) fn on_granted(
        &mut self,
        cx: &Context<'_>,
        asked: Proposal,
        seed: &Contact,
        granted: &JoinGranted,
        is_idle: bool,
        is_early: bool,
    ) -> bool {
        if self
            .faults
            .declines(cx, seed, granted, asked.is_listed, is_early)
        {
            if asked.is_listed {
                self.faults.on_foreign_seed(cx.now, &seed.name);
            }
            return false;
        }
        let is_offer = cx.local.is_forming() && granted.quorum;
        if is_offer && self.seeds.prefers_another(cx, asked.address) {
            self.seeds.reopen(asked.address);
            return false;
        }
        let is_own = granted.cluster == cx.local.cluster();
        if is_own {
            self.faults.on_own_seed(cx.now);
        }
        match is_own && (is_idle || cx.roster.is_present(seed.id())) {
            true => self.seeds.on_met(asked.address),
            false => self.seeds.reopen(asked.address),
        }
        true
    }

    pub(crate) fn on_refused(
        &mut self,
        now: Instant,
        asked: Proposal,
        from: &Contact,
        refusal: &Refusal,
    ) {
        self.seeds.on_refused(now, asked.address, refusal);
        match refusal {
            Refusal::NameInUse { address } => self.faults.on_same_name(now, *address),
            Refusal::SmallerCluster | Refusal::Removed { .. } => {
                self.faults.on_foreign_seed(now, &from.name);
            }
            _ => {}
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

    pub(crate) fn on_stall(&mut self, now: Instant, stall: Duration) {
        self.seeds.on_stall(now, stall);
    }

    #[cfg(feature = "sim")]
    pub(crate) fn limits(&self) -> [crate::limit::Limit; 2] {
        let proposals = ("proposals", self.proposals.len(), PROPOSALS_MAX);
        [proposals, self.seeds.limit()]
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
pub(super) fn is_joinable(cx: &Context<'_>, target: &Target) -> bool {
    let is_failed = || missing(cx, target) == Some(State::Failed);
    !cx.local.is(target) && !is_member(cx, target) && (cx.config.autoheal || !is_failed())
}

/// The last known state of the target, if it is a failed member or one unseen since the restart.
pub(super) fn missing(cx: &Context<'_>, target: &Target) -> Option<State> {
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
