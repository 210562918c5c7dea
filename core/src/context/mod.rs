//! What every component works with: the time, read-only membership, timers and outputs.
//!
//! Invariants:
//!
//! 1. A [`Context`] cannot change the configuration, the local node or the roster, and gives no
//!    access to another component.
//! 2. There is one random generator and one sequence counter, so a seed determines a whole run.
//! 3. A packet carries the fingerprint that the roster has when the packet is queued.

pub mod decision_log;
pub(crate) mod dial_budget;
mod event_kind;
#[cfg(test)]
pub(crate) mod fixture;
mod outbox;
pub mod output;
pub(crate) mod overload;
mod requests;
pub(crate) mod side;
pub mod stats;
mod timers;
mod update;

use crate::context::decision_log::{DecisionLog, Finding, What};
use crate::context::output::{Class, Event, MemberEvent, Output, Signal, Target, Transmit};
use crate::context::overload::Overload;
use crate::context::stats::Stats;
use crate::members::local::LocalNode;
use crate::members::{Rings, Roster, distinct};
use crate::model::config::Config;
use crate::model::member::{Life, Member};
use crate::model::name::{NodeId, NodeName};
use crate::model::time::Instant;
use crate::wire::message::{Claim, Contact, Intent, JoinRequest, Message, Messages, Ping, SeqNo};
use outbox::Outbox;
use requests::Requests;
pub(crate) use requests::{Purpose, REQUEST_AGE_MAX, Request};
pub(crate) use timers::Timer;
use timers::Timers;

/// The state behind a [`Context`]. The engine owns it; components never see it.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) config: Config,
    pub(crate) local: LocalNode,
    pub(crate) roster: Roster,
    pub(crate) rings: Rings,
    pub(crate) rng: fastrand::Rng,
    pub(crate) timers: Timers,
    pub(crate) requests: Requests,
    pub(crate) overload: Overload,
    pub(crate) stats: Stats,
    pub(crate) outbox: Outbox,
    pub(crate) log: DecisionLog,
}

impl Shared {
    pub(crate) fn new(config: Config, local: LocalNode, seed: u64) -> Self {
        Self {
            roster: Roster::new(&config),
            rings: Rings::new(local.id()),
            rng: fastrand::Rng::with_seed(seed),
            timers: Timers::default(),
            requests: Requests::default(),
            overload: Overload::default(),
            stats: Stats::default(),
            outbox: Outbox::default(),
            log: DecisionLog::default(),
            config,
            local,
        }
    }

    /// The context for a call to a component at `now`.
    pub(crate) fn at(&mut self, now: Instant) -> Context<'_> {
        Context {
            now,
            me: self.local.id(),
            config: &self.config,
            local: &self.local,
            roster: &self.roster,
            rng: &mut self.rng,
            timers: &mut self.timers,
            requests: &mut self.requests,
            overload: &mut self.overload,
            stats: &mut self.stats,
            rings: &mut self.rings,
            outbox: &mut self.outbox,
            log: &mut self.log,
        }
    }

    /// Forgets the current cluster. Queued outputs, counters and the decision log remain.
    pub(crate) fn reset(&mut self) {
        for (id, _) in self.roster.members() {
            self.outbox.mark_changed(id);
        }
        self.roster.clear();
        self.rings = Rings::new(self.local.id());
        self.timers.clear();
        self.requests.clear();
        self.outbox.clear_notices();
    }
}

/// A component's access to the rest of the node, for one call.
pub(crate) struct Context<'a> {
    pub(crate) now: Instant,
    pub(crate) me: NodeId,
    pub(crate) config: &'a Config,
    pub(crate) local: &'a LocalNode,
    pub(crate) roster: &'a Roster,
    pub(crate) rng: &'a mut fastrand::Rng,
    pub(crate) timers: &'a mut Timers,
    pub(crate) requests: &'a mut Requests,
    pub(crate) overload: &'a mut Overload,
    pub(crate) stats: &'a mut Stats,
    rings: &'a mut Rings,
    outbox: &'a mut Outbox,
    log: &'a mut DecisionLog,
}

