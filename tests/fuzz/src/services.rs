//! Messages of the services, added to a [`History`] of writes, events, queries, losses and a drain.
//!
//! Whatever it receives, every node must send only valid messages, have the same values after a
//! restart, and go on accepting writes.

use std::sync::Arc;
use std::time::Duration;

use convoke_core::release::AnnouncedState;
use convoke_core::services::{
    Entry, Key, Message, Now, Output, Peer, QueryReply, Record, Services, ServicesConfig,
};
use convoke_core::{Instance, Instant, NodeName, Version};

use super::history::History;

const NAMES: [&str; 3] = ["a@192.0.2.1", "b@192.0.2.2", "c@192.0.2.3"];
const STEP: Duration = Duration::from_millis(700);
/// Maximum number of rounds of replies within one step. More rounds indicate a message loop.
const ROUNDS_MAX: usize = 1000;
pub(super) const START: Now = Now {
    instant: Instant::ORIGIN,
    wall_ms: 1_800_000_000_000,
};

/// Plays the history with the messages of `input`.
pub fn run(input: &[u8]) {
    if let Some(history) = History::of(input, |bytes| Message::decode(bytes).is_ok()) {
        play(history);
    }
}

/// Every message of the undisturbed history.
pub fn seeds() -> Vec<Vec<u8>> {
    play(History::default()).history.into_seeds()
}

/// What one node stores during the undisturbed history.
pub(super) fn records() -> Vec<Record> {
    play(History::default()).nodes.swap_remove(0).records
}

/// A node that starts from these records, as a member of the cluster. Its limits are low, so that
/// tombstones and writers are collected.
pub(super) fn restore(index: usize, records: &[Record], seed: u64) -> Services {
    let mut config = ServicesConfig::default();
    (config.tombstones_max, config.writers_max) = (2, 2);
    let mut services = Services::new(config, name(index), records.to_vec(), seed, START);
    let peers = (0..NAMES.len()).filter_map(|peer| {
        let version = Version::local(AnnouncedState {
            holds_keys: peer == 0,
            ..AnnouncedState::default()
        });
        let instance = Instance::new(peer as u64 + 1, 0);
        Peer::new(name(peer).id(), instance, &version, false)
    });
    services.set_peers(START, peers, true);
    services
}

pub(super) fn values(services: &Services) -> Vec<Arc<Entry>> {
    services.list("").cloned().collect()
}

/// Checks that every cluster-wide key can be overwritten and deleted.
pub(super) fn check_writes(services: &mut Services, now: Now) {
    let keys = values(services).into_iter().map(|it| it.key().clone());
    for key in keys.filter(|key| key.owner.is_none()).chain(["new".into()]) {
        for value in [Some(&b"value"[..]), None] {
            let written = services.write(now, key.clone(), value.map(Into::into));
            written.expect("a key that is listed can be written");
            assert_eq!(services.get(&key).map(|entry| entry.value()), value);
        }
    }
}

fn play(history: History) -> Cluster {
    let node = |index| Node {
        services: restore(index, &[], index as u64),
        records: Vec::new(),
    };
    let mut cluster = Cluster {
        nodes: (0..NAMES.len()).map(node).collect(),
        now: START,
        history,
    };
    for (step, lost) in [None, Some(1), None, Some(2), None].into_iter().enumerate() {
        cluster.work(step);
        cluster.step(lost);
    }
    cluster.nodes[1].services.drain(cluster.now);
    (0..4).for_each(|_| cluster.step(None));
    for (index, node) in cluster.nodes.iter().enumerate() {
        let restarted = restore(index, &node.records, 9);
        assert_eq!(values(&restarted), values(&node.services));
    }
    check_writes(&mut cluster.nodes[0].services, cluster.now);
    cluster.step(None);
    cluster
}

struct Cluster {
    nodes: Vec<Node>,
    now: Now,
    history: History,
}

struct Node {
    services: Services,
    records: Vec<Record>,
}

impl Cluster {
    fn work(&mut self, step: usize) {
        let (index, now) = (step % NAMES.len(), self.now);
        let services = &mut self.nodes[index].services;
        for (key, value) in [
            ("shared".into(), Some(b"\xff".into())),
            (format!("key{step}").into(), Some("text".into())),
            (format!("key{}", step / 2).into(), None),
            (Key::owned(&name(index), "load"), Some("1".into())),
        ] {
            services.write(now, key, value).expect("a valid write");
        }
        let event = services.send_event(now, "deploy", "v2".into());
        event.expect("a valid event");
        let targets = (0..NAMES.len()).map(name).collect();
        let query = services.query(now, "load", "?".into(), targets, 4 * STEP);
        query.expect("a valid query");
    }

    /// Delivers messages, except those to `lost`, until none is left. Then lets time pass.
    fn step(&mut self, lost: Option<usize>) {
        let is_quiet = (0..ROUNDS_MAX).any(|_| {
            let sent = (0..NAMES.len()).map(|from| self.send(from, lost));
            sent.sum::<usize>() == 0
        });
        assert!(is_quiet, "the nodes answer each other forever");
        self.now.instant += STEP;
        self.now.wall_ms += STEP.as_millis() as u64;
        for node in &mut self.nodes {
            node.records.extend(node.services.take_record());
            node.services.confirm_stored();
            node.services.handle_timeout(self.now);
            node.records.extend(node.services.take_record());
        }
    }

    /// Executes one node's outputs, and returns their number.
    fn send(&mut self, from: usize, lost: Option<usize>) -> usize {
        let services = &mut self.nodes[from].services;
        let outputs: Vec<_> = std::iter::from_fn(|| services.poll_output()).collect();
        for output in &outputs {
            match output {
                Output::Send(to, message) => {
                    let to = (0..NAMES.len()).find(|index| name(*index).id() == *to);
                    if let Some(to) = to.filter(|to| Some(*to) != lost) {
                        self.deliver(from, to, message);
                    }
                }
                Output::Query(query) => {
                    let reply = match from {
                        0 => QueryReply::Answer(query.payload.clone()),
                        1 => QueryReply::Failed("broken".into()),
                        _ => QueryReply::None,
                    };
                    self.nodes[from].services.reply(self.now, query, reply);
                }
                _ => {}
            }
        }
        outputs.len()
    }

    fn deliver(&mut self, from: usize, to: usize, message: &Message) {
        for bytes in self.history.deliver(message.encode(Vec::new())) {
            let message = Message::decode(&bytes).expect("a node sends only valid messages");
            let encoded = message.encode(Vec::new());
            let again = Message::decode(&encoded).expect("an encoded message decodes");
            assert_eq!(again.encode(Vec::new()), encoded);
            let services = &mut self.nodes[to].services;
            services.handle_message(self.now, &name(from), message);
        }
    }
}

fn name(index: usize) -> NodeName {
    NAMES[index].parse().expect("a valid name")
}
