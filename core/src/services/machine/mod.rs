//! The state machine that joins the services.
//!
//! The key-value replica, the user events and the queries do not know each other. [`Services`] gives them
//! one member list, one clock and one queue of outputs, so that a driver has a single machine to run.
//!
//! This file has the driver's loop and the changes of membership. The other inputs are in:
//!
//! | Module | Inputs |
//! |---|---|
//! | [`requests`] | The application's reads, writes, events and queries, and the disk |
//! | [`answering`] | The same requests on a node that may lack the keys or quorum |
//! | [`routing`] | Messages from peers |
//! | [`draining`] | The steps of a graceful stop |

mod answering;
mod draining;
mod requests;
mod routing;

use std::collections::VecDeque;

use self::answering::Membership;
use super::anti_entropy::AntiEntropy;
use super::config::ServicesConfig;
use super::confirmation::{Confirmations, StoreRequests};
use super::context::{Context, Now};
use super::evidence::Evidence;
use super::kv::{Record, Replica};
use super::lifecycle::{Lifecycle, Phase};
use super::output::Output;
use super::peers::{Former, Peer, Peers};
use super::query::Queries;
use super::readiness::Readiness;
use super::sole_copy::SoleCopy;
use super::user_event::Events;
use super::waivers::Waivers;
use super::wire::{Item, Message, batches};
use crate::model::name::{NodeId, NodeName};
use crate::model::time::Instant;

/// Number of sync intervals for which a node still announces keys after its last key was deleted.
/// The delay saves traffic, because every change of the announcement is gossiped to all members.
const HOLDER_TICKS: u32 = 30;

/// One node's key-value replica, user events and queries.
///
/// After any number of inputs, call [`Services::poll_output`] until it returns `None`, then call
/// [`Services::handle_timeout`] at [`Services::deadline`].
#[derive(Debug)]
pub struct Services {
    cx: Context,
    kv: Replica,
    events: Events,
    queries: Queries,
    membership: Membership,
    readiness: Readiness,
    evidence: Evidence,
    waivers: Waivers,
    confirmations: Confirmations,
    store_requests: StoreRequests,
    anti_entropy: AntiEntropy,
    sole_copy: SoleCopy,
    /// See [`Services::drain_after_handover`].
    is_handing_over: bool,
    /// The node announces keys while this is above zero.
    holder_ticks: u32,
    /// See [`Services::lacks_keys`].
    lacks_keys: bool,
}

impl Services {
    /// Creates the services of a node without peers. `stored` holds the records that
    /// [`Services::take_record`] returned in an earlier run, in order. `seed` must be a new random
    /// value at every start. `config` is not checked: call [`ServicesConfig::validate`] first.
    pub fn new(
        config: ServicesConfig,
        me: NodeName,
        stored: impl IntoIterator<Item = Record>,
        seed: u64,
        now: Now,
    ) -> Self {
        let cx = Context {
            config,
            peers: Peers::new(me.id(), []),
            me,
            now,
            is_draining: false,
            rng: fastrand::Rng::with_seed(seed),
            outputs: VecDeque::new(),
            loopback: VecDeque::new(),
            unsent: Vec::new(),
        };
        let kv = Replica::restore(&cx.me, stored);
        Self {
            cx,
            holder_ticks: if kv.usage().keys > 0 { HOLDER_TICKS } else { 0 },
            sole_copy: SoleCopy::new(kv.run_count() > 0),
            kv,
            events: Events::new(now.instant),
            queries: Queries::default(),
            membership: Membership::AT_START,
            readiness: Readiness::default(),
            evidence: Evidence::default(),
            waivers: Waivers::default(),
            confirmations: Confirmations::default(),
            store_requests: StoreRequests::default(),
            anti_entropy: AntiEntropy::default(),
            is_handing_over: false,
            lacks_keys: false,
        }
    }

    // ---- the driver's loop ----

    /// Handles a message. It is ignored unless `from` is a member.
    pub fn handle_message(&mut self, now: Now, from: &NodeName, message: Message) {
        self.cx.now = now;
        if self.cx.peers.contains(from.id()) {
            self.dispatch(from, message.0);
        }
    }

