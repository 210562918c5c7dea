//! Sends RPC requests to members over cached connections.
//!
//! A response counts only if it comes from the named node and carries the local cluster id.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::{Fingerprint, Life, NodeId, NodeName};
use dashmap::DashMap;
use futures_util::{StreamExt, stream};
use quinn::{ClientConfig, VarInt};
use tokio::time::timeout;

use super::wire::{MESSAGE_BYTES_MAX, Request, Response};
use crate::error::RpcError;
use crate::identity::{RPC_ALPN, server_name};
use crate::links::quic::peers::{Admitted, Port};
use crate::links::quic::{as_family_of, canonical, errors};
use crate::links::shared::Shared;
use crate::view::why::{self, LogEntry, Witness};
use crate::view::withheld::HeldInstances;
use crate::view::{MemberView, View};

/// Members queried concurrently.
const CONCURRENT_MAX: usize = 32;
/// Connections cached for later calls. The server closes them after a few idle seconds.
const CACHED_MAX: usize = 128;

#[derive(Debug)]
pub(crate) struct RpcClient {
    pub(super) shared: Arc<Shared>,
    config: ClientConfig,
    cached: DashMap<NodeId, Admitted>,
}

impl RpcClient {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self {
            config: shared.identity.client_config(RPC_ALPN),
            shared,
            cached: DashMap::new(),
        }
    }

    /// Collects the fingerprint of every running member, including this node.
    pub(crate) async fn fingerprints(
        &self,
        view: &View,
        limit: Duration,
    ) -> Vec<(NodeName, Result<Fingerprint, RpcError>)> {
        let members: Vec<_> = view
            .members()
            .filter(|member| member.state.is_running())
            .cloned()
            .collect();
        stream::iter(members)
            .map(|member| async move {
                let fingerprint = self.fingerprint(view, &member, limit).await;
                (member.name, fingerprint)
            })
            .buffered(CONCURRENT_MAX)
            .collect()
            .await
    }

    async fn fingerprint(
        &self,
        view: &View,
        member: &MemberView,
        limit: Duration,
    ) -> Result<Fingerprint, RpcError> {
        if member.name == *view.local() {
            return Ok(view.fingerprint());
        }
        match self.ask(view, member, &Request::Fingerprint, limit).await? {
            Response::Fingerprint { fingerprint, .. } => Ok(fingerprint),
            _ => Err(malformed(member)),
        }
    }

    /// Whether a member has heard of this version of the local node, which `view` must have reached.
    pub(crate) async fn knows(
        &self,
        view: &View,
        member: &MemberView,
        life: Life,
        limit: Duration,
    ) -> Result<bool, RpcError> {
        match self.ask(view, member, &Request::Knows(life), limit).await? {
            Response::Knows { is_known, .. } => Ok(is_known),
            _ => Err(malformed(member)),
        }
    }

    /// Collects the decision logs of `members` about one member.
    pub(crate) async fn why(
        &self,
        view: &View,
        about: &NodeName,
        members: Vec<MemberView>,
        limit: Duration,
    ) -> Vec<Witness> {
        stream::iter(members)
            .map(|member| async move {
                let answer = self.findings(view, &member, about, limit).await;
                let node = member.name;
                Witness { node, answer }
            })
            .buffered(CONCURRENT_MAX)
            .collect()
            .await
    }

    async fn findings(
        &self,
        view: &View,
        member: &MemberView,
        about: &NodeName,
        limit: Duration,
    ) -> Result<Vec<LogEntry>, RpcError> {
        let request = Request::Why(about.clone());
        match self.ask(view, member, &request, limit).await? {
            Response::Why { findings, .. } => {
                Ok(why::read(&findings, self.shared.network.wall_clock()))
            }
            _ => Err(malformed(member)),
        }
    }

    /// The address that a member advertises for a service.
    pub(crate) async fn service(
        &self,
        view: &View,
        member: &MemberView,
        service: &str,
        limit: Duration,
    ) -> Result<Option<SocketAddr>, RpcError> {
        let request = Request::Service(service.to_owned());
        match self.ask(view, member, &request, limit).await? {
            Response::Service { address, .. } => Ok(address),
            _ => Err(malformed(member)),
        }
    }

    pub(crate) async fn held_instances(
        &self,
        view: &View,
        member: &MemberView,
        limit: Duration,
    ) -> Result<HeldInstances, RpcError> {
        match self.ask(view, member, &Request::Instances, limit).await? {
            Response::Instances { held, .. } => Ok(held),
            _ => Err(malformed(member)),
        }
    }

    pub(super) async fn ask(
        &self,
        view: &View,
        member: &MemberView,
        request: &Request,
        limit: Duration,
    ) -> Result<Response, RpcError> {
        let address = address(&self.shared, member);
        let response = timeout(limit, self.call(view, &member.name, address, request)).await;
        if response.is_err() {
            self.cached.remove(&member.name.id());
        }
        let response = response.map_err(|_| RpcError::Timeout {
            address,
            after: limit,
        })??;
        match response.cluster() {
            Some(cluster) if cluster != view.cluster_id() => Err(RpcError::OtherCluster),
            _ => Ok(response),
        }
    }

    /// Drops the cached connections.
    pub(crate) fn clear(&self) {
        self.cached.clear();
    }

    async fn call(
        &self,
        view: &View,
        name: &NodeName,
        address: SocketAddr,
        request: &Request,
    ) -> Result<Response, RpcError> {
        let cached = self.cached.get(&name.id()).map(|cached| cached.clone());
        let cached = cached.filter(|cached| {
            cached.close_reason().is_none()
                && !cached.is_draining()
                && canonical(cached.remote_address()) == address
        });
        if let Some(cached) = cached
            && let Ok(response) = exchange(view, &cached, address, request).await
        {
            return Ok(response);
        }
        let connection = connect(&self.shared, &self.config, name, address).await?;
        if self.cached.len() >= CACHED_MAX {
            self.cached.clear();
        }
        self.cached.insert(name.id(), connection.clone());
        exchange(view, &connection, address, request).await
    }
}

