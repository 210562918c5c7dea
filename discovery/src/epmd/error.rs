//! Errors of requests to an `epmd`.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

/// Why a request to an `epmd` failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EpmdError {
    /// The connection could not be made, or it broke.
    #[error("cannot connect to epmd at {at} ({})", words(*kind))]
    Unreachable {
        /// The server's address.
        at: SocketAddr,
        /// The kind of I/O error.
        kind: io::ErrorKind,
    },
    /// The server did not respond in time.
    #[error("epmd at {at} did not respond within {after:?}")]
    Timeout {
        /// The server's address.
        at: SocketAddr,
        /// The timeout that expired.
        after: Duration,
    },
    /// The server closed the connection before its response was complete.
    #[error(
        "epmd at {at} closed the connection after {bytes} bytes of its response: check whether another program is using the port"
    )]
    Truncated {
        /// The server's address.
        at: SocketAddr,
        /// The number of bytes received.
        bytes: usize,
    },
    /// The response is invalid. Another program may be using the port.
    #[doc(alias("invalid", "malformed"))]
    #[error(
        "invalid epmd response from {at} ({what}): check whether another program is using the port"
    )]
    Strange {
        /// The server's address.
        at: SocketAddr,
        /// What is wrong with the response.
        what: &'static str,
    },
    /// No node is registered under the name.
    #[error(
        "node {name:?} is not registered with epmd at {at}: check that it is running in epmd mode"
    )]
    Unknown {
        /// The server's address.
        at: SocketAddr,
        /// The name that was looked up.
        name: String,
    },
    /// The server refused the registration, normally because another node has the name.
    #[error(
        "epmd at {at} rejected the name {name:?}: a node with that name is already running on this host (see `epmd -names`). Stop that node, or rename this one"
    )]
    Taken {
        /// The server's address.
        at: SocketAddr,
        /// The name that was refused.
        name: String,
    },
}

fn words(kind: io::ErrorKind) -> &'static str {
    match kind {
        io::ErrorKind::ConnectionRefused => "connection refused",
        io::ErrorKind::ConnectionReset => "connection reset",
        io::ErrorKind::HostUnreachable => "host unreachable",
        io::ErrorKind::NetworkUnreachable => "network unreachable",
        _ => "connection failed",
    }
}
