//! `convoke`: the node, its options, views, events and errors.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use convoke::diagnose::Diagnosis;
use convoke::error::{
    ForceLeaveError, JoinError, LeaveError, RpcError, StartError, StoreError, TagsError,
};
use convoke::events::{Notice, Received, Subscription};
use convoke::network::Network;
use convoke::node::Node;
use convoke::options::{BoxFuture, Callbacks, Options};
use convoke::peer::{Peer, ResolveError};
use convoke::port_map::{PortError, PortMap};
use convoke::secret::Secret;
use convoke::stats::NodeStats;
use convoke::view::{Down, MemberState, MemberView, Partition, View};
use convoke::why::{Testimony, Witness};
use convoke_core::case::What;
use convoke_core::config::{Config, SplitBrain};
use convoke_core::member::{Fingerprint, Incarnation, Profile};
use convoke_core::message::ClusterId;
use convoke_core::name::{NodeName, OffsetError};
use convoke_core::output::{Change, Event, PartitionKind};
use convoke_core::stats::Stats;

use super::{has, is};

const _: usize = convoke::events::NOTICES_MAX;
const _: usize = convoke::why::WITNESSES_MAX;

fn uses_start_error(value: StartError)
where
    StartError: Send + Sync + Error + From<OffsetError> + From<TagsError> + From<StoreError>,
{
    match value {
        StartError::Offset(a) => has::<OffsetError>(a),
        StartError::Host(a) => has::<ResolveError>(a),
        StartError::PortTaken {
            purpose,
            address,
            setting,
        } => has::<(&'static str, SocketAddr, &'static str)>((purpose, address, setting)),
        StartError::PortsTaken { host, first, last } => {
            has::<(IpAddr, u16, u16)>((host, first, last))
        }
        StartError::PortMap(a) => has::<PortError>(a),
        StartError::Unreachable { address } => has::<SocketAddr>(address),
        StartError::Bind {
            purpose,
            address,
            setting,
            cause,
        } => has::<(&'static str, SocketAddr, &'static str, std::io::Error)>((
            purpose, address, setting, cause,
        )),
        StartError::Tags(a) => has::<TagsError>(a),
        StartError::Store(a) => has::<StoreError>(a),
        StartError::Identity(a) => has::<String>(a),
        _ => {}
    }
}

