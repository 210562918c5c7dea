//! The application's handle to a running node.
//!
//! Reads use published snapshots and never wait. Changes are queued for the protocol task.

mod absent;
mod bind;
mod credentials;
pub(crate) mod discovery;
mod lifecycle;
mod messaging;
mod monitor;
mod rotation;
mod services;
mod start;
mod tags;
mod unresolved;

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, SystemTime};

use convoke_core::voting::Bootstrap;
use convoke_core::{Departure, Fingerprint, NodeName, Target};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::Removal;
use crate::command::{Command, Reply};
use crate::diagnose::{self, Diagnosis};
use crate::error::{
    ForceLeaveError, JoinError, LeaveError, RpcError, StartError, StoreError, TagsError,
};
use crate::events::Subscription;
use crate::health::Health;
use crate::node::start::{Started, start};
use crate::options::Options;
use crate::peer::{Peer, ResolveError};
use crate::quic::input::Input;
use crate::quic::peers::Port;
use crate::rpc::RpcClient;
use crate::stats::NodeStats;
use crate::view::View;
use crate::why::{self, Witness};

/// The deadline of [`Node::flush`].
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// A running node. Clones are handles to the same one; when the last handle is dropped, the node
/// ends as by [`Node::abort`].
#[derive(Clone)]
pub struct Node(Arc<Inner>);

/// A handle that does not keep the node running.
#[derive(Clone, Debug)]
pub(crate) struct WeakNode(Weak<Inner>);

impl WeakNode {
    pub(crate) fn upgrade(&self) -> Option<Node> {
        self.0.upgrade().map(Node)
    }
}

struct Inner {
    started: Started,
    rpc: RpcClient,
    /// The attached discovery strategies.
    watches: Mutex<Vec<Weak<convoke_discovery::Watch>>>,
}

impl Node {
    /// Starts a node: takes its ports and its data directory, and, where that remembers a
    /// cluster, begins to return to it. Must be called within a tokio runtime, on which the
    /// node's tasks run.
    ///
    /// Not cancel safe: a start that is dropped half-way leaves no node, but may leave its data
    /// directory made.
    ///
    /// # Errors
    /// When the name gives no port, a port is taken, the data directory can't be used, the tags or
    /// the cluster name are too large, or [`Options::engine`] is invalid. Nothing is left running.
    pub async fn start(options: Options) -> Result<Self, StartError> {
        Self::start_subscribed(options).await.map(|(node, _)| node)
    }

    /// Starts a node as [`Node::start`] does, with a subscription that misses nothing: who returns to a
    /// cluster may be a member before [`Node::subscribe`] can be called. Not cancel safe, as that.
    ///
    /// # Errors
    /// As of [`Node::start`].
    pub async fn start_subscribed(options: Options) -> Result<(Self, Subscription), StartError> {
        let (started, notices) = start(options).await?;
        let rpc = RpcClient::new(started.shared.clone());
        let watches = Mutex::default();
        Ok((
            Self(Arc::new(Inner {
                started,
                rpc,
                watches,
            })),
            notices,
        ))
    }

    /// The node's name.
    pub fn name(&self) -> &NodeName {
        self.0.started.shared.name()
    }

    /// Where the node listens for gossip. It changes if the node follows the machine's address.
    pub fn gossip_address(&self) -> SocketAddr {
        self.0.started.shared.bound().gossip
    }

    /// Where the node listens for calls of other nodes.
    pub fn rpc_address(&self) -> SocketAddr {
        self.0.started.shared.bound().rpc
    }

    /// What an operator should know about how the node started, a sentence each.
    pub fn warnings(&self) -> &[String] {
        &self.0.started.warnings
    }

    /// The cluster as the node sees it now. Waits for nobody.
    ///
    /// Unless the node is [`Health::Running`], this is its last view, without quorum.
    pub fn view(&self) -> Arc<View> {
        // In this order: a lease covers the view that was published before it.
        let is_current = self.health() == Health::Running;
        let mut view = self.0.started.published.view.load_full();
        if view.quorum && !is_current {
            Arc::make_mut(&mut view).quorum = false;
        }
        view
    }

