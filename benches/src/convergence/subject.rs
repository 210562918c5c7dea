//! The implementations that can be measured, and what the benchmark needs of each.

use std::fmt;
use std::time::Duration;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::views::Watcher;
use crate::harness::meter::Scope;

/// With more processes than this, the figures would show the machine's limits rather than the engine's.
const PROCESSES_MAX: usize = 20;
/// How often foca and memberlist exchange their whole state, at their LAN defaults.
pub(super) const FULL_SYNC_INTERVAL: Duration = Duration::from_secs(30);
/// Above this size, memberlist lengthens its interval by 30 s for each doubling of the cluster.
const FULL_SYNC_NODES: usize = 32;

/// An adapter for one implementation.
pub(super) trait Subject: Send + Sync + 'static {
    /// A handle to a running node.
    type Node: Clone + Send + Sync + 'static;

    /// Starts node number `watcher.observer()`, without joining a cluster. Its events go to
    /// `watcher` without delay.
    fn start(&self, watcher: Watcher) -> impl Future<Output = anyhow::Result<Self::Node>> + Send;

    fn join(node: Self::Node, seed: Self::Node) -> impl Future<Output = anyhow::Result<()>> + Send;

    /// Starts a graceful leave. The node need not run afterwards.
    fn leave(node: Self::Node) -> impl Future<Output = anyhow::Result<()>> + Send;

    /// Stops the node without a leave message.
    fn abort(node: &Self::Node);

    /// The number of open connections, if the node keeps any.
    fn connections(_node: &Self::Node) -> Option<u64> {
        None
    }

    /// The processes that run the nodes started so far.
    fn scope(&self) -> Scope {
        Scope::Own
    }
}

/// The values of `--subjects`, in the order in which they are measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
pub(super) enum Engine {
    /// Convoke with default settings
    Convoke,
    /// The same, with one process per node, for at most 20 nodes
    ConvokeProcesses,
    /// Convoke's connections, probes and leave messages over QUIC, without an engine
    BareQuic,
    /// foca over plain UDP, with `Config::new_lan`
    Foca,
    /// chitchat, with one exchange a second
    Chitchat,
    /// Rust memberlist over QUIC, with `Options::lan`
    MemberlistQuic,
    /// The same over TCP and UDP
    MemberlistTcp,
    /// HashiCorp memberlist in one Go process, with `DefaultLANConfig` (Debian's golang-go and
    /// golang-github-hashicorp-memberlist-dev)
    GoMemberlist,
    /// Serf, with one process per node, for at most 20 nodes (Debian's serf)
    Serf,
}

impl Engine {
    pub(super) fn needs_peers(self) -> bool {
        (Self::Foca..=Self::GoMemberlist).contains(&self)
    }

    /// Whether clusters of this size are measured.
    pub(super) fn supports(self, nodes: usize) -> bool {
        !matches!(self, Self::ConvokeProcesses | Self::Serf) || nodes <= PROCESSES_MAX
    }

    /// The interval of its full state exchanges. Idle cost is measured over whole intervals.
    pub(super) fn full_sync_interval(self, nodes: usize) -> Option<Duration> {
        match self {
            Self::Foca => Some(FULL_SYNC_INTERVAL),
            Self::MemberlistQuic | Self::MemberlistTcp | Self::GoMemberlist | Self::Serf => {
                let scale = nodes.div_ceil(FULL_SYNC_NODES).next_power_of_two().ilog2() + 1;
                Some(FULL_SYNC_INTERVAL * scale)
            }
            Self::Convoke | Self::ConvokeProcesses | Self::BareQuic | Self::Chitchat => None,
        }
    }
}

impl fmt::Display for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = self.to_possible_value().expect("no variant is skipped");
        f.write_str(value.get_name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn larger_clusters_of_memberlist_sync_less_often() {
        let seconds = |nodes| {
            Engine::GoMemberlist
                .full_sync_interval(nodes)
                .unwrap()
                .as_secs()
        };
        assert_eq!(
            [2, 32, 33, 64, 65, 128].map(seconds),
            [30, 30, 60, 60, 90, 90]
        );
    }
}
