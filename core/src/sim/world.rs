//! The discrete-event simulation: nodes and virtual time.
//!
//! A process gets the time only from its caller, so one event queue can act as both network and
//! scheduler. A sent packet becomes a later event at its receiver, and a timeout becomes an event
//! at the process itself. Nothing else advances time. Two minutes of 100 nodes take about a second,
//! and the same seed reproduces a run exactly ([`World::trace`]).

use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasherDefault;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use super::arp::{ArpTimeout, Resolution};
use super::burden::Burden;
use super::check::Checks;
use super::connection::{Connections, PairHasher};
use super::cpu::{Cores, Machine, SharedHost};
use super::delivery::Flight;
use super::dial::Dial;
use super::elections::Term;
use super::hint::Hint;
use super::host_check::HostCheck;
use super::ledger::Ledger;
use super::network::Network;
use super::node::{Life, Node, Process, Received, SOCKET_PACKETS_MAX, Stopped, hold};
use super::port_check::PortCheck;
use super::protocol::{Action, Protocol};
use super::queue::Queue;
use super::sides::Sides;
use super::voting::{Payload, Write};
use super::watch::word;
use crate::context::output::{Class, Event, Output, Signal, Target};
use crate::model::id_map::IdHasher;
use crate::model::name::{NodeId, NodeName};
use crate::model::time::Instant;
use crate::wire::message::compact::intern;

/// A simulated network of nodes, in virtual time.
///
/// Time advances only in methods that run the simulation, such as [`World::run_for`]. A node is
/// identified by its index in [`World::nodes`]. It is *stopped* while it has no process. Methods
/// panic if an index is out of range.
#[derive(Debug)]
pub struct World<P: Protocol> {
    /// The settings for processes that start from now on.
    pub config: P::Config,
    /// Whether engines that start from now on use voting. Otherwise they count members.
    /// Default `true`.
    pub voting: bool,
    /// Says for each new node, by its index, whether it may become a [voter](Node::voter). Default: all may.
    pub voters: fn(usize) -> bool,
    /// The leaders' terms in all elections, in the order of their grants.
    pub terms: Vec<Term>,
    /// The network model.
    pub network: Network,
    /// The CPU model. By default, processing takes no time.
    pub machine: Machine,
    /// The host that all processes share, if [`Machine::cores`] is set. Default `None`.
    pub host: Option<SharedHost>,
    /// What delays the processes on hosts of their own. The nodes take these in turn, so a single
    /// entry applies to all. Default empty.
    pub burdens: Vec<Burden>,
    /// The size of each socket's receive buffer, in packets. Further packets are dropped. Default
    /// [`SOCKET_PACKETS_MAX`].
    pub socket_packets_max: usize,
    /// Whether packets are encoded and decoded in transit, which is slower but tests the codec.
    /// Default `true`.
    pub through_codec: bool,
    /// Whether to record [`Node::events`], [`Node::signals`] and [`Node::changed`]. Default `true`.
    pub keeps_events: bool,
    /// Whether to check a process's invariants after each of its steps. Default `false`.
    pub checks: bool,
    /// All nodes, including stopped ones.
    pub nodes: Vec<Node<P>>,
    /// The current virtual time.
    pub now: Instant,
    /// Counters of the nodes' events.
    pub ledger: Ledger,
    /// The results of the invariant checks.
    pub checked: Checks,
    /// Whether small clusters retract too: see [`super::chaos`].
    pub(super) retracts_eagerly: bool,
    /// Nodes from this index on are workers, whatever [`World::voters`] says.
    pub(super) first_worker: usize,
    pub(super) sides: Sides,
    pub(super) rng: fastrand::Rng,
    /// Decides whether a resumed process handles its timers or its packets first.
    wakes: fastrand::Rng,
    /// A separate generator for port checks, so that they do not affect other random choices.
    pub(super) port_checks: fastrand::Rng,
    /// A separate generator for crash hints, for the same reason.
    pub(super) hints: fastrand::Rng,
    /// A separate generator for host checks.
    pub(super) host_checks: fastrand::Rng,
    pub(super) queue: Queue<Scheduled<P>>,
    pub(super) cores: Cores,
    pub(super) connections: Connections,
    pub(super) dials: BTreeMap<(usize, SocketAddr), Dial<P>>,
    pub(super) resolutions: BTreeMap<(usize, usize), Resolution<P>>,
    pub(super) addresses: HashMap<SocketAddr, usize, BuildHasherDefault<PairHasher>>,
    numbers: HashMap<NodeId, Vec<usize>, BuildHasherDefault<IdHasher>>,
    pub(super) trace: u64,
}