    /// Waits until the view satisfies a condition, and returns that view; `None` if the node stops
    /// first. A view that is replaced at once may be skipped. Cancel safe.
    ///
    /// ```no_run
    /// # async fn example(node: &convoke::Node) {
    /// node.wait_for(|view| view.size() >= 3 && view.quorum()).await;
    /// # }
    /// ```
    pub async fn wait_for(&self, mut condition: impl FnMut(&View) -> bool) -> Option<Arc<View>> {
        let find = |_: &View| Some(self.view()).filter(|view| condition(view));
        tokio::select! {
            biased;
            view = self.0.started.published.wait(find) => Some(view),
            () = self.closed() => None,
        }
    }

    /// Whether the node's protocol task is making progress. Computed on the calling thread, so it
    /// also answers while that task is stuck.
    pub fn health(&self) -> Health {
        let shared = &self.0.started.shared;
        shared.heartbeat.health(shared.now())
    }

    /// Why the node cannot write to its data directory, with the fix: the last write to one of its
    /// files failed, or a write has been in progress for 5 s. The node keeps trying, and this returns
    /// `None` again once it succeeds. Never waits for the disk.
    pub fn storage_problem(&self) -> Option<String> {
        self.0.started.shared.disk.problem()
    }

    /// What happens from now on.
    pub fn subscribe(&self) -> Subscription {
        self.0.started.published.subscriptions.subscribe()
    }

    /// Leaves the present cluster, if any, and joins the one of `peer`. Returns when this node
    /// holds every member that the peer held, or after the join timeout (10 s by default).
    ///
    /// The cluster's [key-value state](Node::kv) replaces this node's, except for the keys that this
    /// node owns. The join waits up to 3 s more for it, and a backup of the former state goes to the
    /// data directory.
    ///
    /// Dropping the future does not stop the join.
    ///
    /// # Errors
    /// When the peer can't be found or reached, refuses, or is in the cluster already. But for
    /// [`convoke_core::output::JoinError::Incomplete`] the node is still in the cluster it was in.
    pub async fn join(&self, peer: &Peer) -> Result<(), JoinError> {
        let target = self.resolve(peer).await?;
        let joined = self.change_cluster(|reply| Command::Join(target, reply));
        joined.await.ok_or(JoinError::Stopped)??;
        let services = &self.0.started.services;
        services.await_keys().await;
        services.flush().await;
        Ok(())
    }

    /// Leaves the cluster and goes on alone, under a new cluster id, with discovery off. It keeps its
    /// copy of the cluster-wide keys, and first waits up to 3 s for a member to have its latest writes.
    ///
    /// Dropping the future does not stop the leave.
    ///
    /// # Errors
    /// When there is nobody to leave.
    pub async fn leave(&self) -> Result<(), LeaveError> {
        let left = self
            .change_cluster(|reply| Command::Leave(Departure::Leave, reply))
            .await;
        left.ok_or(LeaveError::Stopped)??;
        self.0.started.services.flush().await;
        Ok(())
    }

    /// Removes a member, running, stopped or reaped. It stays out until it joins anew. Returns
    /// when the removal is on this node's disk (see [`Node::flush`]) and under way to the others.
    /// Where there are none
    /// ([`View::size`] is 1), it is told to them once they are met, unless this node leaves first.
    ///
    /// # Errors
    /// When nobody of that name is known, or it is this node. The name is also reported as unknown
    /// if this node is not permitted to remove members, which [`Node::check_force_leave`] tells, and
    /// if the voters did not confirm the removal, which [`Node::remove`] tells.
    pub async fn force_leave(&self, name: &NodeName) -> Result<(), ForceLeaveError> {
        match self.remove(name).await? {
            Removal::Unconfirmed => Err(convoke_core::output::ForceLeaveError::NotInCluster.into()),
            _ => Ok(()),
        }
    }

    /// [`Node::force_leave`], with the way in which it ended. On a node with quorum, a voter is voted
    /// out first; if that fails within `suspicion_max`, the result is [`Removal::Unconfirmed`] and the
    /// member stays. The result is never [`Removal::Pending`].
    ///
    /// Dropping the future does not stop the removal.
    ///
    /// # Errors
    /// When nobody of that name is known, it is this node, or this node may not remove members.
    pub async fn remove(&self, name: &NodeName) -> Result<Removal, ForceLeaveError> {
        if let Err(error) = self.check_force_leave() {
            tracing::warn!("{error}");
            return Err(convoke_core::output::ForceLeaveError::NotInCluster.into());
        }
        let removed = self
            .command(|reply| Command::ForceLeave(name.clone(), reply))
            .await;
        removed
            .ok_or(ForceLeaveError::Stopped)?
            .map_err(ForceLeaveError::Cluster)
    }

