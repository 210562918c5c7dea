//! Tells other hosts from this one, and finds the name under which they can reach this node.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use convoke_core::NodeName;
use convoke_core::name::GOSSIP_PORT_BASE;
use nix::ifaddrs::getifaddrs;

/// The flag that names this node after its address on the route to these hosts.
pub(crate) fn name_flag(name: &NodeName, hosts: &[IpAddr]) -> String {
    let local_part = name.local_part();
    match hosts.iter().copied().find_map(source_towards) {
        Some(own) => format!("`--node-name {local_part}@{own}`"),
        None => format!("`--node-name {local_part}@ADDRESS` with this host's address"),
    }
}

/// False if this host's addresses are unknown.
pub(crate) fn are_remote(hosts: &[IpAddr]) -> bool {
    let Ok(interfaces) = getifaddrs() else {
        return false;
    };
    let mut own = interfaces.filter_map(|interface| {
        let address = interface.address?;
        let four = address.as_sockaddr_in().map(|it| IpAddr::from(it.ip()));
        four.or_else(|| address.as_sockaddr_in6().map(|it| it.ip().into()))
    });
    !own.any(|ip| hosts.contains(&ip))
        && !hosts
            .iter()
            .any(|ip| ip.is_loopback() || ip.is_unspecified())
}

/// This host's address on the route to a host. Connecting a UDP socket sends nothing.
fn source_towards(host: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = match host {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((host, GOSSIP_PORT_BASE)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}
