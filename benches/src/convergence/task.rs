//! The parameters of one round.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::figure::Figure;
use super::subject::Engine;
use crate::harness::agent::Kind;
use crate::harness::report::Run;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Task {
    pub(super) engine: Engine,
    pub(super) figure: Figure,
    pub(super) nodes: usize,
    /// The number of nodes that join at the same time.
    pub(super) at_once: usize,
    /// Whether the nodes of one process all run on a single thread. Otherwise there is a thread per core.
    pub(super) one_thread: bool,
    /// Selects the affected nodes.
    pub(super) seed: u64,
    pub(super) times: Times,
    /// The program that runs the nodes. Empty if they run in the benchmark's process.
    pub(super) program: PathBuf,
}

/// The duration of each phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Times {
    /// The timeout for all nodes to join.
    pub(super) join: Duration,
    /// The pause after the join. If the cluster has not converged after the pause, the round waits
    /// up to the same time again.
    pub(super) settle: Duration,
    pub(super) idle: Duration,
    pub(super) loss: Duration,
    pub(super) partition: Duration,
}

impl Times {
    pub(super) const FULL: Self = Self {
        // Among 128 nodes, memberlist's full syncs take two minutes to repair a missed join.
        join: Duration::from_secs(150),
        settle: Duration::from_secs(15),
        idle: Duration::from_secs(25),
        loss: Duration::from_secs(60),
        partition: Duration::from_secs(60),
    };

    /// The times for the largest cluster that has targets. It settles for longer, because work
    /// deferred during the join saturates the host for another 20 s.
    pub(super) const LARGE: Self = Self {
        join: Duration::from_secs(300),
        settle: Duration::from_secs(60),
        idle: Duration::from_secs(600),
        ..Self::FULL
    };

    pub(super) const QUICK: Self = Self {
        join: Self::FULL.join,
        settle: Duration::from_secs(1),
        idle: Duration::from_secs(2),
        loss: Duration::from_secs(3),
        partition: Duration::from_secs(15),
    };
}

impl Task {
    /// The kind of agent, if each node is a process.
    pub(super) fn agents(&self) -> Option<Kind> {
        match (self.engine, self.figure) {
            (Engine::Serf, _) => Some(Kind::Serf),
            (Engine::ConvokeProcesses, _) | (_, Figure::Kill) => Some(Kind::Convoke),
            _ => None,
        }
    }

    /// The title of an engine's column at this size.
    pub(super) fn title(&self, engine: Engine) -> String {
        format!("{engine}, {}", self.nodes)
    }

    /// An empty column for all rounds of this task, with notes on unusual conditions.
    pub(super) fn new_run(&self) -> Run {
        let (at_once, idle) = (self.at_once, self.times.idle);
        let unusual_idle = self.figure == Figure::Idle && idle != Times::FULL.idle;
        let notes = [
            (at_once < self.nodes).then(|| format!("{at_once} nodes join at a time")),
            unusual_idle.then(|| format!("measured for {} s", idle.as_secs())),
        ];
        Run {
            section: self.figure.title().into(),
            title: self.title(self.engine),
            baseline: (self.engine != Engine::Convoke).then(|| self.title(Engine::Convoke)),
            notes: notes.into_iter().flatten().map(|note| (note, 1)).collect(),
            ..Run::default()
        }
    }

    /// The watchdog's limit for the round.
    pub(super) fn limit(&self) -> Duration {
        let start = Duration::from_secs(30) + Duration::from_millis(50) * self.nodes as u32;
        let phase = match self.figure {
            Figure::Idle => self.times.idle,
            Figure::Loss5 | Figure::Loss20 => self.times.loss,
            Figure::Partition => self.times.partition,
            _ => Duration::ZERO,
        };
        start + self.times.join + self.times.settle * 2 + phase + self.figure.timeout()
    }
}
