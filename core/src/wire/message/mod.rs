//! The messages of the membership protocol. [`crate::codec`] encodes and decodes them.
//!
//! ```text
//!   prober ── Ping ──▶ target          prober ── PingRequest ──▶ relay ── Ping ──▶ target
//!          ◀── Ack ───                         ◀── Ack or Nack ──      ◀── Ack ───
//!   prober ── Suspect ──▶ target and its observers       any node ── Rumor ──▶ ring neighbors
//!   joiner ── JoinRequest ──▶ member ── JoinGranted or JoinRefused ──▶ joiner
//!   A ── Compare ──▶ B ── Compare, Summaries ──▶ A ── Records, Want ──▶ B ── Records ──▶ A
//! ```

mod claim;
pub(crate) mod compact;
pub(crate) mod limits;
mod route;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize};
use smallvec::SmallVec;

pub use self::route::{Class, Target};
use crate::model::identity::{IdentityTag, Side};
use crate::model::member::{
    Admission, Fingerprint, Incarnation, Instance, Life, Profile, Standing,
};
use crate::model::name::{NodeId, NodeName};
use crate::model::setting_names::Setting;
pub(crate) use claim::Claim;
pub use compact::{IdPrefix, Refutation, Refutations, Short};

/// Identifies a cluster. It is random, or [derived from the cluster name](ClusterId::from_name) if
/// discovery is on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClusterId(#[serde(with = "postcard::fixint::le")] pub u128);

/// A 32-bit digest of a [`ClusterId`]. Every packet carries one, so that packets of other clusters
/// can be dropped. Join and anti-entropy messages carry the full id.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ClusterTag(pub u32);

/// A sequence number that matches a response to its request.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct SeqNo(pub u32);

/// The unit of transmission: a header and any number of messages.
#[derive(Clone, Debug, PartialEq)]
pub struct Packet {
    /// The sender's cluster.
    pub cluster: ClusterTag,
    /// The [identity](crate::identity) of that cluster, once it has voted.
    pub identity: Option<IdentityTag>,
    /// The fingerprint of the sender's live members. A lasting mismatch starts anti-entropy.
    pub fingerprint: Fingerprint,
    /// The messages, in the order in which they are handled.
    pub messages: Messages,
}

/// The messages of a packet. A single message, the usual case, is stored inline.
pub type Messages = SmallVec<Message, 1>;

/// A protocol message.
#[derive(Clone, Debug, PartialEq)]
pub enum Message {
    /// A direct probe.
    Ping(Ping),
    /// The response to a direct or indirect probe.
    Ack(Ack),
    /// Asks the receiver to probe a member on the sender's behalf.
    PingRequest(PingRequest),
    /// Reports that the target of an indirect probe has not responded yet (Lifeguard, LHA-Probe).
    Nack(Nack),
    /// Reports that the sender suspects a member.
    Suspect(Suspect),
    /// An update about a member, which the receiver forwards if it is new.
    Rumor(Rumor),
    /// A batch of failure declarations. The receiver forwards those that are new.
    #[doc(alias = "failure declarations")]
    Failures(Vec<Short>),
    /// A batch of refutations. The receiver forwards those that are new.
    Refutations(Refutations),
    /// Asks to join the receiver's cluster.
    JoinRequest(Box<JoinRequest>),
    /// Accepts a join request.
    JoinGranted(Box<JoinGranted>),
    /// Rejects a join request.
    JoinRefused(JoinRefused),
    /// Anti-entropy: hashes of ranges of the sender's member list.
    Compare(Compare),
    /// Anti-entropy: the sender's member states in small ranges that differ.
    Summaries(Summaries),
    /// Anti-entropy: full member records.
    Records(Vec<Rumor>),
    /// Requests the records of these members.
    Want(Vec<NodeId>),
    /// Reports that a packet was for a cluster that this process is not in.
    WrongCluster(Instance),
    /// Asks when a majority of the voters was last in the receiver's reach.
    QuorumQuery(SeqNo),
    /// The answer to that, once there is a recent one.
    QuorumProof(QuorumProof),
}

impl Message {
    /// Whether the message may pass between two clusters.
    pub(crate) fn is_about_joining(&self) -> bool {
        matches!(
            self,
            Self::JoinRequest(_)
                | Self::JoinGranted(_)
                | Self::JoinRefused(_)
                | Self::WrongCluster(_)
        )
    }
}

/// A direct probe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ping {
    /// The sequence number that the [`Ack`] echoes.
    pub seq: SeqNo,
    /// The receiver's version that the sender suspects, if any (Lifeguard, Buddy System).
    pub suspect: Option<Life>,
    /// A bit mask of the sender's occupied probe slots, from which the receiver picks a free one
    /// for [`Ack::turn`]. A slot lasts 0.35 probe intervals, or 0.28 in a cluster of up to ten
    /// members. The lowest bit is the current slot. It is set in every request for a slot, because
    /// a mask of 0 requests none.
    #[doc(alias = "probe slots")]
    pub taken: u32,
    /// The sender's round-trip time to the receiver in milliseconds, or 0 if unknown. A node that
    /// only answers pings cannot measure it.
    pub round_trip: u16,
}

