//! Chooses the IP addresses that a node binds and advertises.

use std::net::IpAddr;

use convoke_core::{Host, NodeName};

use super::interfaces::wildcard;
use super::rank::Rank;
use super::{AddressError, Interface, Interfaces, lookup, serves_family};

/// The address settings of a node.
#[derive(Clone, Debug)]
pub(crate) struct Policy {
    pub(crate) name: NodeName,
    pub(crate) listen: Option<IpAddr>,
    pub(crate) advertise: Option<IpAddr>,
    pub(crate) interface: Option<Interface>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Choice {
    pub(crate) listen: IpAddr,
    pub(crate) advertise: IpAddr,
    pub(crate) source: Source,
}

/// Where the choice comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// An address in the settings, the node name included.
    Configured,
    Interface,
    HostName,
    /// The machine's primary interface, because the host in the node name resolves to loopback.
    Primary,
}

impl Choice {
    fn checked(self) -> Result<Self, AddressError> {
        let Self {
            listen, advertise, ..
        } = self;
        match serves_family(listen, advertise) {
            true => Ok(self),
            false => Err(AddressError::Family { listen, advertise }),
        }
    }
}

/// What a choice is made from.
#[derive(Clone, Copy)]
struct Machine<'a> {
    interfaces: &'a Interfaces,
    /// Addresses that win over others of the same rank, best first.
    preferred: &'a [IpAddr],
}

impl Machine<'_> {
    fn can_use(self, ip: IpAddr) -> bool {
        Rank::of(ip, self.interfaces, false).is_usable()
    }
}

impl Policy {
    /// Chooses from the current interfaces.
    pub(crate) async fn choose(&self) -> Result<Choice, AddressError> {
        self.choose_from(&Interfaces::read(), &[]).await
    }

    /// Chooses from a snapshot, in which `preferred` addresses win ties. Resolves the host name only
    /// if the settings need it.
    pub(crate) async fn choose_from(
        &self,
        interfaces: &Interfaces,
        preferred: &[IpAddr],
    ) -> Result<Choice, AddressError> {
        let machine = Machine {
            interfaces,
            preferred,
        };
        let choice = match self.by_settings(machine)? {
            Some(choice) => choice,
            None => self.by_name(machine, lookup(&self.name).await)?,
        };
        choice.checked()
    }

    /// The address in `choice` that depends on the machine.
    pub(super) fn derived(&self, choice: Choice) -> IpAddr {
        match self.advertise {
            Some(_) => choice.listen,
            None => choice.advertise,
        }
    }

    /// Whether a change of the machine could call for another choice.
    pub(crate) fn may_change(&self, choice: Choice) -> bool {
        let is_derived = match (self.advertise, choice.source) {
            (Some(_), _) => self.listen.is_none() && !choice.listen.is_unspecified(),
            (None, source) => source != Source::Configured,
        };
        // A host name may lead to loopback only until the machine has an address.
        let is_stopgap =
            choice.source == Source::HostName && self.advertise.is_none() && !self.is_named_local();
        is_derived && (!choice.listen.is_loopback() || is_stopgap)
    }

    /// Whether the default route decides this choice.
    pub(super) fn follows_route(&self, choice: Choice) -> bool {
        choice.source == Source::Primary
            || self
                .interface
                .as_ref()
                .is_some_and(Interface::is_default_route)
    }

    /// What [`Policy::choose`] returns on every host, if the settings alone decide it.
    pub(crate) fn configured(&self) -> Option<Result<Choice, AddressError>> {
        let is_decisive = |ip: &IpAddr| !ip.is_unspecified() || self.advertise.is_some();
        let ip = match (
            self.listen,
            &self.interface,
            self.advertise,
            self.name.host(),
        ) {
            (None, None, None, Host::Ip(ip)) if ip.is_unspecified() => ip,
            (listen, ..) => listen.filter(is_decisive)?,
        };
        Some(self.complete(ip, Source::Configured).checked())
    }

    /// A warning for the operator, if the choice is probably unintended.
    pub(crate) fn warning(&self, choice: Choice) -> Option<String> {
        self.unused_setting(choice)
            .or_else(|| self.unreachable(choice))
    }

