//! Errors of the multicast strategy.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use convoke_core::setting_names::Setting;
use thiserror::Error;

use super::iface::{Iface, IfaceError};
use super::options::McastOptionsError;

const IFACE: Setting = Setting("cluster.mcast.iface");
const PORTS: Setting = Setting("cluster.mcast.ports");

/// Why the node cannot query or listen on the multicast group.
#[derive(Clone, Debug, Error)]
pub enum McastError {
    /// The options are invalid.
    #[error(transparent)]
    Options(#[from] McastOptionsError),
    /// The network interface cannot be used.
    #[error("{0} ({IFACE})")]
    Iface(#[from] IfaceError),
    /// Other programs are using all of the configured ports.
    #[error(
        "cannot listen on {group}: the ports {ports:?} are in use by other programs; add a free port to {PORTS} on all nodes"
    )]
    PortsTaken {
        /// The multicast group.
        group: IpAddr,
        /// The ports that were tried.
        ports: Vec<u16>,
    },
    /// Joining the multicast group failed.
    #[error(
        "cannot join the multicast group {group} on the network interface {iface} ({cause}): check {IFACE}"
    )]
    Join {
        /// The multicast group.
        group: IpAddr,
        /// The network interface.
        iface: Iface,
        /// The operating system's error.
        cause: Arc<io::Error>,
    },
    /// Sending a query failed.
    #[error(
        "cannot send a query to {to} on the network interface {iface} ({cause}): check {IFACE} and the host's routes"
    )]
    Send {
        /// The destination group and port.
        to: SocketAddr,
        /// The network interface.
        iface: Iface,
        /// The operating system's error.
        cause: Arc<io::Error>,
    },
    /// A socket could not be created or configured.
    #[error("cannot open a multicast socket: {0}")]
    Socket(Arc<io::Error>),
}

impl From<io::Error> for McastError {
    fn from(cause: io::Error) -> Self {
        Self::Socket(Arc::new(cause))
    }
}
