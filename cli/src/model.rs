//! The JSON types of the API. Commands read and print the same types, so the API and `--json`
//! cannot drift apart. Scripts depend on the keys and their order.

pub(crate) mod credentials;
pub(crate) mod diagnosis;
pub(crate) mod elections;
pub(crate) mod health;
pub(crate) mod holds;
pub(crate) mod lifecycle;
pub(crate) mod maintenance;
pub(crate) mod measure;
pub(crate) mod problem;
pub(crate) mod services;
pub(crate) mod voting;
pub(crate) mod why;

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use convoke::{
    Downed, Event, MemberEvent, MemberView, Node, Notice, PartitionKind, Profile, SplitBrain, View,
};
use convoke_core::NodeName;
use convoke_core::services::release_of;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use self::elections::Leader;
use self::health::Health;
use self::holds::CheckStatus;
use self::lifecycle::Lifecycle;
use self::maintenance::Maintenance;
use self::services::PayloadFields;
use self::voting::{Hazard, SeedFailure, Voting};

/// `GET /v1/status`: the cluster as the local node sees it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Status {
    pub(crate) cluster: Cluster,
    #[schema(value_type = String)]
    pub(crate) local: NodeName,
    #[schema(value_type = Vec<String>)]
    pub(crate) running_nodes: Vec<NodeName>,
    #[schema(value_type = Vec<String>)]
    pub(crate) stopped_nodes: Vec<NodeName>,
    pub(crate) members: Vec<Member>,
    /// Absent in version 0.1.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) health: Option<Health>,
    /// Absent before version 0.1.2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lifecycle: Option<Lifecycle>,
    /// The leaders that the node knows of without asking a voter. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) leaders: Vec<Leader>,
    /// Those of this node's tags that a process or a check holds. Absent if there are none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) held_tags: BTreeMap<String, String>,
    /// This node's health checks, sorted by name. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) checks: Vec<CheckStatus>,
    /// Absent while this node is in service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) maintenance: Option<Maintenance>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Cluster {
    pub(crate) name: String,
    pub(crate) id: String,
    pub(crate) size: usize,
    pub(crate) fingerprint: String,
    pub(crate) quorum: bool,
    pub(crate) partition: Option<Partition>,
    /// Set while `cluster.split_brain` keeps the local node down.
    #[serde(default)]
    pub(crate) down: Option<Down>,
    /// Absent in version 0.1.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) voting: Option<Voting>,
    /// The conditions that need an operator.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) hazards: Vec<Hazard>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Down {
    pub(crate) policy: String,
    /// Number of members on its side when it was downed, out of `all`.
    pub(crate) present: usize,
    pub(crate) all: usize,
    pub(crate) since: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Partition {
    pub(crate) kind: String,
    #[schema(value_type = Vec<String>)]
    pub(crate) unreachable: Vec<NodeName>,
    pub(crate) share: f64,
    pub(crate) since: String,
}

/// A member; also `GET /v1/members/{name}`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Member {
    #[schema(value_type = String)]
    pub(crate) name: NodeName,
    #[schema(value_type = String)]
    pub(crate) address: SocketAddr,
    pub(crate) state: String,
    pub(crate) incarnation: u64,
    pub(crate) since: String,
    pub(crate) rtt_ms: Option<f64>,
    pub(crate) version: String,
    pub(crate) tags: BTreeMap<String, String>,
}

/// A member that was reaped since the local node started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Forgotten {
    #[schema(value_type = String)]
    pub(crate) name: NodeName,
    pub(crate) incarnation: u64,
    pub(crate) at: String,
}

/// `GET /v1/node`: the local node itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Details {
    #[schema(value_type = String)]
    pub(crate) name: NodeName,
    pub(crate) version: String,
    pub(crate) pid: u32,
    #[schema(value_type = String)]
    pub(crate) data_dir: PathBuf,
    #[schema(value_type = String)]
    pub(crate) gossip: SocketAddr,
    #[schema(value_type = String)]
    pub(crate) rpc: SocketAddr,
    /// The TCP address of this API; null if that listener is off.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    pub(crate) http: Option<SocketAddr>,
    /// Whether that address serves HTTPS.
    #[serde(default)]
    pub(crate) https: bool,
    /// The address of the DNS interface; absent if that is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub(crate) dns: Option<SocketAddr>,
    pub(crate) discovery: DiscoveryState,
    /// The epmd registration; null unless the node is in epmd mode.
    pub(crate) epmd: Option<EpmdState>,
    pub(crate) warnings: Vec<String>,
    /// The setting `kv.total_bytes_max`. Absent before release 0.1.2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kv_total_bytes_max: Option<usize>,
    /// The setting `kv.value_bytes_max`. Absent before release 0.1.2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kv_value_bytes_max: Option<usize>,
}