fn uses_store_error(value: StoreError)
where
    StoreError: Send + Sync + Error,
{
    match value {
        StoreError::InUse { dir, holder } => has::<(PathBuf, Option<u32>)>((dir, holder)),
        StoreError::OtherName { dir, found, wanted } => {
            has::<(PathBuf, NodeName, NodeName)>((dir, found, wanted))
        }
        StoreError::OtherCluster { dir, found, wanted } => {
            has::<(PathBuf, String, String)>((dir, found, wanted))
        }
        StoreError::Corrupt { file, cause } => has::<(PathBuf, String)>((file, cause)),
        StoreError::Newer { file, found, known } => {
            has::<(PathBuf, u32, u32)>((file, found, known))
        }
        StoreError::Io {
            action,
            path,
            cause,
        } => has::<(&'static str, PathBuf, std::io::Error)>((action, path, cause)),
        _ => {}
    }
}

fn uses_join_error(value: JoinError)
where
    JoinError: Send
        + Sync
        + Clone
        + Eq
        + Error
        + From<convoke_core::output::JoinError>
        + From<ResolveError>,
{
    match value {
        JoinError::Cluster(a) => has::<convoke_core::output::JoinError>(a),
        JoinError::Resolve(a) => has::<ResolveError>(a),
        JoinError::Stopped => {}
    }
    let _: fn(&JoinError) -> bool = JoinError::is_myself;
}

fn uses_leave_error(value: LeaveError)
where
    LeaveError: Send + Sync + Clone + Eq + Error + From<convoke_core::output::LeaveError>,
{
    match value {
        LeaveError::Cluster(a) => has::<convoke_core::output::LeaveError>(a),
        LeaveError::Stopped => {}
    }
}

fn uses_force_leave_error(value: ForceLeaveError)
where
    ForceLeaveError: Send + Sync + Clone + Eq + Error + From<convoke_core::output::ForceLeaveError>,
{
    match value {
        ForceLeaveError::Cluster(a) => has::<convoke_core::output::ForceLeaveError>(a),
        ForceLeaveError::Stopped => {}
    }
}

fn uses_tags_error(value: TagsError)
where
    TagsError: Send + Sync + Clone + Eq + Error + From<convoke_core::output::TagsError>,
{
    match value {
        TagsError::Cluster(a) => has::<convoke_core::output::TagsError>(a),
        TagsError::Stopped => {}
    }
}

fn uses_rpc_error(value: RpcError)
where
    RpcError: Send + Sync + Clone + Eq + Error,
{
    match value {
        RpcError::Unreachable { address, cause } => has::<(SocketAddr, String)>((address, cause)),
        RpcError::Timeout { address, after } => has::<(SocketAddr, Duration)>((address, after)),
        RpcError::Malformed { address } => has::<SocketAddr>(address),
        RpcError::OtherCluster => {}
        RpcError::Stopped => {}
        _ => {}
    }
}

fn uses_notice(value: Notice)
where
    Notice: Send + Sync + Clone + Debug + PartialEq,
{
    let _ = Notice {
        seq: is::<u64>(value.seq),
        at: is::<SystemTime>(value.at),
        since: is::<Option<SystemTime>>(value.since),
        event: is::<Event>(value.event),
    };
}

fn uses_received(value: Received)
where
    Received: Send + Sync + Clone + Debug + PartialEq,
{
    match value {
        Received::Notice(a) => has::<Arc<Notice>>(a),
        Received::Missed(a) => has::<u64>(a),
    }
}

fn uses_subscription(_: Subscription)
where
    Subscription: Send + Sync + Debug,
{
    fn next(this: &mut Subscription) -> impl Future<Output = Option<Received>> + Send {
        Subscription::next(this)
    }
}

fn uses_node(_: Node)
where
    Node: Send + Sync + Clone + Debug,
{
    fn start(options: Options) -> impl Future<Output = Result<Node, StartError>> + Send {
        Node::start(options)
    }
    fn start_subscribed(
        options: Options,
    ) -> impl Future<Output = Result<(Node, Subscription), StartError>> + Send {
        Node::start_subscribed(options)
    }
    let _: fn(&Node) -> &NodeName = Node::name;
    let _: fn(&Node) -> SocketAddr = Node::gossip_address;
    let _: fn(&Node) -> SocketAddr = Node::rpc_address;
    let _: fn(&Node) -> &[String] = Node::warnings;
    let _: fn(&Node) -> Arc<View> = Node::view;
    let _: fn(&Node) -> Subscription = Node::subscribe;
    fn join(this: &Node, peer: &Peer) -> impl Future<Output = Result<(), JoinError>> + Send {
        Node::join(this, peer)
    }
    fn leave(this: &Node) -> impl Future<Output = Result<(), LeaveError>> + Send {
        Node::leave(this)
    }
    fn force_leave(
        this: &Node,
        name: &NodeName,
    ) -> impl Future<Output = Result<(), ForceLeaveError>> + Send {
        Node::force_leave(this, name)
    }
    fn set_tags(
        this: &Node,
        tags: BTreeMap<String, String>,
    ) -> impl Future<Output = Result<(), TagsError>> + Send {
        Node::set_tags(this, tags)
    }
    fn set_discovery(this: &Node, on: bool) -> impl Future<Output = ()> + Send {
        Node::set_discovery(this, on)
    }
    fn set_autoclean(this: &Node, autoclean: Option<Duration>) -> impl Future<Output = ()> + Send {
        Node::set_autoclean(this, autoclean)
    }
    let _: fn(&Node) -> bool = Node::discovery_enabled;
    fn propose(this: &Node, peer: &Peer) -> impl Future<Output = Result<(), ResolveError>> + Send {
        Node::propose(this, peer)
    }
    fn fingerprints(
        this: &Node,
        limit: Duration,
    ) -> impl Future<Output = Vec<(NodeName, Result<Fingerprint, RpcError>)>> + Send {
        Node::fingerprints(this, limit)
    }
    fn why(
        this: &Node,
        about: &NodeName,
        limit: Duration,
    ) -> impl Future<Output = Vec<Witness>> + Send {
        Node::why(this, about, limit)
    }
    fn diagnose(this: &Node, peer: &Peer) -> impl Future<Output = Diagnosis> + Send {
        Node::diagnose(this, peer)
    }
    let _: fn(&Node, &NodeName) -> Option<Duration> = Node::rtt;
    let _: fn(&Node) -> NodeStats = Node::stats;
    fn shutdown(this: &Node) -> impl Future<Output = ()> + Send {
        Node::shutdown(this)
    }
    fn halt(this: &Node) -> impl Future<Output = ()> + Send {
        Node::halt(this)
    }
    let _: fn(&Node) = Node::abort;
    fn closed(this: &Node) -> impl Future<Output = ()> + Send {
        Node::closed(this)
    }
}

fn uses_options(value: Options)
where
    Options: Send + Sync + Clone + Debug,
{
    let _ = Options {
        name: is::<NodeName>(value.name),
        cluster_name: is::<String>(value.cluster_name),
        secret: is::<Secret>(value.secret),
        listen: is::<Option<SocketAddr>>(value.listen),
        rpc_listen: is::<Option<SocketAddr>>(value.rpc_listen),
        advertise: is::<Option<SocketAddr>>(value.advertise),
        data_dir: is::<Option<PathBuf>>(value.data_dir),
        engine: is::<Config>(value.engine),
        tags: is::<BTreeMap<String, String>>(value.tags),
        discovery: is::<bool>(value.discovery),
        callbacks: is::<Callbacks>(value.callbacks),
        network: is::<Arc<dyn Network>>(value.network),
        port_map: is::<Arc<dyn PortMap>>(value.port_map),
        ..value
    };
    let _: fn(NodeName, Secret) -> Options = Options::new;
}

fn uses_box_future(value: BoxFuture) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    value
}