#[derive(Debug)]
pub(super) enum Scheduled<P: Protocol> {
    Wake {
        node: usize,
        life: Life,
    },
    /// A process reads the next packet in its receive buffer.
    Work {
        node: usize,
        life: Life,
    },
    Datagram(Flight<P>),
    Stream(Flight<P>),
    Arp(ArpTimeout),
    /// A dial's next packet or its deadline is due.
    Dial {
        from: usize,
        to: SocketAddr,
    },
    Unreachable {
        node: usize,
        life: Life,
        to: Target,
        cause: &'static str,
    },
    /// A vote record reached the disk.
    Written(Box<Write>),
    /// A port check reaches its host.
    PortCheck(PortCheck),
    /// An ICMP port unreachable reaches the sender of a port check.
    Refused(PortCheck),
    /// A crash hint reaches an observer.
    Hint(Hint),
    /// A host check ends.
    HostCheck(HostCheck),
    /// A process learns that a peer closed their connection.
    PeerClosed {
        node: usize,
        life: Life,
        by: usize,
    },
}

impl<P: Protocol> World<P> {
    /// Creates a world without nodes. `seed` determines all random choices.
    pub fn empty(seed: u64, config: P::Config) -> Self {
        intern::begin();
        let mut rng = fastrand::Rng::with_seed(seed);
        Self {
            config,
            voting: true,
            voters: |_| true,
            retracts_eagerly: false,
            first_worker: usize::MAX,
            sides: Sides::default(),
            terms: Vec::new(),
            network: Network::new(rng.u64(..)),
            machine: Machine::default(),
            host: None,
            burdens: Vec::new(),
            socket_packets_max: SOCKET_PACKETS_MAX,
            through_codec: true,
            keeps_events: true,
            checks: false,
            nodes: Vec::new(),
            now: Instant::ORIGIN + Duration::from_secs(1),
            ledger: Ledger::default(),
            checked: Checks::default(),
            queue: Queue::default(),
            cores: Cores::default(),
            connections: Connections::default(),
            dials: BTreeMap::new(),
            resolutions: BTreeMap::new(),
            addresses: HashMap::default(),
            numbers: HashMap::default(),
            rng,
            wakes: fastrand::Rng::with_seed(!seed),
            port_checks: fastrand::Rng::with_seed(seed.rotate_left(32)),
            hints: fastrand::Rng::with_seed(!seed.rotate_left(16)),
            host_checks: fastrand::Rng::with_seed(seed.rotate_left(48)),
            trace: seed,
        }
    }

    // ---- nodes ----

    /// Adds and starts a node on a new host, and returns its index. It does not join a cluster.
    pub fn add(&mut self) -> usize {
        let number = self.add_down();
        self.start(number);
        number
    }

    /// Adds and starts a node with this name and address, and returns its index.
    ///
    /// # Panics
    /// If another process listens at that address.
    pub fn add_named(&mut self, name: NodeName, address: SocketAddr) -> usize {
        let number = self.add_named_down(name, address);
        self.start(number);
        number
    }

    /// Calls [`World::add`] `count` times.
    pub fn add_many(&mut self, count: usize) {
        for _ in 0..count {
            self.add();
        }
    }

    /// Adds a stopped node on a new host, and returns its index.
    pub fn add_down(&mut self) -> usize {
        let number = self.nodes.len();
        let host = host(number);
        let name = format!("n{number}@{host}").parse().expect("a valid name");
        self.add_named_down(name, SocketAddr::new(host.into(), 4370))
    }

    fn add_named_down(&mut self, name: NodeName, address: SocketAddr) -> usize {
        let number = self.nodes.len();
        self.numbers.entry(name.id()).or_default().push(number);
        self.nodes.push(Node::new(name, address, self.rng.u128(..)));
        self.nodes[number].voter = number < self.first_worker && (self.voters)(number);
        number
    }