/// The local node's registration with the `epmd` on its host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct EpmdState {
    pub(crate) registered: bool,
    /// The address of the epmd.
    #[schema(value_type = Option<String>)]
    pub(crate) at: Option<SocketAddr>,
    /// Whether this process runs that epmd.
    pub(crate) embedded: bool,
    /// Why the node is not registered.
    pub(crate) reason: Option<String>,
}

/// The state of the local node's discovery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct DiscoveryState {
    pub(crate) strategy: String,
    /// The queried source; null with manual discovery.
    pub(crate) source: Option<String>,
    pub(crate) enabled: bool,
    /// The number of seeds in the last lookup; null before the first one, and after a failure.
    pub(crate) found: Option<usize>,
    /// Why lookups are failing.
    pub(crate) failing: Option<Trouble>,
    /// Why this node could not register with the source.
    pub(crate) unregistered: Option<Trouble>,
    /// Additional information for the operator.
    pub(crate) remark: Option<String>,
}

/// A persistent error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Trouble {
    pub(crate) reason: String,
    pub(crate) since: String,
}

impl Trouble {
    pub(crate) fn new(error: &dyn std::error::Error, since: SystemTime) -> Self {
        Self {
            reason: error.to_string(),
            since: rfc3339(since),
        }
    }
}

/// `GET /v1/cluster/fingerprints`: the response of each running member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Fingerprints {
    pub(crate) converged: bool,
    pub(crate) nodes: Vec<FingerprintOf>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct FingerprintOf {
    #[schema(value_type = String)]
    pub(crate) name: NodeName,
    pub(crate) fingerprint: Option<String>,
    pub(crate) error: Option<String>,
}

/// The body of `POST /v1/cluster/join` and `/force-leave`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeRequest {
    pub(crate) node: String,
}

/// The result of an operator's command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Done {
    /// False if there was nothing to do, as when a node is told to join itself.
    pub(crate) changed: bool,
    /// Additional information for the operator.
    pub(crate) notes: Vec<String>,
    /// The seeds that a discovery run found.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) seeds: Vec<SeedState>,
}

/// The state of one seed after a discovery run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct SeedState {
    pub(crate) seed: String,
    pub(crate) state: SeedStanding,
    /// Why the seed is not a member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SeedStanding {
    /// A running member of this node's cluster, or the node itself.
    Member,
    /// It responds, but cannot become a member: see `reason`.
    Refused,
    /// Nothing responds at its address.
    Silent,
    /// Its host or port cannot be resolved.
    Unresolvable,
    /// It may still become a member, or there were too many seeds to diagnose this one.
    NotAMember,
}

/// The body of `POST /v1/cluster/discovery`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub(crate) struct DiscoveryRequest {
    pub(crate) action: DiscoveryAction,
}

/// The action to perform on discovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum DiscoveryAction {
    Enable,
    Disable,
    Run,
}

/// One event of `/v1/events` and `monitor --json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct EventObject {
    pub(crate) at: String,
    pub(crate) seq: u64,
    pub(crate) event: String,
    #[serde(flatten)]
    pub(crate) detail: Detail,
}

