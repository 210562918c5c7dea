//! The application's handle to a running node.
//!
//! Reads use published snapshots and never wait. Changes are queued for the protocol task.

mod absent;
mod bind;
mod check;
mod credentials;
pub(crate) mod discovery;
mod lifecycle;
mod messaging;
mod monitor;
mod rotation;
pub(crate) mod seed_list;
mod services;
mod start;
mod tags;

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, SystemTime};

use convoke_core::voting::Bootstrap;
use convoke_core::{Departure, Fingerprint, NodeName};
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
use crate::seeds::{Target, TargetError};
use crate::stats::NodeStats;
use crate::view::View;
use crate::why::{self, Witness};

/// The deadline of [`Node::flush`].
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// A handle to a running node.
///
/// Clones refer to the same node. Dropping the last one stops the node like [`Node::abort`], so its
/// peers report a failure. Call [`Node::shutdown`] to stop gracefully.
///
/// | To | Use |
/// |---|---|
/// | Join or leave a cluster | [`discover`](Node::discover), [`join`](Node::join), [`leave`](Node::leave), [`force_leave`](Node::force_leave) |
/// | Read the membership | [`view`](Node::view), [`wait_for`](Node::wait_for), [`subscribe`](Node::subscribe) |
/// | Share data | [`kv`](Node::kv), [`update_tags`](Node::update_tags), [`send_event`](Node::send_event), [`query`](Node::query), [`call`](Node::call) |
/// | Check the node | [`ready`](Node::ready), [`health`](Node::health), [`storage_problem`](Node::storage_problem), [`stats`](Node::stats) |
/// | Investigate a failure | [`why`](Node::why), [`diagnose`](Node::diagnose), [`seed_failures`](Node::seed_failures) |
/// | Stop the node | [`shutdown`](Node::shutdown), [`halt`](Node::halt), [`abort`](Node::abort) |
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
    /// Starts a node on the current Tokio runtime.
    ///
    /// Binds the node's ports and locks its data directory. If that directory records a cluster,
    /// the node begins to rejoin it in the background. Otherwise the node is alone until it
    /// [joins](Node::join) or [discovers](Node::discover) others.
    ///
    /// Dropping the future leaves no node running, but the data directory may have been created.
    ///
    /// # Errors
    /// If an option is invalid, or the address, a port, the credentials or the data directory
    /// cannot be used. Nothing is left running. Retry if [`StartError::is_temporary`] is true.
    ///
    /// # Panics
    /// Outside a Tokio runtime with I/O and timers enabled.
    pub async fn start(options: Options) -> Result<Self, StartError> {
        Self::start_subscribed(options).await.map(|(node, _)| node)
    }

    /// Like [`Node::start`], and also returns a subscription that begins with the node's first
    /// event. A restarted node may rejoin its cluster before [`Node::subscribe`] can be called.
    ///
    /// # Errors
    /// The same as for [`Node::start`].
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

    /// The bound address of the gossip socket. It changes if the node follows a change of the
    /// machine's address. The advertised address is in the node's own
    /// [`MemberView`](crate::MemberView).
    pub fn gossip_address(&self) -> SocketAddr {
        self.0.started.shared.bound().gossip
    }

    /// The bound address of the RPC socket, which also carries the [services](crate::services).
    pub fn rpc_address(&self) -> SocketAddr {
        self.0.started.shared.bound().rpc
    }

    /// Problems that did not prevent the start, such as a default port in use or a damaged file.
    /// Each is a message for an operator.
    pub fn warnings(&self) -> &[String] {
        &self.0.started.warnings
    }

    /// The current snapshot of the membership. Never waits.
    ///
    /// Unless the node is [`Health::Running`], this is its last view, with [`View::quorum`] false.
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

    /// Subscribes to the membership, partition and quorum events that occur after this call.
    pub fn subscribe(&self) -> Subscription {
        self.0.started.published.subscriptions.subscribe()
    }

    /// Joins the cluster of `peer`, leaving the current cluster if there is one. The two clusters
    /// are not merged. Returns when this node has the peer's member list, or after
    /// [`join_timeout`](crate::EngineConfig::join_timeout) (default 10 s).
    ///
    /// The cluster's [key-value state](Node::kv) replaces this node's, except for the keys that
    /// this node owns. The join waits up to 3 s more for it, and a backup of the former state goes
    /// to the data directory.
    ///
    /// This makes one attempt. To join at every start and keep retrying, use [`Node::discover`].
    ///
    /// Dropping the future does not stop a join that has begun.
    ///
    /// # Errors
    /// If the peer cannot be resolved or reached, refuses this node, is this node or is already in
    /// the same cluster, or if another join or leave is in progress. The node stays in its previous
    /// cluster, except after [`Incomplete`](convoke_core::output::JoinError::Incomplete).
    pub async fn join(&self, peer: &Peer) -> Result<(), JoinError> {
        let target = self.resolve(peer).await?;
        let joined = self.change_cluster(|reply| Command::Join(target, reply));
        joined.await.ok_or(JoinError::Stopped)??;
        let services = &self.0.started.services;
        services.await_keys().await;
        services.flush().await;
        Ok(())
    }

    /// The peer to [join](Node::join) for a target: one that answers, if its host has several
    /// addresses. Cancel safe.
    ///
    /// # Errors
    /// If the host does not resolve, or the node that the target names is not there.
    pub async fn locate(&self, target: &Target) -> Result<Peer, TargetError> {
        let diagnose = |peer| async move {
            let mut found = self.diagnose(&peer).await;
            if found.is_myself {
                found.answered = Some(self.name().clone());
            }
            Some(found)
        };
        target.locate_with(diagnose).await
    }

    /// Leaves the cluster gracefully and keeps running as a cluster of one, with a new cluster ID
    /// and with discovery disabled. The node does not rejoin after a restart; for that, use
    /// [`Node::shutdown`] instead.
    ///
    /// The node keeps its copy of the cluster-wide keys, and first waits up to 3 s for a member to
    /// have its latest writes.
    ///
    /// Dropping the future does not stop the leave.
    ///
    /// # Errors
    /// If the node is not in a cluster, another join or leave is in progress, or the node has
    /// stopped.
    pub async fn leave(&self) -> Result<(), LeaveError> {
        let left = self
            .change_cluster(|reply| Command::Leave(Departure::Leave, reply))
            .await;
        left.ok_or(LeaveError::Stopped)??;
        self.0.started.services.flush().await;
        Ok(())
    }

    /// Removes a member from the cluster, whether it is running, stopped or reaped. It stays out
    /// until it joins explicitly again.
    ///
    /// Returns when the removal is being gossiped and has been written to this node's disk; see
    /// [`Node::flush`] for disk failures. If no other member is running, they learn of the removal
    /// when they return, unless this node leaves first.
    ///
    /// On a node without quorum, this removes a voter without a vote. Do that on only one side of a
    /// partition, or both sides can gain quorum.
    ///
    /// Dropping the future does not stop the removal.
    ///
    /// # Errors
    /// If the name is unknown or is this node's, or the node has stopped. The name is also reported
    /// as unknown if this node is not permitted to remove members (see
    /// [`Node::check_force_leave`]), or if the voters did not confirm the removal (see
    /// [`Node::remove`]).
    pub async fn force_leave(&self, name: &NodeName) -> Result<(), ForceLeaveError> {
        match self.remove(name).await? {
            Removal::Unconfirmed => Err(convoke_core::output::ForceLeaveError::NotInCluster.into()),
            _ => Ok(()),
        }
    }

    /// Like [`Node::force_leave`], and also returns how the removal ended.
    ///
    /// On a node with quorum, a voter is voted out first. If that does not succeed within
    /// [`suspicion_max`](crate::EngineConfig::suspicion_max) (default 12 s), the result is
    /// [`Removal::Unconfirmed`] and the member stays. The result is never [`Removal::Pending`].
    ///
    /// Dropping the future does not stop the removal.
    ///
    /// # Errors
    /// If the name is unknown or is this node's, this node is not permitted to remove members, or
    /// the node has stopped.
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

    /// Replaces all of this node's tags and gossips them. The change is lost at a restart;
    /// [`Node::update_tags`] makes changes that persist.
    ///
    /// Dropping the future does not undo the change.
    ///
    /// # Errors
    /// If the tags exceed 512 bytes, counting the key, the value and 2 bytes for each, or the node
    /// has stopped.
    pub async fn set_tags(&self, tags: BTreeMap<String, String>) -> Result<(), TagsError> {
        let set = self.command(|reply| Command::SetTags(tags, reply)).await;
        set.ok_or(TagsError::Stopped)?.map_err(TagsError::Cluster)
    }

    /// Enables or disables discovery. While it is disabled, attached strategies pause and
    /// [proposed](Node::propose) peers are ignored. If a strategy is configured, the setting is
    /// stored in the data directory and survives a restart.
    ///
    /// Does nothing on a stopped node. Dropping the future does not undo the change.
    pub async fn set_discovery(&self, on: bool) {
        // No answer means that the node has ended, and discovery with it.
        let _ = self.command(|reply| Command::SetDiscovery(on, reply)).await;
    }

    /// Sets how long a failed or left member stays listed before it is reaped; `None` disables
    /// reaping. The initial value is [`autoclean`](crate::EngineConfig::autoclean).
    ///
    /// Members that have already been absent for longer are reaped within about a second, unless
    /// this side lacks quorum. Use the same value on all nodes. The setting is lost at a restart.
    ///
    /// Dropping the future does not undo the change.
    #[doc(alias = "reap")]
    pub async fn set_autoclean(&self, autoclean: Option<Duration>) {
        // No answer means that the node has ended, and forgets nobody.
        let set = self.command(|reply| Command::SetAutoclean(autoclean, reply));
        let _ = set.await;
    }

    /// Whether discovery is enabled. It becomes false when the node leaves or is removed; see
    /// [`Node::set_discovery`].
    pub fn discovery_enabled(&self) -> bool {
        self.0.started.published.discovery.load(Ordering::Relaxed)
    }

    /// Offers a peer as a seed, as a discovery strategy does. If the peer is in another cluster
    /// with the same name, one of the two nodes joins the other's cluster.
    ///
    /// Returns without waiting for the outcome; see [`Node::seed_failures`]. The peer is ignored if
    /// it is a running member, if discovery is disabled, or during a join or leave. Cancel safe.
    ///
    /// # Errors
    /// If the peer's host or port cannot be resolved.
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
        self.0
            .started
            .seeds
            .failures(|seed, is_unlisted| match seed {
                Target::Peer(Peer::Address(address)) if !is_unlisted => Some(*address),
                _ => None,
            })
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

    /// Asks every running member, including this node, for its [membership
    /// fingerprint](View::fingerprint). If all are equal, the views have converged.
    ///
    /// Requests use the RPC port, and each times out after `limit`. Cancel safe.
    pub async fn fingerprints(
        &self,
        limit: Duration,
    ) -> Vec<(NodeName, Result<Fingerprint, RpcError>)> {
        self.0.rpc.fingerprints(&self.view(), limit).await
    }

    /// Collects the failure detector's recent decisions about a member, or a former member.
    ///
    /// Asks up to [`WITNESSES_MAX`](crate::why::WITNESSES_MAX) running nodes: this one, which comes
    /// first in the result, the member itself, its observers, the nodes that suspected it, and then
    /// others. Each request times out after `limit`. Cancel safe.
    #[doc(alias = "decision log")]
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

    /// Checks connectivity from this node's gossip socket to a peer, which need not be a member.
    ///
    /// Every step has a timeout of a few seconds or less, and none changes the membership. Cancel
    /// safe.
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

    /// QUIC's estimate of the round-trip time to a member, or `None` if no gossip connection to it
    /// is open.
    pub fn rtt(&self, name: &NodeName) -> Option<Duration> {
        let shared = &self.0.started.shared;
        shared
            .pool
            .any(name.id(), shared.now())
            .map(|link| link.rtt())
    }

    /// A snapshot of the node's counters and gauges. Never waits for the protocol task.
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

    async fn resolve(&self, peer: &Peer) -> Result<convoke_core::Target, ResolveError> {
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
