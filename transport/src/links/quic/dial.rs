//! Opens outgoing connections and queues the packets that wait for them.
//!
//! There is at most one dial per peer and address, and reliable packets have priority. Each dial
//! runs in its own task and ends with exactly one [`Input::Dialed`].

use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::dial_policy::{DIAL_TIMEOUT, PACKETS_MAX, STARTING_MAX, STARTING_TIME};
use convoke_core::{Class, Config as EngineConfig, Instant, NodeId, Target};
use quinn::ClientConfig;
use tokio::sync::{Notify, Semaphore};
use tokio::time::timeout;

use crate::identity::GOSSIP_ALPN;
use crate::links::quic::attempt::{Attempt, Waiting};
use crate::links::quic::checker::PeerChecker;
use crate::links::quic::link::Link;
use crate::links::shared::Shared;
use crate::links::shared::input::Input;
use crate::net::address::Candidates;
use crate::net::port_map::PortMap;
use crate::net::reachability::reset_probe::ProbePolicy;

/// Concurrent outgoing handshakes. Each costs about a millisecond of CPU time.
const DIALS_MAX: usize = 64;
/// Dials that may be running or queued. Packets for further peers are dropped and counted.
const WAITING_MAX: usize = 4096;
/// Minimum time between two dials to replace a peer's stale connection.
const REDIAL_INTERVAL: Duration = Duration::from_secs(1);

/// A node's running and queued dials.
pub(crate) struct Dials {
    shared: Arc<Shared>,
    named: ClientConfig,
    unnamed: ClientConfig,
    open: HashMap<Key, Dial>,
    /// Queued dials with a reliable packet, such as a join. They start first.
    urgent: VecDeque<Key>,
    /// Queued dials with only datagrams.
    ordinary: VecDeque<Key>,
    running: usize,
    starting: Arc<Semaphore>,
    /// How long datagrams wait for a dial to start, and again for it to finish.
    datagram_timeout: Duration,
    checker: Arc<PeerChecker>,
    probe_policy: Arc<ProbePolicy>,
    may_probe: bool,
    candidates: Arc<Candidates>,
    redialed: HashMap<NodeId, Instant>,
}

/// The target of a dial. Without an id, any node at the address is accepted.
type Key = (Option<NodeId>, SocketAddr);

type Packets = VecDeque<(Class, Vec<u8>)>;

struct Dial {
    target: Target,
    packets: Packets,
    since: Instant,
    waiting: Arc<Waiting>,
    restart: Arc<Notify>,
    /// Whether its task has started. Until then its key is in one queue or both.
    begun: bool,
}

impl Dials {
    pub(crate) fn new(
        shared: Arc<Shared>,
        checker: Arc<PeerChecker>,
        ports: Arc<dyn PortMap>,
        engine: &EngineConfig,
    ) -> Self {
        Self {
            candidates: Arc::new(Candidates::new(
                shared.network.clone(),
                ports,
                shared.tasks.clone(),
            )),
            named: shared.identity.client_config(GOSSIP_ALPN),
            unnamed: shared
                .identity
                .unnamed_client_config(&[GOSSIP_ALPN.to_vec()]),
            shared,
            open: HashMap::new(),
            urgent: VecDeque::new(),
            ordinary: VecDeque::new(),
            running: 0,
            starting: Arc::new(Semaphore::new(STARTING_MAX)),
            datagram_timeout: engine.cold_timeout().min(DIAL_TIMEOUT),
            checker,
            probe_policy: Arc::default(),
            may_probe: true,
            redialed: HashMap::new(),
        }
    }

    /// Queues a packet until the dial to `target` succeeds, and opens that dial if necessary.
    pub(crate) fn send(&mut self, target: Target, class: Class, bytes: Vec<u8>) {
        let key = key(&target);
        if !self.open.contains_key(&key) {
            if self.open.len() >= WAITING_MAX {
                self.shared.counters.sends_dropped.add();
                return;
            }
            self.begin(key, target, VecDeque::new(), class);
        }
        let dial = self
            .open
            .get_mut(&key)
            .expect("the dial is open: opened above");
        if class == Class::Reliable && dial.waiting.for_stream() && !dial.begun {
            self.urgent.push_back(key);
        }
        if dial.push(class, bytes) {
            self.shared.counters.sends_dropped.add();
        }
        self.run();
    }

    /// Begins the running dial to this target again, if there is one.
    pub(crate) fn restart(&self, target: &Target) {
        if let Some(dial) = self.open.get(&key(target)) {
            dial.restart.notify_waiters();
        }
    }

    /// Whether a dial to this target is running or waiting.
    pub(crate) fn is_open(&self, target: &Target) -> bool {
        self.open.contains_key(&key(target))
    }

    /// The dials that are running or waiting.
    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    /// Records that the engine found a member unresponsive, so the next dials start with a reset probe.
    pub(crate) fn expect_silence(&self, now: Instant) {
        self.probe_policy.note(now);
    }

    /// Sets whether the dials that start from now on may begin with a reset probe.
    pub(crate) fn allow_reset_probes(&mut self, may_probe: bool) {
        self.may_probe = may_probe;
    }

