//! The discrete-event simulation: nodes and virtual time.
//!
//! A process gets the time only from its caller, so one event queue can act as both network and
//! scheduler. A sent packet becomes a later event at its receiver, and a timeout becomes an event
//! at the process itself. Nothing else advances time. Two minutes of 100 nodes take about a second,
//! and the same seed reproduces a run exactly ([`World::trace`]).
//!
//! The world holds the settings and the nodes, and is the only part that runs a process. It leaves the
//! decisions to parts that own their state, and lends them a [`Context`]:
//!
//! | Part | Decides |
//! |---|---|
//! | [`Scheduler`] | What happens next, and when a process gets its CPU |
//! | [`Transport`] | Whether and when a packet arrives |
//! | [`Directory`] | Which node has an address or an id |
//! | [`Trace`], [`Ledger`], [`Checks`] | What is recorded |
//!
//! This file turns the scheduler's events into inputs of the processes. [`outputs`] executes what they
//! answer, and [`control`] has the operations with which a test starts and disturbs them.

mod control;
mod outputs;

use std::time::Duration;

use super::burden::Burden;
use super::check::{Checks, Invariant};
use super::context::Context;
use super::cpu::{Machine, SharedHost};
use super::directory::Directory;
use super::elections::Term;
use super::ledger::Ledger;
use super::network::Network;
use super::node::{Life, Node, Received, SOCKET_PACKETS_MAX};
use super::protocol::Protocol;
use super::scheduler::{Hardware, Scheduled, Scheduler};
use super::sides::Sides;
use super::trace::Trace;
use super::transport::{Delivery, Notice, Transport};
use crate::engine::Engine;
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
    pub(super) directory: Directory,
    pub(super) transport: Transport<P>,
    scheduler: Scheduler<P>,
    trace: Trace,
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
            rng,
            directory: Directory::default(),
            scheduler: Scheduler::new(seed),
            transport: Transport::new(seed),
            trace: Trace::new(seed),
        }
    }

    /// Advances virtual time by `time`.
    pub fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some((at, what)) = self.scheduler.pop_until(end) {
            assert!(at >= self.now, "time goes forward");
            self.now = at;
            self.step(what);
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

    /// The indices of the [running](Node::is_running) nodes.
    pub fn running(&self) -> Vec<usize> {
        (0..self.nodes.len())
            .filter(|&number| self.nodes[number].is_running())
            .collect()
    }

    /// A hash of everything that has happened. Equal runs have equal traces, on every 64-bit machine.
    pub fn trace(&self) -> u64 {
        let processes = self.nodes.iter().filter_map(|node| node.process.as_ref());
        let diagnostics = processes.map(|process| process.engine.diagnostics_hash());
        self.trace.finish(diagnostics)
    }

    /// Records that an invariant is violated now.
    pub(super) fn violate(&mut self, invariant: Invariant, what: String) {
        self.checked.violate(self.now, invariant, what);
    }

    fn step(&mut self, what: Scheduled<P>) {
        match what {
            Scheduled::Wake { node, life } => {
                if self.cx().task(node).wake(life) {
                    self.tell(node, P::handle_timeout);
                }
            }
            Scheduled::Work { node, life } => {
                if let Some(received) = self.cx().task(node).work(life) {
                    self.read(node, received);
                    self.cx().task(node).schedule_work();
                }
            }
            Scheduled::Notice { node, life, notice } => self.notify(node, life, notice),
            Scheduled::Written(write) => {
                let node = write.node;
                if let Some(revision) = write.end(&mut self.nodes[node]) {
                    self.tell_engine(node, |engine, now| engine.votes_stored(now, revision));
                }
            }
            Scheduled::Transport(step) => {
                let (transport, mut cx) = self.split();
                if let Some(delivery) = transport.step(&mut cx, step) {
                    self.deliver(delivery);
                }
            }
        }
    }

    fn deliver(&mut self, delivery: Delivery<P>) {
        let Delivery {
            from,
            to,
            bytes,
            received,
        } = delivery;
        self.trace.add_delivery(self.now, from, to, bytes);
        if let Some(received) = self.cx().task(to).receive(received) {
            self.read(to, received);
        }
    }

    fn read(&mut self, node: usize, received: Received<P>) {
        self.tell(node, |engine, now| received.deliver(engine, now));
    }

    /// Passes a notice to a process, unless that has ended or is frozen.
    fn notify(&mut self, node: usize, life: Life, notice: Notice) {
        let Some(process) = self.nodes[node].running(life) else {
            return;
        };
        let reads = process.reads();
        match notice {
            Notice::Unreachable { to, cause } => {
                self.tell(node, |engine, now| {
                    engine.handle_unreachable(now, &to, cause);
                });
            }
            Notice::HostCheck { at, answered } => {
                self.tell_engine(node, |engine, now| {
                    engine.handle_host_check(now, &at, answered);
                });
            }
            // The others arrive as packets, which a blocked process does not read.
            Notice::PeerClosed(_) | Notice::Refused(_) | Notice::CrashHint { .. } if !reads => {}
            Notice::PeerClosed(by) => {
                let by = self.nodes[by].contact();
                self.tell(node, |engine, now| engine.handle_hung_up(now, &by));
            }
            Notice::Refused(at) => self.tell(node, |engine, now| engine.handle_refused(now, &at)),
            Notice::CrashHint { at, is_genuine } => {
                // A process that is already back has accepted the observer's new connection.
                let host = self.cx().host_at(at.address);
                let is_back = is_genuine && host.is_some_and(|host| self.nodes[host].is_up());
                if !is_back {
                    self.tell_engine(node, |engine, now| engine.handle_crash_hint(now, &at));
                }
            }
        }
    }

    /// Like [`World::tell`] for an input that only Convoke's engine has.
    fn tell_engine(&mut self, number: usize, input: impl FnOnce(&mut Engine, Instant)) {
        self.tell(number, |process, now| {
            if let Some(engine) = process.as_engine() {
                input(engine, now);
            }
        });
    }

    fn cx(&mut self) -> Context<'_, P> {
        self.split().1
    }

    /// The transport, and the rest of the world for it to work on.
    fn split(&mut self) -> (&mut Transport<P>, Context<'_, P>) {
        let cx = Context {
            now: self.now,
            config: &self.config,
            hardware: Hardware {
                machine: &self.machine,
                host: self.host.as_ref(),
                burdens: &self.burdens,
                socket_packets_max: self.socket_packets_max,
            },
            directory: &self.directory,
            nodes: &mut self.nodes,
            network: &mut self.network,
            scheduler: &mut self.scheduler,
            rng: &mut self.rng,
        };
        (&mut self.transport, cx)
    }
}
