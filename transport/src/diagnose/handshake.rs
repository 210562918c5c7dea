//! Attempts a QUIC handshake with an address, and classifies the result.

use std::net::SocketAddr;

use quinn::{Connection, ConnectionError, Endpoint};

use crate::identity::{GOSSIP_ALPN, HELLO_ALPN, Identity, RPC_ALPN};
use crate::quic::as_family_of;
use crate::quic::errors::{self, Refused};
use crate::quic::hello;

/// The gossip protocol versions that are offered to a peer that rejects the hello protocol.
const VERSIONS: std::ops::Range<u8> = 0..32;

/// The result of a handshake.
#[derive(Debug)]
pub(super) enum Shaken {
    /// The peer is a trusted node, and will send its hello on this connection.
    Hands(Connection),
    /// The handshake failed: one side rejected the other, or it timed out.
    Refused(Refused, ConnectionError),
    /// The peer uses another version of the gossip protocol.
    Version(String),
    /// The address is a node's RPC port, not its gossip port.
    Calls,
    /// The peer speaks QUIC, but none of Convoke's protocols.
    Stranger,
    /// The handshake could not be started.
    Undialed(String),
}

/// Performs the handshake. It waits for QUIC's own timeout, so the caller sets a shorter one.
pub(super) async fn shake(identity: &Identity, endpoint: &Endpoint, to: SocketAddr) -> Shaken {
    match offer(identity, endpoint, to, &[HELLO_ALPN.to_vec()]).await {
        Ok(connection) => Shaken::Hands(connection),
        Err(Failed::Undialed(error)) => Shaken::Undialed(error),
        Err(Failed::Ended(error)) => match errors::kind(&error) {
            Refused::Protocol => what_it_speaks(identity, endpoint, to).await,
            kind => Shaken::Refused(kind, error),
        },
    }
}

/// Retries with RPC and with every past or future gossip version, to see which the peer selects.
async fn what_it_speaks(identity: &Identity, endpoint: &Endpoint, to: SocketAddr) -> Shaken {
    let versions = VERSIONS.map(|n| format!("convoke/{n}").into_bytes());
    let offered: Vec<Vec<u8>> = versions.chain([RPC_ALPN.to_vec()]).collect();
    match offer(identity, endpoint, to, &offered).await {
        Ok(connection) => match hello::protocol(&connection) {
            Some(protocol) if protocol == RPC_ALPN => Shaken::Calls,
            Some(protocol) if protocol != GOSSIP_ALPN => {
                Shaken::Version(String::from_utf8_lossy(&protocol).into_owned())
            }
            _ => Shaken::Version("an older version of convoke/1".to_owned()),
        },
        Err(Failed::Undialed(error)) => Shaken::Undialed(error),
        Err(Failed::Ended(error)) => match errors::kind(&error) {
            Refused::Protocol => Shaken::Stranger,
            kind => Shaken::Refused(kind, error),
        },
    }
}

pub(super) enum Failed {
    Undialed(String),
    Ended(ConnectionError),
}

pub(super) async fn offer(
    identity: &Identity,
    endpoint: &Endpoint,
    to: SocketAddr,
    protocols: &[Vec<u8>],
) -> Result<Connection, Failed> {
    let undialed = |error: &dyn std::fmt::Display| Failed::Undialed(error.to_string());
    let local = endpoint.local_addr().map_err(|error| undialed(&error))?;
    let config = identity.unnamed_client_config(protocols);
    let connecting = endpoint
        .connect_with(config, as_family_of(local, to), "any.convoke.internal")
        .map_err(|error| undialed(&error))?;
    connecting.await.map_err(Failed::Ended)
}
