//! Selects the interfaces to use when none is configured.
//!
//! Peers are most likely on the interface that has the gossip address. That interface may not carry
//! multicast (WireGuard, for example), so the fallback is the interface that the routing table
//! selects for the group.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use super::iface::Iface;
use super::options::McastOptions;

/// The options for each interface in use.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Routes {
    pub(super) primary: McastOptions,
    pub(super) fallback: Option<McastOptions>,
}

impl Routes {
    pub(super) fn select(options: &McastOptions, gossip: IpAddr) -> Self {
        let mut routes = Self {
            primary: options.clone(),
            fallback: None,
        };
        if options.iface == Iface::Any
            && let Some(iface) = interface_of(gossip, options.group)
        {
            routes.primary.iface = iface;
            if routed_source(options.group).is_some_and(|source| source != gossip) {
                // If the node gossips on loopback, other hosts cannot reach it, so keep its queries
                // on this host.
                let ttl = if gossip.is_loopback() { 0 } else { options.ttl };
                routes.fallback = Some(McastOptions {
                    ttl,
                    ..options.clone()
                });
            }
        }
        routes
    }
}

/// Whether the address belongs to this host.
pub(super) fn is_local(ip: IpAddr) -> bool {
    ip.is_loopback() || interface_name(ip).is_some()
}

/// The interface that has the gossip address. `None` if that address is not local, as behind NAT.
fn interface_of(gossip: IpAddr, group: IpAddr) -> Option<Iface> {
    if gossip.is_loopback() {
        // Linux does not route IPv6 multicast over loopback.
        return group
            .is_ipv4()
            .then_some(Iface::Address(Ipv4Addr::LOCALHOST.into()));
    }
    let name = interface_name(gossip)?;
    Some(match gossip.is_ipv4() == group.is_ipv4() {
        true => Iface::Address(gossip),
        false => Iface::Name(name),
    })
}

fn interface_name(ip: IpAddr) -> Option<String> {
    let mut interfaces = if_addrs::get_if_addrs().ok()?.into_iter();
    Some(interfaces.find(|interface| interface.ip() == ip)?.name)
}

/// The source address of the route to the group. Connecting a UDP socket sends nothing.
fn routed_source(group: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = match group {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((group, 1)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}
