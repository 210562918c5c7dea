//! What can go wrong between a node and an `epmd`.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

/// Why an `epmd` did not do what it was asked. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EpmdError {
    /// No connection.
    #[error("cannot connect to epmd at {at} ({})", words(*kind))]
    Unreachable {
        /// Where it was sought.
        at: SocketAddr,
        /// What the system said.
        kind: io::ErrorKind,
    },
    /// It took too long.
    #[error("epmd at {at} did not respond within {after:?}")]
    Timeout {
        /// Where it is.
        at: SocketAddr,
        /// The bound.
        after: Duration,
    },
    /// It closed the connection before its answer was whole.
    #[error(
        "epmd at {at} closed the connection after {bytes} bytes of its response: check whether another program is using the port"
    )]
    Truncated {
        /// Where it is.
        at: SocketAddr,
        /// How much came.
        bytes: usize,
    },
    /// It answered something else.
    #[error(
        "invalid epmd response from {at} ({what}): check whether another program is using the port"
    )]
    Strange {
        /// Where it is.
        at: SocketAddr,
        /// What is wrong with the answer.
        what: &'static str,
    },
    /// It knows no node of that name.
    #[error(
        "node {name:?} is not registered with epmd at {at}: check that it is running in epmd mode"
    )]
    Unknown {
        /// Where it is.
        at: SocketAddr,
        /// The name.
        name: String,
    },
    /// It does not take the name.
    #[error(
        "epmd at {at} rejected the name {name:?}: a node with that name is already running on this host (see `epmd -names`). Stop that node, or rename this one"
    )]
    Taken {
        /// Where it is.
        at: SocketAddr,
        /// The name.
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
