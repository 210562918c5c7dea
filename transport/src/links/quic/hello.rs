//! The hello protocol: a node describes itself to any holder of the cluster secret.
//!
//! It has its own ALPN on the gossip port, so it works across cluster names and protocol versions
//! and never affects membership. The server sends one message and closes the connection.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::ClusterId;
use quinn::{Connection, VarInt};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::identity::{self, GOSSIP_ALPN, HELLO_ALPN};
use crate::links::quic::canonical;
use crate::links::shared::Shared;
use crate::net::reachability::reset_probe::ResetProbe;
use crate::net::reachability::socket::ProbeSocket;
use crate::view::publish::Published;

/// Size limit of a received hello. Later versions may append fields.
const BYTES_MAX: usize = 4096;
/// Time limit for sending or receiving a hello.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Time limit for the client to answer the reset probe.
const PROBE_TIMEOUT: Duration = Duration::from_millis(700);

/// A node's description of itself, and what it observes about the client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hello {
    /// The software version.
    pub(crate) version: String,
    /// The gossip protocol, as its ALPN name.
    pub(crate) protocol: String,
    pub(crate) cluster_name: String,
    pub(crate) cluster: ClusterId,
    /// The number of running members.
    pub(crate) size: u32,
    /// The address of a running member with the client's name, if there is one.
    pub(crate) same_name_at: Option<SocketAddr>,
    /// The source address of the client's packets.
    pub(crate) seen_at: SocketAddr,
    /// Whether the client answered a reset probe from a new socket at `seen_at`.
    pub(crate) reached_back: bool,
}

/// Sent after the [`Hello`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RpcHello {
    /// The node's advertised RPC port.
    pub(crate) port: u16,
    /// The client's RPC address, if the client is a running member and did not answer there.
    pub(crate) unreached: Option<SocketAddr>,
}

/// Everything that a server sends, in this order.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Introduction {
    pub(crate) hello: Hello,
    pub(crate) rpc: Option<RpcHello>,
    /// The identity of its cluster, as it is displayed. `None` before the first vote.
    pub(crate) identity: Option<String>,
}

impl Introduction {
    /// `None` if the [`Hello`] is malformed.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (hello, rest) = postcard::take_from_bytes(bytes).ok()?;
        // The hello must suffice for `diagnose` to name a release that is too old.
        let (rpc, identity) = postcard::from_bytes(rest).unwrap_or_default();
        Some(Self {
            hello,
            rpc,
            identity,
        })
    }
}

/// Whether a connection negotiated the hello protocol.
pub(crate) fn is_requested(connection: &Connection) -> bool {
    protocol(connection).is_some_and(|protocol| protocol == HELLO_ALPN)
}

/// The negotiated ALPN protocol.
pub(crate) fn protocol(connection: &Connection) -> Option<Vec<u8>> {
    let agreed = connection.handshake_data()?;
    let agreed = agreed.downcast::<quinn::crypto::rustls::HandshakeData>();
    agreed.ok()?.protocol
}

/// Sends this node's hello and closes the connection.
pub(crate) async fn send(shared: &Shared, connection: &Connection, published: &Arc<Published>) {
    let view = published.view.load_full();
    let Ok(client) = identity::peer_name(connection) else {
        return;
    };
    let Ok(_room) = shared.hellos.try_acquire() else {
        return connection.close(VarInt::from_u32(0), b"too many ask");
    };
    let seen_at = canonical(connection.remote_address());
    let member = view.member(&client).filter(|it| it.state.is_running());
    let gossip = is_reached(shared, ResetProbe::new(&shared.identity, &client), seen_at);
    let rpc = async {
        let at = SocketAddr::new(seen_at.ip(), member?.rpc_address.port());
        let probe = ResetProbe::for_rpc(&shared.identity, &client);
        (!is_reached(shared, probe, at).await).then_some(at)
    };
    let (reached_back, unreached) = tokio::join!(gossip, rpc);
    let rpc = view.member(view.local()).map(|own| RpcHello {
        port: own.rpc_address.port(),
        unreached,
    });
    let hello = Hello {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        protocol: String::from_utf8_lossy(GOSSIP_ALPN).into_owned(),
        cluster_name: view.cluster_name().to_owned(),
        cluster: view.cluster_id(),
        size: u32::try_from(view.size()).unwrap_or(u32::MAX),
        same_name_at: member.map(|member| member.address),
        seen_at,
        reached_back,
    };
    let introduction = Introduction {
        hello,
        rpc,
        identity: view.identity().map(|it| it.to_string()),
    };
    let bytes = postcard::to_vec(&introduction).expect("a hello is plain data");
    let sending = async {
        let mut stream = connection.open_uni().await.ok()?;
        stream.write_all(&bytes).await.ok()?;
        stream.finish().ok()?;
        stream.stopped().await.ok()
    };
    // A client that does not read in time gets no hello.
    let _ = timeout(TIMEOUT, sending).await;
    connection.close(VarInt::from_u32(0), b"introduced");
}

/// Whether a node answers packets from a new socket. If its firewall admits only replies, other
/// members cannot probe it.
async fn is_reached(shared: &Shared, probe: ResetProbe, at: SocketAddr) -> bool {
    let local = shared
        .endpoints()
        .and_then(|endpoints| endpoints.gossip.local_addr().ok());
    let Some(local) = local else {
        return false;
    };
    match ProbeSocket::connect(&*shared.network, local.ip(), at).await {
        Ok(socket) => probe.is_answered(&socket, PROBE_TIMEOUT).await,
        Err(_) => false,
    }
}

/// Reads the server's hello. `None` if it is late or malformed.
pub(crate) async fn receive(connection: &Connection) -> Option<Introduction> {
    let receiving = async {
        let mut stream = connection.accept_uni().await.ok()?;
        stream.read_to_end(BYTES_MAX).await.ok()
    };
    let bytes = timeout(TIMEOUT, receiving).await.ok()??;
    Introduction::decode(&bytes)
}
