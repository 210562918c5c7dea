//! The state machine that routes inputs to the services and schedules anti-entropy.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use super::config::ServicesConfig;
use super::context::{Context, Now};
use super::kv::{Entry, Key, KvUsage, Record, Replica};
use super::output::{Output, Rejected};
use super::payload::Payload;
use super::peers::Peers;
use super::query::{Queries, Query, QueryId, QueryReply};
use super::user_event::Events;
use super::wire::{Body, Digest, Item, Message, batches};
use crate::name::{NodeId, NodeName};
use crate::time::Instant;

/// How long an out-of-order broadcast waits for its predecessors before they are fetched.
const REORDER_WAIT: Duration = Duration::from_millis(200);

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
    /// When the next digest is due. `None` while this node holds nothing.
    tick_at: Option<Instant>,
    ticks: usize,
    /// When to fetch what is missing before an out-of-order broadcast, and from which peer.
    repair: Option<(Instant, NodeId)>,
}

impl Services {
    /// The services of a node without peers. `stored` holds the records that
    /// [`Services::take_record`] returned in an earlier run, in order. `seed` must be fresh.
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
            rng: fastrand::Rng::with_seed(seed),
            outputs: VecDeque::new(),
            loopback: VecDeque::new(),
            unsent: Vec::new(),
        };
        Self {
            cx,
            kv: Replica::restore(stored),
            events: Events::new(now.instant),
            queries: Queries::default(),
            tick_at: None,
            ticks: 0,
            repair: None,
        }
    }

    /// Sets the running members that [support](super::is_supported_by) the services, each with
    /// whether it is suspected. While there is no [deadline](Services::deadline), this call can be
    /// put off until the next input.
    pub fn set_members(&mut self, now: Now, members: impl IntoIterator<Item = (NodeId, bool)>) {
        self.cx.now = now;
        let peers = Peers::new(self.cx.me.id(), members);
        let before = std::mem::replace(&mut self.cx.peers, peers);
        self.kv.on_members(&mut self.cx, &before);
        // Every new member is some node's new successor, and has no other way to learn of the data.
        if let Some(&successor) = self.cx.peers.neighbours().first()
            && before.neighbours().first() != Some(&successor)
        {
            self.send_digest(successor, false);
        }
    }

    /// The node is in another cluster now. Its user events are dropped and its key-value state is
    /// kept, to merge with that cluster's. Set the new members next.
    pub fn change_cluster(&mut self, now: Now) {
        self.cx.unsent.clear();
        self.set_members(now, []);
        self.events = Events::new(now.instant);
        self.repair = None;
    }

    /// Drops the key-value state, except for the keys that this node owns. Returns the former state,
    /// unless it had no values.
    pub fn clear_kv(&mut self, now: Now) -> Option<Record> {
        self.cx.now = now;
        self.kv.clear(&mut self.cx)
    }

    /// Fetches a peer's key-value state, unless a fetch is under way. [`Output::Synced`] follows.
    pub fn sync_with(&mut self, now: Now, peer: NodeId) {
        self.cx.now = now;
        self.kv.pull(&mut self.cx, peer, false);
    }

    /// Sets a key, or deletes it if `value` is `None`. Returns whether the key had a value.
    ///
    /// # Errors
    /// If the key is invalid or belongs to another node, or a size limit would be exceeded.
    pub fn write(&mut self, now: Now, key: Key, value: Option<Payload>) -> Result<bool, Rejected> {
        self.cx.now = now;
        self.kv.write(&mut self.cx, key, value)
    }

    /// The entry of a key that has a value.
    pub fn get(&self, key: &Key) -> Option<&Arc<Entry>> {
        self.kv.get(&self.cx, key)
    }

    /// The entries whose key starts with `prefix`, sorted by key and then by owner.
    pub fn list<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Arc<Entry>> {
        self.kv.list(&self.cx, prefix)
    }

    /// The size of the key-value state.
    pub fn usage(&self) -> KvUsage {
        self.kv.usage()
    }

    /// The key-value changes since the last call, for the driver to store. The first record is
    /// [complete](Record::is_complete). A driver without a disk never calls this.
    pub fn take_record(&mut self) -> Option<Record> {
        self.kv.take_record()
    }

    /// Makes the next [`Services::take_record`] return the complete state.
    pub fn request_snapshot(&mut self) {
        self.kv.request_snapshot();
    }

    /// Sends a user event to every member, including this node. Returns its sequence number.
    ///
    /// # Errors
    /// If the name or the payload is invalid, or this node has used its budget for now.
    pub fn send_event(&mut self, now: Now, name: &str, payload: Payload) -> Result<u64, Rejected> {
        self.cx.now = now;
        self.events.send(&mut self.cx, name, payload)
    }

    /// Sends a query to `targets`, which may include this node. Progress is reported by
    /// [`Output::Progress`]. Targets that are not [members](Services::set_members) are reported as
    /// unsupported.
    ///
    /// # Errors
    /// If the name, the payload or the timeout is invalid, or too many queries are in progress.
    pub fn query(
        &mut self,
        now: Now,
        name: &str,
        payload: Payload,
        targets: Vec<NodeName>,
        timeout: Duration,
    ) -> Result<QueryId, Rejected> {
        self.cx.now = now;
        self.queries
            .ask(&mut self.cx, name, payload, targets, timeout)
    }

    /// Ends a query early, without a summary.
    pub fn cancel_query(&mut self, id: QueryId) {
        self.queries.cancel(id);
    }

    /// Replies to an [`Output::Query`]. Only the first reply counts. After the query's timeout, any
    /// reply other than an answer is ignored.
    pub fn reply(&mut self, now: Now, query: &Query, reply: QueryReply) {
        self.cx.now = now;
        self.queries.reply(&mut self.cx, query, reply);
    }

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
        if self.tick_at.take_if(|at| *at <= now.instant).is_some() {
            self.tick();
        }
        if let Some((_, peer)) = self.repair.take_if(|(at, _)| *at <= now.instant) {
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
        for items in batches(std::mem::take(&mut self.cx.unsent), Item::bytes) {
            self.cx.broadcast(&items, self.cx.me.id());
        }
        if self.tick_at.is_none() && !(self.kv.is_empty() && self.events.is_empty()) {
            let jitter = 0.75 + self.cx.rng.f64() / 2.0;
            self.tick_at = Some(self.cx.now.instant + self.cx.config.sync_interval.mul_f64(jitter));
        }
        let output = self.cx.outputs.pop_front();
        if output.is_none() {
            self.cx.outputs.shrink_to(64);
        }
        output
    }

    /// When to call [`Services::handle_timeout`]. `None` while the services are unused.
    pub fn deadline(&self) -> Option<Instant> {
        let repair = self.repair.map(|(at, _)| at);
        let timers = [
            self.tick_at,
            repair,
            self.kv.deadline(),
            self.queries.deadline(),
        ];
        timers.into_iter().flatten().min()
    }

    fn dispatch(&mut self, from: &NodeName, body: Body) {
        match body {
            Body::Broadcast { until, items } => self.on_broadcast(from.id(), until, items),
            Body::Digest { digest, is_reply } => self.on_digest(from.id(), digest, is_reply),
            Body::Sync(message) => self.kv.on_sync(&mut self.cx, from.id(), message),
            Body::Repair(message) => self.events.on_repair(&mut self.cx, from.id(), message),
            Body::Query(message) => self.queries.on_message(&mut self.cx, from, message),
        }
    }

    fn on_broadcast(&mut self, from: NodeId, until: NodeId, items: Vec<Item>) {
        // An arc that ends at this node would be the whole ring, and could circulate forever.
        if until != self.cx.me.id() {
            self.cx.broadcast(&items, until);
        }
        for item in items {
            match item {
                Item::Write(entry) => self.kv.on_write(&mut self.cx, entry),
                Item::Event(event) => self.events.on_event(&mut self.cx, event),
            }
        }
        if !self.kv.has_gap() && !self.events.has_gap() {
            self.repair = None;
        } else if self.repair.is_none() {
            self.repair = Some((self.cx.now.instant + REORDER_WAIT, from));
        }
    }

    fn on_digest(&mut self, from: NodeId, theirs: Digest, is_reply: bool) {
        let ours = self.digest();
        if theirs == ours {
            return;
        }
        self.kv.on_digest(&mut self.cx, from, theirs.kv);
        if theirs.events != ours.events && theirs.events != 0 {
            self.events.pull(&mut self.cx, from);
        }
        if !is_reply {
            self.send_digest(from, true);
        }
    }

    fn tick(&mut self) {
        self.kv.on_tick(&mut self.cx);
        self.events.on_tick(&mut self.cx);
        self.ticks = self.ticks.wrapping_add(1);
        let neighbours = self.cx.peers.neighbours();
        if let Some(turn) = self.ticks.checked_rem(neighbours.len()) {
            self.send_digest(neighbours[turn], false);
        }
    }

    fn send_digest(&mut self, to: NodeId, is_reply: bool) {
        let digest = self.digest();
        if digest != Digest::default() {
            self.cx.send(to, Body::Digest { digest, is_reply });
        }
    }

    fn digest(&self) -> Digest {
        Digest {
            kv: self.kv.digest(),
            events: self.events.digest(self.cx.now.instant),
        }
    }
}
