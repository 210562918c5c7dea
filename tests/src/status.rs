//! The documented JSON of `cluster status --json` and `monitor --json`.

use std::collections::BTreeMap;

use serde::Deserialize;

/// The cluster as one node sees it.
#[derive(Clone, Debug, Deserialize)]
pub struct Status {
    /// The cluster-wide state.
    pub cluster: Cluster,
    /// The name of the reporting node.
    pub local: String,
    /// The names of the alive and suspect members, sorted.
    pub running_nodes: Vec<String>,
    /// The names of the failed members, sorted.
    pub stopped_nodes: Vec<String>,
    /// Every member.
    pub members: Vec<Member>,
}

/// The cluster-wide part of a [`Status`].
#[derive(Clone, Debug, Deserialize)]
pub struct Cluster {
    /// Its name.
    pub name: String,
    /// Its id.
    pub id: String,
    /// Its identity, once it has voted.
    #[serde(default)]
    pub identity: Option<String>,
    /// Number of running members.
    pub size: usize,
    /// A hash that is equal on two nodes exactly when they list the same running members.
    pub fingerprint: String,
    /// Whether this side has quorum.
    pub quorum: bool,
    /// The active partition, if any.
    pub partition: Option<Partition>,
    /// Why the node is down, if it is.
    pub down: Option<Down>,
    /// The voter set.
    pub voting: Voting,
}

/// The set that quorum is counted against.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Voting {
    /// Its version.
    pub epoch: Option<u64>,
    /// Its size.
    pub voters: usize,
    /// The unreachable voters, sorted.
    pub unreachable: Vec<String>,
    /// The voters that cannot write, sorted.
    #[serde(default)]
    pub unwritable: Vec<String>,
    /// How many further voters may be lost.
    pub margin: Option<usize>,
    /// Why the node has no quorum.
    pub reason: Option<String>,
}

/// Why a node is down.
#[derive(Clone, Debug, Deserialize)]
pub struct Down {
    /// The split-brain policy that took it down.
    pub policy: String,
}

/// An active partition.
#[derive(Clone, Debug, Deserialize)]
pub struct Partition {
    /// `cut`, `one-way` or `isolated`.
    pub kind: String,
    /// The unreachable members, sorted.
    pub unreachable: Vec<String>,
    /// The fraction of all members that is unreachable.
    pub share: f64,
    /// When the partition began.
    pub since: String,
}

/// One member.
#[derive(Clone, Debug, Deserialize)]
pub struct Member {
    /// Its name.
    pub name: String,
    /// Its gossip address.
    pub address: String,
    /// `alive`, `suspect`, `failed` or `left`.
    pub state: String,
    /// Its incarnation.
    pub incarnation: u64,
    /// When it entered this state.
    pub since: String,
    /// Its round-trip time in milliseconds, if there is a connection to it.
    pub rtt_ms: Option<f64>,
    /// Its software version.
    pub version: String,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
}

/// One line of `monitor --json`.
#[derive(Clone, Debug, Deserialize)]
pub struct Event {
    /// The time of the event, in RFC 3339 format.
    pub at: String,
    /// Its sequence number.
    pub seq: u64,
    /// Its kind, such as `member_joined`.
    pub event: String,
    /// The member that it is about.
    pub node: Option<String>,
    /// That member's incarnation.
    pub incarnation: Option<u64>,
    /// For a failure: whether the port was closed. Otherwise the member was silent.
    pub refused: Option<bool>,
    /// For a partition: its kind.
    pub kind: Option<String>,
    /// For a partition: the unreachable members.
    pub unreachable: Option<Vec<String>>,
    /// For a partition: the fraction of all members that is unreachable.
    pub share: Option<f64>,
    /// For a partition: whether this side has quorum.
    pub quorum: Option<bool>,
    /// For a partition: when it began.
    pub since: Option<String>,
    /// For a healed partition: its duration in milliseconds.
    pub lasted_ms: Option<i64>,
    /// For a healed partition: its number of sides.
    pub sides: Option<usize>,
}

impl Status {
    /// The member with this name.
    pub fn member(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.name == name)
    }

    /// The state of the member with this name, or `unknown` if it is not listed.
    pub fn state_of(&self, name: &str) -> &str {
        self.member(name).map_or("unknown", |member| &member.state)
    }
}
