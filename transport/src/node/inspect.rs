//! A node's health and counters, and checks of its peers. Nothing here changes the membership.

use std::time::Duration;

use convoke_core::{Fingerprint, NodeName};

use super::Node;
use super::start::Started;
use crate::error::RpcError;
use crate::host::warning::Warning;
use crate::links::crash_hints::Listener;
use crate::links::diagnose::{self, Diagnosis};
use crate::links::quic::peers::Port;
use crate::net::peer::Peer;
use crate::setting_names::renamed;
use crate::view::health::Health;
use crate::view::stats::NodeStats;
use crate::view::why::{self, Witness};

impl Node {
    /// Problems that did not prevent the start, such as a default port in use or a damaged file.
    /// Each is a message for an operator. The list never changes: see [`Node::current_warnings`].
    #[doc(hidden)]
    pub fn warnings(&self) -> &[String] {
        &self.0.started.warnings
    }

    /// The [warnings of the start](Node::warnings) that still hold, and any problem with the node's
    /// address or its port for crash hints. Never waits for the disk or the protocol task.
    pub fn current_warnings(&self) -> Vec<Warning> {
        let started = &self.0.started;
        let address = started.address_warning.borrow().clone();
        let mut all = started.lasting_warnings.clone();
        let hints = started.hints.as_ref().and_then(Listener::problem);
        all.extend(hints.map(Warning::UntilRestart));
        all.extend(started.tags.left_out_warning().map(Warning::TagsLeftOut));
        let scopes = started.tags.scopes_warning();
        all.extend(scopes.map(Warning::InstanceTagsLeftOut));
        all.extend(address.map(Warning::Address));
        all
    }

    /// Whether the node's protocol task is making progress. Computed on the calling thread, so it
    /// also answers while that task is stuck.
    pub fn health(&self) -> Health {
        let shared = &self.0.started.shared;
        shared.heartbeat.health(shared.now())
    }

    /// Why the node cannot write to its data directory, and how to fix that. There is a problem if the
    /// last write to one of its files failed, or a write has been in progress for 5 s. The node keeps
    /// trying, and this returns `None` again once it succeeds. Never waits for the disk.
    pub fn storage_problem(&self) -> Option<String> {
        self.0.started.shared.disk.problem().as_ref().map(renamed)
    }

    /// The fix for [`Self::storage_problem`], if the disk is not at fault.
    #[doc(hidden)]
    pub fn storage_remedy(&self) -> Option<&'static str> {
        Some(self.0.started.shared.disk.fault()?.remedy())
    }

    /// [`Self::storage_problem`] without the text of [`Self::storage_remedy`].
    #[doc(hidden)]
    pub fn storage_observation(&self) -> Option<String> {
        self.0
            .started
            .shared
            .disk
            .observation()
            .as_ref()
            .map(renamed)
    }

    /// Asks every running member, including this node, for its [membership
    /// fingerprint](crate::View::fingerprint). If all are equal, the views have converged.
    ///
    /// Requests use the RPC port, and each times out after `limit`. Cancel safe.
    #[doc(hidden)]
    pub async fn fingerprints(
        &self,
        limit: Duration,
    ) -> Vec<(NodeName, Result<Fingerprint, RpcError>)> {
        self.0.rpc.fingerprints(&self.view(), limit).await
    }

    /// Collects the failure detector's recent decisions about a member, or a former member.
    ///
    /// Asks up to [`WITNESSES_MAX`](crate::why::WITNESSES_MAX) running nodes, in this order of
    /// preference: this node, the member itself, its observers, the nodes that suspected it, and any
    /// others. This node comes first in the result. Each request times out after `limit`. Cancel safe.
    #[doc(alias = "decision log")]
    pub async fn why(&self, about: &NodeName, limit: Duration) -> Vec<Witness> {
        let (view, started) = (self.view(), &self.0.started);
        let findings = || started.published.findings.load_full();
        let others = why::witnesses(&view, about, &findings());
        let others = self.0.rpc.why(&view, about, others, limit).await;
        // The local findings are read last, to include any made while the other members were
        // queried.
        let told = why::tell(&findings(), about, started.shared.now());
        let own = Witness {
            node: self.name().clone(),
            answer: Ok(why::read(&told, started.shared.network.wall_clock())),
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
            sends_withheld: started.traffic.withheld(),
            bytes_sent: started.traffic.sent(),
            bytes_received: started.traffic.received(),
            inputs_queued: (shared.inputs.max_capacity() - shared.inputs.capacity()) as u64,
            stream_buffer_bytes: shared.stream_buffer_bytes() as u64,
            storage_failing: self.storage_problem().is_some(),
            services,
            ..NodeStats::clone(&started.published.stats.load())
        })
    }
}
