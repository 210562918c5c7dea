//! Requests from a [`Node`](crate::Node) handle to the driver.
//!
//! Commands run in queue order. A dropped reply means that the node has stopped.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use convoke_core::absentees::Absentees;
use convoke_core::marker::Marker;
use convoke_core::output::{ForceLeaveError, JoinError, Keys, LeaveError, TagsError};
use convoke_core::voting::{Bootstrap, ElectionError, ElectionName, Removal};
use convoke_core::{
    Admission, ClusterId, Departure, DiscoveryStep, Instant, KnownPeer, NodeId, NodeName, Redial,
    State, Target,
};
use tokio::sync::oneshot;

use crate::storage::absent_file::AbsentList;
use crate::storage::writer::StateWriter;
use crate::view::serving::{InstancesWord, KeyState, NotServing};
use crate::view::{Entries, View};

/// Where the outcome of a command goes.
pub(crate) type Reply<T> = oneshot::Sender<T>;
pub(crate) type JoinReply = Reply<JoinEnd>;
pub(crate) type LeaveReply = Reply<Result<LeaveEnd, LeaveError>>;
pub(crate) type Former = (Vec<KnownPeer>, Vec<(NodeId, Admission)>);
pub(crate) type RemovalReply = Reply<Result<Removal, ForceLeaveError>>;

/// How a [`Command::Join`] has ended.
#[derive(Debug)]
pub(crate) struct JoinEnd {
    pub(crate) result: Result<Keys, JoinError>,
    /// The last view of the node's former cluster, if the join has moved the node.
    pub(crate) former: Option<Arc<View>>,
}

/// How a [`Command::Leave`] has ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaveEnd {
    /// See [`Engine::is_leave_unconfirmed`](convoke_core::Engine::is_leave_unconfirmed).
    pub(crate) is_unconfirmed: bool,
}

/// An entry of [`Command::ListReaped`].
#[derive(Debug)]
pub(crate) struct Reaped {
    pub(crate) peer: KnownPeer,
    /// When it failed or left.
    pub(crate) since: Option<SystemTime>,
    /// When it was reaped.
    pub(crate) at: SystemTime,
    pub(crate) redial: Redial,
}

/// A request from the application.
#[derive(Debug)]
pub(crate) enum Command {
    /// Join the cluster of the target.
    Join(Target, JoinReply),
    /// Leave gracefully.
    Leave(Departure, LeaveReply),
    /// Remove members, with one vote and one write.
    ForceLeave {
        members: Vec<(NodeName, RemovalReply)>,
        without_quorum: bool,
    },
    /// Replace this node's tags, the reason that its held tags are withdrawn, and its word about those.
    SetTags(
        BTreeMap<String, String>,
        Option<NotServing>,
        InstancesWord,
        Reply<Result<(), TagsError>>,
    ),
    /// Turn discovery on or off.
    SetDiscovery(bool, Reply<()>),
    /// Change how long failed and left members are kept.
    SetAutoclean(Option<Duration>, Reply<()>),
    /// Change whether one node is named to form the cluster.
    SetHasFounder(bool, Reply<()>),
    /// Change how many voters the cluster is meant to have.
    SetIntendedVoters(u32, Reply<()>),
    /// Replace the bootstrap condition.
    SetBootstrap(Bootstrap, Reply<()>),
    /// Report the progress of discovery, which a new node waits for.
    Discovery(DiscoveryStep),
    /// The operator has changed the seeds.
    SeedsReplaced(Reply<()>),
    /// Count the members that are unreachable and did not leave.
    CountUnreachable(Reply<usize>),
    /// Campaign in an election, for a lease of this length.
    Campaign(ElectionName, Duration, Reply<Result<(), ElectionError>>),
    /// End a campaign. Release its lease if the flag is true, and otherwise let the lease expire.
    EndCampaign(ElectionName, bool, Reply<()>),
    /// Release a grant whose campaign has ended, by its token and key.
    Release(ElectionName, u64, u64, Reply<()>),
    /// Start a vote that makes all later election tokens larger than the given number.
    RaiseTokenFloor(u64, Reply<Result<(), ElectionError>>),
    /// Keep this node's list of election leaders up to date for this long.
    ObserveElections(Duration),
    /// Advertise another gossip address.
    SetAddress(SocketAddr),
    /// Announce whether this node holds keys of the key-value state, or has long lacked them.
    AnnounceKeys(KeyState),
    /// The disk has the keys as these entries have left them.
    KeysStored(Entries),
    /// List the known peers and the tombstones.
    ListFormer(Reply<Former>),
    /// Give up the name to the process that answers at the advertised address.
    ConcedeName,
    /// Discovery found an address.
    Propose(Target),
    /// The target has begun to answer, so a dial that waits for it need not wait for its next retransmission.
    Redial(Target),
    /// List the members that are not running.
    ListAbsent(Reply<AbsentList>),
    /// The same without workers.
    ListAbsentVoters(Reply<Absentees>),
    /// List the reaped members whose addresses are known.
    ListReaped(Reply<Vec<Reaped>>),
    /// List the last states of those that were reaped within this time.
    ReapedWithin(Duration, Reply<Vec<State>>),
    /// Record the absent members that other nodes of this cluster reported, and reply with the full
    /// list.
    LearnAbsent(ClusterId, AbsentList, Reply<AbsentList>),
    /// Start to gossip a marker, and reply with the time at which it was sent.
    SendMarker(Marker, Reply<Instant>),
    /// List the markers that have arrived for this measurement run, with their arrival times.
    ListMarkers(u64, Reply<Vec<(u16, Instant)>>),
    /// Write a checkpoint. The writer reports the result.
    Persist(Reply<StateWriter>),
    /// Write the record of absent members, if it has changed.
    PersistAbsent(Reply<()>),
}
