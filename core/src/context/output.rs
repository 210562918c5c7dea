//! The engine's outputs (packets, events, signals and deadlines) and the errors of its commands.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use strum::VariantArray;
use thiserror::Error;

#[doc(hidden)]
pub use super::event_kind::EventKind;
pub use super::update::Update;
pub use crate::members::membership::Membership;
use crate::model::config::SplitBrain;
use crate::model::member::{Life, Profile};
use crate::model::name::{NodeId, NodeName};
use crate::model::time::Instant;
use crate::voting::{Elections, Removal, VotePacket};
use crate::wire::marker::MarkerPacket;
pub use crate::wire::message::{Class, Intent, Target};
use crate::wire::message::{Contact, Packet, Refusal};

/// An action for the driver, from [`Engine::poll_output`](crate::Engine::poll_output).
/// [`Output::Timeout`] comes last, and nothing else follows until the next input.
#[derive(Clone, Debug, PartialEq)]
pub enum Output {
    /// Send a packet.
    Transmit(Transmit),
    /// Run a port check: send the member's gossip port a UDP datagram that a running node ignores.
    /// If its host returns ICMP port unreachable, call
    /// [`Engine::handle_refused`](crate::Engine::handle_refused). Ignore any other result.
    PortCheck(Contact),
    /// Deliver an event to the application.
    Event(Event),
    /// Act on a change of the local node.
    Signal(Signal),
    /// The result of [`Engine::member`](crate::Engine::member) for this id has changed. The member
    /// may no longer be listed.
    Changed(NodeId),
    /// A running member, which may be this node, has changed its profile. For the tags of another member,
    /// this follows the [`Event::TagsChanged`].
    Updated(Update),
    /// The events so far no longer add up to the member list, so an application that follows them must read
    /// it again. When this node leaves or changes its cluster, its peers drop out without an event.
    MembersReset,
    /// The node now shares its keys and messages with other nodes than before: it has a new cluster ID, or
    /// has entered a cluster whose keys take precedence over its own. This is the effect on its keys.
    Moved(Keys),
    /// Other members have declared this node failed. To them it was gone, even if it has refuted that since.
    DeclaredFailed,
    /// Send a voting packet, encoded by [`codec::encode_vote`](crate::codec::encode_vote), as its
    /// [class](VotePacket::class) says. Quorum depends on it.
    Vote(Contact, Box<VotePacket>),
    /// Write [`Engine::vote_record`](crate::Engine::vote_record) and the membership durably, and then pass
    /// this revision to [`Engine::votes_stored`](crate::Engine::votes_stored). Quorum depends on it.
    StoreVotes(u64),
    /// [`Engine::reaped_record`](crate::Engine::reaped_record) has changed. Storing it is optional, and may wait.
    StoreReaped {
        /// Whether a restarted node could not learn of the change from other members.
        is_urgent: bool,
        /// Whether the record has dropped its oldest members for lack of room.
        is_full: bool,
    },
    /// Open a TCP connection to this suspect's gossip address, close it, and call
    /// [`Engine::handle_host_check`](crate::Engine::handle_host_check). A node that waits for the CPU gives
    /// more time only to a suspect whose host answered. Optional.
    HostCheck(Contact),
    /// Send a marker as a datagram, encoded by [`codec::encode_marker`](crate::codec::encode_marker). Only
    /// measurements of gossip depend on it.
    Marker(Contact, MarkerPacket),
    /// The state of the elections has changed to this.
    Elections(Elections),
    /// This member has answered from another cluster, although it was not known to have left. It now
    /// counts as left. The driver should log that.
    Elsewhere(Contact),
    /// Call [`Engine::handle_timeout`](crate::Engine::handle_timeout) at this time. It replaces any
    /// earlier deadline. `None` means that no timer is pending.
    Timeout(Option<Instant>),
}

/// A packet to send.
#[derive(Clone, Debug, PartialEq)]
pub struct Transmit {
    /// The recipient.
    pub to: Target,
    /// Whether to use a datagram or a stream.
    pub class: Class,
    /// The packet, for [`codec::encode`](crate::codec::encode).
    pub packet: Packet,
    /// Why the node asks to join, if the packet is a join request. A driver may pace those of discovery.
    pub join_intent: Option<Intent>,
}

