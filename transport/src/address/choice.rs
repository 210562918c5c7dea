//! Chooses the IP addresses that a node binds and advertises.

use std::net::IpAddr;

use convoke_core::{Host, NodeName};

use super::interfaces::{Assigned, wildcard};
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

impl Policy {
    /// Chooses from the current interfaces. Resolves the host name only if the settings need it.
    pub(crate) async fn choose(&self) -> Result<Choice, AddressError> {
        let interfaces = Interfaces::read();
        let choice = match self.by_settings(&interfaces)? {
            Some(choice) => choice,
            None => self.by_name(&interfaces, lookup(&self.name).await)?,
        };
        choice.checked()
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
        let Choice {
            listen,
            advertise,
            source,
        } = choice;
        if self.interface.is_some() && self.listen.is_some() && source == Source::Configured {
            Some("node.interface has no effect, because node.listen or node.advertise sets the address".to_owned())
        } else if !advertise.is_loopback() {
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

    fn by_settings(&self, interfaces: &Interfaces) -> Result<Option<Choice>, AddressError> {
        let (ip, source) = match (self.listen, &self.interface, self.advertise) {
            (Some(ip), _, advertise) if !ip.is_unspecified() || advertise.is_some() => {
                (ip, Source::Configured)
            }
            (_, Some(interface), _) => {
                (self.on_interface(interface, interfaces)?, Source::Interface)
            }
            (_, _, Some(ip)) if !ip.is_loopback() && interfaces.has(ip) => (ip, Source::Configured),
            _ => return Ok(None),
        };
        Ok(Some(self.complete(ip, source)))
    }

    fn on_interface(
        &self,
        interface: &Interface,
        interfaces: &Interfaces,
    ) -> Result<IpAddr, AddressError> {
        let mut matching = Vec::from_iter(interfaces.0.iter().filter(|at| interface.matches(at)));
        if interface.is_default_route() {
            matching.retain(|at| !at.ip.is_loopback());
            matching.sort_by_key(|at| (at.default_route.is_none(), at.default_route));
        }
        self.best(matching.iter().map(|at| at.ip))
            .ok_or_else(|| AddressError::NoMatch {
                interface: interface.clone(),
                available: interfaces.to_string(),
            })
    }

    fn by_name(
        &self,
        interfaces: &Interfaces,
        resolved: Result<Vec<IpAddr>, String>,
    ) -> Result<Choice, AddressError> {
        let (host, is_literal) = (self.host(), matches!(self.name.host(), Host::Ip(_)));
        let source = if is_literal {
            Source::Configured
        } else {
            Source::HostName
        };
        let named = resolved.iter().flatten().copied();
        let local = self.best(named.filter(|ip| interfaces.has(*ip)));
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
            .or_else(|| self.best(resolved.iter().copied()))
            .unwrap_or(resolved[0]);
        match self.listen {
            Some(_) if address.is_loopback() => {
                Ok(self.complete(self.primary(interfaces, address)?, Source::Primary))
            }
            None if local.is_none() && !is_literal => {
                Err(AddressError::NotAssigned { host, address })
            }
            _ => Ok(self.complete(address, source)),
        }
    }

    /// The address on the interface with the default route, or on the only interface.
    fn primary(&self, interfaces: &Interfaces, loopback: IpAddr) -> Result<IpAddr, AddressError> {
        let usable = interfaces
            .0
            .iter()
            .filter(|at| !at.ip.is_loopback() && self.allows(at.ip));
        let rank = |at: &&Assigned| {
            (
                at.default_route.is_none(),
                at.ip.is_ipv6(),
                at.default_route,
            )
        };
        let is_only = |best: &Assigned| usable.clone().all(|at| at.interface == best.interface);
        match usable.clone().min_by_key(rank) {
            Some(best) if best.default_route.is_some() || is_only(best) => Ok(best.ip),
            Some(_) if !self.is_named_local() => Err(AddressError::Ambiguous {
                host: self.host(),
                address: loopback,
                available: interfaces.to_string(),
            }),
            _ => Ok(loopback),
        }
    }

    /// Prefers addresses that other hosts can reach, then IPv4.
    fn best(&self, addresses: impl Iterator<Item = IpAddr>) -> Option<IpAddr> {
        addresses
            .filter(|ip| self.allows(*ip))
            .min_by_key(|ip| (ip.is_loopback(), ip.is_ipv6()))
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

    /// A row is `listen advertise interface resolved,...`, with `-` for none.
    fn choose(row: &str, default_route: Option<u32>) -> Result<String, AddressError> {
        let words: Vec<_> = row.split(' ').collect();
        let policy = Policy {
            name: "a@box".parse().unwrap(),
            listen: words[0].parse().ok(),
            advertise: words[1].parse().ok(),
            interface: words[2].parse().ok().filter(|_| words[2] != "-"),
        };
        let machine = [
            ("lo", "127.0.0.1"),
            ("docker0", "172.17.0.1"),
            ("eth0", "fd00::1"),
            ("eth0", "10.0.0.1"),
        ];
        let interfaces = Interfaces(Vec::from(machine.map(|(name, ip)| Assigned {
            interface: name.to_owned(),
            ip: ip.parse().unwrap(),
            default_route: default_route.filter(|_| name == "eth0"),
        })));
        let resolved = words[3]
            .split(',')
            .map(|ip| ip.parse().map_err(|_| "unknown".to_owned()));
        let by_name = || policy.by_name(&interfaces, resolved.collect());
        let choice = policy.by_settings(&interfaces)?.map_or_else(by_name, Ok)?;
        Ok(format!("{} {}", choice.listen, choice.advertise))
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
            assert_eq!(choose(row, Some(0)).unwrap(), expected, "{row}");
        }
    }

    #[test]
    fn a_missing_address_is_a_temporary_error_that_names_the_fix() {
        for (row, expected) in [
            ("- - - -", "add it to DNS"),
            ("- - - 10.9.9.9", "not an address of this machine"),
            ("0.0.0.0 - - 127.0.1.1", "correct /etc/hosts"),
            ("0.0.0.0 - fd00::/8 -", "10.0.0.1 (eth0)"),
        ] {
            let error = choose(row, None).unwrap_err();
            assert!(
                error.is_temporary() && error.to_string().contains(expected),
                "{error}"
            );
        }
    }
}