    /// A warning about a setting that another one overrides.
    pub(crate) fn unused_setting(&self, choice: Choice) -> Option<String> {
        let is_unused = self.interface.is_some()
            && self.listen.is_some()
            && choice.source == Source::Configured;
        is_unused.then(|| {
            "node.interface has no effect, because node.listen or node.advertise sets the address"
                .to_owned()
        })
    }

    /// A warning, if other hosts probably cannot use the choice on the machine as it is now.
    pub(crate) fn unreachable(&self, choice: Choice) -> Option<String> {
        let Choice {
            listen,
            advertise,
            source,
        } = choice;
        if !advertise.is_loopback() {
            (self.advertise.is_none() && listen.is_unspecified() && !Interfaces::is_local(advertise)).then(|| format!(
                "the advertised address {advertise} is not on this machine: correct node.name or its DNS record. Behind NAT, set node.advertise"
            ))
        } else if matches!(source, Source::HostName | Source::Primary) && !self.is_named_local() {
            Some(format!(
                "{} resolves to the loopback address {advertise}, so no other host can reach this node: correct /etc/hosts, or set node.interface or node.advertise",
                self.host()
            ))
        } else {
            (!listen.is_loopback()).then(|| format!(
                "no other host can reach the advertised address {advertise}: set node.interface or node.advertise"
            ))
        }
    }

    fn by_settings(&self, machine: Machine<'_>) -> Result<Option<Choice>, AddressError> {
        let (ip, source) = match (self.listen, &self.interface, self.advertise) {
            (Some(ip), _, advertise) if !ip.is_unspecified() || advertise.is_some() => {
                (ip, Source::Configured)
            }
            (_, Some(interface), _) => (self.on_interface(interface, machine)?, Source::Interface),
            (_, _, Some(ip)) if !ip.is_loopback() && machine.can_use(ip) => {
                (ip, Source::Configured)
            }
            _ => return Ok(None),
        };
        Ok(Some(self.complete(ip, source)))
    }

    fn on_interface(
        &self,
        interface: &Interface,
        machine: Machine<'_>,
    ) -> Result<IpAddr, AddressError> {
        let by_route = interface.is_default_route();
        let matching = machine
            .interfaces
            .all
            .iter()
            .filter(|at| interface.matches(at));
        let usable = matching
            .map(|at| at.ip)
            .filter(|ip| machine.can_use(*ip) && !(by_route && ip.is_loopback()));
        self.best(machine, usable, by_route)
            .ok_or_else(|| AddressError::NoMatch {
                interface: interface.clone(),
                available: machine.interfaces.to_string(),
            })
    }

    fn by_name(
        &self,
        machine: Machine<'_>,
        resolved: Result<Vec<IpAddr>, String>,
    ) -> Result<Choice, AddressError> {
        let (host, is_literal) = (self.host(), matches!(self.name.host(), Host::Ip(_)));
        let source = if is_literal {
            Source::Configured
        } else {
            Source::HostName
        };
        let named = resolved.iter().flatten().copied();
        let local = self.best(machine, named.filter(|ip| machine.can_use(*ip)), false);
        if let Some(advertise) = self.advertise {
            let local = local.filter(|ip| !ip.is_loopback() || advertise.is_loopback());
            return Ok(self.complete(local.unwrap_or(wildcard(advertise)), source));
        }
        let mut resolved = resolved.map_err(|cause| AddressError::Unresolved {
            name: self.name.clone(),
            cause,
        })?;
        // Sort, so that round-robin DNS does not change the chosen address of a node behind NAT.
        resolved.sort_unstable();
        let address = local
            .or_else(|| self.best(machine, resolved.iter().copied(), false))
            .unwrap_or(resolved[0]);
        match self.listen {
            Some(_) if address.is_loopback() => {
                Ok(self.complete(self.primary(machine, address)?, Source::Primary))
            }
            None if local.is_none() && !is_literal => {
                Err(AddressError::NotAssigned { host, address })
            }
            _ => Ok(self.complete(address, source)),
        }
    }

