//! A seeded simulator for the services. Every message and stored record passes through its codec.
//!
//! Membership is modelled, not run: each node notices a fault after its own random delay, so views
//! disagree for a while, as they do with the real failure detector.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use convoke_core::release::{AnnouncedState, Version};
use convoke_core::services::{
    Conflict, Gap, Key, KvChange, Message, Now, Output, Payload, Peer, Phase, Query, QueryReply,
    QueryUpdate, Record, Services, ServicesConfig, UserEvent, WriteId,
};
use convoke_core::{Instance, Instant, NodeId, NodeName};

const START: Instant = Instant::from_micros(1_800_000_000_000_000);
const DETECTION_MS_MAX: u64 = 3000;

pub(crate) type Map = BTreeMap<Key, Vec<u8>>;

pub(crate) fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub(crate) struct Node {
    pub(crate) name: NodeName,
    pub(crate) services: Option<Services>,
    /// Nodes reach each other only within one side.
    side: u8,
    pub(crate) skew_ms: i64,
    /// Bytes per second that the node can receive, if its bandwidth is limited.
    pub(crate) rate: Option<u64>,
    link_free_at: Instant,
    pub(crate) bytes_received: usize,
    instance: Instance,
    announces_keys: bool,
    pub(crate) is_new: bool,
    /// The values that the node has moved to backups.
    pub(crate) set_aside: Vec<Vec<u8>>,
    pub(crate) disk: Vec<Vec<u8>>,
    pub(crate) is_disk_hung: bool,
    /// A watcher's copy of the state, built by applying every reported change.
    pub(crate) watched: Map,
    pub(crate) conflicts: Vec<Conflict>,
    /// Kept across restarts.
    pub(crate) events: Vec<Arc<UserEvent>>,
    pub(crate) gaps: Vec<Gap>,
    pub(crate) asked: Vec<Query>,
    pub(crate) updates: Vec<QueryUpdate>,
    /// How each write that waited for a peer has ended. A failure has the peers that were asked.
    pub(crate) copies: BTreeMap<WriteId, Result<(), Vec<NodeId>>>,
    /// What the node replies to a query. `None` never replies.
    pub(crate) reply: Option<QueryReply>,
}

enum Due {
    Message { from: usize, bytes: Vec<u8> },
    Detection,
}

pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Node>,
    pub(crate) rng: fastrand::Rng,
    /// The share of messages that is lost. A tenth as many are duplicated.
    pub(crate) loss: f64,
    /// Nodes that stay members but receive nothing.
    pub(crate) paused: BTreeSet<usize>,
    /// Pairs of members between which no message passes.
    pub(crate) broken: Vec<[usize; 2]>,
    /// Holds back the timers of a node that is between two steps of a merge.
    pub(crate) pauses_merges: bool,
    pub(crate) bytes_sent: usize,
    config: ServicesConfig,
    now: Instant,
    queue: BTreeMap<(Instant, u64), (usize, Due)>,
    scheduled: u64,
}

impl Cluster {
    pub(crate) fn new(size: usize, seed: u64, tune: impl FnOnce(&mut ServicesConfig)) -> Self {
        let mut config = ServicesConfig::default();
        tune(&mut config);
        config.validate().unwrap();
        let node = |index| Node {
            name: format!("n{index}@10.0.0.1").parse().unwrap(),
            services: None,
            side: 0,
            skew_ms: 0,
            rate: None,
            link_free_at: START,
            bytes_received: 0,
            instance: Instance::new(0, 0),
            announces_keys: false,
            is_new: true,
            set_aside: Vec::new(),
            disk: Vec::new(),
            is_disk_hung: false,
            watched: Map::new(),
            conflicts: Vec::new(),
            events: Vec::new(),
            gaps: Vec::new(),
            asked: Vec::new(),
            updates: Vec::new(),
            copies: BTreeMap::new(),
            reply: Some(QueryReply::None),
        };
        let mut cluster = Self {
            nodes: (0..size).map(node).collect(),
            rng: fastrand::Rng::with_seed(seed),
            loss: 0.0,
            paused: BTreeSet::new(),
            broken: Vec::new(),
            pauses_merges: false,
            bytes_sent: 0,
            config,
            now: START,
            queue: BTreeMap::new(),
            scheduled: 0,
        };
        (0..size).for_each(|node| cluster.start(node));
        cluster.run(secs(4));
        cluster
    }

    pub(crate) fn is_running(&self, node: usize) -> bool {
        self.nodes[node].services.is_some()
    }

    /// Starts a node from what is on its disk.
    pub(crate) fn start(&mut self, index: usize) {
        let (now, seed) = (self.now(index), self.rng.u64(..));
        let node = &mut self.nodes[index];
        let stored = node.disk.iter().map(|bytes| Record::decode(bytes).unwrap());
        let mut services = Services::new(self.config.clone(), node.name.clone(), stored, seed, now);
        services.confirm_stored();
        node.watched = visible(&services);
        node.instance = Instance::new(now.wall_ms, seed);
        node.is_new = node.disk.is_empty();
        services.set_peers(now, [node.as_peer()], false);
        node.services = Some(services);
        self.act(index, |_, _| ());
        self.detect();
    }