    /// Adds `count` running nodes that already form a converged cluster, without simulating their
    /// joins.
    pub fn settle_cluster(&mut self, count: usize) {
        let first = self.nodes.len();
        let now = self.now;
        for _ in 0..count {
            self.add_down();
        }
        let profiles: Vec<_> = (first..first + count)
            .map(|number| {
                let identity = self.nodes[number].identity(now, &mut self.rng);
                let mut profile = super::convoke::profile(&identity);
                if !self.nodes[number].voter {
                    Arc::make_mut(&mut profile).version = super::convoke::worker_version().into();
                }
                profile
            })
            .collect();
        let fleet = P::fleet(&self.config, &profiles, now);
        let mut record = None;
        for (number, profile) in (first..).zip(&profiles) {
            let seed = self.rng.u64(..);
            let node = &mut self.nodes[number];
            let mut engine = P::settled(&self.config, &fleet, profile, &mut node.memory, seed, now);
            if let Some(engine) = engine.as_engine().filter(|_| self.voting) {
                engine.enable_settled_voting(now, record);
                record = engine.vote_record().cloned();
            }
            node.run(engine, now);
            self.addresses.insert(node.address, number);
            self.settle(number);
        }
    }

    /// Starts a stopped node from its stored state.
    ///
    /// # Panics
    /// If the node is not stopped, or another process listens at its address.
    pub fn start(&mut self, number: usize) {
        let node = &mut self.nodes[number];
        assert!(node.process.is_none(), "{} is down", node.name);
        let claimed = self.addresses.insert(node.address, number);
        let address = self.nodes[number].address;
        let free = claimed.is_none_or(|old| {
            let old = &self.nodes[old];
            old.process.is_none() || old.address != address
        });
        assert!(free, "nobody else listens at that address");
        self.checked.note_start(number);
        let config = self.config.clone();
        self.nodes[number].start(&config, self.voting, self.now, &mut self.rng);
        if self.retracts_eagerly
            && let Some(engine) = self.nodes[number].process_mut().engine.as_engine()
        {
            engine.retract_eagerly();
        }
        self.spend_on_host(number, |host| host.start);
        self.settle(number);
    }

    /// Stops a node's process and host without a leave message. Packets to it are silently dropped.
    ///
    /// # Panics
    /// If the node is stopped.
    pub fn crash(&mut self, number: usize) {
        self.end(number, false);
        self.resolutions.retain(|&(from, _), _| from != number);
    }

    /// Kills a node's process. Its host keeps running, closes its connections and reports the port
    /// as closed.
    ///
    /// # Panics
    /// If the node is stopped.
    pub fn kill(&mut self, number: usize) {
        self.send_hints(number, true);
        self.end(number, true);
    }

    fn end(&mut self, number: usize, refuses: bool) {
        self.nodes[number].end(refuses);
        self.dials.retain(|&(from, _), _| from != number);
    }

    /// Pauses a node's process until [`World::resume`]. Incoming packets queue in its socket.
    ///
    /// # Panics
    /// If the node is stopped.
    pub fn pause(&mut self, number: usize) {
        self.nodes[number].process_mut().stopped = Stopped::Frozen { shown: None };
    }

    /// Like [`World::pause`], but also stops the host's clock, so the process cannot detect the
    /// pause.
    ///
    /// # Panics
    /// If the node is stopped.
    pub fn suspend(&mut self, number: usize) {
        let now = self.now;
        let process = self.nodes[number].process_mut();
        let shown = Some(process.clock(now));
        process.stopped = Stopped::Frozen { shown };
    }

    /// Holds a node's packets in both directions until [`World::resume`], while its timers keep
    /// running (Lifeguard §5). Convoke's engine continues, because its driver never waits for a
    /// send. Each of memberlist's loops stops at its next send.
    ///
    /// # Panics
    /// If the node is stopped.
    pub fn block(&mut self, number: usize) {
        self.nodes[number].process_mut().stopped = Stopped::Blocked(Vec::new());
        self.tell(number, |engine, now| engine.handle_blocked(now, true));
    }

    /// Moves the clock of a node's process forward by `time`.
    ///
    /// # Panics
    /// If the node is stopped.
    pub fn set_clock_forward(&mut self, number: usize, time: Duration) {
        self.nodes[number].process_mut().set_clock_forward(time);
        self.settle(number);
    }

    /// Sets the drift of a host's clock, in parts per million. Positive is faster.
    pub fn set_drift(&mut self, number: usize, ppm: i64) {
        let now = self.now;
        let node = &mut self.nodes[number];
        node.drift_ppm = ppm;
        if let Some(process) = &mut node.process {
            process.set_drift(now, ppm);
            self.settle(number);
        }
    }

