//! The schedule of a chaos run: its faults and commands as data.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use super::super::report::Net;
use crate::model::config::Config;

/// One in this many nodes may change its address. The others keep theirs, so that a restarted node
/// can always find a peer.
const ONE_MOVES_OF: usize = 4;
/// Maximum number of nodes in a run.
pub(super) const NODES_MAX: usize = 24;

/// A timed list of faults and commands for a simulated cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct Schedule {
    /// The seed for all other randomness in the run, such as packet delays and the nodes' choices.
    pub seed: u64,
    /// The initial cluster size. Nodes with this index or a higher one start outside the cluster.
    /// There are at most 24 nodes in all.
    pub nodes: usize,
    /// The nodes' [`Config::autoclean`]: the time after which failed and left members are reaped.
    pub forgets_after: Duration,
    /// The steps, each with its delay after the previous one.
    pub steps: Vec<(Duration, Step)>,
}

/// A fault, a repair or a command. Nodes are identified by their index.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// The node's process and host stop without a leave message.
    Crash(usize),
    /// The node's process is killed. Its host keeps running and reports the port as closed.
    Kill(usize),
    /// The node shuts down gracefully. It rejoins at its next start.
    Shutdown(usize),
    /// A process starts on a stopped node.
    Start {
        /// The node's index.
        node: usize,
        /// Its address from now on.
        place: Place,
        /// Whether it has lost its data directory, and so founds a new cluster.
        forgets: bool,
        /// The host's new clock settings, or `None` to keep them.
        clock: Option<Clock>,
    },
    /// The node's process is paused until [`Step::Resume`].
    Freeze(usize),
    /// The node's packets are held in both directions until [`Step::Resume`]. Its timers keep
    /// running.
    Block(usize),
    /// The node's host is suspended, and its clock stops until [`Step::Resume`].
    Suspend(usize),
    /// A frozen, blocked or suspended node runs again.
    Resume(usize),
    /// The node's CPU becomes slower by this factor. At most one node is slow at a time.
    Slow(usize, u32),
    /// The slow node returns to normal speed.
    Quicken,
    /// The clock of a running node jumps forward by this duration.
    Jump(usize, Duration),
    /// The node's clock runs faster by this many parts per million.
    Drift(usize, i64),
    /// A node asks to join. It may be new, have left, have been removed or already be a member.
    Join {
        /// The joining node.
        node: usize,
        /// The member that it contacts.
        by: usize,
    },
    /// The node leaves the cluster gracefully.
    Leave(usize),
    /// An operator removes a member.
    ForceLeave {
        /// The member to remove.
        node: usize,
        /// The node that executes the command.
        by: usize,
    },
    /// The network is partitioned into these groups.
    #[doc(alias = "partition")]
    Cut(Vec<Vec<usize>>),
    /// Packets from the other groups to the first group are dropped.
    CutOneWay(Vec<Vec<usize>>),
    /// The link between two nodes fails in both directions.
    CutPair(usize, usize),
    /// Packets from the first node to the second are dropped.
    CutLink(usize, usize),
    /// Datagrams between two nodes are dropped, but streams pass.
    CutDatagrams(usize, usize),
    /// All partitions and failed links are repaired.
    #[doc(alias = "heal")]
    Mend,
    /// This percentage of all packets is lost.
    Loss(u8),
    /// One node loses a percentage of its packets.
    HostLoss {
        /// The node's index.
        node: usize,
        /// The percentage of outgoing packets that is lost.
        sent: u8,
        /// The percentage of incoming packets that is lost.
        received: u8,
    },
    /// This percentage of datagrams is duplicated.
    Repeat(u8),
    /// This percentage of packets is delayed, and so reordered.
    HoldUp(u8),
    /// Sets every host's bandwidth in each direction, in bytes per second. `None` is unlimited.
    Bandwidth(Option<u64>),
    /// Sets one host's bandwidth in each direction, in bytes per second. `None` removes its own
    /// limit.
    HostBandwidth(usize, Option<u64>),
    /// Sets the queue size of links with limited bandwidth, in bytes.
    Backlog(u64),
    /// Sets the size of every socket's receive buffer, in packets.
    Socket(usize),
    /// Sets the latency model.
    Travel(Net),
}

/// The address at which a restarted node listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// Its previous address.
    Same,
    /// An unused address, derived from the node's index and this number.
    New(u8),
    /// The address of this other node, which is stopped.
    Of(usize),
}

/// The error of a host's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clock {
    /// The offset from true time in seconds. Positive is ahead.
    pub ahead: i64,
    /// The drift in parts per million. Positive is faster.
    pub ppm: i64,
}