    pub(crate) fn kill(&mut self, node: usize) {
        self.nodes[node].services = None;
        self.detect();
    }

    /// Stops a node gracefully. Returns whether all of its state was replicated to a member that
    /// keeps running.
    pub(crate) fn stop(&mut self, node: usize) -> bool {
        self.act(node, Services::drain);
        self.run_until(self.config.drain_timeout, |cluster| {
            let work = cluster.services(node).outstanding();
            !work.is_handing_off && work.queries == 0
        });
        let is_replicated = self.services(node).outstanding().is_replicated;
        self.kill(node);
        is_replicated
    }

    /// Starts a stopped node with an empty disk.
    pub(crate) fn replace(&mut self, node: usize) {
        self.nodes[node].disk.clear();
        self.start(node);
    }

    pub(crate) fn phase(&self, node: usize) -> Phase {
        self.services(node).lifecycle().phase
    }

    /// Returns whether the node became ready within the limit.
    pub(crate) fn await_ready(&mut self, node: usize, limit: Duration) -> bool {
        self.run_until(limit, |cluster| cluster.phase(node) == Phase::Ready)
    }

    /// Returns whether the condition came true within the limit.
    pub(crate) fn run_until(&mut self, limit: Duration, is_met: impl Fn(&Self) -> bool) -> bool {
        let end = self.now + limit;
        while !is_met(self) && self.now < end {
            self.run(Duration::from_millis(5));
        }
        is_met(self)
    }

    /// Cuts these nodes off from the others. An empty list heals the cluster.
    pub(crate) fn cut(&mut self, minority: &[usize]) {
        for (index, node) in self.nodes.iter_mut().enumerate() {
            node.side = minority.contains(&index).into();
        }
        self.detect();
    }

    pub(crate) fn put(&mut self, node: usize, key: impl Into<Key>, value: impl Into<Payload>) {
        let written = self.act(node, |it, now| {
            it.write(now, key.into(), Some(value.into()))
        });
        written.unwrap();
    }

    pub(crate) fn delete(&mut self, node: usize, key: impl Into<Key>) {
        self.act(node, |it, now| it.write(now, key.into(), None))
            .unwrap();
    }

    pub(crate) fn send_event(&mut self, node: usize, payload: impl Into<Payload>) {
        self.act(node, |it, now| it.send_event(now, "test", payload.into()))
            .unwrap();
    }

    pub(crate) fn services(&self, node: usize) -> &Services {
        self.nodes[node].services.as_ref().unwrap()
    }

    /// Checks that all running nodes and their watchers hold the same map, and returns it.
    #[track_caller]
    pub(crate) fn converged(&self) -> Map {
        let mut running = (0..self.nodes.len()).filter(|node| self.is_running(*node));
        let expected = visible(self.services(running.clone().next().unwrap()));
        let differs = |node: &usize| {
            visible(self.services(*node)) != expected || self.nodes[*node].watched != expected
        };
        assert_eq!(running.find(differs), None, "this node's map differs");
        expected
    }

    /// Checks that no node sends more than one digest per sync interval.
    #[track_caller]
    pub(crate) fn assert_idle(&mut self) {
        const INTERVALS: u32 = 20;
        // With room for the jitter of the interval.
        const DIGEST_BYTES_MAX: usize = 40;
        let before = self.bytes_sent;
        self.run(self.config.sync_interval * INTERVALS);
        let bytes = (self.bytes_sent - before) / self.nodes.len() / INTERVALS as usize;
        assert!(
            bytes <= DIGEST_BYTES_MAX,
            "an idle node sends {bytes} bytes"
        );
    }

    /// Gives a node an input, and executes its outputs.
    pub(crate) fn act<T>(&mut self, node: usize, input: impl FnOnce(&mut Services, Now) -> T) -> T {
        let now = self.now(node);
        let mut services = self.nodes[node].services.take().unwrap();
        let result = input(&mut services, now);
        while let Some(output) = services.poll_output() {
            if let (Output::Query(query), Some(reply)) = (&output, &self.nodes[node].reply) {
                services.reply(now, query, reply.clone());
            }
            self.execute(node, output);
        }
        let holds_keys = services.holds_keys();
        if std::mem::replace(&mut self.nodes[node].announces_keys, holds_keys) != holds_keys {
            self.detect();
        }
        if !services.is_merging()
            && !self.nodes[node].is_disk_hung
            && let Some(record) = services.take_record()
        {
            if record.is_complete() {
                self.nodes[node].disk.clear();
            }
            self.nodes[node].disk.push(record.encode());
            services.confirm_stored();
        }
        self.nodes[node].services = Some(services);
        result
    }