    /// Runs the timers that are due. An early or repeated call does nothing.
    pub fn handle_timeout(&mut self, now: Now) {
        self.cx.now = now;
        if self.anti_entropy.take_tick(now.instant) {
            self.tick();
        }
        if let Some(peer) = self.anti_entropy.take_repair(now.instant) {
            if self.kv.has_gap() {
                self.kv.pull(&mut self.cx, peer, false);
            }
            if self.events.has_gap() {
                self.events.pull(&mut self.cx, peer);
            }
        }
        self.kv.on_timeout(&mut self.cx);
        self.queries.on_timeout(&mut self.cx);
    }

    /// The next output. Writes and events since the last poll are broadcast together.
    pub fn poll_output(&mut self) -> Option<Output> {
        while let Some(body) = self.cx.loopback.pop_front() {
            self.dispatch(&self.cx.me.clone(), body);
        }
        self.confirmations.ask(&mut self.cx);
        for items in batches(std::mem::take(&mut self.cx.unsent), Item::bytes) {
            self.cx.broadcast(&items, self.cx.me.id());
        }
        if self.cx.outputs.is_empty() {
            self.confirmations.poll(&mut self.cx);
            self.store_requests.poll(&mut self.cx, &self.kv);
            self.advance_lifecycle();
        }
        let is_used = !self.kv.is_empty() || !self.events.is_empty() || self.cx.peers.has_holder();
        if is_used || self.holds_keys() {
            self.anti_entropy.schedule_tick(&mut self.cx);
        }
        let output = self.cx.outputs.pop_front();
        if matches!(output, Some(Output::Synced)) {
            self.anti_entropy.on_agreement();
        }
        if output.is_none() {
            self.cx.outputs.shrink_to(64);
        }
        output
    }

    /// When to call [`Services::handle_timeout`]. `None` while the services are unused.
    pub fn deadline(&self) -> Option<Instant> {
        let handoff = self.sole_copy.handoff.as_ref();
        let timers = [
            self.anti_entropy.deadline(),
            self.kv.deadline(),
            self.queries.deadline(),
            self.readiness.deadline(),
            self.confirmations.deadline(),
            handoff.and_then(|handoff| handoff.deadline(&self.cx)),
        ];
        timers.into_iter().flatten().min()
    }

    // ---- members ----

    /// Sets the running members, including this node. Without quorum, the node does not conclude
    /// from their profiles that the cluster has no keys.
    pub fn set_peers(&mut self, now: Now, peers: impl IntoIterator<Item = Peer>, has_quorum: bool) {
        self.change_peers(now, has_quorum, |all| all.replace(peers));
    }

    /// Like [`Services::set_peers`] for only the members that have changed. `None` stands for
    /// one that is not running.
    #[doc(hidden)]
    pub fn update_peers(
        &mut self,
        now: Now,
        changes: impl IntoIterator<Item = (NodeId, Option<Peer>)>,
        has_quorum: bool,
    ) {
        self.change_peers(now, has_quorum, |all| all.update(changes));
    }

    fn change_peers(
        &mut self,
        now: Now,
        has_quorum: bool,
        change: impl FnOnce(&mut Peers) -> Former,
    ) {
        self.cx.now = now;
        let former_successor = self.cx.peers.neighbours().first().copied();
        let before = change(&mut self.cx.peers);
        if !self.cx.peers.neighbours().is_empty() {
            self.sole_copy.on_peers();
        }
        let has_ended = |peer: &Peer| {
            peer.id != self.cx.me.id() && self.cx.peers.instance(peer.id) != Some(peer.instance)
        };
        if !self.kv.is_empty() && before.values().flatten().any(has_ended) {
            self.sole_copy.on_peer_ended();
        }
        self.kv.on_members(&mut self.cx, &before);
        self.queries.on_members(&self.cx);
        self.confirmations.on_members(&self.cx, has_quorum);
        self.store_requests.on_members(&self.cx);
        self.anti_entropy.on_members(&self.cx.peers);
        self.readiness.on_members(&self.cx, &before, has_quorum);
        // A new member learns that there is data only from a digest. Every new member becomes some
        // node's successor on the ring, so a node sends a digest whenever its successor changes.
        if let Some(&successor) = self.cx.peers.neighbours().first()
            && former_successor != Some(successor)
        {
            self.send_digest(successor, false);
        }
    }