    /// Replaces this node's tags, for all to see, until it restarts. [`Node::update_tags`] stores them.
    ///
    /// # Errors
    /// When they take more than [`convoke_core::member::TAGS_BYTES_MAX`] bytes.
    pub async fn set_tags(&self, tags: BTreeMap<String, String>) -> Result<(), TagsError> {
        let set = self.command(|reply| Command::SetTags(tags, reply)).await;
        set.ok_or(TagsError::Stopped)?.map_err(TagsError::Cluster)
    }

    /// Says whether discovery may bring this node together with others. Persisted over restarts
    /// where a strategy is configured.
    pub async fn set_discovery(&self, on: bool) {
        // No answer means that the node has ended, and discovery with it.
        let _ = self.command(|reply| Command::SetDiscovery(on, reply)).await;
    }

    /// Changes after how long this node forgets a member that failed or left; `None` keeps it.
    /// Whoever is absent for longer already is forgotten within a second or so, unless this side
    /// lacks quorum. To be set alike on all nodes; not remembered over restarts.
    ///
    /// Dropping the future does not undo the change.
    pub async fn set_autoclean(&self, autoclean: Option<Duration>) {
        // No answer means that the node has ended, and forgets nobody.
        let set = self.command(|reply| Command::SetAutoclean(autoclean, reply));
        let _ = set.await;
    }

    /// Whether it may: false after a leave and after a removal.
    pub fn discovery_enabled(&self) -> bool {
        self.0.started.published.discovery.load(Ordering::Relaxed)
    }

    /// Tells the node of a peer that discovery found. The node joins its cluster, or has it join,
    /// if that is not the same one; members are ignored.
    ///
    /// # Errors
    /// When the peer's host is not known.
    pub async fn propose(&self, peer: &Peer) -> Result<(), ResolveError> {
        let target = self.resolve(peer).await?;
        self.0
            .started
            .shared
            .submit(Input::Command(Command::Propose(target)))
            .await;
        Ok(())
    }

    /// The [proposed](Node::propose) seeds that could not be joined, sorted by address, each with
    /// the latest reason. The reason includes the address.
    pub fn seed_failures(&self) -> Vec<(SocketAddr, String)> {
        self.0.started.shared.seed_failures.load().to_vec()
    }

    /// Replaces [`Options::bootstrap`]. No effect once the node has a voter set.
    ///
    /// Dropping the future does not undo the change.
    pub async fn set_bootstrap(&self, bootstrap: Bootstrap) {
        let set = self.command(|reply| Command::SetBootstrap(bootstrap, reply));
        let _ = set.await;
    }

    /// Writes the node's state to its data directory, if it has one. Cancel safe.
    ///
    /// [`Node::join`], [`Node::leave`], [`Node::force_leave`] and [`Node::set_discovery`] take effect
    /// even if the disk fails. Call this afterwards to learn whether they will survive a restart.
    ///
    /// # Errors
    /// The write failed or took more than 5 s, or the node has ended. A running node keeps retrying.
    pub async fn flush(&self) -> Result<(), StoreError> {
        self.flush_within(FLUSH_TIMEOUT).await
    }

    /// Asks every running member over its RPC port for its fingerprint, this node included. Equal
    /// ones mean that all hold the same. Waits for each `limit` at the most. Cancel safe.
    pub async fn fingerprints(
        &self,
        limit: Duration,
    ) -> Vec<(NodeName, Result<Fingerprint, RpcError>)> {
        self.0.rpc.fingerprints(&self.view(), limit).await
    }

    /// Asks this node, the member itself if it runs, its observers and some others what they found
    /// about a member of late: [`crate::why::WITNESSES_MAX`] nodes at the most, this one first.
    /// Also of one that is no member any more something may be known. Waits for each `limit` at the
    /// most. Cancel safe.
    pub async fn why(&self, about: &NodeName, limit: Duration) -> Vec<Witness> {
        let (view, started) = (self.view(), &self.0.started);
        let findings = || started.published.findings.load_full();
        let others = why::witnesses(&view, about, &findings());
        let others = self.0.rpc.why(&view, about, others, limit).await;
        // Its own come last: something may have been found while the others were asked.
        let told = why::tell(&findings(), about, started.shared.now());
        let own = Witness {
            node: self.name().clone(),
            answer: Ok(why::read(&told, SystemTime::now())),
        };
        std::iter::once(own).chain(others).collect()
    }

