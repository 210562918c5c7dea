//! The inputs and results of the standard scenarios: see [`run`](super::run).

use std::time::Duration;

use crate::model::config::Config;
use crate::model::time::Instant;

use super::baseline;
use super::protocol::Health;

/// The configuration of a simulation, apart from its seed.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The scenario to run.
    pub scenario: Scenario,
    /// The protocol to simulate.
    pub protocol: Contender,
    /// Number of nodes.
    pub nodes: usize,
    /// The probability that a packet is lost on any link, from 0 to 1. It also sets the rate for
    /// [`Scenario::Loss`].
    pub loss: f64,
    /// The latency model.
    pub net: Net,
    /// The settings for [`Contender::Convoke`]. The baselines ignore them.
    pub config: Config,
    /// The scenario's parameters.
    pub params: Params,
}

impl Setup {
    /// Whether the fault hits exactly one of the [zones](Params::zones), rather than random members.
    pub fn loses_zone(&self) -> bool {
        let params = &self.params;
        let is_unsized = (self.scenario == Scenario::MassCrash && params.share.is_none())
            || (self.scenario == Scenario::Partition
                && params.split.is_none()
                && params.cut != Some(Cut::Pairs));
        params.zones.is_some() && is_unsized
    }

    /// The default settings of the protocol's model on this network. `None` for Convoke.
    pub fn model(&self) -> Option<baseline::Config> {
        let config = match self.protocol {
            Contender::Convoke => return None,
            Contender::Lifeguard => baseline::Config::lifeguard(),
            Contender::Swim => baseline::Config::swim(),
        };
        Some(match self.net {
            Net::Wan => config.with_wan(),
            Net::Lan | Net::Tail => config,
        })
    }
}

/// What [`run_script`](super::run_script) does to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Script {
    /// [`Setup::scenario`]. The other scripts run in its place.
    Scenario,
    /// See [`run_overload`](super::run_overload).
    Overload(Resource),
    /// See [`run_operation`](super::run_operation).
    Operation(Operation),
    /// [`Scenario::Crash`], with the load measured for a minute by default. The same member then
    /// freezes instead, to measure [`Outcome::longest_pause`].
    PauseTolerance,
}

/// All results of [`run_script`](super::run_script).
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Outcome {
    /// What [`run`](super::run) returns.
    pub run: Run,
    /// How each side reacted, if the scenario is a partition.
    pub sides: Vec<SideTimes>,
    /// Number of failure events about running members. Unlike [`Run::false_failed_events`], it includes
    /// members that were paused, cut off or losing packets.
    pub running_failed_events: u64,
    /// Number of distinct members that those events were about.
    pub running_failed_members: u64,
    /// [`Outcome::running_failed_events`] without those across a partition, which are correct.
    pub wrong_verdicts: u64,
    /// Number of distinct members that those events were about.
    pub wrong_verdict_members: u64,
    /// In a mass crash or a partition, the time until one of the lost members was failed at all nodes
    /// that had lost it.
    pub first_failure_known: Option<Duration>,
    /// The time until that held for every lost member.
    pub last_failure_known: Option<Duration>,
    /// The time without quorum of each side of a partition, or of the survivors of a mass crash. Empty for
    /// the models, which have no quorum.
    pub outages: Vec<Outage>,
    /// The part of [`Run::bytes`] that was sent to another zone.
    pub bytes_between_zones: u64,
    /// The bytes that were sent to another zone from the end of a partition until it had healed.
    pub heal_bytes_between_zones: Option<u64>,
    /// How long the scenario waited for the measurements in [`Run::missed`], at least.
    pub gave_up_after: Option<Duration>,
    /// The longest freeze after which no node declared the member failed, rounded down to 10 ms. `None`
    /// in other scripts, and if even a freeze of five minutes was survived.
    pub longest_pause: Option<Duration>,
}

/// A standard scenario. [`Params`] adjusts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scenario {
    /// One member leaves gracefully.
    Leave,
    /// All other nodes, or a fraction of them, join one node at the same time.
    JoinStorm,
    /// One member crashes.
    Crash,
    /// A fraction of the members crash at the same time.
    MassCrash,
    /// Some members pause repeatedly, as in the experiments of Lifeguard §5.
    Anomalies,
    /// All links lose packets, for ten minutes by default.
    Loss,
    /// The network is partitioned and then heals.
    Partition,
    /// Some nodes lose 80% of their packets or, with [`Cut::OneWay`], receive nothing in alternate
    /// periods of 20 s (Rapid §7).
    Asymmetric,
    /// Members continually crash, leave and return, and new nodes join.
    Churn,
    /// The cluster is idle.
    Steady,
    /// One member, or a fraction of them, is disconnected in alternate periods of 5 s.
    Flapping,
    /// All nodes restart within one second.
    RestartAll,
}

