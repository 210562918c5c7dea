//! This machine's network interfaces, and selection among them.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::str::FromStr;

use ipnet::IpNet;
use thiserror::Error;

/// The kernel's limit on an interface name.
const NAME_BYTES_MAX: usize = 15;
/// Maximum number of addresses listed in an error message.
const SHOWN_MAX: usize = 8;

/// Selects a local address by interface name (`eth1`), network (`10.0.0.0/8`) or address.
/// `0.0.0.0/0` and `::/0` select the address on the default route, and never one on loopback.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interface(Selector);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Selector {
    Name(String),
    Network(IpNet),
}

/// The text is not an [`Interface`].
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("expected an interface name such as eth1, or a network such as 10.0.0.0/8")]
#[non_exhaustive]
pub struct InterfaceError;

impl Interface {
    pub(super) fn is_default_route(&self) -> bool {
        matches!(self.0, Selector::Network(network) if network.prefix_len() == 0)
    }

    pub(super) fn matches(&self, assigned: &Assigned) -> bool {
        match &self.0 {
            Selector::Name(name) => *name == assigned.interface,
            Selector::Network(network) => network.contains(&assigned.ip),
        }
    }
}

impl FromStr for Interface {
    type Err = InterfaceError;

    fn from_str(text: &str) -> Result<Self, InterfaceError> {
        if let Ok(network) = text
            .parse()
            .or_else(|_| text.parse::<IpAddr>().map(IpNet::from))
        {
            return Ok(Self(Selector::Network(network)));
        }
        let is_name = (1..=NAME_BYTES_MAX).contains(&text.len())
            && text.chars().all(|c| c.is_ascii_graphic() && c != '/');
        is_name
            .then(|| Self(Selector::Name(text.to_owned())))
            .ok_or(InterfaceError)
    }
}

impl fmt::Display for Interface {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Selector::Name(name) => name.fmt(f),
            Selector::Network(network) => network.fmt(f),
        }
    }
}

/// A snapshot of this machine's addresses.
#[derive(Debug)]
pub(crate) struct Interfaces(pub(super) Vec<Assigned>);

#[derive(Debug)]
pub(super) struct Assigned {
    pub(super) interface: String,
    pub(super) ip: IpAddr,
    /// The metric of the interface's default route in this family, if it has one.
    pub(super) default_route: Option<u32>,
}

impl Interfaces {
    /// Lists the machine's addresses. The result is empty if a sandbox forbids listing them.
    pub(crate) fn read() -> Self {
        let table = |file| std::fs::read_to_string(file).unwrap_or_default();
        let (v4, v6) = (table("/proc/net/route"), table("/proc/net/ipv6_route"));
        let found = if_addrs::get_if_addrs().unwrap_or_default().into_iter();
        let assigned = found
            .filter(|found| !found.is_link_local())
            .map(|found| Assigned {
                default_route: default_route(
                    if found.ip().is_ipv4() { &v4 } else { &v6 },
                    &found.name,
                ),
                ip: found.ip(),
                interface: found.name,
            });
        Self(assigned.collect())
    }

    /// Whether the address belongs to this machine. Usually needs no snapshot.
    ///
    /// A successful bind proves nothing, because `ip_nonlocal_bind` lets any address be bound.
    /// Instead, this connects a UDP socket to the address: the route to an interface's primary
    /// address has that same address as its source.
    pub(crate) fn is_local(ip: IpAddr) -> bool {
        let is_source = || {
            let socket = UdpSocket::bind((wildcard(ip), 0)).ok()?;
            socket.connect((ip, 1)).ok()?;
            Some(socket.local_addr().ok()?.ip() == ip)
        };
        ip.is_unspecified() || ip.is_loopback() || is_source() == Some(true) || Self::read().has(ip)
    }

    pub(crate) fn addresses(&self) -> Vec<IpAddr> {
        self.0.iter().map(|assigned| assigned.ip).collect()
    }

    pub(super) fn has(&self, ip: IpAddr) -> bool {
        let missing = |error: std::io::Error| error.kind() == std::io::ErrorKind::AddrNotAvailable;
        match self.0.as_slice() {
            [] => !UdpSocket::bind((ip, 0)).is_err_and(missing),
            all => ip.is_loopback() || all.iter().any(|assigned| assigned.ip == ip),
        }
    }
}

/// The unspecified address of the same family.
pub(super) fn wildcard(like: IpAddr) -> IpAddr {
    match like {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    }
}

impl fmt::Display for Interfaces {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let external = self.0.iter().filter(|assigned| !assigned.ip.is_loopback());
        let mut shown: Vec<_> = external
            .map(|at| format!("{} ({})", at.ip, at.interface))
            .collect();
        if shown.len() > SHOWN_MAX {
            shown.truncate(SHOWN_MAX);
            shown.push("and more".to_owned());
        }
        match shown.is_empty() {
            true => f.write_str("no network address"),
            false => f.write_str(&shown.join(", ")),
        }
    }
}

/// The lowest metric of an interface's default routes, in either of Linux's routing table formats.
fn default_route(table: &str, interface: &str) -> Option<u32> {
    let metric = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [name, "00000000", _, _, _, _, metric, "00000000", ..] if name == interface => {
            metric.parse().ok()
        }
        // The kernel lists its "unreachable" entry as a default route on lo.
        [_, "00", _, _, _, metric, _, _, _, name] if name == interface && name != "lo" => {
            u32::from_str_radix(metric, 16).ok()
        }
        _ => None,
    };
    table.lines().filter_map(metric).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_round_trip_and_malformed_ones_are_refused() {
        for text in ["eth0", "bond0.12", "10.0.0.0/8", "fd00::/8"] {
            assert_eq!(text.parse::<Interface>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "eth 0",
            "10.0.0.0/33",
            "10.0/8",
            "a-very-long-interface",
        ] {
            assert_eq!(text.parse::<Interface>(), Err(InterfaceError), "{text}");
        }
    }

    #[test]
    fn default_routes_are_read_in_both_formats() {
        let any = "0".repeat(32);
        let table = format!(
            "eth0\t00000000\t0100000A\t0003\t0\t0\t100\t00000000\t0\t0\t0\n\
             eth1\t0000010A\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n\
             {any} 00 {any} 00 {any} 00000400 00000001 00000000 00000001     eth2\n\
             {any} 00 {any} 00 {any} ffffffff 00000001 00000000 00200200       lo\n"
        );
        let metrics = ["eth0", "eth1", "eth2", "lo"].map(|name| default_route(&table, name));
        assert_eq!(metrics, [Some(100), None, Some(1024), None]);
    }
}
