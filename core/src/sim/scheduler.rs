//! Decides what happens next, and when each process gets to run.
//!
//! The scheduler plays the operating system. A process wants to run when its timer expires or a packet is
//! in its receive buffer. It may run once its CPU has finished the earlier work, and it reads its packets
//! before it handles its timers.
//!
//! The scheduler only decides. It returns the packet or the permission, and the world runs the process.

use std::time::Duration;

use super::burden::Burden;
use super::cpu::{Cores, Machine, SharedHost};
use super::node::{Life, Node, Received};
use super::protocol::Protocol;
use super::queue::Queue;
use super::transport::{Notice, Step};
use super::voting::Write;
use crate::model::dial_policy::{STARTING_MAX, STARTING_TIME};
use crate::model::time::Instant;

/// The resolution of virtual time.
const TICK: Duration = Duration::from_micros(1);

#[derive(Debug)]
pub(super) struct Scheduler<P: Protocol> {
    queue: Queue<Scheduled<P>>,
    cores: Cores,
    /// Decides whether a resumed process handles its timers or its packets first.
    rng: fastrand::Rng,
}

/// Something that will happen. If it is meant for a process that has ended by then, nothing happens.
#[derive(Debug)]
pub(super) enum Scheduled<P: Protocol> {
    /// A process handles its timers.
    Wake { node: usize, life: Life },
    /// A process reads the next packet in its receive buffer.
    Work { node: usize, life: Life },
    /// A process gets a report from its transport.
    Notice {
        node: usize,
        life: Life,
        notice: Notice,
    },
    /// A vote record reaches the disk.
    Written(Box<Write>),
    /// The transport continues its work.
    Transport(Step<P>),
}

/// The settings of a [`World`](super::World) that determine how fast its processes run.
#[derive(Clone, Copy)]
pub(super) struct Hardware<'a> {
    pub(super) machine: &'a Machine,
    pub(super) host: Option<&'a SharedHost>,
    pub(super) burdens: &'a [Burden],
    pub(super) socket_packets_max: usize,
}

/// The scheduler's handle on one node at one instant.
pub(super) struct Task<'a, P: Protocol> {
    scheduler: &'a mut Scheduler<P>,
    hardware: Hardware<'a>,
    now: Instant,
    number: usize,
    node: &'a mut Node<P>,
}

impl<P: Protocol> Scheduler<P> {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            queue: Queue::default(),
            cores: Cores::default(),
            rng: fastrand::Rng::with_seed(!seed),
        }
    }

    pub(super) fn schedule(&mut self, at: Instant, what: Scheduled<P>) {
        self.queue.schedule(at, what);
    }

    /// Takes the next event, unless it is later than `end`.
    pub(super) fn pop_until(&mut self, end: Instant) -> Option<(Instant, Scheduled<P>)> {
        if self.queue.next()? > end {
            return None;
        }
        self.queue.pop()
    }

    /// Draws whether a resumed process handles its timers before its packets.
    pub(super) fn resumes_with_timers(&mut self) -> bool {
        self.rng.bool()
    }

    pub(super) fn task<'a>(
        &'a mut self,
        hardware: Hardware<'a>,
        now: Instant,
        number: usize,
        node: &'a mut Node<P>,
    ) -> Task<'a, P> {
        Task {
            scheduler: self,
            hardware,
            now,
            number,
            node,
        }
    }
}

