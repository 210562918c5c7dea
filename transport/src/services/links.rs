//! The connections of the services: one for each peer in use, opened on demand by either side.
//!
//! Sending never waits. A message that exceeds a queue's budget is dropped, and the state machine
//! repairs the loss. QUIC closes a connection that has been idle for 30 s. One whose peer is no longer
//! running is closed at once, which releases its slot and its queue.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use convoke_core::services::Message;
use convoke_core::{ClusterId, Instance, Instant, NodeId, NodeName};
use quinn::ClientConfig;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::{sleep, timeout};
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::call::{Handlers, Lanes};
use super::lifecycle::Status;
use super::link::{self, Connected, Frame, NOT_A_MEMBER, Outgoing, Process};
use super::lock;
use super::task::Input;
use super::undialed::Undialed;
use crate::error::RpcError;
use crate::host::runtime::timeout::within;
use crate::identity::SERVICES_ALPN;
use crate::links::quic::canonical;
use crate::links::quic::peers::Admitted;
use crate::links::rpc;
use crate::links::shared::Shared;
use crate::view::publish::Published;
use crate::view::stats::ServiceStats;
use crate::view::{Entries, MemberView, View};

/// Maximum number of connections, inbound and outbound together. It also bounds the number of members
/// that one query can reach.
const CONNECTIONS_MAX: usize = 4096;
/// Handshakes that this node starts at a time.
const DIALS_MAX: usize = 64;
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
/// Minimum time between a failed dial and the next dial to the same peer.
const REDIAL_DELAY: Duration = Duration::from_millis(250);
/// Bytes that may be queued for one peer, and for all of them.
const PEER_BYTES_MAX: usize = 8 << 20;
const QUEUED_BYTES_MAX: usize = 64 << 20;
/// A connection that this node has not used for this long may be about to time out, and is replaced.
const UNUSED_MAX: Duration = Duration::from_secs(25);
/// How long a peer that has just joined may take to appear in the view.
const ADMISSION_WAIT: Duration = Duration::from_secs(1);

#[derive(Clone)]
struct Link {
    frames: mpsc::UnboundedSender<Frame>,
    room: Arc<Semaphore>,
    connected: watch::Receiver<Connected>,
    /// The peer's process when the link was made.
    instance: Instance,
    used: Instant,
}

/// The sums over the open connections.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Traffic {
    pub(super) bytes_sent: u64,
    pub(super) datagrams_received: u64,
}

pub(super) struct Links {
    pub(super) shared: Arc<Shared>,
    pub(super) published: Arc<Published>,
    pub(super) inputs: mpsc::Sender<Input>,
    pub(super) handlers: Handlers,
    pub(super) stats: Mutex<ServiceStats>,
    pub(super) status: watch::Sender<Status>,
    /// The calls that this node is making or serving. Closed when it drains.
    pub(super) calls: TaskTracker,
    /// The handlers that are running or waiting for calls from before the drain. Closed when that begins.
    pub(super) handling: TaskTracker,
    pub(super) lanes: Lanes,
    pub(super) undialed: Mutex<Undialed>,
    /// The links that may have unacknowledged messages.
    sending: TaskTracker,
    /// Shared by the services task, callers and connections; never held across an await.
    table: Mutex<BTreeMap<NodeId, Link>>,
    /// The running process of each peer that has a connection or a dial, even if it is not in `table`.
    processes: Mutex<BTreeMap<NodeId, watch::Sender<Option<Instance>>>>,
    room: Arc<Semaphore>,
    connections: Arc<Semaphore>,
    dials: Semaphore,
    client: OnceLock<ClientConfig>,
}

impl Links {
    pub(super) fn new(
        shared: Arc<Shared>,
        published: Arc<Published>,
        inputs: mpsc::Sender<Input>,
    ) -> Self {
        Self {
            shared,
            published,
            inputs,
            handlers: Handlers::new(),
            stats: Mutex::default(),
            status: watch::Sender::default(),
            calls: TaskTracker::new(),
            handling: TaskTracker::new(),
            lanes: Lanes::default(),
            undialed: Mutex::default(),
            sending: TaskTracker::new(),
            table: Mutex::default(),
            processes: Mutex::default(),
            room: Arc::new(Semaphore::new(QUEUED_BYTES_MAX)),
            connections: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
            dials: Semaphore::new(DIALS_MAX),
            client: OnceLock::new(),
        }
    }

    pub(super) fn view(&self) -> Arc<View> {
        self.published.view.load_full()
    }

    pub(super) fn open(&self) -> usize {
        CONNECTIONS_MAX - self.connections.available_permits()
    }

    pub(super) fn traffic(&self) -> Traffic {
        let mut traffic = Traffic::default();
        for link in lock(&self.table).values() {
            if let Some(Ok(connection)) = &*link.connected.borrow() {
                let stats = connection.stats();
                traffic.bytes_sent += stats.udp_tx.bytes;
                traffic.datagrams_received += stats.udp_rx.datagrams;
            }
        }
        traffic
    }

