//! Routes the messages of peers.
//!
//! Most messages belong to one service. Three concern both the keys and the user events, and are taken
//! apart or put together here:
//!
//! - A *broadcast* carries new writes and events.
//! - A *digest* is a hash of both, which shows whether two nodes differ.
//! - An *inventory* lists what a node has, which shows whether it has all that another has.

use super::Services;
use crate::model::name::{NodeId, NodeName};
use crate::services::anti_entropy::rechecks_max;
use crate::services::inventory::Inventory;
use crate::services::kv::KvDigest;
use crate::services::output::Output;
use crate::services::wire::{Body, Digest, Item};

impl Services {
    pub(super) fn dispatch(&mut self, from: &NodeName, body: Body) {
        match body {
            Body::Broadcast { until, items } => self.on_broadcast(from.id(), until, items),
            Body::Digest { digest, is_reply } => self.on_digest(from.id(), digest, is_reply),
            Body::Sync(message) => self.kv.on_sync(&mut self.cx, from.id(), message),
            Body::Repair(message) => self.events.on_repair(&mut self.cx, from.id(), message),
            Body::Retired => {}
            Body::Routed(routed) => self.queries.on_routed(&mut self.cx, from.id(), routed),
            Body::InventoryRequest => self.send_inventory(from.id()),
            Body::Inventory(inventory) => self.on_inventory(from.id(), &inventory),
            Body::StoreRequest {
                wanted,
                is_repeated,
            } => {
                let requests = &mut self.store_requests;
                requests.on_request(&mut self.cx, &mut self.kv, from.id(), wanted, is_repeated);
            }
            Body::Stored(stored) => {
                if self.kv.on_inventory(&stored) {
                    self.sole_copy.on_shared();
                }
                self.confirmations
                    .on_stored(&mut self.cx, from.id(), &stored);
            }
        }
    }

    fn on_broadcast(&mut self, from: NodeId, until: NodeId, items: Vec<Item>) {
        // An arc that ends at this node would be the whole ring, and could circulate forever.
        if until != self.cx.me.id() {
            self.cx.broadcast(&items, until);
        }
        for item in items {
            match item {
                Item::Write(entry) => {
                    // A member that lacks the keys still writes those that it owns.
                    let is_of_holder = self.cx.peers.is_holder(entry.writer().id());
                    self.kv.on_write(&mut self.cx, entry);
                    if is_of_holder && !self.kv.has_gap() {
                        self.readiness.on_write();
                    }
                }
                Item::Event(event) => self.events.on_event(&mut self.cx, event),
            }
        }
        if self.kv.has_gap() || self.events.has_gap() {
            self.anti_entropy.schedule_repair(from, self.cx.now.instant);
        } else {
            self.anti_entropy.cancel_repair();
        }
    }

    // ---- digests ----

    /// Runs once per sync interval.
    pub(super) fn tick(&mut self) {
        self.kv.on_tick(&mut self.cx);
        self.events.on_tick(&mut self.cx);
        self.holder_ticks = self.holder_ticks.saturating_sub(1);
        let digest = self.digest();
        // An empty digest asks for one in reply. Those that would send theirs may not reach this node.
        if (digest != Digest::default() || self.cx.peers.has_holder())
            && let Some(to) = self.anti_entropy.next_partner(&mut self.cx)
        {
            let is_reply = false;
            self.cx.send(to, Body::Digest { digest, is_reply });
        }
    }

    fn on_digest(&mut self, from: NodeId, theirs: Digest, is_reply: bool) {
        let rechecks = self.anti_entropy.on_digest(&self.cx.peers, from);
        if !is_reply && self.is_worth_rechecking(theirs, rechecks) {
            self.anti_entropy.on_recheck(from, rechecks);
            return self.send_digest(from, false);
        }
        if self.kv.on_digest(&mut self.cx, from, theirs.kv) {
            self.anti_entropy.on_agreement();
            self.sole_copy.on_shared();
        }
        self.events.on_digest(&mut self.cx, from, theirs.events);
        if !is_reply && theirs != self.digest() {
            self.send_digest(from, true);
        }
    }

    /// Most digests differ only by a broadcast that is on its way, and agree a round trip later.
    fn is_worth_rechecking(&self, theirs: Digest, rechecks: usize) -> bool {
        let runs = self.kv.run_count() + self.events.run_count();
        rechecks < rechecks_max(runs) && ![theirs, Digest::default()].contains(&self.digest())
    }

    pub(super) fn send_digest(&mut self, to: NodeId, is_reply: bool) {
        let digest = self.digest();
        if digest != Digest::default() {
            self.cx.send(to, Body::Digest { digest, is_reply });
        }
    }

    /// A node that lacks keys does not offer its part of them, which a new member would take for all.
    fn digest(&self) -> Digest {
        let is_partial = self.readiness.are_keys_missing && !self.holds_keys();
        let is_offered = !is_partial || self.sole_copy.handoff.is_some();
        Digest {
            kv: if is_offered {
                self.kv.digest()
            } else {
                KvDigest::default()
            },
            events: self.events.digest(self.cx.now.instant),
        }
    }

    // ---- inventories ----

    /// The digest makes the peer fetch what it lacks.
    pub(super) fn ask_for_inventory(&mut self, peer: NodeId) {
        self.cx.send(peer, Body::InventoryRequest);
        self.send_digest(peer, true);
    }

    fn send_inventory(&mut self, to: NodeId) {
        let writes = (!self.kv.is_merging()).then(|| self.kv.version_vector());
        let stored = self.kv.stored().filter(|it| Some(*it) != writes.as_ref());
        if stored.is_some() {
            self.cx.emit(Output::Store);
        }
        let inventory = Inventory {
            writes,
            stored: stored.cloned(),
            events: Some(self.events.heads()),
            key_count: Some(self.kv.usage().keys),
            is_synchronized: self.readiness.is_synchronized() && self.kv.has_copy,
            is_draining: self.cx.is_draining,
        };
        self.cx.send(to, Body::Inventory(inventory));
    }

    fn on_inventory(&mut self, from: NodeId, inventory: &Inventory) {
        if let Some(seen) = &inventory.writes
            && self.kv.on_inventory(seen)
        {
            self.sole_copy.on_shared();
        }
        if let Some(seen) = &inventory.events {
            self.events.on_inventory(seen);
        }
        self.readiness
            .on_inventory(&mut self.cx, &mut self.kv, from, inventory);
        if let Some(handoff) = &mut self.sole_copy.handoff {
            handoff.drop_forgotten(&self.kv, &self.events);
        }
        self.sole_copy.on_inventory(from, inventory);
    }
}
