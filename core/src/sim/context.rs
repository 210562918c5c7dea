//! What the parts of a world share: the time, the hosts, the network and the event queue.
//!
//! A part, such as the transport or one of its dials, owns its own state and borrows the rest for one call.
//! It can schedule events, but never runs a process. Only the [`World`](super::World) does that, so no
//! part is entered again while it is at work.

use std::net::SocketAddr;
use std::time::Duration;

use super::directory::Directory;
use super::network::Network;
use super::node::{Life, Node, Process};
use super::protocol::Protocol;
use super::scheduler::{Hardware, Scheduled, Scheduler, Task};
use super::transport::Notice;
use crate::model::time::Instant;

pub(super) struct Context<'a, P: Protocol> {
    pub(super) now: Instant,
    pub(super) config: &'a P::Config,
    pub(super) hardware: Hardware<'a>,
    pub(super) directory: &'a Directory,
    pub(super) nodes: &'a mut [Node<P>],
    pub(super) network: &'a mut Network,
    pub(super) scheduler: &'a mut Scheduler<P>,
    pub(super) rng: &'a mut fastrand::Rng,
}

impl<P: Protocol> Context<'_, P> {
    // ---- hosts ----

    /// The host that currently has this address. A node that moves gives up its old one.
    pub(super) fn host_at(&self, address: SocketAddr) -> Option<usize> {
        let host = self.directory.claimant(address)?;
        (self.nodes[host].address == address).then_some(host)
    }

    /// The process of a node that is known to be up.
    pub(super) fn process(&mut self, number: usize) -> &mut Process<P> {
        self.nodes[number].process_mut()
    }

    /// Whether a node has a process that reads its socket.
    pub(super) fn reads(&self, number: usize) -> bool {
        let process = self.nodes[number].process.as_ref();
        process.is_some_and(Process::reads)
    }

    // ---- scheduling ----

    /// A node, as the scheduler sees it.
    pub(super) fn task(&mut self, number: usize) -> Task<'_, P> {
        let node = &mut self.nodes[number];
        self.scheduler.task(self.hardware, self.now, number, node)
    }

    /// Charges a node the CPU time for one packet.
    pub(super) fn spend_packet(&mut self, number: usize) {
        let cost = self.hardware.machine.packet;
        self.task(number).spend(cost);
    }

    /// Charges a node the CPU time for its end of a handshake.
    pub(super) fn spend_handshake(&mut self, number: usize) {
        let cost = self.hardware.machine.handshake;
        self.task(number).spend(cost);
    }

    /// When a node has finished its queued CPU work.
    pub(super) fn idle_at(&self, number: usize) -> Instant {
        let process = self.nodes[number].process.as_ref();
        process.map_or(self.now, |process| process.busy_until.max(self.now))
    }

    pub(super) fn schedule(&mut self, at: Instant, what: Scheduled<P>) {
        self.scheduler.schedule(at, what);
    }

    /// Schedules a notice to one process of a node.
    pub(super) fn notify(&mut self, after: Duration, node: usize, life: Life, notice: Notice) {
        self.schedule(self.now + after, Scheduled::Notice { node, life, notice });
    }

    // ---- links ----

    /// Draws the one-way delay of a packet.
    pub(super) fn delay(&mut self, from: usize, to: usize) -> Duration {
        self.network.delay(from, to, self.rng)
    }

    pub(super) fn round_trip(&mut self, from: usize, to: usize) -> Duration {
        self.delay(from, to) + self.delay(to, from)
    }

    /// Draws whether a packet is dropped by random loss.
    pub(super) fn loses(&mut self, from: usize, to: usize) -> bool {
        self.network.loses(from, to, self.rng)
    }

    /// Draws whether a datagram is dropped, by a failed link or by random loss.
    pub(super) fn drops(&mut self, from: usize, to: usize) -> bool {
        self.network.drops(from, to, self.rng)
    }

    /// When `bytes` that are queued at `ready` have passed the host's outgoing link. Returns `None`
    /// if the queue is full.
    pub(super) fn through_uplink(
        &mut self,
        from: usize,
        to: Option<usize>,
        ready: Instant,
        bytes: u64,
    ) -> Option<Instant> {
        let node = &mut self.nodes[from];
        let through = self.network.pass(from, &mut node.uplink, ready, bytes);
        match through {
            Some(_) => self.count_sent(from, to, bytes),
            None => node.dropped.uplink += 1,
        }
        through
    }

    /// When `bytes` that arrive now have passed the host's incoming link. Returns `None` if the queue
    /// is full.
    pub(super) fn through_downlink(&mut self, to: usize, bytes: u64) -> Option<Instant> {
        let node = &mut self.nodes[to];
        let through = self.network.pass(to, &mut node.downlink, self.now, bytes);
        node.dropped.downlink += u64::from(through.is_none());
        through
    }

    /// Counts bytes that a host has sent. `to` is `None` if no host has the destination address.
    pub(super) fn count_sent(&mut self, from: usize, to: Option<usize>, bytes: u64) {
        self.nodes[from].sent.bytes += bytes;
        if let Some(to) = to {
            self.network.zones.count(from, to, bytes);
        }
    }
}