/// A change in the cluster, as this node sees it.
///
/// A member that has already failed or left when this node first hears of it is listed without an event.
/// Its first event may then be [`Event::MemberForgotten`]. When this node leaves its cluster or is
/// removed, the event names only this node, although all its peers drop out of its member list.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// A member joined, or returned after it had failed or left. A member that restarts before anyone
    /// notices its stop joins again, without a failure or a leave in between.
    MemberJoined(Arc<Profile>),
    /// This node started to suspect a member.
    MemberSuspected(MemberEvent),
    /// A suspected member refuted the suspicion or, under overload, answered a probe late.
    MemberRefuted(MemberEvent),
    /// A member was declared failed.
    MemberFailed {
        /// The member.
        member: MemberEvent,
        /// Whether its port was found closed, which means that its process ended. Otherwise it only
        /// stopped responding, and the cause may be the network.
        refused: bool,
    },
    /// A member announced its leave or stop, or was found in another cluster.
    MemberLeft(MemberEvent),
    /// An operator removed a member.
    MemberRemoved(MemberEvent),
    /// A failed or left member was reaped from the member list: see
    /// [`Config::autoclean`](crate::Config::autoclean).
    #[doc(alias = "reaped")]
    MemberForgotten(MemberEvent),
    /// A member's tags changed.
    TagsChanged(Arc<Profile>),
    /// Several members became unreachable at about the same time, or this node is isolated.
    PartitionDetected(Partition),
    /// The partition ended: the network recovered, or the unreachable members left, were removed or
    /// were reaped. If all but one of them have returned, the event follows after
    /// [`Config::suspicion_max`](crate::Config::suspicion_max), and that member is an ordinary failure.
    ///
    /// If only one member was cut off, the others emit this event without a preceding
    /// [`Event::PartitionDetected`]. Until it returns, such a member looks like a crashed one.
    PartitionHealed {
        /// The duration of the partition.
        lasted: Duration,
        /// The estimated number of sides: this node's, plus those that the returning members
        /// report. Members that restarted in between report none. It is 2 on a node that was
        /// isolated, and 1 if most of the unreachable members did not return.
        sides: usize,
    },
    /// The split-brain policy downed this node, which should stop serving until
    /// [`Event::Restored`]. It remains a member, and other nodes are not told.
    Downed(Downed),
    /// This node is no longer down, because the partition ended or its side now stays up.
    Restored,
    /// This node lost quorum.
    QuorumLost,
    /// This node gained quorum.
    QuorumGained,
}

/// The member that an event is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberEvent {
    /// The member's name.
    pub name: NodeName,
    /// The member's version at the time of the event.
    pub life: Life,
}

/// Why and when the split-brain policy downed this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Downed {
    /// The policy that applied.
    pub policy: SplitBrain,
    /// Number of members on this node's side at that time, including itself.
    pub present: usize,
    /// Number of members on all sides at that time.
    pub all: usize,
    /// When the node went down.
    pub since: Instant,
    /// Whether the node was already down when this process started.
    pub resumed: bool,
}

/// An active partition, as this node sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct Partition {
    /// The kind of partition.
    pub kind: PartitionKind,
    /// The unreachable members, sorted by name.
    pub unreachable: Vec<NodeName>,
    /// The unreachable fraction of all live and failed members, from 0 to 1.
    pub share: f64,
    /// Whether this side has quorum.
    pub quorum: bool,
    /// When the partition began.
    pub since: Instant,
}

/// The kind of a partition, as this node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, VariantArray)]
pub enum PartitionKind {
    /// Several members became unreachable at about the same time.
    #[doc(alias = "partition")]
    Cut,
    /// Packets arrive from the other side, but this side's packets do not arrive there. Either this
    /// side still hears at least a quarter of the unreachable members, or this node receives
    /// packets but no replies. The side that receives nothing cannot detect the direction.
    OneWay,
    /// This node receives no packets from any member.
    Isolated,
}

impl PartitionKind {
    /// The name, as in the HTTP API and the metrics.
    #[doc(hidden)]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Cut => "cut",
            Self::OneWay => "one-way",
            Self::Isolated => "isolated",
        }
    }
}