impl Ping {
    /// A ping that requests no probe slot and reports no round-trip time.
    pub const fn new(seq: SeqNo, suspect: Option<Life>) -> Self {
        Self {
            seq,
            suspect,
            taken: 0,
            round_trip: 0,
        }
    }
}

/// The response to a probe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ack {
    /// The sequence number of the [`Ping`] or [`PingRequest`].
    pub seq: SeqNo,
    /// A digest of the sender's records of members that are not live.
    pub absent: u32,
    /// The time until the next probe between the two nodes, in units of 10 ms. 0 proposes no time.
    #[doc(alias = "probe slot")]
    pub turn: u16,
}

/// A request for an indirect probe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PingRequest {
    /// The sequence number that the relay's [`Ack`] or [`Nack`] echoes.
    pub seq: SeqNo,
    /// The member to probe.
    pub target: NodeId,
    /// The value for [`Ping::suspect`] in the relay's ping.
    pub suspect: Option<Life>,
    /// How long the relay waits for an ack before it sends a [`Nack`], in milliseconds.
    pub nack_after_ms: u16,
}

/// A relay's report that the target has not responded. It shows that the relay is reachable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Nack {
    /// The sequence number of the [`PingRequest`].
    pub seq: SeqNo,
}

/// States that a majority of the voters has recently been in the sender's reach.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumProof {
    /// The sequence number of the [`Message::QuorumQuery`].
    pub seq: SeqNo,
    /// How long ago that was at most, in milliseconds.
    pub age_ms: u32,
}

/// The sender's own suspicion of a member. It is never forwarded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspect {
    /// The suspected member.
    pub id: NodeId,
    /// The member's version that did not respond.
    pub life: Life,
    /// Whether the sender found the member's port closed.
    pub refused: bool,
}

/// An update about one member, spread by gossip or anti-entropy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rumor {
    /// The member is alive and has this profile.
    Alive(#[serde(deserialize_with = "shared")] Arc<Profile>),
    /// The member was declared failed.
    Failed(Failed),
    /// The member left gracefully.
    #[doc(alias = "leave message")]
    Left {
        /// The member.
        id: NodeId,
        /// The member's version when it left.
        life: Life,
    },
    /// An operator removed the member.
    Removed {
        /// The member.
        id: NodeId,
        /// The admission that the removal ends.
        admission: Admission,
    },
    /// The full record of a failed or left member, for nodes that may not know it.
    Absent {
        /// The member's latest profile.
        #[serde(deserialize_with = "shared")]
        profile: Arc<Profile>,
        /// The member's version and its state, which is failed or left.
        standing: Standing,
        /// Seconds since the member failed or left, so that all nodes reap it at about the same
        /// time.
        age: u32,
        /// For a failed member: see [`Failed::refused`].
        refused: bool,
        /// For a failed member: see [`Failed::heard`].
        heard: bool,
    },
}

/// A failure declaration, which SWIM calls *confirm*.
#[doc(alias("failure declaration", "confirm"))]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failed {
    /// The failed member.
    pub id: NodeId,
    /// The member's version that failed.
    pub life: Life,
    /// The node that declared the failure.
    pub by: NodeId,
    /// Number of nodes that suspected the member. With fewer than
    /// [`Config::verdict_quorum`](crate::Config::verdict_quorum), receivers treat the declaration
    /// as a suspicion. Small clusters need fewer.
    pub reporters: u8,
    /// Whether the declaring node may itself be isolated, because it hears from few members. Only
    /// nodes in the same condition accept such a declaration.
    pub may_be_isolated: bool,
    /// Whether enough of the suspecting nodes found the member's port closed. That indicates a dead
    /// process and not a partition.
    pub refused: bool,
    /// Whether some node still receives the member's packets, although the member receives none.
    pub heard: bool,
}

/// The reason for a join request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Intent {
    /// An operator or the application requested the join. The joiner moves to the target's cluster.
    Explicit,
    /// Discovery proposed the target. The node with less to lose joins the other.
    Discovered,
    /// The joiner is reconnecting to its own cluster, for example after a restart.
    Return,
}