/// The resource that [`run_overload`](super::run_overload) restricts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Resource {
    /// The CPU budget that all nodes share falls to a fifth.
    Cpu,
    /// Every link carries 100 bytes per second.
    Bandwidth,
}

/// What [`run_operation`](super::run_operation) does to a cluster. [`Params::share`] of the members take
/// part at a time, by default a tenth.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Operation {
    /// All members stop gracefully and start again, in waves. [`Run::known_by_all`] has the time of each
    /// wave, from its start until all member lists agree.
    RollingRestart,
    /// Members stop gracefully at the same time. [`Run::known_by_all`] is the time until the others know.
    ScaleIn,
}

/// A protocol to compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Contender {
    /// Convoke's engine.
    Convoke,
    /// A model of `HashiCorp` memberlist: SWIM with Lifeguard. It uses memberlist's WAN defaults
    /// with [`Net::Wan`], and its LAN defaults otherwise.
    Lifeguard,
    /// SWIM with suspicion, without Lifeguard, at the same intervals.
    Swim,
}

/// A standard latency model.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Net {
    /// One data center, with a median one-way delay of 0.25 ms.
    Lan,
    /// Four regions, with one-way delays of 35 to 120 ms between them.
    Wan,
    /// One data center with a heavy tail: 1% of packets take 10 to 200 ms.
    Tail,
}

/// A scenario's parameters. `None` selects the scenario's default.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Params {
    /// The duration of the disturbance. Default 60 s for partition, churn, steady and overload,
    /// 120 s for anomalies, asymmetric and flapping, and 10 min for loss. For a crash it is the
    /// period over which load is measured, by default until all nodes know.
    pub duration: Option<Duration>,
    /// The fraction of members affected, from 0 to 1. Default 0.1 for a mass crash, 0.01 for
    /// asymmetric, one member for flapping, 0.2 per minute for churn, and all but one node for a
    /// join storm.
    pub share: Option<f64>,
    /// The relative sizes of a partition's sides: `[9, 1]` is a 90/10 split. Default `[1, 1]`.
    pub split: Option<Vec<u32>>,
    /// How links fail. Default [`Cut::Both`] for partition and flapping, and [`Cut::Lossy`] for
    /// asymmetric.
    pub cut: Option<Cut>,
    /// Number of members that pause in [`Scenario::Anomalies`] (Lifeguard's C). By default several
    /// values are tried.
    pub anomalous: Option<usize>,
    /// The duration of each pause (Lifeguard's D). By default several values are tried.
    pub stop: Option<Duration>,
    /// The time between two pauses (Lifeguard's I). By default several values are tried.
    pub run: Option<Duration>,
    /// The kind of pause. Default [`Anomaly::IoBlock`].
    pub anomaly: Option<Anomaly>,
    /// Whether a crash kills only the process, so that its host reports the port as closed. By
    /// default the host stops responding too.
    pub refused: bool,
    /// Number of failure zones, to which the nodes are assigned in turn. Default one. See also
    /// [`Setup::loses_zone`].
    pub zones: Option<usize>,
    /// What a round trip between two zones takes longer than one within a zone. Default
    /// [`Params::ROUND_TRIP`].
    pub round_trip: Option<Duration>,
    /// Number of permanent voters. They are the first nodes, and all others are workers. By default every
    /// node may vote. The models ignore it.
    pub voters: Option<usize>,
    /// Whether packets and handshakes take CPU time. Default `true`.
    pub cpu: Option<bool>,
    /// Whether to check invariants after every step. That takes memory quadratic in the number of
    /// nodes. Default `false`.
    pub checks: bool,
}

impl Params {
    /// The default round trip between zones, which is typical within a cloud's region.
    pub const ROUND_TRIP: Duration = Duration::from_millis(2);
}

/// How links fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Cut {
    /// All packets between the sides are dropped.
    Both,
    /// Packets to the first side, or to the affected nodes, are dropped. The other direction works.
    OneWay,
    /// Links between single pairs of nodes fail.
    Pairs,
    /// The affected nodes lose 80% of their packets in each direction (Rapid §7).
    Lossy,
}

/// How a member pauses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Anomaly {
    /// Its packets are held in both directions, and its timers keep running (Lifeguard §5).
    IoBlock,
    /// The whole process stops. Incoming packets queue in its socket.
    Freeze,
}