    /// The address on the interface with the default route, or on the only interface. Container
    /// bridges count only if there is nothing else.
    fn primary(&self, machine: Machine<'_>, loopback: IpAddr) -> Result<IpAddr, AddressError> {
        let Machine { interfaces, .. } = machine;
        let usable = interfaces
            .all
            .iter()
            .filter(|at| !at.ip.is_loopback() && self.allows(at.ip) && machine.can_use(at.ip));
        let best = self.best(machine, usable.clone().map(|at| at.ip), true);
        let Some(best) = best.and_then(|ip| interfaces.find(ip)) else {
            return Ok(loopback);
        };
        let mut rivals = usable
            .filter(|at| at.is_internal() == best.is_internal() && at.is_down == best.is_down);
        if best.default_route.is_some() || rivals.all(|at| at.interface == best.interface) {
            Ok(best.ip)
        } else if self.is_named_local() {
            Ok(loopback)
        } else {
            Err(AddressError::Ambiguous {
                host: self.host(),
                address: loopback,
                available: interfaces.to_string(),
            })
        }
    }

    /// The address with the best [`Rank`]. Of equal ones, the host's own should win over one that hosts
    /// share or pass around. The evidence is, in this order: it is in the node's name, it is preferred,
    /// the kernel sends from it, and it belongs to a subnet.
    fn best(
        &self,
        machine: Machine<'_>,
        addresses: impl Iterator<Item = IpAddr>,
        by_route: bool,
    ) -> Option<IpAddr> {
        let addresses = Vec::from_iter(addresses.filter(|ip| self.allows(*ip)));
        let is_primary = |ip: &IpAddr| {
            (machine.interfaces.find(*ip)).is_some_and(|at| at.is_source && !at.is_single)
        };
        let has_primary = addresses.iter().any(is_primary);
        addresses.into_iter().min_by_key(|ip| {
            let rank = Rank::of(*ip, machine.interfaces, by_route);
            let assigned = machine.interfaces.find(*ip);
            // An earlier run may have taken a shared address, when the host had no other yet.
            let was_stopgap = has_primary && assigned.is_some_and(|at| at.is_single);
            let preference = machine
                .preferred
                .iter()
                .position(|it| it == ip && !was_stopgap);
            (
                rank,
                self.name.host() != Host::Ip(*ip),
                preference.unwrap_or(usize::MAX),
                !assigned.is_some_and(|at| at.is_source),
                assigned.is_some_and(|at| at.is_single),
            )
        })
    }

    fn allows(&self, ip: IpAddr) -> bool {
        serves_family(self.listen.unwrap_or(ip), self.advertise.unwrap_or(ip))
    }

    /// Uses `ip` for whichever address is not configured.
    fn complete(&self, ip: IpAddr, source: Source) -> Choice {
        Choice {
            listen: self.listen.unwrap_or(ip),
            advertise: self.advertise.unwrap_or(ip),
            source,
        }
    }

    /// Whether the host in the node name is explicitly local: a loopback address or a `localhost` name.
    fn is_named_local(&self) -> bool {
        match self.name.host() {
            Host::Ip(ip) => ip.is_loopback(),
            Host::Domain(domain) => domain.split('.').any(|label| label == "localhost"),
        }
    }

