//! Finds the addresses of a peer, and chooses the one to report.
//!
//! A member is checked at its advertised address, because gossip goes there. Any other name is
//! checked at all of its addresses concurrently, so a dead address never hides a working one.

use std::net::{IpAddr, SocketAddr};

use convoke_core::remedy::Step;
use convoke_core::{Host, NodeName};
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};

use super::Check;
use super::diagnoser::Diagnoser;
use super::findings::Findings;
use crate::net::peer::{Peer, ResolveError, resolve_host};
use crate::net::port_map::PortError;
use crate::view::View;

impl Diagnoser<'_> {
    pub(super) async fn find(&self, peer: &Peer) -> Findings {
        match (peer, self.known) {
            (Peer::Address(address), _) => {
                let mut findings = self.check_address(*address, None).await;
                findings.good(Check::Name, "the target is an address; no lookup needed");
                findings.good(Check::Port, format!("{}, as given", address.port()));
                findings
            }
            (Peer::Name(name), Some(known)) => self.check_member(name, known).await,
            (Peer::Name(name), None) => self.check_name(name).await,
        }
    }

    async fn check_name(&self, name: &NodeName) -> Findings {
        let hosts = match self.hosts(name).await {
            Ok(hosts) => hosts,
            Err(error) => {
                let fix = "check the spelling, add the hostname to DNS or the local /etc/hosts, or use the node's address instead of its name";
                return Findings::failed(Check::Name, error.to_string(), fix);
            }
        };
        let mut findings = best(name, hosts.iter().map(|host| self.check_host(name, *host))).await;
        let Host::Domain(domain) = name.host() else {
            findings.good(Check::Name, format!("{} is an IP address", list(&hosts)));
            return findings;
        };
        let found = format!("{domain} resolves to {}", list(&hosts));
        let spans_hosts = self.advertised.is_some_and(|own| !own.ip().is_loopback());
        if spans_hosts
            && domain != "localhost"
            && hosts.iter().all(IpAddr::is_loopback)
            && findings.is_wrong_address()
        {
            let fix = format!(
                "map {domain} to its network address in /etc/hosts or DNS; if it is this host, start the node"
            );
            return Findings::failed(
                Check::Name,
                format!("{found}, a loopback address where {name} does not answer"),
                fix,
            );
        }
        findings.good(Check::Name, found);
        findings
    }

    async fn check_host(&self, name: &NodeName, host: IpAddr) -> Findings {
        match self.ports.look_up(name, host).await {
            Ok(port) => {
                let mut findings = self.check_address((host, port).into(), Some(name)).await;
                findings.good(Check::Port, format!("{port}, {}", self.ports.words()));
                findings
            }
            Err(error) => {
                let fix = match error {
                    PortError::Offset(_) => {
                        "use the node's address, with the port from its node.listen setting"
                    }
                    PortError::Service(_) | PortError::Silent(_) => {
                        "fix the port lookup, or use the node's address instead of its name (see `convoke cluster status` on its host)"
                    }
                };
                Findings::failed(Check::Port, error.to_string(), fix)
            }
        }
    }

    async fn check_member(&self, name: &NodeName, known: SocketAddr) -> Findings {
        let is_alive = |view: &View| view.running_member(name).is_some();
        if self.advertised == Some(known) && self.view.is_some_and(is_alive) {
            return shared_address(name, known);
        }
        let (mut findings, named) =
            tokio::join!(self.check_address(known, Some(name)), self.addresses(name));
        if findings.is_wrong_address() {
            let others = named.iter().flatten().filter(|at| **at != known);
            let other = best(name, others.map(|at| self.check_address(*at, Some(name)))).await;
            if let Some(actual) = other.address.filter(|_| other.reached(name)) {
                return misadvertised(name, self.identity.name(), known, actual);
            }
        }
        let (ip, listed) = (known.ip(), "from the member list");
        let (found, source) = match named {
            Ok(named) if named.contains(&known) => {
                (format!("resolves to {ip}"), self.ports.words())
            }
            Ok(named) => (
                format!("{ip}, {listed}; the name resolves to {}", list(&named)),
                listed.into(),
            ),
            Err(error) => (
                format!("{ip}, {listed}; the name does not resolve: {error}"),
                listed.into(),
            ),
        };
        findings.good(Check::Name, found);
        findings.good(Check::Port, format!("{}, {source}", known.port()));
        findings
    }

    /// The gossip addresses that a name leads to.
    async fn addresses(&self, name: &NodeName) -> Result<Vec<SocketAddr>, ResolveError> {
        let look_ups = self.hosts(name).await?.into_iter().map(|host| async move {
            Ok(SocketAddr::new(host, self.ports.look_up(name, host).await?))
        });
        let mut found = join_all(look_ups).await;
        if found.iter().any(Result::is_ok) {
            found.retain(Result::is_ok);
        }
        found.into_iter().collect()
    }

    async fn hosts(&self, name: &NodeName) -> Result<Vec<IpAddr>, ResolveError> {
        resolve_host(self.network, name, self.local()).await
    }
}

/// Runs the attempts concurrently, and returns the first that reaches the node. If none does,
/// returns the attempt that got furthest, and on a tie the earliest in the list.
async fn best(
    name: &NodeName,
    attempts: impl Iterator<Item = impl Future<Output = Findings>>,
) -> Findings {
    let mut running = FuturesUnordered::new();
    for (index, attempt) in attempts.enumerate() {
        running.push(async move { (index, attempt.await) });
    }
    let mut failures = Vec::new();
    while let Some((index, findings)) = running.next().await {
        if findings.reached(name) {
            return findings;
        }
        failures.push((index, findings));
    }
    // A refused handshake is more informative than an answer from another node at a stale address.
    let furthest = failures.into_iter().max_by_key(|(index, findings)| {
        (
            findings.first_failure() > Some(Check::Udp) && !findings.is_wrong_address(),
            findings.first_failure(),
            std::cmp::Reverse(*index),
        )
    });
    furthest.unwrap_or_default().1
}

fn misadvertised(
    name: &NodeName,
    local: &NodeName,
    known: SocketAddr,
    actual: SocketAddr,
) -> Findings {
    let kind = if known.ip().is_loopback() && !actual.ip().is_loopback() {
        "a loopback address"
    } else if known.is_ipv4() != actual.is_ipv4() {
        "in another address family"
    } else {
        "stale or blocked"
    };
    Findings {
        address: Some(known),
        ..Findings::failed(
            Check::Name,
            format!("the member list has {known}, which is {kind}: the node answers at {actual}"),
            format!(
                "set node.advertise to {actual} on {name} and restart it; if it already advertises that address, {}",
                Step::Join {
                    on: name.as_str(),
                    target: Some(local.as_str()),
                    keys: None
                }
            ),
        )
    }
}

/// A dial of that address would reach the local node.
fn shared_address(name: &NodeName, address: SocketAddr) -> Findings {
    Findings {
        address: Some(address),
        ..Findings::failed(
            Check::Name,
            format!("{name} advertises {address}, which is this node's address too"),
            "on each of these hosts, set node.advertise or node.interface to the network that they share, and restart the node",
        )
    }
}

fn list(addresses: &[impl ToString]) -> String {
    let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
    addresses.join(", ")
}
