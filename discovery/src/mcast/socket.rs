//! The multicast sockets. Listeners on one host share the group's port. Queries and replies are
//! sent from sockets with a port of their own.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::sync::Arc;

use socket2::{Domain, InterfaceIndexOrAddress, Protocol, SockRef, Socket, Type};
use tokio::net::UdpSocket;

use super::error::McastError;
use super::iface::Link;
use super::options::McastOptions;

/// The group's socket address. For IPv6 it includes the interface as the scope.
pub(super) fn group(options: &McastOptions, link: Link, port: u16) -> SocketAddr {
    match (options.group, link) {
        (IpAddr::V6(group), Link::V6(index)) => SocketAddrV6::new(group, port, 0, index).into(),
        (group, _) => SocketAddr::new(group, port),
    }
}

/// A socket that has joined the group, on the first port that no other program uses.
pub(super) fn listener(options: &McastOptions, link: Link) -> Result<UdpSocket, McastError> {
    for port in &options.ports {
        match bound(group(options, link, *port)) {
            Ok(socket) => {
                join(&SockRef::from(&socket), options, link)?;
                return Ok(UdpSocket::from_std(socket.into())?);
            }
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(McastError::PortsTaken {
        group: options.group,
        ports: options.ports.clone(),
    })
}

/// Binds the group's address instead of the wildcard, so that the socket does not take unicast
/// packets that are meant for another program on that port.
fn bound(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(
        Domain::for_address(address),
        Type::DGRAM,
        Some(Protocol::UDP),
    )?;
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(true)?;
    socket.set_nonblocking(true)?;
    if address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    socket.bind(&address.into())?;
    // Best effort: messages from other groups fail authentication anyway.
    let _ = receive_own_group_only(&socket, address.is_ipv4());
    Ok(socket)
}

/// Limits the socket to its own group. By default, Linux delivers the traffic of every group that
/// any socket on the host has joined, on any interface.
#[cfg(target_os = "linux")]
fn receive_own_group_only(socket: &Socket, v4: bool) -> io::Result<()> {
    match v4 {
        true => socket.set_multicast_all_v4(false),
        false => socket.set_multicast_all_v6(false),
    }
}

#[cfg(not(target_os = "linux"))]
fn receive_own_group_only(_: &Socket, _: bool) -> io::Result<()> {
    Ok(())
}

/// Joins the group. Joining again is harmless, and restores the membership if the interface was
/// replaced.
pub(super) fn join(
    socket: &SockRef<'_>,
    options: &McastOptions,
    link: Link,
) -> Result<(), McastError> {
    let joined = match (options.group, link) {
        (IpAddr::V4(group), Link::V4(address)) => {
            socket.join_multicast_v4_n(&group, &InterfaceIndexOrAddress::Address(address))
        }
        (IpAddr::V6(group), Link::V6(index)) => socket.join_multicast_v6(&group, index),
        _ => unreachable!("a link is made for the group's family"),
    };
    match joined {
        Err(cause) if cause.kind() != io::ErrorKind::AddrInUse => Err(McastError::Join {
            group: options.group,
            iface: options.iface.clone(),
            cause: Arc::new(cause),
        }),
        _ => Ok(()),
    }
}

/// A socket on a free port, for queries on the selected interface and for unicast replies.
pub(super) fn sender(options: &McastOptions, link: Link) -> Result<UdpSocket, McastError> {
    let own: SocketAddr = match link {
        Link::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        Link::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    };
    let socket = Socket::new(Domain::for_address(own), Type::DGRAM, Some(Protocol::UDP))?;
    socket.set_nonblocking(true)?;
    match link {
        Link::V4(address) => {
            socket.set_multicast_ttl_v4(options.ttl.into())?;
            socket.set_multicast_loop_v4(options.loopback)?;
            set_interface(options, || socket.set_multicast_if_v4(&address))?;
        }
        Link::V6(index) => {
            socket.set_only_v6(true)?;
            socket.set_multicast_hops_v6(options.ttl.into())?;
            socket.set_multicast_loop_v6(options.loopback)?;
            set_interface(options, || socket.set_multicast_if_v6(index))?;
        }
    }
    socket.bind(&own.into())?;
    Ok(UdpSocket::from_std(socket.into())?)
}

/// Runs `set`, which selects the outgoing interface. A failure is reported as [`McastError::Join`],
/// because `set` is the first call to fail when the interface is missing.
fn set_interface(
    options: &McastOptions,
    set: impl FnOnce() -> io::Result<()>,
) -> Result<(), McastError> {
    set().map_err(|cause| McastError::Join {
        group: options.group,
        iface: options.iface.clone(),
        cause: Arc::new(cause),
    })
}
