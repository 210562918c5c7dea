//! Attempts a QUIC handshake with an address, and classifies the result.

use std::net::SocketAddr;

use quinn::{Connection, ConnectionError, Endpoint};

use crate::identity::{GOSSIP_ALPN, HELLO_ALPN, RPC_ALPN, TlsIdentity};
use crate::links::quic::as_family_of;
use crate::links::quic::errors::{self, Refused};
use crate::links::quic::hello;

/// The gossip protocol versions that are offered to a peer that rejects the hello protocol.
const VERSIONS: std::ops::Range<u8> = 0..32;

/// The result of a handshake.
#[derive(Debug)]
pub(super) enum Handshake {
    /// The peer is a trusted node, and will send its hello on this connection.
    Connected(Connection),
    /// The handshake failed: one side rejected the other, or it timed out.
    Refused(Refused, ConnectionError),
    /// The peer uses another version of the gossip protocol.
    Version(String),
    /// The address is a node's RPC port, not its gossip port.
    RpcPort,
    /// The peer speaks QUIC, but none of Convoke's protocols.
    OtherProtocol,
    /// The handshake could not be started.
    NotStarted(String),
}

/// Performs the handshake. It waits for QUIC's own timeout, so the caller sets a shorter one.
pub(super) async fn try_handshake(
    identity: &TlsIdentity,
    endpoint: &Endpoint,
    to: SocketAddr,
) -> Handshake {
    match offer(identity, endpoint, to, &[HELLO_ALPN.to_vec()]).await {
        Ok(connection) => Handshake::Connected(connection),
        Err(Failed::NotStarted(error)) => Handshake::NotStarted(error),
        Err(Failed::Ended(error)) => match errors::kind(&error) {
            Refused::Protocol => identify_protocol(identity, endpoint, to).await,
            kind => Handshake::Refused(kind, error),
        },
    }
}

/// Retries with RPC and with every past or future gossip version, to see which the peer selects.
async fn identify_protocol(
    identity: &TlsIdentity,
    endpoint: &Endpoint,
    to: SocketAddr,
) -> Handshake {
    let versions = VERSIONS.map(|n| format!("convoke/{n}").into_bytes());
    let offered: Vec<Vec<u8>> = versions.chain([RPC_ALPN.to_vec()]).collect();
    match offer(identity, endpoint, to, &offered).await {
        Ok(connection) => match hello::protocol(&connection) {
            Some(protocol) if protocol == RPC_ALPN => Handshake::RpcPort,
            Some(protocol) if protocol != GOSSIP_ALPN => {
                Handshake::Version(String::from_utf8_lossy(&protocol).into_owned())
            }
            _ => Handshake::Version("an older version of convoke/1".to_owned()),
        },
        Err(Failed::NotStarted(error)) => Handshake::NotStarted(error),
        Err(Failed::Ended(error)) => match errors::kind(&error) {
            Refused::Protocol => Handshake::OtherProtocol,
            kind => Handshake::Refused(kind, error),
        },
    }
}

pub(super) enum Failed {
    NotStarted(String),
    Ended(ConnectionError),
}

pub(super) async fn offer(
    identity: &TlsIdentity,
    endpoint: &Endpoint,
    to: SocketAddr,
    protocols: &[Vec<u8>],
) -> Result<Connection, Failed> {
    let not_started = |error: &dyn std::fmt::Display| Failed::NotStarted(error.to_string());
    let local = endpoint.local_addr().map_err(|error| not_started(&error))?;
    let config = identity.unnamed_client_config(protocols);
    let connecting = endpoint
        .connect_with(config, as_family_of(local, to), "any.convoke.internal")
        .map_err(|error| not_started(&error))?;
    connecting.await.map_err(Failed::Ended)
}
