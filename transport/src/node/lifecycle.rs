//! A node's phases, and the ways in which it stops.

use std::sync::atomic::Ordering;
use std::time::Duration;

use convoke_core::{Departure, NodeId};
use futures_util::FutureExt as _;
use tokio::time::timeout;

use super::Node;
use crate::elections::Loss;
use crate::error::StoreError;
use crate::links::quic::link::Close;
use crate::links::shared::command::Command;
use crate::services::{Abandoned, Lifecycle, MissingKeys, Phase, Unreplicated};
use crate::view::health::Health;

/// How long a shutdown waits for the engine's leave after `leave_max` has passed.
const LEAVE_MARGIN: Duration = Duration::from_secs(1);
/// How long a shutdown waits for discovery to withdraw its registrations.
const WITHDRAW_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a shutdown waits for its last streams, and how often it checks them.
const SENDING_TIMEOUT: Duration = Duration::from_millis(200);
const SENDING_POLL: Duration = Duration::from_millis(2);
/// How long a node that ends waits for its last write.
const LAST_WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a shutdown waits for peers to learn that their connections are closed.
const CLOSING_TIMEOUT: Duration = Duration::from_millis(500);

impl Node {
    /// The node's phase and the state of its keys. Never waits.
    pub fn lifecycle(&self) -> Lifecycle {
        let mut lifecycle = self.0.started.services.lifecycle();
        lifecycle.uncertainty = self.view().uncertainty();
        if matches!(self.health(), Health::Stopped | Health::Panicked) {
            lifecycle.phase = Phase::Stopped;
        }
        lifecycle
    }

    /// Why the node cannot tell which keys exist, while no running member has any.
    #[doc(hidden)]
    pub fn missing_keys(&self) -> Option<MissingKeys> {
        self.0.started.services.missing_keys()
    }

    /// Waits until the node holds the cluster's keys: [`Phase::Ready`]. Returns `false` if the node
    /// drains or stops instead. Quorum is separate: see [`View::quorum`](crate::View::quorum).
    /// Cancel safe.
    pub async fn ready(&self) -> bool {
        let is_ready = self.0.started.services.ready().await;
        if is_ready {
            self.release_held_tags().await;
        }
        is_ready
    }

    /// Asks another running member to confirm that it holds every key and event that this node
    /// holds now. Succeeds at once if this node holds none. Cancel safe.
    ///
    /// # Errors
    /// If there is no such member, or none confirms it within `limit`.
    pub async fn confirm_replicated(&self, limit: Duration) -> Result<(), Unreplicated> {
        self.confirm_replicated_without(&[], limit).await
    }

    /// Like [`Node::confirm_replicated`], for a node that is to stop together with the `excluded` members.
    #[doc(hidden)]
    pub async fn confirm_replicated_without(
        &self,
        excluded: &[NodeId],
        limit: Duration,
    ) -> Result<(), Unreplicated> {
        let services = &self.0.started.services;
        services.confirm_replicated(excluded, limit).await
    }

    /// The first step of [`Node::shutdown`]. Prefer that, unless you have work to do between the two.
    ///
    /// From now on the node refuses new writes, events, queries
    /// and calls. It hands its keys and events to another member, and lets the queries and calls in
    /// progress finish. It stays a member, and still serves reads. It withdraws its [held
    /// tags](crate::HeldTags) first, and keeps its other tags.
    ///
    /// It also ends its campaigns, and waits for each [`Leadership`](crate::elections::Leadership) guard
    /// to be dropped and for its call handlers to end. Until then, the node still accepts its own writes,
    /// events, queries and calls, so that a leader or a handler can finish its work. This lasts for at most four fifths of the drain timeout.
    ///
    /// Returns what was unfinished after
    /// [`drain_timeout`](crate::services::ServicesConfig::drain_timeout), which is also logged.
    /// Later calls return the same result. Dropping the future does not undo the drain.
    pub async fn drain(&self) -> Abandoned {
        self.0.started.seeds.on_stopping();
        let shared = &self.0.started.shared;
        shared.is_draining.store(true, Ordering::Relaxed);
        let campaigns = self.0.started.campaigns.clone();
        let handover = async move { campaigns.recall(Loss::Draining).await }.shared();
        let services = self.0.started.services.drain(handover.clone());
        tokio::join!(self.withdraw_held_tags(), handover, services).2
    }