/// The member's RPC port at the IP address where gossip reaches it.
pub(crate) fn address(shared: &Shared, member: &MemberView) -> SocketAddr {
    let (pool, mut address) = (&shared.pool, member.rpc_address);
    if let Some(link) = pool.best(member.name.id(), member.address, shared.now()) {
        address.set_ip(link.contact().address.ip());
    }
    address
}

/// Connects to the RPC port of the named node.
pub(crate) async fn connect(
    shared: &Shared,
    config: &ClientConfig,
    name: &NodeName,
    address: SocketAddr,
) -> Result<Admitted, RpcError> {
    let unreachable = |cause: String| RpcError::Unreachable { address, cause };
    let endpoint = shared.endpoints().ok_or(RpcError::Stopped)?.rpc.clone();
    let local = endpoint
        .local_addr()
        .map_err(|error| unreachable(error.to_string()))?;
    let to = as_family_of(local, address);
    let before = shared.identity.credentials();
    let connecting = endpoint.connect_with(config.clone(), to, &server_name(name.id()));
    let connecting = connecting.map_err(|error| unreachable(error.to_string()))?;
    let connection = connecting
        .await
        .map_err(|error| unreachable(errors::describe(&error)))?;
    let connection = shared
        .peers
        .admit(connection, Port::Rpc)
        .map_err(unreachable)?;
    let found = connection.peer();
    if found != name {
        connection.close(VarInt::from_u32(0), b"another node was dialed");
        return Err(unreachable(format!(
            "it is another node ({found}), not {name}"
        )));
    }
    shared.peers.renew_late(&shared.tasks, &before, &connection);
    Ok(connection)
}

pub(super) fn malformed(member: &MemberView) -> RpcError {
    RpcError::Malformed {
        address: member.rpc_address,
    }
}

async fn exchange(
    view: &View,
    connection: &Admitted,
    address: SocketAddr,
    request: &Request,
) -> Result<Response, RpcError> {
    let unreachable = |cause: String| RpcError::Unreachable { address, cause };
    let _work = connection.work();
    let (mut send, mut receive) = connection
        .open_bi()
        .await
        .map_err(|error| unreachable(errors::describe(&error)))?;
    let mut bytes = postcard::to_vec(request).expect("a request is plain data");
    view.append_identity(&mut bytes);
    send.write_all(&bytes)
        .await
        .map_err(|error| unreachable(error.to_string()))?;
    // This fails only if the stream is already finished or reset, and it is neither.
    let _ = send.finish();
    let bytes = receive.read_to_end(MESSAGE_BYTES_MAX).await;
    let bytes = bytes.map_err(|error| unreachable(error.to_string()))?;
    match postcard::take_from_bytes(&bytes) {
        Ok((_, trailer)) if view.is_foreign(trailer) => Err(RpcError::OtherCluster),
        Ok((response, _)) => Ok(response),
        Err(_) => Err(RpcError::Malformed { address }),
    }
}