/// The details of an event. Keys that do not apply to its kind are absent.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Detail {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub(crate) node: Option<NodeName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) incarnation: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub(crate) address: Option<SocketAddr>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tags: Option<BTreeMap<String, String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kind: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<String>>)]
    pub(crate) unreachable: Option<Vec<NodeName>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) share: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) quorum: Option<bool>,
    /// When the partition began, or when the node went down.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) since: Option<String>,
    /// For a failure: true if the member's port was closed, false if the member was silent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) refused: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lasted_ms: Option<u64>,
    /// For a healed partition: the number of sides that it had.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sides: Option<usize>,
    /// For a downed node: the policy that downed it. `present` of `all` members were on its side.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) policy: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) present: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) all: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) count: Option<u64>,
    /// The name of the user event, query or election.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
    /// The sequence number of a user event, or of the first missed event. Each process numbers its own events.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sequence: Option<u64>,
    #[serde(flatten)]
    pub(crate) payload: PayloadFields,
    /// The time left to reply to a query.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) timeout_ms: Option<u64>,
    /// Identifies a query in `POST /v1/replies/{id}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<u64>,
    /// The fencing token of a leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) token: Option<u64>,
}

impl Status {
    /// The node's current status.
    pub(crate) fn of(
        node: &Node,
        seed_failures: Vec<SeedFailure>,
        checks: Vec<CheckStatus>,
    ) -> Self {
        let (health, view) = (Health::of(node), node.view());
        Self {
            cluster: Cluster::of(&view, seed_failures),
            local: view.local().clone(),
            running_nodes: view.running().cloned().collect(),
            stopped_nodes: view.stopped().cloned().collect(),
            members: Member::all(node, &view),
            health: Some(health),
            lifecycle: Some(Lifecycle::of(node)),
            leaders: Leader::all(&node.elections().leaders),
            held_tags: node.held_tags(),
            checks,
            maintenance: Maintenance::of(node),
        }
    }
}

impl Cluster {
    fn of(view: &View, seed_failures: Vec<SeedFailure>) -> Self {
        Self {
            name: view.cluster_name().to_owned(),
            id: view.cluster_id().to_string(),
            size: view.size(),
            fingerprint: view.fingerprint().to_string(),
            quorum: view.quorum(),
            partition: view.partition().map(Partition::of),
            down: view.down().map(Down::of),
            voting: Some(Voting::of(view, seed_failures)),
            hazards: view.hazards().iter().map(Hazard::of).collect(),
        }
    }
}

impl Partition {
    fn of(partition: &convoke::Partition) -> Self {
        Self {
            kind: kind(partition.kind).to_owned(),
            unreachable: partition.unreachable.clone(),
            share: hundredths(partition.share),
            since: rfc3339(partition.since),
        }
    }
}

impl fmt::Display for EpmdState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.at {
            Some(at) if self.embedded => {
                write!(f, "registered at {at} (embedded in this node)")
            }
            Some(at) => write!(f, "registered at {at}"),
            None => f.write_str(self.reason.as_deref().unwrap_or("not registered")),
        }
    }
}

impl Down {
    fn of(down: &convoke::Down) -> Self {
        Self {
            policy: policy(down.policy).to_owned(),
            present: down.present,
            all: down.all,
            since: rfc3339(down.since),
        }
    }
}

impl Member {
    /// Every member of a view.
    pub(crate) fn all(node: &Node, view: &View) -> Vec<Self> {
        view.members()
            .map(|member| Self::of(member, node.rtt(&member.name)))
            .collect()
    }

    /// `rtt` is the round-trip time to the member, if it is known.
    pub(crate) fn of(member: &MemberView, rtt: Option<Duration>) -> Self {
        Self {
            name: member.name.clone(),
            address: member.address,
            state: member.state.to_string(),
            incarnation: member.incarnation.0,
            since: rfc3339(member.since),
            rtt_ms: rtt.map(|rtt| hundredths(rtt.as_secs_f64() * 1000.0)),
            version: member.version.to_string(),
            tags: member.tags().clone(),
        }
    }
}

impl EventObject {
    pub(crate) fn of(notice: &Notice) -> Self {
        let (event, detail) = describe(&notice.event);
        Self {
            at: rfc3339(notice.at),
            seq: notice.seq,
            event: event.into(),
            detail: Detail {
                since: notice.since.map(rfc3339),
                ..detail
            },
        }
    }

    /// An event that happens now and is not in the journal.
    pub(crate) fn unnumbered(kind: &str, detail: Detail) -> Self {
        Self {
            at: rfc3339(SystemTime::now()),
            seq: 0,
            event: kind.to_owned(),
            detail,
        }
    }