impl<P: Protocol> Task<'_, P> {
    // ---- timers ----

    /// Sets the process's next timeout, by the world's clock.
    pub(super) fn set_timeout(&mut self, timeout: Option<Instant>) {
        let process = self.node.process_mut();
        // Most steps leave the timeout as it is, and its event is then already queued.
        if process.wake == timeout {
            return;
        }
        process.wake = timeout;
        if let Some(deadline) = timeout {
            self.queue_wake(self.burden().fires_at(deadline, self.now));
        }
    }

    /// Handles [`Scheduled::Wake`]. Returns whether the process is to handle its timers now.
    pub(super) fn wake(&mut self, life: Life) -> bool {
        let now = self.now;
        let Some(process) = self.node.running(life) else {
            return false;
        };
        // Events are never taken out of the queue, so this one may be for a timeout that has moved.
        if process.wake.is_none_or(|wake| wake > now) {
            return false;
        }
        // A wake-up is charged once, however often it is put off.
        if !std::mem::replace(&mut process.is_waking, true) {
            self.spend_on_host(|host| host.wake);
        }
        self.throttle();
        let process = self.node.process_mut();
        // Queued packets are read before timers run.
        if process.busy_until > now || (process.reads() && !process.inbox.is_empty()) {
            let at = process.busy_until.max(now + TICK);
            process.wake = Some(at);
            self.queue_wake(at);
            return false;
        }
        process.wake = None;
        process.is_waking = false;
        process.note_wake(now);
        self.node.sent.wakes += 1;
        true
    }

    /// Schedules the packets and timers of a process whose earlier events no longer apply.
    pub(super) fn reschedule(&mut self) {
        self.schedule_work();
        self.node.process_mut().wake = Some(self.now);
        self.queue_wake(self.now);
    }

    fn queue_wake(&mut self, at: Instant) {
        let node = self.number;
        let life = self.node.process_mut().life;
        self.scheduler.schedule(at, Scheduled::Wake { node, life });
    }

    // ---- packets ----

    /// Returns an arriving packet if the process is to read it at once, which it does if processing is
    /// free. Otherwise the packet waits in the receive buffer, or is dropped if that is full.
    pub(super) fn receive(&mut self, received: Received<P>) -> Option<Received<P>> {
        let is_free = self.hardware.machine.is_free() && self.hardware.burdens.is_empty();
        let process = self.node.process_mut();
        if process.reads() && is_free {
            return Some(received);
        }
        if process.inbox.len() >= self.hardware.socket_packets_max {
            self.node.dropped.socket += 1;
            return None;
        }
        process.inbox.push_back(received);
        if process.reads() {
            self.schedule_work();
        }
        None
    }

    /// Handles [`Scheduled::Work`]. Returns the packet that the process is to read now, after which the
    /// caller schedules the next work.
    pub(super) fn work(&mut self, life: Life) -> Option<Received<P>> {
        self.throttle();
        let process = self.node.process.as_mut()?;
        process.works = false;
        // The process was replaced or paused meanwhile. Resuming it schedules the work again.
        if process.life != life || !process.reads() {
            return None;
        }
        if process.busy_until > self.now {
            self.schedule_work();
            return None;
        }
        let received = process.inbox.pop_front()?;
        self.spend(self.hardware.machine.packet);
        Some(received)
    }

    /// Schedules the next read from the receive buffer, unless one is scheduled or the buffer is empty.
    pub(super) fn schedule_work(&mut self) {
        let node = self.number;
        let process = self.node.process_mut();
        if !process.works && !process.inbox.is_empty() {
            process.works = true;
            let at = process.busy_until.max(self.now);
            let life = process.life;
            self.scheduler.schedule(at, Scheduled::Work { node, life });
        }
    }

    // ---- CPU time ----

    /// Charges CPU time, which delays the process's later work.
    pub(super) fn spend(&mut self, base: Duration) {
        let Hardware { machine, host, .. } = self.hardware;
        let cost = machine.cost(self.number, base);
        self.node.sent.cpu += cost;
        let Some(process) = &mut self.node.process else {
            return;
        };
        let cores = &mut self.scheduler.cores;
        process.busy_until = match (machine.shared_cores(), host) {
            (None, _) => process.busy_until.max(self.now) + cost,
            (Some(count), None) => {
                let done = cores.run_in_order(count, cost, self.now);
                process.busy_until.max(done)
            }
            (Some(count), Some(host)) => {
                let until = &mut process.runnable_until;
                let load = cores.run_fairly(count, host, self.number, until, cost, self.now);
                // Only a process that was asleep has to wait for a core.
                let begin = if process.busy_until < self.now {
                    self.now + host.slice.mul_f64(load - 1.0)
                } else {
                    process.busy_until
                };
                begin + cost.mul_f64(load)
            }
        };
    }

    /// Charges one of the costs of a [`SharedHost`], if there is one.
    pub(super) fn spend_on_host(&mut self, cost: impl FnOnce(&SharedHost) -> Duration) {
        if let Some(host) = self.hardware.host {
            self.spend(cost(host));
        }
    }

    /// Starts a dial on a [`SharedHost`] if the transport's pacing allows one. Returns whether it did,
    /// and when to continue.
    pub(super) fn try_start_dial(&mut self, cost: Duration) -> (bool, Instant) {
        let process = self.node.process_mut();
        let free = process.busy_until.max(process.next_dial);
        if free > self.now {
            // Continue just after `free`, so that the packets that are waiting by then are handled
            // first.
            return (false, free + TICK);
        }
        process.next_dial = self.now + STARTING_TIME / STARTING_MAX as u32;
        self.spend(cost);
        (true, self.node.process_mut().busy_until)
    }

    /// Makes the remaining work of a process this many times faster.
    pub(super) fn speed_up(&mut self, factor: u32) {
        let Some(process) = &mut self.node.process else {
            return;
        };
        process.busy_until = self.now + process.busy_until.since(self.now) / factor;
        process.works = false;
        self.reschedule();
    }

    /// Makes a process whose quota is used up wait for the next period.
    fn throttle(&mut self) {
        if let Some(until) = self.burden().throttled_until(self.number, self.now)
            && let Some(process) = &mut self.node.process
        {
            process.busy_until = process.busy_until.max(until);
        }
    }

    fn burden(&self) -> Burden {
        let burdens = self.hardware.burdens;
        let at = self.number.checked_rem(burdens.len());
        at.map_or(Burden::None, |at| burdens[at])
    }
}
