//! This machine's network interfaces, and selection among them.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::str::FromStr;

use ipnet::IpNet;
use thiserror::Error;

/// The kernel's limit on an interface name.
const NAME_BYTES_MAX: usize = 15;
/// Maximum number of addresses listed in an error message.
const SHOWN_MAX: usize = 8;
/// `IFA_F_PERMANENT`: the address has no lease.
const PERMANENT: u128 = 0x80;
/// Addresses that are reserved for documentation, so only a default route leads to them.
const DISTANT: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1)),
    IpAddr::V6(Ipv6Addr::new(0x3fff, 0, 0, 0, 0, 0, 0, 1)),
];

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
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Interfaces {
    /// In the system's order.
    pub(super) all: Vec<Assigned>,
    /// Positions in `all`. A Kubernetes host can have thousands of addresses.
    positions: HashMap<IpAddr, usize>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Assigned {
    pub(super) interface: String,
    pub(super) ip: IpAddr,
    /// The metric of the interface's default route in this family, if it has one.
    pub(super) default_route: Option<u32>,
    pub(super) status: Status,
    /// Whether the interface is switched off or has no carrier. It may keep its addresses meanwhile.
    pub(super) is_down: bool,
    /// Whether the kernel sends from this address on the default route.
    pub(super) is_source: bool,
    /// Whether any route of this family leads through the interface.
    pub(super) has_routes: bool,
    /// False on the loopback device too.
    pub(super) has_subnet: bool,
    /// Whether it looks added to the host, as a load balancer's address does: it is on the loopback
    /// device, or it has no subnet and is not what connects its link.
    pub(super) is_added: bool,
}

impl Assigned {
    pub(super) fn link(&self) -> &str {
        device(&self.interface)
    }

    /// The warning for a node at this address, if the interface is down.
    pub(super) fn outage(&self) -> Option<String> {
        let Self { interface, ip, .. } = self;
        (self.is_down).then(|| format!("{interface}, which has {ip}, is down or has no carrier"))
    }
}

/// The status of an address, best first. Only Linux reports it, and only for IPv6.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Status {
    Stable,
    /// A privacy address, which is replaced about daily (RFC 8981).
    Temporary,
    /// About to expire.
    Deprecated,
    /// Duplicate address detection has not ended, or has failed. The address cannot be bound.
    Tentative,
}

impl Status {
    fn of(flags: u128) -> Self {
        match flags {
            flags if flags & 0x40 != 0 => Self::Tentative,
            flags if flags & 0x20 != 0 => Self::Deprecated,
            flags if flags & 0x01 != 0 => Self::Temporary,
            _ => Self::Stable,
        }
    }
}

impl Interfaces {
    fn new(all: Vec<Assigned>) -> Self {
        let order = |at: &Assigned| (at.is_down, at.default_route.is_none(), at.default_route);
        let mut positions = HashMap::new();
        for (position, at) in all.iter().enumerate() {
            let best = positions.entry(at.ip).or_insert(position);
            if order(at) < order(&all[*best]) {
                *best = position;
            }
        }
        Self { all, positions }
    }

    /// Lists the machine's addresses. The result is empty if a sandbox forbids listing them.
    pub(crate) fn read() -> Self {
        let table = |file| std::fs::read_to_string(file).unwrap_or_default();
        let (v4, v6) = (table("/proc/net/route"), table("/proc/net/ipv6_route"));
        let (v4, v6) = (routes(&v4), routes(&v6));
        let mut found = if_addrs::get_if_addrs().unwrap_or_default();
        found.retain(|found| !found.is_link_local());
        let flags = match found
            .iter()
            .any(|it| it.ip().is_ipv6() && !it.is_loopback())
        {
            true => ipv6_flags(&table("/proc/net/if_inet6")),
            false => HashMap::new(),
        };
        let sources = DISTANT.map(source_towards);
        let mut with_ipv4 = HashSet::new();
        let assigned = found.into_iter().map(|found| {
            let ip = found.ip();
            let routes = if ip.is_ipv4() { &v4 } else { &v6 };
            let device = device(&found.name);
            let has_routes = routes.contains_key(device);
            let flags = flags.get(&ip).copied().unwrap_or(PERMANENT);
            // Linux lists the IPv4 addresses of a device in the order of their assignment.
            let (is_single, connects_link) = match &found.addr {
                if_addrs::IfAddr::V4(address) => {
                    let is_first = with_ipv4.insert(device.to_owned());
                    (address.prefixlen == 32, is_first && has_routes)
                }
                if_addrs::IfAddr::V6(address) => (address.prefixlen == 128, flags & PERMANENT == 0),
            };
            let has_subnet = !is_single && device != "lo";
            Assigned {
                default_route: routes.get(found.name.as_str()).copied().flatten(),
                ip,
                status: Status::of(flags),
                // This is `IFF_RUNNING`, which is also set for devices that report no link state,
                // such as tunnels.
                is_down: !found.is_oper_up() && !ip.is_loopback(),
                is_source: sources.contains(&Some(ip)),
                has_routes,
                has_subnet,
                is_added: !has_subnet && (!connects_link || device == "lo"),
                interface: found.name,
            }
        });
        Self::new(assigned.collect())
    }

    /// Whether the address belongs to this machine. Usually needs no snapshot.
    ///
    /// A successful bind proves nothing, because `ip_nonlocal_bind` lets any address be bound.
    /// Instead, this connects a UDP socket to the address: the route to an interface's primary
    /// address has that same address as its source.
    pub(crate) fn is_local(ip: IpAddr) -> bool {
        let is_source = || source_towards(ip) == Some(ip);
        ip.is_unspecified() || ip.is_loopback() || is_source() || Self::read().has(ip)
    }