    /// Reports that the reader missed `count` events, the last of which was `seq`.
    pub(crate) fn missed(seq: u64, count: u64) -> Self {
        let detail = Detail {
            count: Some(count),
            ..Detail::default()
        };
        Self {
            at: rfc3339(SystemTime::now()),
            seq,
            event: "missed".into(),
            detail,
        }
    }
}

fn describe(event: &Event) -> (&'static str, Detail) {
    match event {
        Event::MemberJoined(profile) => ("member_joined", of_profile(profile)),
        Event::MemberSuspected(member) => ("member_suspected", of_member(member)),
        Event::MemberRefuted(member) => ("member_refuted", of_member(member)),
        Event::MemberFailed { member, refused } => ("member_failed", failed(member, *refused)),
        Event::MemberLeft(member) => ("member_left", of_member(member)),
        Event::MemberRemoved(member) => ("member_removed", of_removed(member)),
        Event::MemberForgotten(member) => ("member_forgotten", of_member(member)),
        Event::TagsChanged(profile) => ("tags_changed", of_profile(profile)),
        Event::PartitionDetected(partition) => ("partition_detected", of_partition(partition)),
        Event::PartitionHealed { lasted, sides } => ("partition_healed", healed(*lasted, *sides)),
        Event::Downed(downed) => ("downed", of_downed(downed)),
        Event::Restored => ("restored", Detail::default()),
        Event::QuorumLost => ("quorum_lost", Detail::default()),
        Event::QuorumGained => ("quorum_gained", Detail::default()),
    }
}

fn of_member(member: &MemberEvent) -> Detail {
    let incarnation = Some(member.life.incarnation.0);
    Detail {
        node: Some(member.name.clone()),
        incarnation,
        ..Detail::default()
    }
}

fn failed(member: &MemberEvent, refused: bool) -> Detail {
    Detail {
        refused: Some(refused),
        ..of_member(member)
    }
}

/// A removal can cover all incarnations of a join epoch. The event then shows no incarnation.
fn of_removed(member: &MemberEvent) -> Detail {
    let incarnation = Some(member.life.incarnation.0).filter(|number| *number != u64::MAX);
    Detail {
        incarnation,
        ..of_member(member)
    }
}

fn of_profile(profile: &Profile) -> Detail {
    Detail {
        node: Some(profile.name.clone()),
        incarnation: Some(profile.life.incarnation.0),
        address: Some(profile.address),
        version: Some(release_of(&profile.version).to_owned()),
        tags: Some(profile.tags.clone()),
        ..Detail::default()
    }
}

fn of_partition(partition: &convoke_core::output::Partition) -> Detail {
    Detail {
        kind: Some(kind(partition.kind).to_owned()),
        unreachable: Some(partition.unreachable.clone()),
        share: Some(hundredths(partition.share)),
        quorum: Some(partition.quorum),
        ..Detail::default()
    }
}

fn healed(lasted: Duration, sides: usize) -> Detail {
    Detail {
        lasted_ms: u64::try_from(lasted.as_millis()).ok(),
        sides: Some(sides),
        ..Detail::default()
    }
}

fn of_downed(downed: &Downed) -> Detail {
    Detail {
        policy: Some(policy(downed.policy).to_owned()),
        present: Some(downed.present),
        all: Some(downed.all),
        ..Detail::default()
    }
}

/// The policy's keyword in `cluster.split_brain`.
fn policy(policy: SplitBrain) -> &'static str {
    match policy {
        SplitBrain::Off => "off",
        SplitBrain::KeepMajority => "keep-majority",
        SplitBrain::StaticQuorum(_) => "static-quorum",
        SplitBrain::KeepOldest => "keep-oldest",
        SplitBrain::DownAll => "down-all",
    }
}

fn kind(kind: PartitionKind) -> &'static str {
    match kind {
        PartitionKind::Cut => "cut",
        PartitionKind::OneWay => "one-way",
        PartitionKind::Isolated => "isolated",
    }
}

/// Formats a time in UTC, with milliseconds.
pub(crate) fn rfc3339(at: SystemTime) -> String {
    let at = Timestamp::try_from(at).unwrap_or(Timestamp::MAX);
    format!("{at:.3}")
}

fn hundredths(number: f64) -> f64 {
    (number * 100.0).round() / 100.0
}

#[cfg(test)]
mod tests;