    /// Looks at every step on the way to another node, from this one's standpoint and by its own
    /// socket, whether that is a member or not. Takes some seconds at the most, and changes
    /// nothing. Cancel safe.
    pub async fn diagnose(&self, peer: &Peer) -> Diagnosis {
        let Started {
            shared, port_map, ..
        } = &self.0.started;
        diagnose::from_node(
            shared,
            &self.view(),
            self.gossip_address(),
            &**port_map,
            self.0.started.hints.is_some(),
            peer,
        )
        .await
    }

    /// QUIC's estimate of the round trip to a member, where a connection to it is open.
    pub fn rtt(&self, name: &NodeName) -> Option<Duration> {
        let shared = &self.0.started.shared;
        shared
            .pool
            .any(name.id(), shared.now())
            .map(|link| link.rtt())
    }

    /// Counters.
    pub fn stats(&self) -> NodeStats {
        let started = &self.0.started;
        let shared = &started.shared;
        let services = started.services.stats();
        shared.counters.complete(NodeStats {
            connections: shared.pool.len() as u64,
            gossip_limits: shared.peers.gate(Port::Gossip).stats(),
            rpc_limits: shared.peers.gate(Port::Rpc).stats(),
            connections_revoked: shared.peers.rejected.value(),
            bytes_sent: started.traffic.sent(),
            bytes_received: started.traffic.received(),
            inputs_queued: (shared.inputs.max_capacity() - shared.inputs.capacity()) as u64,
            stream_buffer_bytes: shared.stream_buffer_bytes() as u64,
            storage_failing: self.storage_problem().is_some(),
            services,
            ..NodeStats::clone(&started.published.stats.load())
        })
    }

    pub(crate) fn downgrade(&self) -> WeakNode {
        WeakNode(Arc::downgrade(&self.0))
    }

    async fn flush_within(&self, limit: Duration) -> Result<(), StoreError> {
        if !self.0.started.writer.is_kept() {
            return Ok(());
        }
        let written = async {
            let writer = self.command(Command::Persist).await;
            writer.ok_or(StoreError::Stopped)?.written().await
        };
        timeout(limit, written)
            .await
            .map_err(|_| StoreError::Timeout(limit))?
    }

    async fn resolve(&self, peer: &Peer) -> Result<Target, ResolveError> {
        peer.resolve(self.gossip_address().ip(), &*self.0.started.port_map)
            .await
    }

    /// Like [`Node::command`], after the present cluster has received this node's writes and events.
    async fn change_cluster<T>(&self, command: impl FnOnce(Reply<T>) -> Command) -> Option<T> {
        let (reply, outcome) = oneshot::channel();
        let (command, started) = (Input::Command(command(reply)), &self.0.started);
        let (shared, services) = (started.shared.clone(), started.services.clone());
        started.shared.tasks.spawn(async move {
            services.before_change().await;
            shared.submit(command).await;
        });
        answer_or_end(outcome, self.closed()).await
    }

    /// Hands a command to the driver and waits for its outcome; `None` when the node has ended.
    async fn command<T>(&self, command: impl FnOnce(Reply<T>) -> Command) -> Option<T> {
        let (reply, outcome) = oneshot::channel();
        self.0
            .started
            .shared
            .submit(Input::Command(command(reply)))
            .await;
        answer_or_end(outcome, self.closed()).await
    }
}

/// What was handed in while the driver ended may lie in its queue unread, and its reply with it: nobody
/// answers then, or hangs up. So the end of all tasks is an answer too.
async fn answer_or_end<T>(
    mut outcome: oneshot::Receiver<T>,
    end: impl Future<Output = ()>,
) -> Option<T> {
    tokio::select! {
        biased;
        answer = &mut outcome => answer.ok(),
        () = end => outcome.try_recv().ok(),
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node")
            .field("name", self.name())
            .finish_non_exhaustive()
    }
}

impl Inner {
    fn end(&self) {
        self.started.shared.abort();
        self.rpc.clear();
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.end();
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test]
    async fn who_commands_a_node_that_ends_is_not_kept_waiting() {
        let (answered, outcome) = oneshot::channel();
        answered.send(1).expect("somebody listens");
        assert_eq!(answer_or_end(outcome, ready(())).await, Some(1));
        let (hung_up, outcome) = oneshot::channel::<u8>();
        drop(hung_up);
        assert_eq!(answer_or_end(outcome, pending()).await, None);
        let (_in_a_queue, outcome) = oneshot::channel::<u8>();
        assert_eq!(answer_or_end(outcome, ready(())).await, None);
    }
}