    /// Stops the node gracefully: [drains](Node::drain) it and sends a leave message, so that the
    /// other members list it as left immediately. A node that starts on the same data directory
    /// rejoins the cluster.
    ///
    /// Returns when the ports are free. After the drain, that takes at most about 6 s plus
    /// [`leave_max`](crate::EngineConfig::leave_max), which a voter may need to have itself voted
    /// out.
    ///
    /// Not cancel safe: if the future is dropped, the node may keep running in a partly stopped
    /// state. Call [`Node::abort`] then.
    #[doc(alias("stop", "graceful leave"))]
    pub async fn shutdown(&self) {
        self.drain().await;
        self.0.started.services.finish_sending().await;
        if let Some(hints) = &self.0.started.hints {
            hints.on_leaving();
        }
        let leave = self.command(|reply| Command::Leave(Departure::Shutdown, reply));
        let limit = self.0.started.leave_max.saturating_add(LEAVE_MARGIN);
        let _ = tokio::join!(
            timeout(limit, leave),
            timeout(WITHDRAW_TIMEOUT, self.end_discovery())
        );
        // Closing a connection discards its unsent streams, so wait for them first. The last streams
        // announce the new voter set.
        let sent = async {
            while self.0.started.shared.stream_buffer_bytes() > 0 {
                tokio::time::sleep(SENDING_POLL).await;
            }
        };
        let _ = timeout(SENDING_TIMEOUT, sent).await;
        self.0
            .started
            .shared
            .pool
            .close_all(Close::Shutdown, "shutting down");
        if let Some(endpoints) = self.0.started.shared.endpoints() {
            endpoints
                .gossip
                .close((Close::Shutdown as u32).into(), b"shutting down");
            endpoints
                .rpc
                .close((Close::Shutdown as u32).into(), b"shutting down");
            let idle =
                async { tokio::join!(endpoints.gossip.wait_idle(), endpoints.rpc.wait_idle()) };
            let _ = timeout(CLOSING_TIMEOUT, idle).await;
        }
        // Store the state last: with the connections closed, the vote record no longer changes.
        self.halt().await;
    }

    /// Stores the node's state and stops it, without a drain or a leave message. The other members
    /// declare it failed, and it keeps counting as a voter. It logs a warning if other members may not
    /// have received some user events.
    ///
    /// Prefer [`Node::shutdown`], unless the others should take the stop for a failure.
    ///
    /// Waits up to 2 s for the disk, and returns when the ports are free.
    ///
    /// Not cancel safe: if the future is dropped, the node may or may not keep running.
    pub async fn halt(&self) {
        let services = timeout(LAST_WRITE_TIMEOUT, async {
            self.0.started.services.report_undrained().await;
            self.0.started.services.flush_last().await;
        });
        let absent = timeout(LAST_WRITE_TIMEOUT, self.command(Command::PersistAbsent));
        let (state, keys, absent) =
            tokio::join!(self.flush_within(LAST_WRITE_TIMEOUT), services, absent);
        if matches!(state, Err(StoreError::Timeout(_))) || keys.is_err() || absent.is_err() {
            tracing::warn!(node = %self.name(), "abandoned the last write to the data directory after {LAST_WRITE_TIMEOUT:?}: check the disk");
        }
        self.abort();
        self.closed().await;
    }

    /// Stops the node immediately, as a crash would: it sends nothing more, and the other members
    /// declare it failed. Await [`Node::closed`] before reusing its ports.
    ///
    /// Prefer [`Node::shutdown`], except to test a crash or to end a shutdown that was cancelled.
    #[doc(alias = "kill")]
    pub fn abort(&self) {
        self.0.end();
    }

    /// Waits until the node has ended and its ports are free. It also ends if its runtime is dropped,
    /// or if a task that it needs panics or ends: see [`Node::health`]. Cancel safe.
    pub async fn closed(&self) {
        self.0.started.shared.tasks.ended().await;
        // A call that was still in progress may have cached a connection, which holds its socket.
        self.0.rpc.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::net::{SocketAddr, UdpSocket};

    use convoke_core::{Contact, Target};

    use super::*;
    use crate::identity::GOSSIP_ALPN;
    use crate::links::quic::peers::Port;
    use crate::links::quic::{accept, attempt};
    use crate::{Options, Secret};

    /// Starts a node on an address of this process. With a port below the ephemeral range, no other
    /// test can take that address when the node ends.
    async fn start(name: &str, port: u16, secret: &Secret) -> Node {
        let [.., high, low] = std::process::id().to_be_bytes();
        let at = |port| Some(SocketAddr::from(([127, 127, high, low], port)));
        let options = Options {
            listen: at(port),
            rpc_listen: at(0),
            ..Options::new(name.parse().unwrap(), secret.clone())
        };
        Node::start(options).await.unwrap()
    }

    /// A task on another thread keeps running until its next await point.
    #[tokio::test]
    async fn a_handshake_that_completes_during_an_abort_does_not_keep_the_port() {
        let secret = Secret::generate();
        let node = start("a@127.0.0.1", 14_370, &secret).await;
        let peer = start("b@127.0.0.1", 14_371, &secret).await;
        let (name, address) = (peer.name().clone(), peer.gossip_address());
        let (shared, contact) = (&node.0.started.shared, Contact { name, address });
        let config = shared.identity.client_config(GOSSIP_ALPN);
        let target = Target::Node(contact.clone());
        let connecting = attempt::connect(shared, config, &target, address).unwrap();
        let connection = shared.peers.admit(connecting.await.unwrap(), Port::Gossip);

        node.abort();
        accept::establish(shared, connection.unwrap(), contact, Some(target));
        node.closed().await;
        UdpSocket::bind(node.gossip_address()).unwrap();
    }
}
