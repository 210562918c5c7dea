//! The engines that can be measured, side by side.

use std::time::Duration;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

/// An engine. Convoke and its floor are always there; the others are where the feature `peers` is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[value(rename_all = "kebab-case")]
pub(super) enum Engine {
    /// This one, with its defaults.
    Convoke,
    /// The same, a `convoke` process for each of at most 20 nodes.
    ConvokeProcesses,
    /// No engine: as many datagrams over QUIC, and back, as Convoke's probes, and leave messages that are passed
    /// on. What any engine over QUIC pays for these.
    BareQuic,
    /// foca over bare UDP, `Config::new_lan`.
    Foca,
    /// chitchat, an exchange a second.
    Chitchat,
    /// memberlist in Rust over QUIC, `Options::lan`.
    MemberlistQuic,
    /// The same over TCP and UDP.
    MemberlistTcp,
    /// HashiCorp's memberlist in a process of its own, `DefaultLANConfig` (Debian's
    /// golang-github-hashicorp-memberlist-dev and golang-go).
    GoMemberlist,
    /// serf, a process for each of at most 20 nodes (Debian's serf).
    Serf,
}

/// More processes would measure the machine.
const PROCESSES_MAX: usize = 20;
/// foca's and memberlist's nodes exchange all that they know so often, at their LAN defaults.
pub(super) const FULL_SYNC_INTERVAL: Duration = Duration::from_secs(30);
/// Larger clusters of memberlist do so less often, by as much for each doubling.
const FULL_SYNC_NODES: usize = 32;

impl Engine {
    /// All, in the order in which they are measured.
    pub(super) const ALL: [Self; 9] = [
        Self::Convoke,
        Self::ConvokeProcesses,
        Self::BareQuic,
        Self::Foca,
        Self::Chitchat,
        Self::MemberlistQuic,
        Self::MemberlistTcp,
        Self::GoMemberlist,
        Self::Serf,
    ];

    /// Its name, as on the command line.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Convoke => "convoke",
            Self::ConvokeProcesses => "convoke-processes",
            Self::BareQuic => "bare-quic",
            Self::Foca => "foca",
            Self::Chitchat => "chitchat",
            Self::MemberlistQuic => "memberlist-quic",
            Self::MemberlistTcp => "memberlist-tcp",
            Self::GoMemberlist => "go-memberlist",
            Self::Serf => "serf",
        }
    }

    /// Whether clusters of this size are measured.
    pub(super) fn takes(self, nodes: usize) -> bool {
        !self.has_process_per_node() || nodes <= PROCESSES_MAX
    }

    /// Whether each node is a process of its own.
    pub(super) fn has_process_per_node(self) -> bool {
        matches!(self, Self::ConvokeProcesses | Self::Serf)
    }

    /// How often each node of such a cluster exchanges all that it knows with another one, where it does so
    /// more rarely than every few seconds. What it costs at rest is that of whole intervals.
    pub(super) fn full_syncs(self, nodes: usize) -> Option<Duration> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_engine_has_one_name_everywhere() {
        for engine in Engine::ALL {
            let written = serde_json::to_value(engine).unwrap();
            let typed = engine.to_possible_value().unwrap();
            assert_eq!(written, engine.name());
            assert_eq!(typed.get_name(), engine.name());
        }
        assert_eq!(Engine::ALL.as_slice(), Engine::value_variants());
    }

    #[test]
    fn larger_clusters_of_memberlist_exchange_everything_less_often() {
        let of = |nodes| Engine::GoMemberlist.full_syncs(nodes).unwrap().as_secs();
        assert_eq!([2, 32, 33, 64, 65, 128].map(of), [30, 30, 60, 60, 90, 90]);
        let foca = Engine::Foca.full_syncs(128).unwrap();
        assert_eq!(foca.as_secs(), 30);
        assert_eq!(Engine::Convoke.full_syncs(128), None);
    }
}
