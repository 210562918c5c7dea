//! Chooses the IP addresses that a node binds and advertises.

use std::net::IpAddr;

use convoke_core::{Host, NodeName};

use super::LookupError;
use super::evidence::{Evidence, PEERS_MAX};
use super::interfaces::{Assigned, wildcard};
use super::rank::Rank;
use super::{AddressError, Interface, Interfaces, lookup, serves_family};
use crate::net::network::Udp;

/// The address settings of a node.
#[derive(Clone, Debug)]
pub(crate) struct Policy {
    pub(crate) name: NodeName,
    pub(crate) listen: Option<IpAddr>,
    pub(crate) advertise: Option<IpAddr>,
    pub(crate) interface: Option<Interface>,
    /// A few of the hosts that the node will talk to: see [`Policy::with_peers`].
    pub(crate) peers: Vec<Host>,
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
    evidence: &'a Evidence,
}

impl Machine<'_> {
    fn can_use(self, ip: IpAddr) -> bool {
        Rank::of(ip, self.interfaces, false).is_usable()
    }
}

impl Policy {
    /// Prefers, of equal addresses, those on the links that lead to these hosts. Keeps the earlier
    /// peers if there are none.
    pub(crate) fn with_peers(mut self, peers: impl Iterator<Item = Host>) -> Self {
        let peers: Vec<_> = peers.take(PEERS_MAX).collect();
        if !peers.is_empty() {
            self.peers = peers;
        }
        self
    }

    /// Chooses from the current interfaces.
    pub(crate) async fn choose(&self) -> Result<Choice, AddressError> {
        self.choose_from(&Interfaces::read(), &[]).await
    }

    /// Chooses from a snapshot, for a node that had the `former` addresses. Resolves names only if the
    /// settings need that, or if several addresses rank the same.
    pub(crate) async fn choose_from(
        &self,
        interfaces: &Interfaces,
        former: &[IpAddr],
    ) -> Result<Choice, AddressError> {
        let mut evidence = Evidence {
            former: former.to_vec(),
            ..Evidence::default()
        };
        let machine = Machine {
            interfaces,
            evidence: &evidence,
        };
        let resolved = match self.by_settings(machine)? {
            Some(_) => Ok(Vec::new()),
            None => lookup(&Udp, &self.name).await,
        };
        let choice = self.decide(machine, resolved.clone())?;
        if !self.is_contested(choice, machine, resolved.as_deref().unwrap_or_default()) {
            return Ok(choice);
        }
        evidence.gather(&self.name, &self.peers, interfaces).await;
        let machine = Machine {
            interfaces,
            evidence: &evidence,
        };
        self.decide(machine, resolved)
    }

    fn decide(
        &self,
        machine: Machine<'_>,
        resolved: Result<Vec<IpAddr>, LookupError>,
    ) -> Result<Choice, AddressError> {
        let by_name = || self.by_name(machine, resolved);
        self.by_settings(machine)?
            .map_or_else(by_name, Ok)?
            .checked()
    }

    /// Whether further evidence could change the choice.
    fn is_contested(&self, choice: Choice, machine: Machine<'_>, resolved: &[IpAddr]) -> bool {
        let interfaces = machine.interfaces;
        let is_allowed = |at: &Assigned| match choice.source {
            Source::Configured => false,
            Source::Interface => self.interface.as_ref().is_some_and(|it| it.matches(at)),
            Source::HostName => resolved.contains(&at.ip),
            Source::Primary => true,
        };
        let rank = |ip| Rank::of(ip, interfaces, self.follows_route(choice));
        let best = rank(self.derived(choice));
        let allowed = interfaces
            .all
            .iter()
            .filter(|at| is_allowed(at))
            .map(|at| at.ip);
        let equals: Vec<_> = allowed.filter(|ip| rank(*ip) == best).collect();
        machine.evidence.contenders(&equals, interfaces).len() > 1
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
        resolved: Result<Vec<IpAddr>, LookupError>,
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

    /// The address with the best [`Rank`]. Of equal ones, it is the one that the node's name states, or
    /// else the one with the best [`Evidence`].
    fn best(
        &self,
        machine: Machine<'_>,
        addresses: impl Iterator<Item = IpAddr>,
        by_route: bool,
    ) -> Option<IpAddr> {
        let host = self.name.host();
        let rank = |ip: &IpAddr| {
            (
                Rank::of(*ip, machine.interfaces, by_route),
                host != Host::Ip(*ip),
            )
        };
        let mut addresses: Vec<_> = addresses.filter(|ip| self.allows(*ip)).collect();
        let best = addresses.iter().map(rank).min()?;
        addresses.retain(|ip| rank(ip) == best);
        machine.evidence.pick(&addresses, machine.interfaces)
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
mod tests;
