//! The steps of one history, drawn from its seed.

use std::time::Duration;

use fastrand::Rng;

use crate::lifecycle::Stop;

pub(super) const NODES: usize = 3;
/// The most nodes that a scale-out adds.
pub(super) const ADDED_MAX: usize = 4;
/// Number of steps besides the rolling replacement and the scale-out.
const OTHER_STEPS: usize = 4;

#[derive(Debug)]
pub(super) struct Schedule {
    /// Whether the state is near its default size limit. True for every fifth seed.
    pub(super) is_full: bool,
    /// The value of `cluster.quorum`. Consecutive seeds take the rules in turn.
    pub(super) quorum: &'static str,
    pub(super) steps: Vec<Step>,
}

/// Nodes are numbered from 0.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// Lets the clients work.
    Wait(Duration),
    /// Sets the rate of a node's link in kbit/s, and the time of a flush on its disk.
    Slow {
        node: usize,
        link: Option<u32>,
        flush: Duration,
    },
    /// Cuts a node off from all others for a while.
    Isolate { node: usize, lasting: Duration },
    /// Stops a node, starts it again, and waits until it is ready.
    Restart(Restart),
    /// Starts empty nodes that can reach each other before they can reach the cluster, and then
    /// stops them.
    ScaleOut { count: usize, late: Duration },
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Restart {
    pub(super) node: usize,
    pub(super) stop: Stop,
    pub(super) loses_disk: bool,
    /// A peer that the node cannot reach for a second before its stop, and during it.
    pub(super) cut_from: Option<usize>,
    /// How long the new process is cut off from all members after it starts.
    pub(super) late: Duration,
}

impl Schedule {
    /// One rolling replacement of all nodes, with a scale-out and other steps before and after it.
    pub(super) fn new(seed: u64) -> Self {
        let rng = &mut Rng::with_seed(seed);
        let is_full = seed.is_multiple_of(5);
        let mut order = Vec::from_iter(0..NODES);
        rng.shuffle(&mut order);
        let replace = |&node| Step::Restart(restart(rng, node, true));
        let mut groups = vec![Vec::from_iter(order.iter().map(replace))];
        for _ in 0..OTHER_STEPS {
            let node = rng.usize(..NODES);
            let step = match rng.u8(..6) {
                0 => slow(rng, node, is_full),
                1 | 2 => Step::Isolate {
                    node,
                    lasting: millis(rng, 500, 7000),
                },
                kind => Step::Restart(restart(rng, node, kind == 3)),
            };
            groups.push(vec![step]);
        }
        let (count, late) = (rng.usize(2..=ADDED_MAX), millis(rng, 0, 2000));
        groups.push(vec![Step::ScaleOut { count, late }]);
        rng.shuffle(&mut groups);
        let mut steps = Vec::from_iter((0..NODES).map(|node| slow(rng, node, is_full)));
        for group in groups {
            steps.push(Step::Wait(millis(rng, 0, 1000)));
            steps.extend(group);
        }
        let quorum = ["majority", "none", "static:2"][(seed % 3) as usize];
        Self {
            is_full,
            quorum,
            steps,
        }
    }
}

fn restart(rng: &mut Rng, node: usize, loses_disk: bool) -> Restart {
    let stops = [Stop::Sigterm, Stop::Sigterm, Stop::Command, Stop::Kill];
    let peer = (node + rng.usize(1..NODES)) % NODES;
    Restart {
        node,
        stop: stops[rng.usize(..stops.len())],
        loses_disk,
        cut_from: (rng.u8(..4) == 0).then_some(peer),
        late: millis(rng, 0, 1500) * rng.u32(..2),
    }
}

/// Chooses a link rate at which transferring the whole state takes one to five seconds.
fn slow(rng: &mut Rng, node: usize, is_full: bool) -> Step {
    let rate = if is_full {
        rng.u32(30_000..100_000)
    } else {
        rng.u32(800..3000)
    };
    Step::Slow {
        node,
        link: (rng.u8(..3) > 0).then_some(rate),
        flush: Duration::from_millis([0, 0, 40, 200][rng.usize(..4)]),
    }
}

fn millis(rng: &mut Rng, min: u64, max: u64) -> Duration {
    Duration::from_millis(rng.u64(min..max))
}