    /// Counts a call as in progress, or returns `None` if the node is draining.
    pub(super) fn begin_call(&self) -> Option<TaskTrackerToken> {
        let token = self.calls.token();
        (!self.calls.is_closed()).then_some(token)
    }

    /// Counts a handler as in progress, or returns `None` from the very start of a drain. The node's own
    /// calls are accepted for longer: until these handlers have ended and its leaders have stepped down.
    pub(super) fn begin_handling(&self) -> Option<TaskTrackerToken> {
        let token = self.handling.token();
        (!self.handling.is_closed()).then_some(token)
    }

    /// Ends the present message streams, and waits until peers have acknowledged them.
    pub(super) async fn finish_sending(&self) {
        self.sending.close();
        lock(&self.table).clear();
        self.sending.wait().await;
    }

    pub(super) fn send(
        self: &Arc<Self>,
        to: NodeId,
        (cluster, entries): (ClusterId, Entries),
        message: &Message,
    ) {
        let view = self.view();
        // The services have yet to follow the node into its new cluster.
        if view.moves.entries != entries {
            return;
        }
        let bytes = link::encode(cluster, &view, message);
        let size = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        let queue = || {
            let member = view.members.by_id(to)?;
            let link = self.link(member)?;
            let reserve = |room: Arc<Semaphore>, limit: usize, scope: &str| {
                let (name, limit) = (&member.name, limit >> 20);
                let words = || {
                    format!("({name}) misses messages: the {limit} MiB queue for {scope} is full")
                };
                let full = |_: &_| self.shared.log_limited(member.rpc_address, words);
                room.try_acquire_many_owned(size).inspect_err(full).ok()
            };
            let room = [
                reserve(link.room, PEER_BYTES_MAX, "this member")?,
                reserve(self.room.clone(), QUEUED_BYTES_MAX, "all members")?,
            ];
            link.frames.send(Frame { bytes, _room: room }).ok()
        };
        let is_queued = queue().is_some();
        let mut stats = lock(&self.stats);
        match is_queued {
            true => stats.bytes_sent += u64::from(size),
            false => stats.messages_dropped += 1,
        }
    }

    /// The connection to a member, for a call.
    pub(super) async fn connection(
        self: &Arc<Self>,
        member: &MemberView,
    ) -> Result<Admitted, String> {
        let link = self.link(member);
        let mut link = link.ok_or_else(|| format!("this node {}", at_limit()))?;
        let connected = link.connected.wait_for(Option::is_some).await;
        let connected = connected.ok().and_then(|connected| connected.clone());
        connected.unwrap_or_else(|| Err("the connection was closed".into()))
    }

    /// Serves a connection that a peer opened, if that peer is or soon becomes a member.
    pub(super) fn accept(self: &Arc<Self>, connection: Admitted, peer: NodeName) {
        let Some(slot) = self.slot(canonical(connection.remote_address())) else {
            let reason = format!("the member {}", at_limit());
            return connection.close(0_u32.into(), reason.as_bytes());
        };
        let links = self.clone();
        self.shared.tasks.spawn(async move {
            let _slot = slot;
            let running = |view: &View| view.running_member(&peer).cloned();
            let Ok(member) = timeout(ADMISSION_WAIT, links.published.wait(running)).await else {
                return connection.close(NOT_A_MEMBER, b"not a member");
            };
            let (link, outgoing) = links.new_link(&member);
            links.insert(peer.id(), link);
            lock(&links.undialed).on_dialed(peer.id());
            link::serve(&links, connection, outgoing, links.follow(&member)).await;
            links.forget_closed();
        });
    }

    /// Ends the connections to processes that are no longer running members.
    pub(super) fn retire(&self) {
        let processes = lock(&self.processes);
        // Read under the lock, so that an older view never follows a newer one.
        let view = self.view();
        for (id, current) in &*processes {
            publish_process(current, &view, *id);
        }
        drop(processes);
        lock(&self.undialed).retain(|id| running_process(&view, id).is_some());
        lock(&self.table).retain(|id, link| running_process(&view, *id) == Some(link.instance));
    }

    /// Dials a peer whose connection is draining, unless a newer connection exists. The peer then
    /// also switches to the new connection.
    pub(super) fn replace(self: &Arc<Self>, peer: &NodeName) {
        let (view, now) = (self.view(), self.shared.now());
        let Some(member) = view.running_member(peer) else {
            return;
        };
        let is_usable = |link: &Link| link.is_usable(member, now);
        if !lock(&self.table).get(&peer.id()).is_some_and(is_usable) {
            self.link(member);
        }
    }

