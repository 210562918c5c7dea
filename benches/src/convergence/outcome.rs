//! What a round is given, and what it gives.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::engine::{Engine, FULL_SYNC_INTERVAL};
use super::figure::{Figure, Quantity};
use super::samples::Samples;

/// One round of one figure: what a process is to measure in a network of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Assignment {
    /// Whose nodes.
    pub(super) engine: Engine,
    /// What is done.
    pub(super) figure: Figure,
    /// To how many nodes.
    pub(super) nodes: usize,
    /// How many of them join at the same time.
    pub(super) at_once: usize,
    /// Whether nodes that share a process have one thread, in place of one for each core.
    pub(super) one_thread: bool,
    /// Decides who leaves, who falls silent, and who is on which side.
    pub(super) seed: u64,
    /// How long it lasts.
    pub(super) times: Times,
    /// The program of the nodes, where they are processes of their own.
    pub(super) program: Option<PathBuf>,
}

/// How long what is done lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Times {
    /// How long all may take to join, before it is given up.
    pub(super) join: Duration,
    /// Rest after the cluster got whole, and how much longer it may take to be so again where it is not by
    /// then.
    pub(super) settle: Duration,
    /// How long nothing happens.
    pub(super) idle: Duration,
    /// How long packets are lost.
    pub(super) loss: Duration,
    /// How long the cut lasts.
    pub(super) partition: Duration,
}

/// What a round gave.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Outcome {
    /// What was read.
    pub(super) readings: Vec<(Quantity, Value)>,
    /// A time for each pair of nodes, where the figure has such.
    pub(super) pairs: Samples,
    /// What else whoever reads the figures should know.
    pub(super) notes: Vec<String>,
}

/// A number, in seconds or as its quantity says.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Value {
    /// It is so much.
    Is(f64),
    /// It did not come about within so many seconds.
    NotWithin(f64),
}

impl Times {
    /// As long as the figures of `benches/README.md` were measured, where it says no other.
    pub(super) const FULL: Self = Self {
        // Where a pair is missing, memberlist's full syncs mend that: among 128, after two minutes.
        join: Duration::from_secs(150),
        settle: Duration::from_secs(15),
        idle: Duration::from_secs(25),
        loss: Duration::from_secs(60),
        partition: Duration::from_secs(60),
    };

    /// Of as many nodes as share these cores for long.
    pub(super) const FLEET: Self = Self {
        join: Duration::from_secs(300),
        idle: Duration::from_secs(600),
        ..Self::FULL
    };

    /// To see that everything works.
    pub(super) const QUICK: Self = Self {
        join: Self::FULL.join,
        settle: Duration::from_secs(1),
        idle: Duration::from_secs(2),
        loss: Duration::from_secs(3),
        partition: Duration::from_secs(15),
    };
}

impl Times {
    /// The same, with a rest in which every node has its full sync as often as every other one, by intervals
    /// that begin within [`FULL_SYNC_INTERVAL`] of the node's start.
    pub(super) fn with_full_syncs(self, interval: Duration) -> Self {
        let times = self.idle.as_secs_f64() / interval.as_secs_f64();
        Self {
            settle: self.settle.max(FULL_SYNC_INTERVAL),
            idle: interval.mul_f64(times.ceil()),
            ..self
        }
    }
}

impl Assignment {
    /// Whether its nodes are `convoke` processes.
    pub(super) fn runs_convoke(&self) -> bool {
        self.engine == Engine::ConvokeProcesses || self.figure == Figure::Kill
    }

    /// What is not as a reader would take it: who does not join at once, how long it rests, and on how many threads.
    pub(super) fn words(&self) -> Option<String> {
        let joins = (self.at_once < self.nodes).then(|| format!("{} join at a time", self.at_once));
        let rests = self.figure == Figure::Idle && self.times.idle != Times::FULL.idle;
        let rests = rests.then(|| format!("it rests for {} s", self.times.idle.as_secs()));
        let shares = self.one_thread && !self.engine.has_process_per_node();
        let threads = shares.then(|| "all nodes share one thread".to_owned());
        let words: Vec<String> = [joins, rests, threads].into_iter().flatten().collect();
        (!words.is_empty()).then(|| words.join("; "))
    }

    /// How long the round may take in all, with room for the start of the nodes.
    pub(super) fn limit(&self) -> Duration {
        let start = Duration::from_secs(30) + Duration::from_millis(50) * nodes(self.nodes);
        let lasts = match self.figure {
            Figure::Idle => self.times.idle,
            Figure::Loss5 | Figure::Loss20 => self.times.loss,
            Figure::Partition => self.times.partition,
            _ => Duration::ZERO,
        };
        start + self.times.join + self.times.settle * 2 + lasts + self.figure.limit()
    }
}

fn nodes(count: usize) -> u32 {
    u32::try_from(count).expect("arguments bound the nodes")
}

impl Outcome {
    /// Adds a number.
    pub(super) fn is(&mut self, quantity: Quantity, value: f64) {
        self.readings.push((quantity, Value::Is(value)));
    }

    /// Adds a time, or that it did not come about.
    pub(super) fn took(&mut self, quantity: Quantity, time: Option<Duration>, limit: Duration) {
        let value = time.map_or(Value::NotWithin(limit.as_secs_f64()), |time| {
            Value::Is(time.as_secs_f64())
        });
        self.readings.push((quantity, value));
    }
}

#[cfg(test)]
impl Assignment {
    /// One for tests: all at once, in full length.
    pub(super) fn of(engine: Engine, figure: Figure, nodes: usize) -> Self {
        Self {
            engine,
            figure,
            nodes,
            at_once: nodes,
            one_thread: false,
            seed: 1,
            times: Times::FULL,
            program: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_reader_would_not_expect_is_told() {
        let usual = Assignment::of(Engine::Convoke, Figure::Idle, 64);
        assert_eq!(usual.words(), None);
        let on_one = |engine| Assignment {
            engine,
            one_thread: true,
            ..usual.clone()
        };
        let words = "all nodes share one thread";
        assert_eq!(on_one(Engine::Foca).words().as_deref(), Some(words));
        assert_eq!(on_one(Engine::Serf).words(), None);
        let fleet = Assignment {
            at_once: 32,
            times: Times::FLEET,
            ..usual
        };
        let words = "32 join at a time; it rests for 600 s";
        assert_eq!(fleet.words().as_deref(), Some(words));
    }
}
