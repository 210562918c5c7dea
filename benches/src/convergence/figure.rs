//! What is done to a cluster, and the quantities that are measured.

use std::time::Duration;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::subject::Engine;

/// The values of `--figures`, in the order in which they are measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
pub(super) enum Figure {
    /// All nodes join one of them at once
    Join,
    /// No change
    Idle,
    /// One node leaves gracefully
    Leave,
    /// One node crashes silently: no packet passes to or from it
    Crash,
    /// A tenth of the nodes crash silently at once
    Crash10,
    /// One `convoke` process is killed (`kill -9`); --processes sets the cluster size
    Kill,
    /// 5% of all packets are lost
    Loss5,
    /// 20% of all packets are lost
    Loss20,
    /// No packet passes between two halves
    Partition,
}

/// The name and unit of a record.
pub(super) type Quantity = (&'static str, &'static str);

pub(super) const FIRST_KNOWS: Quantity = ("First node knows", "ms");
pub(super) const ALL_KNOW: Quantity = ("All nodes know", "ms");
/// One sample for each ordered pair of an observer and an affected node.
pub(super) const PAIRS: Quantity = ("Time per pair of nodes", "ms");
pub(super) const RECOVERED: Quantity = ("Recovery", "ms");
pub(super) const JOIN_CPU: Quantity = ("CPU per node", "ms");
pub(super) const JOIN_TRAFFIC: Quantity = ("Traffic per node", "KB");
pub(super) const CPU: Quantity = ("CPU per node", "µs/s");
pub(super) const TRAFFIC: Quantity = ("Traffic per node", "B/s");
pub(super) const PACKETS: Quantity = ("Packets per node", "/s");
pub(super) const MEMORY: Quantity = ("Memory per node", "MB");
pub(super) const CONNECTIONS: Quantity = ("Connections per node", "");
pub(super) const FALSE_FAILURES: Quantity = ("False failure events", "");
pub(super) const FALSELY_FAILED: Quantity = ("Members falsely declared failed", "");

impl Figure {
    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Join => "Concurrent join",
            Self::Idle => "Idle",
            Self::Leave => "Graceful leave",
            Self::Crash => "Silent crash",
            Self::Crash10 => "Crash of 10%",
            Self::Kill => "kill -9",
            Self::Loss5 => "5% packet loss",
            Self::Loss20 => "20% packet loss",
            Self::Partition => "Even split",
        }
    }

    /// Why this figure cannot be measured for `engine`, or `None` if it can.
    pub(super) fn obstacle(self, engine: Engine) -> Option<&'static str> {
        match (self, engine) {
            (Self::Idle | Self::Leave, Engine::BareQuic) => None,
            (_, Engine::BareQuic) => Some("it has no member list"),
            (Self::Kill, Engine::Convoke | Engine::ConvokeProcesses) => None,
            (Self::Kill, _) => Some("only Convoke tells it from a silent crash"),
            (Self::Leave, Engine::Chitchat) => Some("it has no graceful leave"),
            (Self::Partition, Engine::MemberlistTcp | Engine::Serf) => {
                Some("its connections originate from 127.0.0.1")
            }
            _ => None,
        }
    }

    /// How long the nodes may take to learn of the change, or to recover from it.
    pub(super) fn timeout(self) -> Duration {
        Duration::from_secs(match self {
            Self::Join | Self::Idle | Self::Leave => 60,
            _ => 120,
        })
    }
}