/// A request to join a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinRequest {
    /// The sequence number that the response echoes.
    pub seq: SeqNo,
    /// The reason for the request.
    pub intent: Intent,
    /// The joiner's configured cluster name.
    pub cluster_name: Arc<str>,
    /// The joiner's current cluster.
    pub cluster: ClusterId,
    /// Number of live members in that cluster. If it has not been formed yet: 0, or 1 if the joiner
    /// has already moved to it from another cluster.
    pub size: u32,
    /// The joiner's [`Membership::admitted`](crate::Membership::admitted), unless it has only just met
    /// other new nodes.
    pub admitted: bool,
    /// The joiner's profile.
    pub profile: Arc<Profile>,
    /// What the joiner has to lose.
    #[serde(serialize_with = "Side::serialize_as_some")]
    #[serde(deserialize_with = "Side::deserialize_some")]
    pub side: Side,
}

/// The response that accepts a join request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinGranted {
    /// The sequence number of the [`JoinRequest`].
    pub seq: SeqNo,
    /// The sender's cluster.
    pub cluster: ClusterId,
    /// The joiner's admission in that cluster.
    pub admission: Admission,
    /// The highest incarnation that the sender knows for the joiner's name. The joiner must use a
    /// higher one.
    pub floor: Incarnation,
    /// Number of live members in the sender's list.
    pub size: u32,
    /// Whether the sender has quorum and knows the state of every member that it had stored. If so,
    /// the joiner stops waiting for its own stored members.
    pub quorum: bool,
    /// Some of the live members, starting with the sender. The joiner fetches the full list from
    /// them.
    pub members: Vec<Arc<Profile>>,
    /// What the sender has to lose.
    #[serde(serialize_with = "Side::serialize_as_some")]
    #[serde(deserialize_with = "Side::deserialize_some")]
    pub side: Side,
    /// Whether the sender's side lacks quorum or a running voter, and has no seat for the joiner. It is
    /// sent only if true.
    #[serde(skip_deserializing, skip_serializing_if = "std::ops::Not::not")]
    pub is_dead_end: bool,
}

impl JoinGranted {
    /// Whether the sender has ever had a member with the joiner's name.
    pub(crate) fn knows_joiner(&self) -> bool {
        self.floor > Incarnation(0)
    }

    /// Whether the sender lists the joiner at this incarnation or a later one.
    pub(crate) fn lists_joiner(&self, incarnation: Incarnation) -> bool {
        self.floor >= incarnation
    }
}

/// The response that rejects a join request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinRefused {
    /// The sequence number of the [`JoinRequest`].
    pub seq: SeqNo,
    /// The reason for the rejection.
    pub refusal: Refusal,
}

/// Why a member rejected a join request. The *target* is the member that was asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// A live member has the joiner's name.
    #[error("a live member at {address} has the same name: stop it, or rename the joining node")]
    NameInUse {
        /// That member's gossip address.
        address: SocketAddr,
    },
    /// The two nodes have different cluster names.
    #[error(
        "the target belongs to a cluster named {theirs:?}, but the joining node is configured for {ours:?}: check the target, and change {} only on a node that has never had peers or keys",
        Setting("cluster.name")
    )]
    ClusterName {
        /// The target's cluster name.
        theirs: Arc<str>,
        /// The joiner's cluster name.
        ours: Arc<str>,
    },
    /// The returning node was removed while it was away.
    #[error(
        "the joining node was removed from the cluster by force-leave or replaced by another host, so only a manual join admits it again"
    )]
    Removed {
        /// The admission that ended.
        admission: Admission,
    },
    /// The target has less to lose, so it joins the joiner instead. As the result of an explicit join, it
    /// means that the target has declined to be added: nothing has changed, and the join has to be run on
    /// the target.
    #[error("the target does not admit this node, and may join its cluster instead")]
    WrongDirection,
    /// The target is leaving its cluster or joining another.
    #[error("the target is joining or leaving a cluster: try again")]
    Busy,
    /// The target's member list has reached [`Config::members_max`](crate::Config::members_max).
    #[error(
        "the cluster is full: it has reached its limit of {members_max} members ({})",
        Setting("detector.members_max")
    )]
    Full {
        /// The cluster's member limit.
        members_max: u32,
    },
    /// The target left its cluster, or was removed from it.
    #[error("the target left its cluster or was removed: its own status says how it rejoins")]
    Withdrawn,
    /// A split-brain policy has downed the target. A node that joined it would serve alongside the
    /// surviving side.
    #[error(
        "the target was downed by {}: join a member on the surviving side, or wait for the partition to heal",
        Setting("cluster.split_brain")
    )]
    Down,
    /// The grant lists a member that runs a release before 0.3.0.
    #[error(
        "a member of the target's cluster runs 0.2.0 or earlier: upgrade every member to 0.3.0 first"
    )]
    OldRelease,
}

/// The range of node ids that share their first `bits` bits with `prefix`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "FixedBits", into = "FixedBits")]
pub struct Range {
    /// The common prefix, in the most significant bits. All other bits are zero.
    pub prefix: u64,
    /// The length of the prefix in bits, from 0 to 64.
    pub bits: u8,
}

