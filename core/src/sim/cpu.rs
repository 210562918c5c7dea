//! The CPU model: what work costs, and how long a process waits for a core.
//!
//! By default, shared cores serve all work in the order of its arrival, so every process sees the same
//! delay. An operating system gives each runnable process an equal share instead. On a busy
//! [`SharedHost`], a process with little to do is therefore slightly late, while one that starts or
//! proposes a vote falls seconds behind.

use std::collections::BTreeSet;
use std::time::Duration;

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
    /// CPU time to apply, publish and log the change of one member.
    pub update: Duration,
    /// The index of one slow node, and the factor by which its costs are multiplied.
    pub slow: Option<(usize, u32)>,
    /// Number of cores that all processes share, from 1 to 64. `None` gives each its own core.
    pub cores: Option<usize>,
}

impl Machine {
    /// One core per node, with costs measured over real QUIC: 10 µs per packet and 650 µs per
    /// handshake, at each end, and an agent's 70 µs per update.
    pub const MEASURED: Self = Self {
        packet: Duration::from_micros(10),
        handshake: Duration::from_micros(650),
        update: Duration::from_micros(70),
        slow: None,
        cores: None,
    };

    /// All nodes share two cores. The measured costs include kernel work and task wake-ups: 25 µs
    /// per packet and 850 µs per handshake, at each end. A [`SharedHost`] adds the other work of an agent.
    pub const CROWDED: Self = Self {
        packet: Duration::from_micros(25),
        handshake: Duration::from_micros(850),
        update: Duration::ZERO,
        slow: None,
        cores: Some(2),
    };

    pub(super) fn is_free(&self) -> bool {
        self.packet.is_zero() && self.handshake.is_zero() && self.update.is_zero()
    }

    pub(super) fn shared_cores(&self) -> Option<usize> {
        self.cores.map(|cores| cores.clamp(1, CORES_MAX))
    }

    pub(super) fn cost(&self, node: usize, base: Duration) -> Duration {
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

impl Cores {
    /// Queues work on the first of `count` cores to become free. Returns when it is done.
    pub(super) fn run_in_order(&mut self, count: usize, cost: Duration, now: Instant) -> Instant {
        let core = self.free[..count]
            .iter_mut()
            .min()
            .expect("there is a core");
        *core = (*core).max(now) + cost;
        *core
    }

    /// Shares `count` cores between a node's work and that of all other runnable processes. Returns the
    /// load, which is the factor by which the work is slowed, and extends the node's `runnable_until`.
    pub(super) fn run_fairly(
        &mut self,
        count: usize,
        host: &SharedHost,
        node: usize,
        runnable_until: &mut Instant,
        cost: Duration,
        now: Instant,
    ) -> f64 {
        while self.runnable.first().is_some_and(|&(end, _)| end <= now) {
            self.runnable.pop_first();
        }
        self.runnable.remove(&(*runnable_until, node));
        let runnable = self.runnable.len() + 1 + host.others;
        let load = (runnable as f64 / count as f64).max(1.0);
        // The wait to be scheduled after a wake-up uses no CPU time, so it does not add to the load.
        *runnable_until = (*runnable_until).max(now) + cost.mul_f64(load);
        self.runnable.insert((*runnable_until, node));
        load
    }
}