    /// Drops the links, which keep the socket open, and the call handlers, which may own handles to the node.
    pub(super) fn clear(&self) {
        self.connections.close();
        lock(&self.table).clear();
        self.handlers.close();
    }

    fn link(self: &Arc<Self>, member: &MemberView) -> Option<Link> {
        let (now, mut table) = (self.shared.now(), lock(&self.table));
        if let Some(link) = table.get_mut(&member.name.id())
            && link.is_usable(member, now)
        {
            link.used = now;
            return Some(link.clone());
        }
        lock(&self.undialed).on_wanted(member.name.id());
        let slot = self.slot(member.rpc_address)?;
        let (link, outgoing) = self.new_link(member);
        table.insert(member.name.id(), link.clone());
        drop(table);
        let (links, member) = (self.clone(), member.clone());
        self.shared.tasks.spawn(async move {
            let _slot = slot;
            let mut process = links.follow(&member);
            let dialed = tokio::select! {
                biased;
                _ = process.current.wait_for(Option::is_none) => {
                    Err(format!("{} is no longer running", member.name))
                }
                dialed = links.dial(&member) => dialed,
            };
            match dialed {
                Ok(connection) => link::serve(&links, connection, outgoing, process).await,
                Err(cause) => {
                    tracing::debug!(node = %links.shared.name(), member = %member.name, "{cause}");
                    lock(&links.stats).dials_failed += 1;
                    outgoing.connected.send_replace(Some(Err(cause)));
                    sleep(REDIAL_DELAY).await;
                    drop(outgoing);
                }
            }
            links.forget_closed();
        });
        Some(link)
    }

    fn slot(&self, peer: SocketAddr) -> Option<OwnedSemaphorePermit> {
        let slot = self.connections.clone().try_acquire_owned().ok();
        if slot.is_none() && !self.connections.is_closed() {
            let words = || format!("gets no connection, because this node {}", at_limit());
            self.shared.log_limited(peer, words);
        }
        slot
    }

    fn follow(&self, member: &MemberView) -> Process {
        let (id, mut processes) = (member.name.id(), lock(&self.processes));
        let current = processes.entry(id).or_default();
        publish_process(current, &self.view(), id);
        Process {
            instance: member.profile().instance,
            current: current.subscribe(),
        }
    }

    async fn dial(&self, member: &MemberView) -> Result<Admitted, String> {
        let _turn = self.dials.acquire().await;
        lock(&self.undialed).on_dialed(member.name.id());
        let identity = &self.shared.identity;
        let config = self
            .client
            .get_or_init(|| identity.client_config(SERVICES_ALPN));
        let address = rpc::address(&self.shared, member);
        let connecting = rpc::connect(&self.shared, config, &member.name, address);
        let after = DIAL_TIMEOUT;
        let connected = within(after, connecting).await;
        let connected = connected.unwrap_or(Err(RpcError::Timeout { address, after }));
        connected.map_err(|error| error.to_string())
    }

    fn new_link(&self, member: &MemberView) -> (Link, Outgoing) {
        // Bounded in bytes: every frame holds permits of `room`.
        let (sender, frames) = mpsc::unbounded_channel();
        let connected = watch::Sender::new(None);
        let link = Link {
            frames: sender,
            room: Arc::new(Semaphore::new(PEER_BYTES_MAX)),
            connected: connected.subscribe(),
            instance: member.profile().instance,
            used: self.shared.now(),
        };
        let outgoing = Outgoing {
            frames,
            connected,
            _sending: (!self.sending.is_closed()).then(|| self.sending.token()),
        };
        (link, outgoing)
    }

    fn insert(&self, peer: NodeId, link: Link) {
        let mut table = lock(&self.table);
        // A link that outlived `clear` would keep the socket open.
        if !self.connections.is_closed() {
            table.insert(peer, link);
        }
    }

    fn forget_closed(&self) {
        lock(&self.table).retain(|_, link| !link.frames.is_closed());
        lock(&self.processes).retain(|_, current| !current.is_closed());
    }
}

impl Link {
    fn is_usable(&self, member: &MemberView, now: Instant) -> bool {
        let is_draining = matches!(&*self.connected.borrow(), Some(Ok(it)) if it.is_draining());
        !self.frames.is_closed()
            && !is_draining
            && self.instance == member.profile().instance
            && now - self.used < UNUSED_MAX
    }
}

fn running_process(view: &View, id: NodeId) -> Option<Instance> {
    let member = view.members.by_id(id)?;
    member.state.is_running().then(|| member.profile().instance)
}

fn publish_process(current: &watch::Sender<Option<Instance>>, view: &View, id: NodeId) {
    let found = running_process(view, id);
    current.send_if_modified(|current| std::mem::replace(current, found) != found);
}

fn at_limit() -> String {
    format!("has reached its limit of {CONNECTIONS_MAX} service connections")
}
