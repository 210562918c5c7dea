//! The quorum campaign: random partitions and replacements, under every split-brain policy.
//!
//! Each seed draws a configuration and runs these trials on it:
//!
//! - Safety ([`partitions`]): disconnected nodes never both have quorum for longer than
//!   [`Config::quorum_overlap_max`], and never both stay up for longer than that plus `stable_after`.
//!   When the network heals, every node regains quorum.
//! - Mixed rules ([`static_partitions`]): the same, with a static quorum beside each of the other
//!   policies. Under `keep-majority`, a last cut also takes down exactly the minority.
//! - Availability ([`replacements`]): a connected cluster that replaces a minority at a time keeps
//!   quorum, and a restart of all nodes gives no worker a seat.
//! - Liveness ([`operations()`]): no routine operation takes quorum from a node that keeps running,
//!   and every node of a connected cluster gains it. This trial also checks the safety bound.
//! - Formation ([`formation()`]): new nodes form no second cluster, and none trusts its member list
//!   before it has reached the cluster.
//! - Elections ([`elections()`]): fencing tokens rise, and no two nodes lead at once.

mod elections;
mod formation;
mod operations;
mod overlap;
mod partition;
mod replacement;
mod workers;

use std::fmt::{Display, Write};
use std::time::Duration;

use crate::context::output::Target;
use crate::engine::Engine;
use crate::model::config::{Config, QuorumRule, QuorumTie, SplitBrain};
use crate::sim::{Burden, World};

pub use elections::{Weakness, elections};
pub use formation::{Haste, formation};
pub use operations::operations;
pub use partition::{partitions, static_partitions};
pub use replacement::replacements;

/// Interval at which the checkers sample the cluster.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// The rule that the simulated nodes follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rule {
    /// Nodes count quorum against a voter set: see [`crate::voting`].
    Voting,
    /// Each node counts its own member list. The safety and availability checkers reject this rule.
    MemberCount,
}

/// The result of one trial.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Report {
    /// The first property that did not hold.
    pub violation: Option<String>,
    /// The longest time for which disconnected nodes both had quorum.
    pub overlap: Duration,
    /// The configuration, the steps and, after a violation, each node's state.
    pub log: String,
    /// The [trace hash](World::trace) of the trial.
    pub trace: u64,
}

/// A cluster under test.
struct Trial {
    world: World<Engine>,
    rng: fastrand::Rng,
    report: Report,
    /// Every stop is a silent crash, as when an autoscaler powers hosts off.
    only_crashes: bool,
}

impl Trial {
    fn new(seed: u64, rule: Rule) -> Self {
        Self::with_policy(seed, rule, seed % 6)
    }

    fn with_policy(seed: u64, rule: Rule, policy: u64) -> Self {
        let (mut trial, size) = Self::empty(seed, rule, policy);
        trial.world.grow(size);
        trial
    }

    /// Returns a trial without nodes, and the cluster size drawn for it. `policy` selects the
    /// split-brain policy and the quorum rule: 0 to 4 rely on the voters, and 5 is a static quorum.
    fn empty(seed: u64, rule: Rule, policy: u64) -> (Self, usize) {
        let mut rng = fastrand::Rng::with_seed(!seed);
        let nodes = if rng.u8(..16) == 0 {
            rng.u32(10..32)
        } else {
            rng.u32(3..10)
        };
        let least = nodes / 2 + 1;
        let (split_brain, quorum) = match policy {
            0 => (SplitBrain::Off, QuorumRule::Majority),
            1 => (SplitBrain::KeepMajority, QuorumRule::Majority),
            2 => (SplitBrain::KeepOldest, QuorumRule::Majority),
            3 => (SplitBrain::KeepOldest, QuorumRule::None),
            4 => (SplitBrain::DownAll, QuorumRule::Majority),
            _ => (SplitBrain::StaticQuorum(least), QuorumRule::Static(least)),
        };
        let quorum_tie = if rng.bool() {
            QuorumTie::Oldest
        } else {
            QuorumTie::None
        };
        let autoclean = Duration::from_secs([3, 10, 40][rng.usize(..3)]);
        let stable_after = Config::lan().suspicion_max;
        let config = Config {
            split_brain,
            quorum,
            quorum_tie,
            autoclean: Some(autoclean),
            stable_after,
            ..Config::lan()
        };
        let mut world = super::world(seed, config);
        world.voting = rule == Rule::Voting;
        let mut trial = Self {
            only_crashes: rng.u8(..4) == 0,
            world,
            rng,
            report: Report::default(),
        };
        trial.log(format_args!("{nodes} nodes, {split_brain:?}, quorum {quorum:?}, tie {quorum_tie:?}, autoclean {autoclean:?}"));
        (trial, nodes as usize)
    }

    /// Puts a busy application on the hosts of some seeds.
    fn burden(&mut self, seed: u64) {
        let (burdens, passes_tcp) = (Burden::draw(seed), seed % 25 < 12);
        if !burdens.is_empty() {
            self.log(format_args!("{burdens:?}, cuts pass TCP: {passes_tcp}"));
            (self.world.burdens, self.world.network.cuts_pass_tcp) = (burdens, passes_tcp);
        }
    }

    fn log(&mut self, line: impl Display) {
        let seconds = self.world.now.as_micros() as f64 / 1e6;
        writeln!(self.report.log, "{seconds:>9.3} s  {line}").expect("a String takes any text");
    }

    fn serves(&self, node: usize) -> bool {
        let engine = self.world.nodes[node].engine();
        engine.has_quorum() && engine.downed().is_none()
    }

    fn join(&mut self, node: usize, by: usize) {
        let target = Target::Node(self.world.nodes[by].contact());
        let begun = self
            .world
            .tell(node, |engine, now| engine.join(now, target));
        self.log(format_args!("n{node} joins n{by}: {begun:?}"));
    }

    /// Ends a process in one of the three possible ways.
    fn stop(&mut self, node: usize) {
        type Stop = fn(&mut World<Engine>, usize);
        let ways: [(&str, Stop); 3] = [
            ("crashes", World::crash),
            ("is killed", World::kill),
            ("shuts down", World::shut_down),
        ];
        let (way, stop) = ways[self
            .rng
            .usize(..if self.only_crashes { 1 } else { ways.len() })];
        self.log(format_args!("n{node} {way}"));
        stop(&mut self.world, node);
    }

    fn finish(mut self, result: Result<(), String>) -> Report {
        self.report.violation = result.err();
        self.report.trace = self.world.trace();
        if self.report.violation.is_some() {
            for node in self.world.running() {
                let engine = self.world.nodes[node].engine();
                let status = engine.quorum_status();
                let voters: Vec<_> = status.voters().map(ToString::to_string).collect();
                let (size, down) = (engine.size(), engine.downed().is_some());
                let reason = status
                    .reason()
                    .map_or("has quorum".into(), ToString::to_string);
                self.log(format_args!(
                    "n{node}: {size} live, down {down}, epoch {:?} [{}]: {reason}",
                    status.epoch(),
                    voters.join(" ")
                ));
            }
        }
        self.report
    }
}

/// Whether a set of this size is final for so many running members. An absent voter keeps the third seat.
fn are_seats_for(voters: usize, running: usize) -> bool {
    voters == running || (running == 2 && voters == crate::model::sizes::SEATS_MIN)
}
