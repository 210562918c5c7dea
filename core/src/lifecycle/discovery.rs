//! Join requests on behalf of discovery, and what their outcomes say about the seeds.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::seed_faults::SeedFaults;
use super::seed_wait::SeedWait;
use super::{Grant, is_joinable, is_member, missing};
use crate::context::Context;
use crate::hazard::Hazard;
use crate::message::{Contact, Intent, Refusal, SeqNo};
use crate::output::Target;
use crate::time::Instant;

/// Maximum number of pending requests.
const PROPOSALS_MAX: usize = 64;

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

#[derive(Debug)]
pub(super) struct Discovery {
    proposals: BTreeMap<SeqNo, Proposal>,
    pub(super) wait: SeedWait,
    faults: SeedFaults,
}

/// A pending request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Proposal {
    sent: Instant,
    address: SocketAddr,
    /// Whether the local node's discovery named the seed. Otherwise the seed asked first.
    is_listed: bool,
}

impl Discovery {
    pub(super) fn new(now: Instant, is_enabled: bool) -> Self {
        Self {
            proposals: BTreeMap::new(),
            wait: SeedWait::new(now, is_enabled),
            faults: SeedFaults::default(),
        }
    }

    /// Forgets the state of the current cluster. `is_discovered` is true if discovery found the
    /// next cluster, which therefore contains one of the seeds.
    pub(super) fn reset(&mut self, now: Instant, is_discovered: bool) {
        self.proposals.clear();
        self.wait.reset(now);
        self.faults = SeedFaults::default();
        if is_discovered {
            self.faults.on_own_seed(now);
        }
    }

    /// Records a seed that discovery named. Returns whether it is another node and not a live member.
    pub(super) fn on_listed(&mut self, cx: &Context<'_>, target: &Target) -> bool {
        if cx.local.is(target) || !cx.local.has_discovery() {
            return false;
        }
        let is_member = is_member(cx, target);
        if is_member || missing(cx, target).is_some() {
            self.faults.on_own_seed(cx.now);
        }
        if cx.local.is_forming() && (is_member || is_joinable(cx, target)) {
            self.wait.on_listed(cx.now, target);
            if is_member {
                self.wait.on_met(target.address());
            }
        }
        !is_member
    }

    /// Asks a node for admission, if discovery is on, the node is joinable and not too many
    /// requests are pending.
    pub(super) fn ask(&mut self, cx: &mut Context<'_>, target: Target, is_listed: bool) {
        let has_room = self.proposals.len() < PROPOSALS_MAX;
        if cx.local.has_discovery() && has_room && is_joinable(cx, &target) {
            let (sent, address) = (cx.now, target.address());
            let proposal = Proposal {
                sent,
                address,
                is_listed,
            };
            self.wait.on_asked(sent, address);
            let seq = cx.request_join(target, Intent::Discovered);
            self.proposals.insert(seq, proposal);
        }
    }

    /// Expires old entries. If `may_ask`, it also repeats the requests that a new node waits for.
    pub(super) fn sweep(&mut self, cx: &mut Context<'_>, may_ask: bool) {
        let is_pending = |it: &Proposal| cx.now.since(it.sent) < cx.config.join_timeout;
        self.proposals.retain(|_, proposal| is_pending(proposal));
        self.faults.sweep(cx);
        for target in self.wait.sweep(cx) {
            if may_ask && !is_asking(&self.proposals, target.address()) {
                self.ask(cx, target, true);
            }
        }
    }

    /// Lets a new node ask again at the next sweep.
    pub(super) fn on_unreachable(&mut self, cx: &Context<'_>, to: &Target) {
        if cx.local.is_forming() {
            self.proposals.retain(|_, it| it.address != to.address());
        }
    }

    pub(super) fn on_fault(&mut self, now: Instant, address: SocketAddr, fault: SeedFault) {
        self.wait.on_fault(now, address, fault);
        if fault == SeedFault::SameName {
            self.faults.on_same_name(now, address);
        }
    }

    /// Takes the request that a reply answers.
    pub(super) fn take(&mut self, seq: SeqNo) -> Option<Proposal> {
        self.proposals.remove(&seq)
    }

    /// Returns whether to use the grant of a request. If `is_idle` is false, the node cannot enter
    /// a cluster now, and has to ask again.
    pub(super) fn on_granted(
        &mut self,
        cx: &Context<'_>,
        asked: Proposal,
        grant: &Grant,
        is_idle: bool,
    ) -> bool {
        let is_early = self.wait.awaits_discovery(cx.now);
        if self.faults.declines(cx, grant, asked.is_listed, is_early) {
            if asked.is_listed {
                self.faults.on_foreign_seed(cx.now, &grant.seed.name);
            }
            return false;
        }
        let is_offer = cx.local.is_forming() && grant.message.quorum;
        if is_offer && self.wait.prefers_another(cx, asked.address) {
            self.wait.reopen(asked.address);
            return false;
        }
        let is_own = grant.message.cluster == cx.local.cluster();
        if is_own {
            self.faults.on_own_seed(cx.now);
        }
        match is_own && (is_idle || cx.roster.is_present(grant.seed.id())) {
            true => self.wait.on_met(asked.address),
            false => self.wait.reopen(asked.address),
        }
        true
    }

    pub(super) fn on_refused(
        &mut self,
        now: Instant,
        asked: Proposal,
        from: &Contact,
        refusal: &Refusal,
    ) {
        self.wait.on_refused(now, asked.address, refusal);
        match refusal {
            Refusal::NameInUse { address } => self.faults.on_same_name(now, *address),
            Refusal::SmallerCluster => self.faults.on_foreign_seed(now, &from.name),
            _ => {}
        }
    }

    pub(super) fn on_member_added(&mut self, now: Instant, address: SocketAddr) {
        self.wait.on_met(address);
        self.wait
            .restart(now, |address| is_asking(&self.proposals, address));
    }

    pub(super) fn hazards(&self) -> impl Iterator<Item = Hazard> {
        self.faults.hazards()
    }

    #[cfg(feature = "sim")]
    pub(super) fn limits(&self) -> [crate::limit::Limit; 2] {
        let proposals = ("proposals", self.proposals.len(), PROPOSALS_MAX);
        [proposals, self.wait.limit()]
    }
}

fn is_asking(proposals: &BTreeMap<SeqNo, Proposal>, address: SocketAddr) -> bool {
    proposals.values().any(|it| it.address == address)
}