/// A change of the local node that the driver must act on.
#[derive(Clone, Debug, PartialEq)]
pub enum Signal {
    /// The node is about to change cluster. Let the application stop and clear its state, then call
    /// [`Engine::prepared`](crate::Engine::prepared).
    Prepare(Change),
    /// The change announced by [`Signal::Prepare`] has ended, and the application may continue.
    Resume(Change),
    /// The node has entered a cluster, and must do this with its keys before it exchanges any. It comes
    /// before the members of that cluster.
    Entered(Keys),
    /// The join started by [`Engine::join`](crate::Engine::join) has ended, with this effect on the keys.
    JoinEnded(Result<Keys, JoinError>),
    /// The leave started by [`Engine::leave`](crate::Engine::leave) has ended. The leave messages
    /// were acknowledged, or the wait timed out.
    LeaveEnded,
    /// The removal of this member, which [`Engine::remove`](crate::Engine::remove) left pending, has ended as
    /// [`Removal::Done`] or [`Removal::Unconfirmed`]. One signal answers all pending commands for the member.
    RemovalEnded(NodeId, Removal),
    /// This node's membership changed. Store it for the next start.
    Membership(Membership),
    /// The application must stop serving (`true`) or may resume (`false`). See [`Event::Downed`].
    Down(bool),
    /// An operator removed this node. It has no quorum until it joins or leaves a cluster, and its
    /// discovery is off.
    Removed,
    /// Another process holds this node's name, so this node is out as if it were removed. Of two
    /// processes with one name, the one that was admitted last keeps it, or else the one that started first.
    NameConflict {
        /// The other process's gossip address.
        winner: SocketAddr,
    },
    /// A join request from or to this node was refused. The driver should log it.
    Refused {
        /// The other node.
        peer: Contact,
        /// `true` if this node refused the peer, and `false` if the peer refused this node.
        by_us: bool,
        /// The reason.
        refusal: Refusal,
    },
}

/// What becomes of a node's cluster-wide keys when it joins a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Keys {
    /// Nothing. The target was added to this node's cluster, or its side had no keys.
    #[default]
    Kept,
    /// They merge with those of another side of the same cluster. The later write of each key wins.
    Merged,
    /// They were written before the node's first cluster, and lose every conflict with that cluster's.
    Demoted,
    /// The cluster's keys replace them.
    Replaced,
}

/// A change of cluster that the application may need to prepare for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// This node joins another cluster.
    Join,
    /// This node leaves its cluster.
    Leave,
    /// This node was removed, or lost its name to another process. The engine does not wait for
    /// [`Engine::prepared`](crate::Engine::prepared).
    Removed,
}

/// Why a join failed. Except after [`JoinError::Incomplete`], the node is still in its previous
/// cluster.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum JoinError {
    /// The target is this node.
    #[error("this node cannot join itself")]
    Myself,
    /// The target is already a member of this node's cluster.
    #[error("already in the cluster")]
    AlreadyInCluster,
    /// Another join or a leave is in progress.
    #[error("another join or leave is in progress: wait for it to finish")]
    Busy,
    /// The target refused the request. With [`Refusal::WrongDirection`], the target has declined to be
    /// added, and has to join this node instead.
    #[error("{}", describe_refusal(.by, .refusal))]
    Refused {
        /// The node that refused.
        by: NodeName,
        /// The reason.
        refusal: Refusal,
    },
    /// The driver could not reach the target. The text describes the cause.
    #[error("{0}")]
    Unreachable(String),
    /// The target did not respond within this timeout.
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// The node joined the new cluster, but did not receive the full member list within this
    /// timeout. Its keys are replaced.
    #[error(
        "joined, but did not receive the full member list within {0:?}: check the cluster status again shortly"
    )]
    Incomplete(Duration),
}

fn describe_refusal(by: &NodeName, refusal: &Refusal) -> String {
    if *refusal == Refusal::WrongDirection {
        format!(
            "nothing has changed: this join would put the cluster's keys at risk, because {by} has \
             keys or leaders of its own, or has left a cluster. That node has to join this one instead"
        )
    } else {
        format!("refused by {by}: {refusal}")
    }
}

/// Why a leave did not start.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum LeaveError {
    /// The node is alone.
    #[error("not in a cluster")]
    NotInCluster,
    /// A join or another leave is in progress.
    #[error("another join or leave is in progress: wait for it to finish")]
    Busy,
}

/// Why a member was not removed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ForceLeaveError {
    /// The name is this node's own. Use [`Engine::leave`](crate::Engine::leave) instead.
    #[error("this node cannot remove itself: use leave instead")]
    Myself,
    /// No member has that name.
    #[error("not in the cluster")]
    NotInCluster,
    /// This node [has no quorum](crate::Engine::lacks_quorum_to_remove). Nothing has changed.
    #[error("this node has no quorum")]
    NoQuorum,
}

/// The tags exceed [`TAGS_BYTES_MAX`](crate::member::TAGS_BYTES_MAX).
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("tags are too large: keys and values are limited to {max} bytes in total", max = crate::model::member::TAGS_BYTES_MAX)]
pub struct TagsError;