    /// Where the machine has this address. Of several interfaces, one that is up and has a
    /// default route is first.
    pub(super) fn find(&self, ip: IpAddr) -> Option<&Assigned> {
        self.positions.get(&ip).map(|position| &self.all[*position])
    }

    /// Why a node that is configured to use `ip` cannot be reached there.
    pub(crate) fn problem_with(&self, ip: IpAddr) -> Option<String> {
        match self.has(ip) {
            true => self.find(ip)?.outage(),
            false => Some(format!(
                "this machine no longer has {ip}, which the node is configured to use"
            )),
        }
    }

    pub(crate) fn has(&self, ip: IpAddr) -> bool {
        let missing = |error: std::io::Error| error.kind() == std::io::ErrorKind::AddrNotAvailable;
        match self.all.is_empty() {
            true => !UdpSocket::bind((ip, 0)).is_err_and(missing),
            false => ip.is_loopback() || self.positions.contains_key(&ip),
        }
    }
}

/// The device of an interface, whose name may be a label such as eth0:1.
fn device(interface: &str) -> &str {
    interface.split(':').next().unwrap_or(interface)
}

/// The address from which the kernel would send to `destination`. Sends nothing.
pub(super) fn source_towards(destination: IpAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind((wildcard(destination), 0)).ok()?;
    socket.connect((destination, 1)).ok()?;
    Some(socket.local_addr().ok()?.ip())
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
        let external = self
            .all
            .iter()
            .filter(|assigned| !assigned.ip.is_loopback());
        let mut shown: Vec<_> = external
            .map(|at| match at.status {
                Status::Tentative => format!("{} ({}, tentative)", at.ip, at.interface),
                _ => format!("{} ({})", at.ip, at.interface),
            })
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

/// Each interface that has routes, with the lowest metric of its default routes. Reads either of Linux's
/// routing table formats.
fn routes(table: &str) -> HashMap<&str, Option<u32>> {
    let mut routes = HashMap::new();
    for line in table.lines() {
        let (name, metric) = match line.split_whitespace().collect::<Vec<_>>()[..] {
            [name, destination, _, _, _, _, metric, mask, _, _, _] => {
                let is_default = [destination, mask] == ["00000000"; 2];
                (name, metric.parse().ok().filter(|_| is_default))
            }
            [_, length, _, _, _, metric, _, _, _, name] => {
                let metric = u32::from_str_radix(metric, 16).ok();
                (name, metric.filter(|_| length == "00"))
            }
            _ => continue,
        };
        // The kernel lists its "unreachable" entry as a default route on lo.
        if name != "lo" {
            let lowest: &mut Option<u32> = routes.entry(name).or_default();
            *lowest = lowest.iter().copied().chain(metric).min();
        }
    }
    routes
}

/// Reads Linux's table of IPv6 addresses, whose fifth column has `IFA_F_*` flags.
fn ipv6_flags(table: &str) -> HashMap<IpAddr, u128> {
    let entry = |line: &str| {
        let mut numbers = line
            .split_whitespace()
            .map(|word| u128::from_str_radix(word, 16).ok());
        let ip = Ipv6Addr::from_bits(numbers.next()??);
        Some((IpAddr::V6(ip), numbers.nth(3)??))
    };
    table.lines().filter_map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Interfaces {
        /// Parses a list of `INTERFACE ADDRESS [METRIC OF ITS DEFAULT ROUTE] [down] [source]
        /// [added] [STATUS]`.
        pub(in crate::net::address) fn parse(list: &str) -> Self {
            let assigned = list.split(',').filter_map(|entry| {
                let words: Vec<_> = entry.split_whitespace().collect();
                Some(Assigned {
                    interface: (*words.first()?).to_owned(),
                    ip: words[1].parse().unwrap(),
                    default_route: words.get(2).and_then(|metric| metric.parse().ok()),
                    is_down: words.contains(&"down"),
                    is_source: words.contains(&"source"),
                    has_routes: words[0] != "lo",
                    has_subnet: !words.contains(&"added"),
                    is_added: words.contains(&"added"),
                    status: match *words.last()? {
                        "temporary" => Status::Temporary,
                        "deprecated" => Status::Deprecated,
                        "tentative" => Status::Tentative,
                        _ => Status::Stable,
                    },
                })
            });
            Self::new(assigned.collect())
        }
    }

    #[test]
    fn the_status_of_an_ipv6_address_is_read_from_its_flags() {
        for (flags, expected) in [
            ("00", Status::Stable),
            ("82", Status::Stable),
            ("01", Status::Temporary),
            ("21", Status::Deprecated),
            ("41", Status::Tentative),
            ("c8", Status::Tentative),
        ] {
            let table = format!("fd000000000000000000000000000001 03 40 00 {flags}     eth0\n");
            let flags = ipv6_flags(&table)[&"fd00::1".parse().unwrap()];
            assert_eq!(Status::of(flags), expected);
        }
    }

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
    fn routes_are_read_in_both_formats() {
        let any = "0".repeat(32);
        let table = format!(
            "eth0\t00000000\t0100000A\t0003\t0\t0\t100\t00000000\t0\t0\t0\n\
             eth1\t0000010A\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0\n\
             {any} 00 {any} 00 {any} 00000400 00000001 00000000 00000001     eth2\n\
             {any} 00 {any} 00 {any} ffffffff 00000001 00000000 00200200       lo\n"
        );
        let routes = routes(&table);
        let metrics = ["eth0", "eth1", "eth2", "lo"].map(|name| routes.get(name).copied());
        assert_eq!(
            metrics,
            [Some(Some(100)), Some(None), Some(Some(1024)), None]
        );
    }
}
