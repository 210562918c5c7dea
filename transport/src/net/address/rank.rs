//! Orders addresses by how likely other hosts are to reach them, now and later.

use std::net::IpAddr;

use super::interfaces::{Assigned, Interfaces, Status};

/// Name prefixes of the interfaces that container runtimes and hypervisors create for their guests.
const INTERNAL_PREFIXES: [&str; 13] = [
    "cilium_",
    "cni",
    "docker",
    "flannel.",
    "incusbr",
    "kube-",
    "lxcbr",
    "lxdbr",
    "nodelocaldns",
    "podman",
    "vboxnet",
    "virbr",
    "vmnet",
];

/// The rank of an address. Lower is better, and earlier fields weigh more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    is_absent: bool,
    is_tentative: bool,
    pub(super) is_loopback: bool,
    pub(super) lacks_route: bool,
    /// See [`Assigned::is_internal`].
    pub(super) is_internal: bool,
    /// Weighs less than the route, so that a host whose uplink has no carrier yet does not start on
    /// a tunnel or a bridge.
    pub(super) is_down: bool,
    status: Status,
    is_ipv6: bool,
    metric: Option<u32>,
}

impl Rank {
    /// The rank of `ip` on this machine. Default routes count only with `by_route`.
    pub(super) fn of(ip: IpAddr, interfaces: &Interfaces, by_route: bool) -> Self {
        let assigned = interfaces.find(ip);
        let status = assigned.map_or(Status::Stable, |at| at.status);
        let metric = assigned.and_then(|at| at.default_route.filter(|_| by_route));
        Self {
            is_absent: !interfaces.has(ip),
            is_tentative: status == Status::Tentative,
            is_loopback: ip.is_loopback(),
            lacks_route: by_route && metric.is_none(),
            is_internal: assigned.is_some_and(Assigned::is_internal),
            is_down: assigned.is_some_and(|at| at.is_down),
            status,
            is_ipv6: ip.is_ipv6(),
            metric,
        }
    }

    /// Whether the address can be bound, which does not need a link that is up.
    pub(super) fn is_usable(self) -> bool {
        !self.is_absent && !self.is_tentative
    }
}

impl Assigned {
    /// Whether the address faces only this machine's containers or virtual machines. Many hosts have
    /// the same such address, as with Docker's 172.17.0.1.
    pub(super) fn is_internal(&self) -> bool {
        let name = self.interface.as_str();
        // Docker names the bridge of a user-defined network after that network's ID.
        let is_id = |id: &str| id.len() == 12 && id.bytes().all(|it| it.is_ascii_hexdigit());
        let is_named_so = INTERNAL_PREFIXES.iter().any(|it| name.starts_with(it))
            || name.strip_prefix("br-").is_some_and(is_id);
        is_named_so && self.default_route.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_rank_by_route_then_by_reach_then_by_lifetime() {
        let best_first = Interfaces::parse(
            "eth0 10.0.0.1 100, wlan0 10.1.0.1 600, eth0 fd00::1 100, eth0 fd00::2 100 temporary, \
             eth0 fd00::3 100 deprecated, eth2 10.3.0.1 0 down, br-lan 10.2.0.1, eth1 fd01::1, br-0123456789ab 172.18.0.1, \
             lo 127.0.0.1, eth0 fd00::4 100 tentative",
        );
        let ranks = Vec::from_iter(
            best_first
                .all
                .iter()
                .map(|at| Rank::of(at.ip, &best_first, true)),
        );
        assert!(ranks.is_sorted_by(|a, b| a < b), "{ranks:#?}");
    }
}