    fn begin(&mut self, key: Key, target: Target, packets: Packets, class: Class) {
        let dial = Dial {
            target,
            packets,
            since: self.shared.now(),
            waiting: Arc::default(),
            restart: Arc::default(),
            begun: false,
        };
        match class {
            Class::Reliable => {
                dial.waiting.for_stream();
                self.urgent.push_back(key);
            }
            Class::Datagram => self.ordinary.push_back(key),
        }
        self.open.insert(key, dial);
    }

    /// Whether a stale connection may be redialed now. If so, records the redial.
    pub(crate) fn may_redial(&mut self, id: NodeId, now: Instant) -> bool {
        if self.redialed.len() >= WAITING_MAX {
            self.redialed
                .retain(|_, last| now - *last < REDIAL_INTERVAL);
        }
        let last = self.redialed.get(&id);
        let may = last.is_none_or(|last| now - *last >= REDIAL_INTERVAL)
            && self.redialed.len() < WAITING_MAX;
        if may {
            self.redialed.insert(id, now);
        }
        may
    }

    /// Sends or drops the packets of a finished dial. Returns false if the dial is restarted instead. That
    /// happens if a reliable packet was queued just after the dial gave up at the datagram timeout.
    pub(crate) fn end(&mut self, target: &Target, result: Result<&Arc<Link>, ()>) -> bool {
        self.running -= 1;
        let dial = self
            .open
            .remove(&key(target))
            .expect("a dial that ends was open");
        let over = match result {
            Ok(link) => {
                for (class, bytes) in dial.packets {
                    link.send(&self.shared, class, bytes);
                }
                true
            }
            Err(()) if dial.waiting.was_given_up() && dial.has_reliable() => {
                let (key, target) = (key(target), dial.target);
                self.begin(key, target, dial.packets, Class::Reliable);
                false
            }
            Err(()) => {
                self.shared.counters.dials_failed.add();
                true
            }
        };
        self.run();
        over
    }

    fn run(&mut self) {
        let slowdown = self.shared.slowdown();
        while self.running < DIALS_MAX / slowdown as usize {
            let next = self.urgent.pop_front();
            let Some(key) = next.or_else(|| self.ordinary.pop_front()) else {
                return;
            };
            let (now, datagram_timeout) = (self.shared.now(), self.datagram_timeout * slowdown);
            let Some(open) = self.open.get_mut(&key).filter(|open| !open.begun) else {
                continue;
            };
            if open.is_late(datagram_timeout, now) {
                self.open.remove(&key);
                self.shared.counters.sends_dropped.add();
                continue;
            }
            open.begun = true;
            let attempt = Attempt {
                shared: self.shared.clone(),
                config: match open.target {
                    Target::Node(_) => self.named.clone(),
                    Target::Address(_) => self.unnamed.clone(),
                },
                target: open.target.clone(),
                datagram_timeout,
                slowdown,
                waiting: open.waiting.clone(),
                checker: self.checker.clone(),
                probe_policy: self.probe_policy.clone(),
                may_probe: self.may_probe,
                candidates: self.candidates.clone(),
            };
            self.running += 1;
            self.shared.counters.dials.add();
            let (starting, restart) = (self.starting.clone(), open.restart.clone());
            self.shared.tasks.spawn(async move {
                let result = loop {
                    tokio::select! {
                        result = paced(&starting, attempt.dial()) => break result,
                        () = restart.notified() => {}
                    }
                };
                let target = attempt.target;
                attempt
                    .shared
                    .submit(Input::Dialed { target, result })
                    .await;
            });
        }
    }
}

impl Dial {
    /// Whether this dial has been queued for longer than the datagram timeout, and holds no reliable
    /// packet. Such a dial is dropped, so that when many peers are down, dials to them do not delay
    /// the other dials.
    fn is_late(&self, datagram_timeout: Duration, now: Instant) -> bool {
        now - self.since > datagram_timeout && !self.has_reliable()
    }

    fn has_reliable(&self) -> bool {
        let reliable = |(class, _): &(Class, _)| *class == Class::Reliable;
        self.packets.iter().any(reliable)
    }

    /// Queues a packet. Returns whether the queue was full, so that one packet was dropped.
    fn push(&mut self, class: Class, bytes: Vec<u8>) -> bool {
        let full = self.packets.len() >= PACKETS_MAX;
        if full {
            let datagram = self
                .packets
                .iter()
                .position(|(class, _)| *class == Class::Datagram);
            match (datagram, class) {
                (Some(at), _) => drop(self.packets.remove(at)),
                (None, Class::Reliable) => drop(self.packets.pop_front()),
                (None, Class::Datagram) => return true,
            }
        }
        self.packets.push_back((class, bytes));
        full
    }
}

/// Runs a dial as soon as fewer than [`STARTING_MAX`] other dials are in their first `STARTING_TIME`.
async fn paced<T>(starting: &Semaphore, dial: impl Future<Output = T>) -> T {
    let permit = starting.acquire().await;
    let mut dial = pin!(dial);
    let early = timeout(STARTING_TIME, &mut dial).await;
    drop(permit);
    match early {
        Ok(result) => result,
        Err(_) => dial.await,
    }
}

fn key(target: &Target) -> Key {
    match target {
        Target::Node(contact) => (Some(contact.id()), contact.address),
        Target::Address(address) => (None, *address),
    }
}
