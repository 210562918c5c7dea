//! What a test does to the nodes: start, stop, pause and slow them.
//!
//! The faults differ in how much of a host goes on working, which decides what its peers can find out:
//!
//! | Operation | Process | Its clock | Kernel |
//! |---|---|---|---|
//! | `crash` | Ends | | Silent |
//! | `kill` | Ends | | Reports the closed port |
//! | `suspend` | Stands still | Stands still | Silent, but its socket queues packets |
//! | `pause` | Stands still | Runs | Accepts TCP connections, and queues packets |
//! | `block` | Handles only timers | Runs | Holds packets in both directions |

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use super::World;
use crate::context::output::Target;
use crate::model::name::NodeName;
use crate::sim::convoke;
use crate::sim::node::{Node, Stopped};
use crate::sim::protocol::Protocol;
use crate::sim::voting::Disk;

impl<P: Protocol> World<P> {
    // ---- starting ----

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
        self.directory.add(name.id(), number);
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
                let mut profile = convoke::profile(&identity);
                if !self.nodes[number].voter {
                    Arc::make_mut(&mut profile).version = convoke::worker_version();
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
            self.directory.claim(node.address, number);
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
        let claimed = self.directory.claim(node.address, number);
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
        self.cx().task(number).spend_on_host(|host| host.start);
        self.settle(number);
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

    // ---- stopping ----

    /// Stops a node's process and host without a leave message. Packets to it are silently dropped.
    ///
    /// # Panics
    /// If the node is stopped.
    pub fn crash(&mut self, number: usize) {
        self.end(number, false);
        self.transport.on_host_stopped(number);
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

    /// Sends a false crash hint to the primary observers of a running node, as when a proxy in
    /// front of it stops.
    pub fn forge_hints(&mut self, number: usize) {
        self.send_hints(number, false);
    }

    fn send_hints(&mut self, number: usize, is_genuine: bool) {
        let (transport, mut cx) = self.split();
        transport.hints.send(&mut cx, number, is_genuine);
    }

    fn end(&mut self, number: usize, refuses: bool) {
        self.nodes[number].end(refuses);
        self.transport.on_process_ended(number);
    }

    // ---- pausing ----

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
        let stopped = std::mem::replace(&mut process.stopped, Stopped::No);
        match stopped {
            Stopped::Blocked(held) => {
                for (to, class, packet) in held {
                    self.transmit(number, to, class, packet);
                }
                self.tell(number, |engine, now| engine.handle_blocked(now, false));
            }
            Stopped::Frozen { shown: Some(shown) } => process.set_clock(now, shown),
            Stopped::Frozen { shown: None } => {
                if self.scheduler.resumes_with_timers() {
                    self.tell(number, P::handle_timeout);
                }
            }
            Stopped::No => {}
        }
        if self.machine.is_free() {
            // Reading takes no time, so the process catches up at once.
            let inbox = std::mem::take(&mut self.nodes[number].process_mut().inbox);
            self.tell(number, |engine, now| {
                for received in inbox {
                    received.deliver(engine, now);
                }
                engine.handle_timeout(now);
            });
        } else {
            self.cx().task(number).reschedule();
        }
    }

    // ---- hardware ----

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

    /// Sets [`Machine::slow`](crate::sim::Machine::slow) to a node index and a factor, or clears it. The remaining work of the
    /// previously slow node continues at normal speed.
    pub fn set_slow(&mut self, slow: Option<(usize, u32)>) {
        let before = std::mem::replace(&mut self.machine.slow, slow);
        if let Some((node, factor)) = before.filter(|_| before != slow) {
            self.cx().task(node).speed_up(factor);
        }
    }

    /// Sets [`Network::bandwidth`](crate::sim::Network::bandwidth) in bytes per second and [`Network::backlog_bytes_max`](crate::sim::Network::backlog_bytes_max). New
    /// packets do not wait behind queued ones.
    pub fn set_bandwidth(&mut self, bandwidth: Option<u64>, backlog_bytes_max: u64) {
        self.network.bandwidth = bandwidth;
        self.network.backlog_bytes_max = backlog_bytes_max;
        for node in &mut self.nodes {
            (node.uplink, node.downlink) = Default::default();
        }
    }

    /// Changes how a node's disk behaves, from its next write on.
    pub fn set_disk(&mut self, node: usize, disk: Disk) {
        self.nodes[node].disk = disk;
        if self.nodes[node].is_running() {
            self.tell_engine(node, |engine, now| {
                engine.set_storage_failing(now, disk == Disk::Full);
            });
        }
    }
}

/// The IP address for a node index.
fn host(number: usize) -> Ipv4Addr {
    let number = u32::try_from(number).expect("fewer nodes than addresses");
    Ipv4Addr::from(u32::from(Ipv4Addr::new(10, 0, 0, 1)) + number)
}