    pub(crate) fn run(&mut self, duration: Duration) {
        let end = self.now + duration;
        loop {
            let timers = self.nodes.iter().enumerate();
            let is_held = |it: &Services| self.pauses_merges && it.is_merging();
            let timer = timers
                .filter(|(_, node)| !node.services.as_ref().is_some_and(is_held))
                .filter_map(|(index, node)| Some((node.services.as_ref()?.deadline()?, index)))
                .min();
            let queued = self.queue.keys().next().map_or(end, |(at, _)| end.min(*at));
            if let Some((at, node)) = timer.filter(|(at, _)| *at < queued) {
                self.now = self.now.max(at);
                self.act(node, Services::handle_timeout);
                continue;
            }
            self.now = queued;
            if queued == end {
                return;
            }
            let (_, (node, due)) = self.queue.pop_first().unwrap();
            if self.is_running(node) {
                self.deliver(node, due);
            }
        }
    }

    fn deliver(&mut self, node: usize, due: Due) {
        let side = self.nodes[node].side;
        match due {
            Due::Detection => {
                let reachable = |peer: &&Node| peer.services.is_some() && peer.side == side;
                let members = self.nodes.iter().filter(reachable);
                let peers: Vec<_> = members.map(Node::as_peer).collect();
                let has_quorum = 2 * peers.len() > self.nodes.len();
                self.act(node, |it, now| it.set_peers(now, peers, has_quorum));
            }
            Due::Message { from, bytes } => {
                let is_broken = |pair| self.broken.contains(&pair);
                let is_cut = is_broken([from, node]) || is_broken([node, from]);
                if self.nodes[from].side == side && !is_cut && !self.paused.contains(&node) {
                    self.nodes[node].bytes_received += bytes.len();
                    let (from, message) = (self.nodes[from].name.clone(), Message::decode(&bytes));
                    self.act(node, |it, now| {
                        it.handle_message(now, &from, message.unwrap());
                    });
                }
            }
        }
    }

    fn execute(&mut self, from: usize, output: Output) {
        let node = &mut self.nodes[from];
        match output {
            Output::Send(to, message) => {
                let to = self.nodes.iter().position(|node| node.name.id() == to);
                let (to, bytes) = (to.unwrap(), message.encode(Vec::new()));
                self.bytes_sent += bytes.len();
                let copies = usize::from(self.rng.f64() >= self.loss)
                    + usize::from(self.rng.f64() < self.loss / 10.0);
                for bytes in vec![bytes; copies] {
                    self.schedule(20, to, Due::Message { from, bytes });
                }
            }
            Output::Kv(KvChange::Put(entry)) => {
                node.watched
                    .insert(entry.key().clone(), entry.value().into());
            }
            Output::Kv(KvChange::Deleted(key)) => {
                assert!(node.watched.remove(&key).is_some(), "{key} had no value");
            }
            Output::Kv(KvChange::Conflict(conflict)) => node.conflicts.push(conflict),
            Output::SetAside(record) => {
                (node.set_aside).extend(record.values().map(|it| it.value().to_vec()));
            }
            Output::Event(event) => node.events.push(event),
            Output::Confirmed(write) => assert_eq!(node.copies.insert(write, Ok(())), None),
            Output::Unconfirmed(write, asked) => {
                assert_eq!(node.copies.insert(write, Err(asked)), None);
            }
            Output::Gap(gap) => node.gaps.push(gap),
            Output::Query(query) => node.asked.push(query),
            Output::Progress(_, update) => node.updates.push(update),
            _ => {}
        }
    }

    pub(crate) fn detect(&mut self) {
        for node in 0..self.nodes.len() {
            self.schedule(DETECTION_MS_MAX, node, Due::Detection);
        }
    }

    fn schedule(&mut self, delay_ms_max: u64, node: usize, due: Due) {
        let mut at = self.now + Duration::from_micros(self.rng.u64(1..=delay_ms_max * 1000));
        let receiver = &mut self.nodes[node];
        if let (Due::Message { bytes, .. }, Some(rate)) = (&due, receiver.rate) {
            let transit = Duration::from_micros(bytes.len() as u64 * 1_000_000 / rate);
            at = at.max(receiver.link_free_at) + transit;
            receiver.link_free_at = at;
        }
        self.scheduled += 1;
        self.queue.insert((at, self.scheduled), (node, due));
    }

    fn now(&self, node: usize) -> Now {
        let wall_ms = self.now.as_micros() / 1000;
        Now {
            instant: self.now,
            wall_ms: wall_ms.saturating_add_signed(self.nodes[node].skew_ms),
        }
    }
}

impl Node {
    pub(crate) fn as_peer(&self) -> Peer {
        let state = AnnouncedState {
            holds_keys: self.announces_keys,
            is_new: self.is_new,
            ..AnnouncedState::default()
        };
        Peer::new(self.name.id(), self.instance, &Version::local(state), false).unwrap()
    }
}

fn visible(services: &Services) -> Map {
    let entries = services.list("");
    entries
        .map(|entry| (entry.key().clone(), entry.value().into()))
        .collect()
}