fn uses_callbacks(_: Callbacks)
where
    Callbacks: Send + Sync + Clone + Default + Debug,
{
    fn on_prepare<F, Fut>(this: Callbacks, prepare: F) -> Callbacks
    where
        F: Fn(Change) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        Callbacks::on_prepare::<F, Fut>(this, prepare)
    }
    fn on_resume<F, Fut>(this: Callbacks, resume: F) -> Callbacks
    where
        F: Fn(Change, bool) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        Callbacks::on_resume::<F, Fut>(this, resume)
    }
    fn on_down<F, Fut>(this: Callbacks, down: F) -> Callbacks
    where
        F: Fn(bool) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        Callbacks::on_down::<F, Fut>(this, down)
    }
}

fn uses_node_stats(value: NodeStats)
where
    NodeStats: Send + Sync + Clone + Debug + Default + Eq,
{
    let _: &Stats = &value.engine;
    let _: &u32 = &value.awareness;
    let _: &u64 = &value.connections;
    let _: &u64 = &value.dials;
    let _: &u64 = &value.dials_failed;
    let _: &u64 = &value.handshakes_refused;
    let _: &u64 = &value.datagrams_sent;
    let _: &u64 = &value.streams_sent;
    let _: &u64 = &value.packets_received;
    let _: &u64 = &value.sends_dropped;
    let _: &u64 = &value.knocks_dropped;
    let _: &u64 = &value.malformed;
}

fn uses_view(_: View)
where
    View: Send + Sync + Clone + Debug,
{
    let _: fn(&View) -> &str = View::cluster_name;
    let _: fn(&View) -> ClusterId = View::cluster_id;
    let _: fn(&View) -> &NodeName = View::local;
    let _: fn(&View) -> Fingerprint = View::fingerprint;
    let _: fn(&View) -> bool = View::quorum;
    let _: fn(&View) -> Option<&Partition> = View::partition;
    let _: fn(&View) -> Option<&Down> = View::down;
    let _: fn(&View) -> usize = View::size;
    fn members(this: &View) -> impl Iterator<Item = &MemberView> {
        View::members(this)
    }
    let _: for<'s> fn(&'s View, &NodeName) -> Option<&'s MemberView> = View::member;
    fn running(this: &View) -> impl Iterator<Item = &NodeName> {
        View::running(this)
    }
    fn stopped(this: &View) -> impl Iterator<Item = &NodeName> {
        View::stopped(this)
    }
}

fn uses_member_view(value: MemberView)
where
    MemberView: Send + Sync + Clone + Debug + PartialEq,
{
    let _: &NodeName = &value.name;
    let _: &SocketAddr = &value.address;
    let _: &SocketAddr = &value.rpc_address;
    let _: &MemberState = &value.state;
    let _: &Incarnation = &value.incarnation;
    let _: &SystemTime = &value.since;
    let _: &Arc<str> = &value.version;
    let _: fn(&MemberView) -> &BTreeMap<String, String> = MemberView::tags;
    let _: fn(&MemberView) -> &Arc<Profile> = MemberView::profile;
}

fn uses_member_state(value: MemberState)
where
    MemberState: Send + Sync + Copy + Debug + Ord + Hash + Display,
{
    match value {
        MemberState::Alive => {}
        MemberState::Suspect => {}
        MemberState::Failed => {}
        MemberState::Left => {}
    }
    let _: fn(MemberState) -> bool = MemberState::is_running;
    let _: fn(MemberState) -> &'static str = MemberState::as_str;
}

fn uses_partition(value: Partition)
where
    Partition: Send + Sync + Clone + Debug + PartialEq,
{
    let _ = Partition {
        kind: is::<PartitionKind>(value.kind),
        unreachable: is::<Vec<NodeName>>(value.unreachable),
        share: is::<f64>(value.share),
        since: is::<SystemTime>(value.since),
    };
}

fn uses_down(value: Down)
where
    Down: Send + Sync + Copy + Debug + Eq,
{
    let _ = Down {
        policy: is::<SplitBrain>(value.policy),
        present: is::<usize>(value.present),
        all: is::<usize>(value.all),
        since: is::<SystemTime>(value.since),
        resumed: is::<bool>(value.resumed),
    };
}

fn uses_witness(value: Witness)
where
    Witness: Send + Sync + Clone + Debug + Eq,
{
    let _ = Witness {
        node: is::<NodeName>(value.node),
        answer: is::<Result<Vec<Testimony>, RpcError>>(value.answer),
    };
}

fn uses_testimony(value: Testimony)
where
    Testimony: Send + Sync + Clone + Debug + Eq,
{
    let _ = Testimony {
        at: is::<SystemTime>(value.at),
        incarnation: is::<Incarnation>(value.incarnation),
        what: is::<What>(value.what),
    };
}