impl Schedule {
    /// The nodes' settings.
    pub(super) fn config(&self) -> Config {
        Config {
            autoclean: Some(self.forgets_after),
            ..Config::lan()
        }
    }

    /// A copy without the steps whose index satisfies `gone`. The other steps keep their times.
    pub(super) fn without(&self, gone: impl Fn(usize) -> bool) -> Self {
        let mut steps = Vec::new();
        let mut waited = Duration::ZERO;
        for (number, (wait, step)) in self.steps.iter().enumerate() {
            waited += *wait;
            if !gone(number) {
                steps.push((std::mem::take(&mut waited), step.clone()));
            }
        }
        Self {
            steps,
            ..self.clone()
        }
    }
}

/// Whether a node may restart at another address.
pub(super) fn may_move(node: usize) -> bool {
    node % ONE_MOVES_OF == ONE_MOVES_OF - 1
}

/// The `nth` alternative address of a node.
pub(super) fn new_address(node: usize, nth: u8) -> SocketAddr {
    let last = u8::try_from(node).unwrap_or(u8::MAX);
    SocketAddr::from(([10, 1, nth, last], 4370))
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            seed,
            nodes,
            forgets_after,
            steps,
        } = self;
        writeln!(
            f,
            "seed {seed}: {nodes} nodes, failed members reaped after {forgets_after:?}"
        )?;
        for (wait, step) in steps {
            writeln!(f, "  after {wait:>9.3?}  {step}")?;
        }
        Ok(())
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Crash(node) => write!(f, "n{node} crashes with its host"),
            Self::Kill(node) => write!(f, "n{node} is killed, its port is closed"),
            Self::Shutdown(node) => write!(f, "n{node} shuts down"),
            Self::Start {
                node,
                place,
                forgets,
                clock,
            } => {
                write!(f, "n{node} starts")?;
                match place {
                    Place::Same => {}
                    Place::New(nth) => write!(f, " at {}", new_address(*node, *nth))?,
                    Place::Of(other) => write!(f, " at the address of n{other}")?,
                }
                if *forgets {
                    write!(f, " without its data directory")?;
                }
                match clock {
                    None => Ok(()),
                    Some(Clock { ahead, ppm }) => write!(f, ", clock {ahead:+} s, {ppm:+} ppm"),
                }
            }
            Self::Freeze(node) => write!(f, "n{node} is frozen"),
            Self::Block(node) => write!(f, "n{node}'s input and output are blocked"),
            Self::Suspend(node) => write!(f, "n{node}'s host and clock are suspended"),
            Self::Resume(node) => write!(f, "n{node} resumes"),
            Self::Slow(node, factor) => write!(f, "n{node} is {factor} times slower"),
            Self::Quicken => write!(f, "all nodes run at normal speed"),
            Self::Jump(node, time) => write!(f, "n{node}'s clock jumps by {time:?}"),
            Self::Drift(node, ppm) => write!(f, "n{node}'s clock runs {ppm:+} ppm"),
            Self::Join { node, by } => write!(f, "n{node} joins n{by}"),
            Self::Leave(node) => write!(f, "n{node} leaves"),
            Self::ForceLeave { node, by } => write!(f, "n{by} removes n{node}"),
            Self::Cut(groups) => write!(f, "partition into {groups:?}"),
            Self::CutOneWay(groups) => {
                write!(f, "one-way partition towards the first of {groups:?}")
            }
            Self::CutPair(a, b) => write!(f, "link down between n{a} and n{b}"),
            Self::CutLink(from, to) => write!(f, "link down from n{from} to n{to}"),
            Self::CutDatagrams(a, b) => write!(f, "only streams between n{a} and n{b}"),
            Self::Mend => write!(f, "all partitions heal"),
            Self::Loss(share) => write!(f, "{share} % of packets lost"),
            Self::HostLoss {
                node,
                sent,
                received,
            } => write!(f, "n{node} loses {sent} % sent, {received} % received"),
            Self::Repeat(share) => write!(f, "{share} % of datagrams duplicated"),
            Self::HoldUp(share) => write!(f, "{share} % of packets delayed"),
            Self::Bandwidth(Some(rate)) => write!(f, "each host limited to {rate} bytes/s"),
            Self::Bandwidth(None) => write!(f, "unlimited bandwidth"),
            Self::HostBandwidth(node, Some(rate)) => write!(f, "n{node} limited to {rate} bytes/s"),
            Self::HostBandwidth(node, None) => write!(f, "unlimited bandwidth for n{node}"),
            Self::Backlog(bytes) => write!(f, "link queues limited to {bytes} bytes"),
            Self::Socket(packets) => write!(f, "socket buffers limited to {packets} packets"),
            Self::Travel(net) => write!(f, "latency model {net:?}"),
        }
    }
}
