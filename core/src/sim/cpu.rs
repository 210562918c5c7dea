//! The CPU model: what work costs, and how long a process waits for a core.
//!
//! By default, shared cores serve all work in the order of its arrival, so every process sees the same
//! delay. An operating system gives each runnable process an equal share instead. On a busy
//! [`SharedHost`], a process with little to do is therefore slightly late, while one that starts or
//! proposes a vote falls seconds behind.

use std::collections::BTreeSet;
use std::time::Duration;

use super::protocol::Protocol;
use super::world::World;
use crate::model::dial_policy::{STARTING_MAX, STARTING_TIME};
use crate::model::time::Instant;

/// Maximum number of shared cores.
const CORES_MAX: usize = 64;

/// The CPU model. With the default of zero costs, processing takes no time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Machine {
    /// CPU time per packet, at each end.
    pub packet: Duration,
    /// CPU time per handshake, at each end.
    pub handshake: Duration,
    /// The index of one slow node, and the factor by which its costs are multiplied.
    pub slow: Option<(usize, u32)>,
    /// Number of cores that all processes share, from 1 to 64. `None` gives each its own core.
    pub cores: Option<usize>,
}

impl Machine {
    /// One core per node, with costs measured over real QUIC: 10 µs per packet and 650 µs per
    /// handshake, at each end.
    pub const MEASURED: Self = Self {
        packet: Duration::from_micros(10),
        handshake: Duration::from_micros(650),
        slow: None,
        cores: None,
    };

    /// All nodes share two cores. The measured costs include kernel work and task wake-ups: 25 µs
    /// per packet and 850 µs per handshake, at each end.
    pub const CROWDED: Self = Self {
        packet: Duration::from_micros(25),
        handshake: Duration::from_micros(850),
        slow: None,
        cores: Some(2),
    };

    pub(super) fn is_free(&self) -> bool {
        self.packet.is_zero() && self.handshake.is_zero()
    }

    fn cost(&self, node: usize, base: Duration) -> Duration {
        match self.slow {
            Some((slow, factor)) if slow == node => base * factor,
            _ => base,
        }
    }
}

/// A host that schedules all processes fairly on [`Machine::cores`]. It also charges each agent for
/// work other than packets and handshakes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SharedHost {
    /// CPU time to start a process.
    pub start: Duration,
    /// CPU time to wake up for a timer.
    pub wake: Duration,
    /// The delay of a process that wakes up, for each other runnable process on its core.
    pub slice: Duration,
    /// CPU time to publish and log a membership event.
    pub event: Duration,
    /// CPU time per member to write the node's state.
    pub write: Duration,
    /// The number of other processes that are always runnable.
    pub others: usize,
}

impl SharedHost {
    /// The approximate costs of an optimized agent.
    pub const AGENTS: Self = Self {
        start: Duration::from_millis(30),
        wake: Duration::from_micros(100),
        slice: Duration::from_micros(750),
        event: Duration::from_micros(40),
        write: Duration::from_micros(5),
        others: 0,
    };
}

/// The state of the shared cores.
#[derive(Debug)]
pub(super) struct Cores {
    /// When each core becomes free, if work is served in order.
    free: [Instant; CORES_MAX],
    /// When each runnable process finishes its work, under fair scheduling.
    runnable: BTreeSet<(Instant, usize)>,
}

impl Default for Cores {
    fn default() -> Self {
        Self {
            free: [Instant::ORIGIN; CORES_MAX],
            runnable: BTreeSet::new(),
        }
    }
}

impl<P: Protocol> World<P> {
    /// Charges CPU time to a node, which delays its later work.
    pub(super) fn spend(&mut self, node: usize, base: Duration) {
        let (now, cost) = (self.now, self.machine.cost(node, base));
        self.nodes[node].sent.cpu += cost;
        let Some(process) = &mut self.nodes[node].process else {
            return;
        };
        let Cores { free, runnable } = &mut self.cores;
        let begin = process.busy_until.max(now);
        let cores = self.machine.cores.map(|cores| cores.clamp(1, CORES_MAX));
        process.busy_until = match (cores, self.host) {
            (None, _) => begin + cost,
            (Some(cores), None) => {
                let core = free[..cores].iter_mut().min().expect("clamped above");
                *core = (*core).max(now) + cost;
                process.busy_until.max(*core)
            }
            (Some(cores), Some(host)) => {
                while runnable.first().is_some_and(|&(end, _)| end <= now) {
                    runnable.pop_first();
                }
                runnable.remove(&(process.runnable_until, node));
                let load = (runnable.len() + 1 + host.others) as f64 / cores as f64;
                let load = load.max(1.0);
                // The wait to be scheduled after a wake-up uses no CPU time, so it does not add to
                // the load.
                process.runnable_until = process.runnable_until.max(now) + cost.mul_f64(load);
                runnable.insert((process.runnable_until, node));
                let wait = match process.busy_until < now {
                    true => host.slice.mul_f64(load - 1.0),
                    false => Duration::ZERO,
                };
                begin + wait + cost.mul_f64(load)
            }
        };
    }

    /// Starts a dial on a [`SharedHost`] if the transport's pacing allows one. Returns whether it did,
    /// and when to continue.
    pub(super) fn try_start_dial(&mut self, node: usize, cost: Duration) -> (bool, Instant) {
        let (now, process) = (self.now, self.nodes[node].process_mut());
        let free = process.busy_until.max(process.next_dial);
        if free > now {
            // Continue just after `free`, so that the packets that are waiting by then are handled
            // first.
            return (false, free + Duration::from_micros(1));
        }
        process.next_dial = now + STARTING_TIME / STARTING_MAX as u32;
        self.spend(node, cost);
        (true, self.nodes[node].process_mut().busy_until)
    }

    /// Charges one of the costs of a [`SharedHost`], if there is one.
    pub(super) fn spend_on_host(&mut self, node: usize, cost: impl FnOnce(SharedHost) -> Duration) {
        if let Some(host) = self.host {
            self.spend(node, cost(host));
        }
    }
}