    /// Reports that the node has moved to another cluster. Its user events are dropped and its
    /// key-value state is kept, to merge with that cluster's. Set the new members next.
    pub fn change_cluster(&mut self, now: Now) {
        self.enter_first_cluster(now);
        self.sole_copy.on_cluster_changed();
        self.events = Events::new(now.instant);
    }

    /// Like [`Services::change_cluster`] for a new node that has found the cluster which it was
    /// waiting for. It keeps its user events, so that the members receive them.
    pub fn enter_first_cluster(&mut self, now: Now) {
        self.cx.unsent.clear();
        self.confirmations.abandon(&mut self.cx);
        self.set_peers(now, [*self.cx.peers.local()], false);
        self.readiness = Readiness::default();
        // The holders were members of the former cluster.
        self.evidence.holders.clear();
        self.anti_entropy.cancel_repair();
    }

    /// Drops the key-value state, except for the keys that this node owns. Returns the former state,
    /// unless it had no values.
    pub fn clear_kv(&mut self, now: Now) -> Option<Record> {
        self.cx.now = now;
        self.holder_ticks = 0;
        self.sole_copy.on_shared();
        self.kv.clear(&mut self.cx)
    }

    /// Makes the cluster-wide keys that this node wrote alone lose every conflict with those of a cluster.
    /// Returns the former state, if it had a value that the cluster can replace.
    pub fn demote_kv(&mut self, now: Now) -> Option<Record> {
        self.cx.now = now;
        self.kv.demote(&mut self.cx)
    }

    // ---- readiness ----

    /// The node's phase and the state of its keys, as of the last [`Services::poll_output`].
    pub fn lifecycle(&self) -> Lifecycle {
        let is_synchronized = self.readiness.is_synchronized();
        let phase = if self.cx.is_draining {
            Phase::Draining
        } else {
            self.readiness.phase()
        };
        let (keys_received, bytes_received) = self.kv.staged();
        Lifecycle {
            phase,
            uncertainty: None,
            is_synchronized,
            keys_received,
            bytes_received,
            keys_expected: self.readiness.keys_expected(),
            out_of_sync: self.anti_entropy.out_of_sync(&self.cx),
        }
    }

    /// Whether this node's profile should [announce](crate::release::AnnouncedState::holds_keys) keys.
    pub fn holds_keys(&self) -> bool {
        self.holder_ticks > 0
    }

    /// Makes this node recover its own keys from its peers. Call it if the stored state was damaged.
    /// Otherwise a node that starts without stored state deletes its own keys from the cluster.
    pub fn recover_owned_keys(&mut self) {
        self.kv.recover_owned_keys();
    }

    fn advance_lifecycle(&mut self) {
        self.readiness.poll(&mut self.cx, &mut self.kv);
        let has_keys = self.kv.usage().keys > 0;
        // If a holder crashes, the members wait for it. A first write that has failed must not cause such a
        // wait, so the cluster's first key is announced only once a write has succeeded.
        let is_tentative = self.confirmations.are_all_unconfirmed() && !self.cx.peers.has_holder();
        if !has_keys {
            self.confirmations.on_no_keys();
        } else if self.holds_keys() || (self.readiness.is_synchronized() && !is_tentative) {
            // A node that is still fetching does not begin to announce keys, or new members would take its
            // part of them for all.
            self.holder_ticks = HOLDER_TICKS;
        }
        let compares = self.cx.peers.has_holder() || (has_keys && !self.cx.peers.is_empty());
        self.anti_entropy
            .expect_agreement(compares, self.cx.now.instant);
        let handoff = self.sole_copy.handoff.as_mut();
        let asked = handoff.map(|handoff| handoff.poll(&self.cx));
        for peer in asked.into_iter().flatten() {
            self.ask_for_inventory(peer);
        }
    }
}