/// The results of one run. Measurements that do not apply to the scenario are empty.
#[derive(Clone, Debug, Default)]
pub struct Run {
    /// The seed that reproduces the run.
    pub seed: u64,
    /// The [trace hash](super::World::trace). Equal runs have equal hashes on every 64-bit machine.
    pub trace: u64,
    /// The time from a change until all nodes knew of it, with one sample per change. For a join
    /// storm or a restart of all nodes, the time until all member lists agreed. For a partition, the
    /// time until all nodes reported it.
    pub known_by_all: Vec<Duration>,
    /// The time from a change until a node knew of it, with one sample per node and change.
    pub known: Vec<Duration>,
    /// The time from a crash until the first node suspected the member.
    pub first_suspected: Vec<Duration>,
    /// The time from a crash until the first node marked the member failed.
    pub first_failed: Vec<Duration>,
    /// The time from a crash until all surviving nodes had marked the member failed. For a partition,
    /// the time until every node listed only its side.
    pub failed_everywhere: Vec<Duration>,
    /// The time from the end of the fault until the cluster converged.
    pub healed: Vec<Duration>,
    /// Number of failure events about healthy members: see
    /// [`Ledger::false_failed_events`](super::Ledger::false_failed_events).
    pub false_failed_events: u64,
    /// Number of distinct members that those events were about.
    pub false_failed_members: u64,
    /// Number of those events at nodes that were healthy themselves.
    pub false_failed_at_well: u64,
    /// Number of measurements that timed out, and so have no sample.
    pub missed: u64,
    /// Number of suspicion events.
    pub suspicions: u64,
    /// Number of those suspicions that were refuted.
    pub refutations: u64,
    /// Protocol packets sent, excluding QUIC acknowledgements.
    pub messages: u64,
    /// Bytes sent, including all headers (IP, UDP, QUIC or TCP), acknowledgements and handshakes.
    pub bytes: u64,
    /// Bytes sent by the node that sent the most.
    pub bytes_of_busiest: u64,
    /// The period over which messages and bytes were counted.
    pub measured: Duration,
    /// Number of nodes that ran during that period. Divide by it to get the load per node.
    pub living: usize,
    /// Whether at the end the expected members listed each other and no other node as live.
    pub converged: bool,
    /// If the cluster did not converge, a description of how the final member lists differ.
    pub differences: Vec<String>,
    /// Descriptions of the violated invariants.
    pub violations: Vec<String>,
    /// The total traffic of all nodes over time, from the start of measurement.
    pub load: Load,
    /// The state changes of members at all nodes, from each member's first suspicion or failure on.
    pub notes: Vec<Note>,
    /// How often the notes reached [`Run::NOTES_MAX`], and dropped every second member.
    pub notes_halved: u32,
    /// When the notes end, if the changes of a single member have filled them.
    pub notes_end: Option<Instant>,
    /// The times and labels of the scenario's actions, for plots.
    pub marks: Vec<(Instant, String)>,
    /// When measurement began.
    pub began: Instant,
    /// When the run ended.
    pub ended: Instant,
}

impl Run {
    /// Maximum number of [`Run::notes`].
    pub const NOTES_MAX: usize = 200_000;
}

/// A time series of traffic, in bins of equal width.
#[derive(Clone, Debug, Default)]
pub struct Load {
    /// The width of a bin.
    pub width: Duration,
    /// The width of the last bin, if measurement ended within it.
    pub last: Option<Duration>,
    /// The number of messages and the number of bytes in each bin.
    pub bins: Vec<(u64, u64)>,
}

impl Load {
    /// The total duration of the bins.
    pub fn length(&self) -> Duration {
        let whole = self
            .bins
            .len()
            .saturating_sub(usize::from(self.last.is_some()));
        self.width.mul_f64(whole as f64) + self.last.unwrap_or_default()
    }
}

/// A change of a member's state, as one node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Note {
    /// The time of the change.
    pub at: Instant,
    /// The index of the node that saw it.
    pub observer: u32,
    /// The index of the member.
    pub subject: u32,
    /// The member's new state.
    pub health: Health,
}

/// The progress of a run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Progress {
    /// The estimated fraction that is complete, from 0 to 1.
    pub share: f64,
}

/// How one side of a partition reacted. Each time is counted from the cut until it holds for all nodes of
/// the side, and is `None` if that did not happen before the network was restored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SideTimes {
    /// Number of nodes.
    pub nodes: usize,
    /// From then on, no node had quorum.
    pub lost_quorum: Option<Duration>,
    /// From then on, no node answered with members of another side. `None` unless a node was
    /// [uncertain](crate::Engine::uncertainty).
    pub stopped_answering: Option<Duration>,
    /// Every node had reported the partition.
    pub reported: Option<Duration>,
    /// Every node listed only this side.
    pub listed_itself: Option<Duration>,
}

/// How long a group of nodes was without quorum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outage {
    /// Number of nodes.
    pub nodes: usize,
    /// The total time in which at least one of them had no quorum.
    pub length: Duration,
    /// Whether one of them had no quorum when the run ended.
    pub is_open: bool,
}