    /// Resumes a paused, suspended or blocked process.
    ///
    /// A blocked process sends its held packets, then reads the queued ones. A paused process
    /// randomly handles either its expired timers or its queued packets first, because a real
    /// process guarantees neither order.
    ///
    /// # Panics
    /// If the node is stopped.
    pub fn resume(&mut self, number: usize) {
        let now = self.now;
        let process = self.nodes[number].process_mut();
        let life = process.life;
        let stopped = std::mem::replace(&mut process.stopped, Stopped::No);
        match stopped {
            Stopped::Blocked(held) => {
                for (to, class, packet) in held {
                    self.transmit(number, to, class, packet);
                }
                self.tell(number, |engine, now| engine.handle_blocked(now, false));
            }
            Stopped::Frozen { shown: Some(shown) } => process.set_clock(now, shown),
            Stopped::Frozen { shown: None } if self.wakes.bool() => {
                self.tell(number, |engine, time| engine.handle_timeout(time));
            }
            _ => {}
        }
        if self.machine.is_free() {
            let process = self.nodes[number].process_mut();
            let time = process.clock(now);
            for received in std::mem::take(&mut process.inbox) {
                let Received {
                    from,
                    class,
                    packet,
                } = received;
                packet.deliver(&mut process.engine, time, &from, class);
            }
            process.engine.handle_timeout(time);
            self.settle(number);
        } else {
            self.schedule_work(number, life);
            let process = self.nodes[number].process_mut();
            process.wake = Some(now);
            self.queue
                .schedule(now, Scheduled::Wake { node: number, life });
        }
    }

    /// Sets [`Machine::slow`] to a node index and a factor, or clears it. The remaining work of the
    /// previously slow node continues at normal speed.
    pub fn set_slow(&mut self, slow: Option<(usize, u32)>) {
        let before = std::mem::replace(&mut self.machine.slow, slow);
        let Some((node, factor)) = before.filter(|&before| slow != Some(before)) else {
            return;
        };
        let now = self.now;
        let Some(process) = &mut self.nodes[node].process else {
            return;
        };
        let left = process.busy_until.since(now);
        (process.busy_until, process.works) = (now + left / factor, false);
        process.wake = Some(now);
        let life = process.life;
        self.schedule_work(node, life);
        self.queue.schedule(now, Scheduled::Wake { node, life });
    }

    /// Sets [`Network::bandwidth`] in bytes per second and [`Network::backlog_bytes_max`]. New
    /// packets do not wait behind queued ones.
    pub fn set_bandwidth(&mut self, bandwidth: Option<u64>, backlog_bytes_max: u64) {
        self.network.bandwidth = bandwidth;
        self.network.backlog_bytes_max = backlog_bytes_max;
        for node in &mut self.nodes {
            (node.uplink, node.downlink) = Default::default();
        }
    }

    /// Calls `input` with a node's state machine and local time, executes the resulting actions,
    /// and returns the closure's result.
    ///
    /// # Panics
    /// If the node is stopped.
    pub fn tell<T>(&mut self, number: usize, input: impl FnOnce(&mut P, Instant) -> T) -> T {
        let process = self.nodes[number].process_mut();
        let time = process.clock(self.now);
        let result = input(&mut process.engine, time);
        self.settle(number);
        result
    }

    /// Starts a join, without waiting for it or reporting its result.
    ///
    /// # Panics
    /// If the joiner is stopped.
    pub fn send_join(&mut self, joiner: usize, target: usize) {
        self.checked.note_join(joiner, target);
        let target = Target::Node(self.nodes[target].contact());
        self.tell(joiner, |engine, now| engine.join(now, &target));
    }

    /// The indices of the [running](Node::is_running) nodes.
    pub fn running(&self) -> Vec<usize> {
        (0..self.nodes.len())
            .filter(|&number| self.nodes[number].is_running())
            .collect()
    }

    /// The indices of the nodes with this id.
    pub(super) fn numbers_of(&self, id: NodeId) -> &[usize] {
        self.numbers.get(&id).map_or(&[], Vec::as_slice)
    }

    // ---- time ----

