//! Finds local reasons why QUIC cannot reach an address. Asks only the kernel and sends nothing.

use std::net::{IpAddr, SocketAddr};

use thiserror::Error;

use crate::net::address::{Interfaces, serves_family};
use crate::setting_names::renamed;

/// A QUIC handshake packet of 1,200 bytes with its UDP and IPv4 headers. QUIC forbids fragmentation
/// (RFC 9000 §14). The MTU of every IPv6 link is large enough.
const MTU_MIN: i32 = 1228;

/// Why packets from the listen address cannot reach a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum RouteProblem {
    #[error("this node listens on {0}, which is in the other address family (IPv4 or IPv6)")]
    Family(IpAddr),
    #[error("this node listens on {0}, which other hosts cannot reach")]
    Loopback(IpAddr),
    #[error("this node listens on {0}, which is no longer an address of this host")]
    AddressLost(IpAddr),
    #[error("the route has an MTU of {0} bytes, and QUIC needs {MTU_MIN}")]
    Mtu(i32),
}

impl RouteProblem {
    pub(crate) fn find(listen: IpAddr, to: SocketAddr) -> Option<Self> {
        if !serves_family(listen, to.ip()) {
            Some(Self::Family(listen))
        } else if listen.is_loopback() && !Interfaces::is_local(to.ip()) {
            Some(Self::Loopback(listen))
        } else if !Interfaces::is_local(listen) {
            Some(Self::AddressLost(listen))
        } else {
            route_mtu(listen, to)
                .filter(|mtu| *mtu < MTU_MIN)
                .map(Self::Mtu)
        }
    }

    /// What the operator should do.
    pub(crate) fn fix(self) -> String {
        renamed(&match self {
            Self::Family(_) => {
                "use one address family for all nodes, or set node.listen to [::]:PORT for both"
            }
            Self::Loopback(_) => {
                "use an address that other hosts can reach in node.name or node.listen"
            }
            Self::AddressLost(_) => {
                "restart this node with a current or wildcard address in node.listen"
            }
            Self::Mtu(_) => "raise the MTU of the interface or tunnel to at least 1280",
        })
    }
}

#[cfg(target_os = "linux")]
fn route_mtu(listen: IpAddr, to: SocketAddr) -> Option<i32> {
    use nix::sys::socket::{getsockopt, sockopt};

    let socket = std::net::UdpSocket::bind((super::socket::source(listen, to), 0)).ok()?;
    socket.connect(to).ok()?;
    getsockopt(&socket, sockopt::IpMtu).ok()
}

#[cfg(not(target_os = "linux"))]
fn route_mtu(_: IpAddr, _: SocketAddr) -> Option<i32> {
    None
}