    fn host(&self) -> String {
        match self.name.host() {
            Host::Ip(ip) => ip.to_string(),
            Host::Domain(domain) => domain,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Policy {
        /// Parses `listen advertise interface`, with `-` for none.
        pub(in crate::address) fn parse(settings: &str) -> Self {
            let words: Vec<_> = settings.split(' ').collect();
            Self {
                name: "a@box".parse().unwrap(),
                listen: words[0].parse().ok(),
                advertise: words[1].parse().ok(),
                interface: words[2].parse().ok().filter(|_| words[2] != "-"),
            }
        }

        /// Like [`Policy::choose_from`], with the result of the lookup given.
        pub(in crate::address) fn choose_resolved(
            &self,
            interfaces: &Interfaces,
            preferred: &[IpAddr],
            resolved: Result<Vec<IpAddr>, String>,
        ) -> Result<Choice, AddressError> {
            let machine = Machine {
                interfaces,
                preferred,
            };
            let by_name = || self.by_name(machine, resolved);
            self.by_settings(machine)?.map_or_else(by_name, Ok)
        }
    }

    const ROUTED: &str = "lo 127.0.0.1, docker0 172.17.0.1, eth0 fd00::1 0, eth0 10.0.0.1 0";

    /// A row is `listen advertise interface resolved,...`, with `-` for none.
    fn choose(row: &str, machine: &str) -> Result<Choice, AddressError> {
        let (settings, resolved) = row.rsplit_once(' ').unwrap();
        let resolved = resolved
            .split(',')
            .map(|ip| ip.parse().map_err(|_| "unknown".to_owned()));
        Policy::parse(settings).choose_resolved(
            &Interfaces::parse(machine),
            &[],
            resolved.collect(),
        )
    }

    #[test]
    fn the_hosts_own_address_wins_over_a_shared_one() {
        let (shared, own) = ("10.0.0.100", "10.0.0.1");
        let routed = "eth0 10.0.0.100 0, lo 10.0.0.1 single source";
        for (name, last, machine) in [
            ("a@box", None, "lo 10.0.0.100 single, eth0 10.0.0.1"),
            ("a@box", None, "eth0 10.0.0.100 0 single, eth1 10.0.0.1"),
            ("a@box", None, "eth0 10.0.0.100, eth0 10.0.0.1 source"),
            ("a@box", None, routed),
            ("a@box", Some("10.0.0.7"), routed),
            ("a@box", Some(own), "eth0 10.0.0.100, lo 10.0.0.1 single"),
            ("a@box", Some(own), "eth0 10.0.0.100 source, eth1 10.0.0.1"),
            (
                "a@box",
                Some(shared),
                "lo 10.0.0.100 single, eth0 10.0.0.1 source",
            ),
            (
                "a@10.0.0.1",
                Some(shared),
                "eth0 10.0.0.100 source, eth0 10.0.0.1",
            ),
        ] {
            let mut policy = Policy::parse("- - 10.0.0.0/8");
            policy.name = name.parse().unwrap();
            let last = last.map(|ip| ip.parse().unwrap());
            let interfaces = Interfaces::parse(machine);
            let choice = policy.choose_resolved(&interfaces, last.as_slice(), Ok(Vec::new()));
            assert_eq!(choice.unwrap().advertise.to_string(), own, "{machine}");
        }
    }

    #[test]
    fn bridges_and_short_lived_addresses_are_chosen_last() {
        let ipv6 = "eth0 fd00::4 0 tentative, eth0 fd00::3 0 deprecated, eth0 fd00::2 0 temporary";
        let unrouted = "docker0 172.17.0.1, eth0 172.20.0.1";
        for (row, machine, expected) in [
            ("- - 0.0.0.0/0 -", unrouted, "172.20.0.1"),
            ("- - 172.16.0.0/12 -", unrouted, "172.20.0.1"),
            ("0.0.0.0 - - 127.0.1.1", unrouted, "172.20.0.1"),
            ("- - - 172.17.0.1,172.20.0.1", unrouted, "172.20.0.1"),
            ("- - docker0 -", unrouted, "172.17.0.1"),
            ("- - eth0 -", ipv6, "fd00::2"),
            ("- - - fd00::4,fd00::3", ipv6, "fd00::3"),
            ("- - ::/0 -", &format!("{ipv6}, eth0 fd00::1 0"), "fd00::1"),
            (
                ":: - - 127.0.1.1",
                &format!("{ipv6}, eth0 fd00::1 0"),
                "fd00::1",
            ),
        ] {
            assert_eq!(
                choose(row, machine).unwrap().advertise.to_string(),
                expected,
                "{row}"
            );
        }
    }

    #[test]
    fn a_link_that_is_down_is_chosen_only_for_want_of_an_equal_one() {
        let only = "lo 127.0.0.1, docker0 172.17.0.1, eth0 10.0.0.1 down";
        let tunneled = "wg0 10.8.0.1, eth0 10.0.0.1 0 down";
        let unrouted = "eth1 10.1.0.1 down, eth0 10.0.0.1";
        let routed = "eth1 10.1.0.1 100 down, eth0 10.0.0.1 600";
        for machine in [only, tunneled, unrouted, routed] {
            for row in [
                "- - 0.0.0.0/0 -",
                "0.0.0.0 - - 127.0.1.1",
                "- - eth0 -",
                "- - - 10.1.0.1,10.0.0.1",
            ] {
                let chosen = choose(row, machine).unwrap().advertise;
                assert_eq!(chosen.to_string(), "10.0.0.1", "{row}: {machine}");
            }
        }
    }

    #[test]
    fn configured_and_deliberately_local_addresses_never_change() {
        for (row, expected) in [
            ("10.0.0.1 - - -", false),
            ("10.0.0.1 - eth0 -", false),
            ("0.0.0.0 192.0.2.1 eth0 -", false),
            ("- 192.0.2.1 - -", false),
            ("- - lo -", false),
            ("- 192.0.2.1 eth0 -", true),
            ("- - - 127.0.1.1", true),
            ("0.0.0.0 - - 192.0.2.1", true),
        ] {
            let choice = choose(row, ROUTED).unwrap();
            assert_eq!(Policy::parse(row).may_change(choice), expected, "{row}");
        }
    }

    #[test]
    fn the_usable_address_is_chosen() {
        for (row, expected) in [
            (
                "- - - 10.9.9.9,127.0.1.1,fd00::1,10.0.0.1",
                "10.0.0.1 10.0.0.1",
            ),
            ("- - - 127.0.1.1,fd00::1", "fd00::1 fd00::1"),
            ("- - - 127.0.1.1", "127.0.1.1 127.0.1.1"),
            ("0.0.0.0 - - 127.0.1.1,fd00::1", "0.0.0.0 10.0.0.1"),
            ("0.0.0.0 - - 192.0.2.2,192.0.2.1", "0.0.0.0 192.0.2.1"),
            (":: - - fd00::1", ":: fd00::1"),
            ("10.0.0.1 - - -", "10.0.0.1 10.0.0.1"),
            ("- fd00::1 - -", "fd00::1 fd00::1"),
            ("- 192.0.2.1 - 10.0.0.1", "10.0.0.1 192.0.2.1"),
            ("- 192.0.2.1 - 127.0.1.1", "0.0.0.0 192.0.2.1"),
            ("- 2001:db8::1 - -", ":: 2001:db8::1"),
            ("- 2001:db8::1 eth0 -", "fd00::1 2001:db8::1"),
            ("- - eth0 -", "10.0.0.1 10.0.0.1"),
            ("0.0.0.0 - 0.0.0.0/0 -", "0.0.0.0 10.0.0.1"),
            (":: - ::/0 -", ":: fd00::1"),
            ("0.0.0.0 - 172.16.0.0/12 -", "0.0.0.0 172.17.0.1"),
        ] {
            let Choice {
                listen, advertise, ..
            } = choose(row, ROUTED).unwrap();
            assert_eq!(format!("{listen} {advertise}"), expected, "{row}");
        }
    }

    #[test]
    fn a_missing_address_is_a_temporary_error_that_names_the_fix() {
        for (row, expected) in [
            ("- - - -", "add it to DNS"),
            ("- - - 10.9.9.9", "not an address of this machine"),
            ("0.0.0.0 - - 127.0.1.1", "correct /etc/hosts"),
            ("0.0.0.0 - fd00::/8 -", "10.0.0.1 (eth0)"),
            ("- - fd00::/8 -", "fd00::1 (eth0, tentative)"),
        ] {
            let error =
                choose(row, "eth0 10.0.0.1, eth0 fd00::1 tentative, eth1 10.1.0.1").unwrap_err();
            assert!(
                error.is_temporary() && error.to_string().contains(expected),
                "{error}"
            );
        }
    }
}