impl Context<'_> {
    // ---- topology ----

    /// The local node's neighbors, recomputed if they are stale.
    pub(crate) fn rings(&mut self) -> &Rings {
        self.rings_and_rng().0
    }

    /// [`Self::rings`], for callers that need the random generator at the same time.
    pub(crate) fn rings_and_rng(&mut self) -> (&Rings, &mut fastrand::Rng) {
        if self.rings.is_stale() {
            self.rings.refresh(self.roster.members());
        }
        (self.rings, self.rng)
    }

    /// The ring neighbors, successors first. Connections to them are usually open.
    pub(crate) fn neighbors(&mut self) -> Vec<NodeId> {
        let rings = self.rings();
        distinct(rings.successors().iter().chain(rings.subjects()).copied())
    }

    /// The observers of any member, among the members that pass `fits`.
    pub(crate) fn observers(&self, id: NodeId, fits: impl Fn(&Member) -> bool) -> Vec<NodeId> {
        self.rings.observers(id, self.roster, fits)
    }

    /// Speeds up [`Self::observers`] if there are many suspects to look up.
    pub(crate) fn prepare_observers(&mut self, suspects: usize) {
        self.rings.prepare_for(suspects, self.roster);
    }

    /// A random member that is live, not suspected and not `excluded`.
    pub(crate) fn random_healthy(&mut self, excluded: &[NodeId]) -> Option<NodeId> {
        let fits = |id, member: &Member| member.is_healthy() && !excluded.contains(&id);
        self.roster.random_present(self.rng, fits)
    }

    /// Returns true at random, so that about `expected` nodes get true if every live member calls it.
    pub(crate) fn is_sampled(&mut self, expected: usize) -> bool {
        self.rng.usize(..self.roster.present().max(1)) < expected
    }

    // ---- packets ----

    /// Sends a packet to a member. Does nothing if `to` is not a member.
    pub(crate) fn send(&mut self, to: NodeId, class: Class, messages: impl Into<Messages>) {
        if let Some(contact) = self.roster.contact(to) {
            self.transmit(Target::Node(contact), class, messages);
        }
    }

    /// Sends a packet to a node that need not be a member.
    pub(crate) fn reply(&mut self, to: &Contact, class: Class, messages: impl Into<Messages>) {
        self.transmit(Target::Node(to.clone()), class, messages);
    }

    pub(crate) fn transmit(&mut self, to: Target, class: Class, messages: impl Into<Messages>) {
        self.queue_packet(to, class, messages.into(), None);
    }

    #[inline]
    fn queue_packet(
        &mut self,
        to: Target,
        class: Class,
        messages: Messages,
        join_intent: Option<Intent>,
    ) {
        let packet = self.local.packet(self.roster.fingerprint(), messages);
        let transmit = Transmit {
            to,
            class,
            packet,
            join_intent,
        };
        self.outbox.push(Output::Transmit(transmit));
    }

    /// Registers a request and returns its sequence number.
    pub(crate) fn request(&mut self, to: NodeId, purpose: Purpose) -> SeqNo {
        self.requests.open(to, purpose, self.now)
    }

    /// Pings a member by datagram. `suspect` is the version that the member is asked to refute.
    pub(crate) fn ping(&mut self, to: NodeId, purpose: Purpose, suspect: Option<Life>) -> SeqNo {
        let seq = self.request(to, purpose);
        let ping = Message::Ping(Ping::new(seq, suspect));
        self.send(to, Class::Datagram, [ping]);
        seq
    }

    /// Sends a join request and returns its sequence number.
    pub(crate) fn request_join(&mut self, target: Target, intent: Intent) -> SeqNo {
        self.request_join_as(target, intent, Claim::Members(self.size_on_wire()))
    }

    /// Like [`Self::request_join`], with the claim that decides which of two clusters yields.
    pub(crate) fn request_join_as(
        &mut self,
        target: Target,
        intent: Intent,
        claim: Claim,
    ) -> SeqNo {
        let to = match &target {
            Target::Node(contact) => contact.id(),
            Target::Address(_) => self.me,
        };
        let seq = self.request(to, Purpose::Contact);
        let request = Message::JoinRequest(Box::new(JoinRequest {
            seq,
            intent,
            cluster_name: self.local.cluster_name().clone(),
            cluster: self.local.cluster(),
            size: claim.weight(),
            admitted: self.local.was_member(self.now),
            profile: self.local.profile().clone(),
            side: side::own(self),
        }));
        self.queue_packet(target, Class::Reliable, [request].into(), Some(intent));
        seq
    }

    /// The number of live members, as join messages carry it.
    pub(crate) fn size_on_wire(&self) -> u32 {
        u32::try_from(self.roster.present()).unwrap_or(u32::MAX)
    }

    /// Rate-limits unsolicited corrections to a peer. True means that one may be sent now.
    pub(crate) fn may_notify(&mut self, peer: &Contact) -> bool {
        self.outbox.may_notify(peer, self.now)
    }

    // ---- other outputs ----

    pub(crate) fn check_port(&mut self, contact: Contact) {
        self.outbox.push(Output::PortCheck(contact));
    }

    pub(crate) fn emit(&mut self, event: Event) {
        self.outbox.push(Output::Event(event));
    }

    pub(crate) fn signal(&mut self, signal: Signal) {
        self.outbox.push(Output::Signal(signal));
    }

    /// Tells the driver to read a member again. Marking the local node also reports a change of
    /// quorum or partition state.
    pub(crate) fn mark_changed(&mut self, id: NodeId) {
        self.outbox.mark_changed(id);
    }

    /// The payload of an event about a member.
    pub(crate) fn member_event(&self, id: NodeId) -> Option<MemberEvent> {
        let member = self.roster.member(id)?;
        Some(MemberEvent {
            name: member.profile.name.clone(),
            life: member.standing.life,
        })
    }

    // ---- decision log ----

    /// Records a finding about a node, if its name is known.
    pub(crate) fn record(&mut self, id: NodeId, life: Life, what: What) {
        if let Some(name) = self.name_of(id) {
            self.record_named(name, life, what);
        }
    }

    pub(crate) fn record_named(&mut self, about: NodeName, life: Life, what: What) {
        self.log.record(Finding {
            at: self.now,
            about,
            incarnation: life.incarnation,
            what,
        });
    }

    pub(crate) fn has_findings(&self, id: NodeId) -> bool {
        self.name_of(id)
            .is_some_and(|name| self.log.is_about(&name))
    }

    /// The name of the local node, a member, or a node in the address book.
    pub(crate) fn name_of(&self, id: NodeId) -> Option<NodeName> {
        if id == self.me {
            return Some(self.local.profile().name.clone());
        }
        let member = self.roster.member(id).map(|member| &member.profile.name);
        let stored = || self.roster.known_peer(id).map(|entry| &entry.name);
        member.or_else(stored).cloned()
    }

    pub(crate) fn names(&self, ids: impl IntoIterator<Item = NodeId>) -> Vec<NodeName> {
        ids.into_iter().filter_map(|id| self.name_of(id)).collect()
    }
}