/// The wire form of a range: the prefix length in bits, and only those bits.
#[derive(Serialize, Deserialize)]
struct FixedBits(u8, u64);

impl From<Range> for FixedBits {
    fn from(Range { prefix, bits }: Range) -> Self {
        let beyond = 64_u32.saturating_sub(bits.into());
        Self(bits, prefix.checked_shr(beyond).unwrap_or(0))
    }
}

impl TryFrom<FixedBits> for Range {
    type Error = &'static str;

    fn try_from(FixedBits(bits, fixed): FixedBits) -> Result<Self, Self::Error> {
        let beyond = 64_u32.checked_sub(bits.into());
        let beyond = beyond.ok_or("a range prefix must not exceed 64 bits")?;
        let prefix = fixed.checked_shl(beyond).unwrap_or(0);
        if prefix.checked_shr(beyond).unwrap_or(0) != fixed {
            return Err("a range prefix must match its declared length");
        }
        Ok(Self { prefix, bits })
    }
}

/// A digest of a node's member states in one range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeHash {
    /// The range.
    pub range: Range,
    /// Number of members in the range.
    pub count: u32,
    /// The wrapping sum of the hashes of their ids, versions and states.
    #[serde(with = "postcard::fixint::le")]
    pub sum: u64,
}

/// An anti-entropy request: hashes of ranges that may differ. See [`crate::reconcile`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compare {
    /// The sender's cluster. The full id is sent because the exchange can add members.
    pub cluster: ClusterId,
    /// The sender's hashes, for ascending and disjoint ranges.
    pub ranges: Vec<RangeHash>,
}

/// An anti-entropy response: all of the sender's member states in some small ranges. See
/// [`crate::reconcile`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summaries {
    /// The sender's cluster.
    pub cluster: ClusterId,
    /// The ranges, ascending and disjoint.
    pub ranges: Vec<Range>,
    /// The member states in those ranges, without profiles.
    pub items: Vec<(NodeId, Standing)>,
}

impl ClusterId {
    /// Derives the id of a cluster that forms by discovery. Nodes with the same cluster name get
    /// the same id.
    pub fn from_name(cluster_name: &str) -> Self {
        Self(xxhash_rust::xxh3::xxh3_128(cluster_name.as_bytes()))
    }

    /// The short form of the id that packets carry.
    pub fn tag(self) -> ClusterTag {
        let folded = self.0 ^ self.0 >> 64;
        ClusterTag((folded ^ folded >> 32) as u32)
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Debug for ClusterTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.0)
    }
}

impl Refusal {
    /// Whether the refusal is expected while clusters form and merge, and needs no action from an
    /// operator. That does not apply to the result of an explicit join: see [`Self::WrongDirection`].
    pub fn is_ordinary(&self) -> bool {
        matches!(
            self,
            Self::WrongDirection | Self::Busy | Self::Withdrawn | Self::Down
        )
    }
}

/// Deserializes a profile directly into an `Arc`. Serde's own implementation would box it first.
fn shared<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Arc<Profile>, D::Error> {
    Profile::deserialize(deserializer).map(Arc::new)
}

impl Failed {
    /// A declaration with no flag set.
    pub(crate) fn new(id: NodeId, life: Life, by: NodeId, reporters: u8) -> Self {
        Self {
            id,
            life,
            by,
            reporters,
            may_be_isolated: false,
            refused: false,
            heard: false,
        }
    }
}

impl Rumor {
    /// Whether the member left or was removed.
    pub(crate) fn is_leave(&self) -> bool {
        matches!(self, Self::Left { .. } | Self::Removed { .. })
    }

    /// Whether this is the record of a member whose port was found closed.
    pub(crate) fn is_refused_record(&self) -> bool {
        matches!(self, Self::Absent { refused: true, .. })
    }

    /// The id of the member that the update is about.
    pub fn id(&self) -> NodeId {
        match self {
            Self::Alive(profile) | Self::Absent { profile, .. } => profile.id(),
            Self::Failed(Failed { id, .. }) | Self::Left { id, .. } | Self::Removed { id, .. } => {
                *id
            }
        }
    }

    /// The state and version that the update reports.
    pub fn standing(&self) -> Standing {
        match self {
            Self::Alive(profile) => Standing::alive(profile.life),
            Self::Failed(failed) => Standing::failed(failed.life),
            Self::Left { life, .. } => Standing::left(*life),
            Self::Removed { admission, .. } => Standing::removed(*admission),
            Self::Absent { standing, .. } => *standing,
        }
    }
}

/// The sender or recipient of a packet: a node name and a gossip address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contact {
    /// The node's name. For a sender, the transport must have authenticated it.
    pub name: NodeName,
    /// The node's gossip address.
    pub address: SocketAddr,
}

impl Contact {
    /// The node's id.
    pub fn id(&self) -> NodeId {
        self.name.id()
    }
}