    /// Advances virtual time by `time`.
    pub fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        while self.queue.next().is_some_and(|next| next <= end) {
            self.step();
        }
        self.now = end;
    }

    /// Advances virtual time until `holds` returns `true`, testing it every millisecond. Returns
    /// the elapsed time, or `None` if `limit` passed first.
    pub fn run_until(
        &mut self,
        limit: Duration,
        holds: impl Fn(&Self) -> bool,
    ) -> Option<Duration> {
        let begin = self.now;
        while !holds(self) {
            if self.now.since(begin) >= limit {
                return None;
            }
            self.run_for(Duration::from_millis(1));
        }
        Some(self.now.since(begin))
    }

    fn step(&mut self) {
        let (at, what) = self.queue.pop().expect("peeked by the caller");
        assert!(at >= self.now, "time goes forward");
        self.now = at;
        match what {
            Scheduled::Wake { node, life } => self.wake(node, life),
            Scheduled::Work { node, life } => self.work(node, life),
            Scheduled::Datagram(flight) => self.land(flight),
            Scheduled::Stream(flight) => self.attempt(flight),
            Scheduled::Arp(timeout) => self.on_arp_timeout(timeout),
            Scheduled::Dial { from, to } => self.dial(from, to),
            Scheduled::Unreachable {
                node,
                life,
                to,
                cause,
            } => {
                if let Some(process) = self.nodes[node].running(life) {
                    let time = process.clock(at);
                    process.engine.handle_unreachable(time, &to, cause);
                    self.settle(node);
                }
            }
            Scheduled::Written(write) => self.end_write(*write),
            Scheduled::PortCheck(check) => self.answer_port_check(check),
            Scheduled::Refused(check) => self.end_port_check(&check),
            Scheduled::Hint(hint) => self.end_hint(&hint),
            Scheduled::HostCheck(check) => self.end_host_check(&check),
            Scheduled::PeerClosed { node, life, by } => self.on_peer_closed(node, life, by),
        }
    }

    // ---- processes ----

    fn wake(&mut self, node: usize, life: Life) {
        let now = self.now;
        let Some(process) = self.nodes[node].running(life) else {
            return;
        };
        if process.wake.is_none_or(|wake| wake > now) {
            return;
        }
        if !std::mem::replace(&mut process.is_waking, true) {
            self.spend_on_host(node, |host| host.wake);
        }
        self.throttle(node);
        let process = self.nodes[node].process_mut();
        // Queued packets are read before timers run.
        let busy = process.busy_until > now || (process.reads() && !process.inbox.is_empty());
        if busy {
            let at = process.busy_until.max(now + Duration::from_micros(1));
            process.wake = Some(at);
            self.queue.schedule(at, Scheduled::Wake { node, life });
            return;
        }
        (process.wake, process.is_waking) = (None, false);
        process.note_wake(now);
        let time = process.clock(now);
        process.engine.handle_timeout(time);
        self.nodes[node].sent.wakes += 1;
        self.settle(node);
    }

    /// Passes a packet to a process: at once if processing is free, or else through its receive
    /// buffer.
    pub(super) fn receive(&mut self, to: usize, received: Received<P>) {
        let free = self.machine.is_free() && self.burdens.is_empty();
        let process = self.nodes[to].process_mut();
        let life = process.life;
        if process.reads() && free {
            self.read(to, received);
            return;
        }
        if process.inbox.len() >= self.socket_packets_max {
            self.nodes[to].dropped.socket += 1;
            return;
        }
        process.inbox.push_back(received);
        if process.reads() {
            self.schedule_work(to, life);
        }
    }

    pub(super) fn schedule_work(&mut self, node: usize, life: Life) {
        let now = self.now;
        let process = self.nodes[node].process_mut();
        if !process.works && !process.inbox.is_empty() {
            process.works = true;
            let at = process.busy_until.max(now);
            self.queue.schedule(at, Scheduled::Work { node, life });
        }
    }

    fn work(&mut self, node: usize, life: Life) {
        let now = self.now;
        self.throttle(node);
        let Some(process) = self.nodes[node].running(life) else {
            // The process was frozen meanwhile. Resuming it schedules the work again.
            if let Some(process) = &mut self.nodes[node].process {
                process.works = false;
            }
            return;
        };
        process.works = false;
        if !process.reads() {
            return;
        }
        if process.busy_until > now {
            self.schedule_work(node, life);
            return;
        }
        if let Some(received) = process.inbox.pop_front() {
            self.spend(node, self.machine.packet);
            self.read(node, received);
        }
        if self.nodes[node].running(life).is_some() {
            self.schedule_work(node, life);
        }
    }

    fn read(&mut self, node: usize, received: Received<P>) {
        let process = self.nodes[node].process_mut();
        let time = process.clock(self.now);
        let Received {
            from,
            class,
            packet,
        } = received;
        packet.deliver(&mut process.engine, time, &from, class);
        self.settle(node);
    }

    /// Polls a process and executes its actions until none is left.
    pub(super) fn settle(&mut self, number: usize) {
        let mut of_engine = Vec::new();
        loop {
            let process = self.nodes[number].process_mut();
            let time = process.clock(self.now);
            let action = process.engine.poll(time);
            self.trace_action(number, &action);
            let process = self.nodes[number].process_mut();
            match action {
                Action::Transmit { to, class, packet } => {
                    self.emit(number, to, class, Payload::Gossip(packet));
                }
                Action::PortCheck(at) if process.reads() => self.send_port_check(number, at),
                Action::PortCheck(_) => {}
                Action::Engine(output) => of_engine.push(output),
                Action::Event(event) => {
                    self.note_silence(number, &event);
                    self.close_to_failed(number, &event);
                    self.note_event(number, event);
                }
                Action::Signal(signal) => self.note_signal(number, signal),
                Action::Changed(id) => {
                    if self.keeps_events {
                        self.nodes[number].changed.insert(id);
                    }
                    if self.checks {
                        self.check_changed(number, id);
                    }
                }
                Action::Wake(timeout) => {
                    if std::mem::take(&mut process.preparing) {
                        process.engine.prepared(time);
                        continue;
                    }
                    let wake = timeout.map(|shown| process.when(shown).max(self.now));
                    self.set_wake(number, wake);
                    break;
                }
            }
        }
        for output in of_engine {
            match output {
                Output::Vote(to, packet) => {
                    self.emit(
                        number,
                        Target::Node(to),
                        packet.class(),
                        Payload::Vote(packet),
                    );
                }
                Output::HostCheck(at) => self.check_host(number, at),
                Output::Marker(to, packet) => self.nodes[number].markers.push((to, packet)),
                Output::Elections(elections) => self.note_elections(number, elections),
                _ => {}
            }
        }
        self.write_votes(number);
        if self.checks {
            self.check(number);
        }
    }

    /// Sends a packet, or holds it while the process is blocked.
    pub(super) fn emit(
        &mut self,
        number: usize,
        to: Target,
        class: Class,
        packet: Payload<P::Packet>,
    ) {
        self.trace_packet(&to, class, &packet);
        match &mut self.nodes[number].process_mut().stopped {
            Stopped::Blocked(held) => hold(held, (to, class, packet)),
            _ => self.transmit(number, to, class, packet),
        }
    }

    fn set_wake(&mut self, node: usize, wake: Option<Instant>) {
        let process = self.nodes[node].process_mut();
        if process.wake == wake {
            return;
        }
        process.wake = wake;
        let life = process.life;
        if let Some(at) = wake.map(|deadline| self.fires_at(node, deadline)) {
            self.queue.schedule(at, Scheduled::Wake { node, life });
        }
    }

    fn note_event(&mut self, number: usize, event: Event) {
        let (word, about) = word(&event).map_or(("", 0), |(word, name)| (word, name.id().0));
        let word = word.bytes().fold(0, |sum, byte| sum << 7 ^ u64::from(byte));
        self.fold(&[number as u64, 1, word, about]);
        self.record_event(number, &event);
        self.sides.on_event(self.now, number, &event);
        self.spend_on_host(number, |host| host.event);
        if self.keeps_events {
            self.nodes[number].events.push((self.now, event));
        }
    }

    fn note_signal(&mut self, number: usize, signal: Signal) {
        self.fold(&[number as u64, 2]);
        self.checked.note_signal(number, &signal);
        let node = &mut self.nodes[number];
        P::remember(&mut node.memory, &signal);
        if let Signal::Prepare(_) = signal {
            node.process_mut().preparing = true;
        }
        if self.keeps_events {
            node.signals.push((self.now, signal));
        }
    }
}

/// The IP address for a node index.
fn host(number: usize) -> Ipv4Addr {
    let number = u32::try_from(number).expect("fewer nodes than addresses");
    Ipv4Addr::from(u32::from(Ipv4Addr::new(10, 0, 0, 1)) + number)
}

impl<P: Protocol> Process<P> {
    /// Identifies this process among those of its node.
    pub fn life(&self) -> Life {
        self.life
    }
}
