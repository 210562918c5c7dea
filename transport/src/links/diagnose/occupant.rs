//! Finds out which node listens at an address on loopback, without proposing it as a seed.

use std::future::pending;
use std::net::SocketAddr;
use std::time::Duration;

use convoke_core::NodeName;
use quinn::VarInt;
use tokio::time::{sleep, timeout};

use super::diagnoser::HANDSHAKE_TIMEOUT;
use super::handshake::{Handshake, try_handshake};
use crate::identity::peer_name;
use crate::links::quic::errors::Refused;
use crate::links::shared::Shared;
use crate::net::address::serves_family;
use crate::net::reachability::port_check::is_refused;

/// The kernel reports a closed port on loopback at once, so this delay usually saves the handshake.
const HANDSHAKE_DELAY: Duration = Duration::from_millis(20);

/// A node that listens at an address.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Occupant {
    Named(NodeName),
    /// It has other credentials, so its name is unknown.
    Untrusted,
}

/// `None` if no node responds within [`HANDSHAKE_TIMEOUT`]. Cancel safe.
pub(crate) async fn occupant(shared: &Shared, at: SocketAddr) -> Option<Occupant> {
    let (local, network) = (shared.bound().gossip, &*shared.network);
    if !serves_family(local.ip(), at.ip()) {
        return None;
    }
    let closed = async {
        if !(network.carries_port_check(local, at) && is_refused(network, local.ip(), at).await) {
            pending::<()>().await;
        }
    };
    tokio::select! {
        biased;
        () = closed => None,
        found = timeout(HANDSHAKE_TIMEOUT, ask(shared, at)) => found.ok().flatten(),
    }
}

async fn ask(shared: &Shared, at: SocketAddr) -> Option<Occupant> {
    sleep(HANDSHAKE_DELAY).await;
    let endpoint = shared.endpoints()?.gossip.clone();
    match try_handshake(&shared.identity, &endpoint, at).await {
        Handshake::Connected(connection) => {
            let name = peer_name(&connection).ok();
            connection.close(VarInt::from_u32(0), b"diagnosed");
            name.map(Occupant::Named)
        }
        Handshake::Refused(Refused::Secret | Refused::Certificate(_), _) => {
            Some(Occupant::Untrusted)
        }
        Handshake::Refused(..)
        | Handshake::Version(_)
        | Handshake::RpcPort
        | Handshake::OtherProtocol
        | Handshake::NotStarted(_) => None,
    }
}
