//! Host name lookups, with a timeout and a limit on the addresses.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use convoke_core::{Host, NodeName};
use tokio::time::timeout;

use crate::host::shortage::Shortage;
use crate::net::network::Network;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(4);
/// Addresses kept per family for one node. Further ones are ignored.
const ADDRESSES_MAX: usize = 16;

/// Why a host name did not resolve.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct LookupError {
    text: String,
    pub(crate) shortage: Option<Shortage>,
}

impl LookupError {
    /// The remedy of the shortage that is to blame, and otherwise `usual`.
    pub(crate) fn remedy_or<'a>(&self, usual: &'a str) -> &'a str {
        self.shortage.map_or(usual, |shortage| shortage.remedy())
    }
}

impl From<io::Error> for LookupError {
    fn from(error: io::Error) -> Self {
        Self {
            text: error.to_string(),
            shortage: Shortage::of(&error),
        }
    }
}

/// Resolves the host in a node name. Returns at least one address, in the resolver's order, or the
/// reason for the failure.
pub(crate) async fn lookup(
    network: &dyn Network,
    name: &NodeName,
) -> Result<Vec<IpAddr>, LookupError> {
    lookup_host(network, name.host(), ADDRESSES_MAX).await
}

/// Like [`lookup`], for any host, with at most `limit` addresses per family.
pub(crate) async fn lookup_host(
    network: &dyn Network,
    host: Host,
    limit: usize,
) -> Result<Vec<IpAddr>, LookupError> {
    let domain = match host {
        Host::Ip(ip) => return Ok(vec![ip]),
        Host::Domain(domain) => domain,
    };
    let found = timeout(LOOKUP_TIMEOUT, network.lookup(&domain))
        .await
        .map_err(|_| {
            let text = format!("no response within {LOOKUP_TIMEOUT:?}");
            io::Error::new(io::ErrorKind::TimedOut, text)
        })??;
    let mut addresses: Vec<IpAddr> = Vec::new();
    for ip in found {
        let family = addresses
            .iter()
            .filter(|kept| kept.is_ipv4() == ip.is_ipv4());
        if family.count() < limit && !addresses.contains(&ip) {
            addresses.push(ip);
        }
    }
    match addresses.is_empty() {
        true => Err(io::Error::other("no addresses found").into()),
        false => Ok(addresses),
    }
}

/// Whether a socket bound to `listen` can exchange packets with the family of `ip`.
pub(crate) fn serves_family(listen: IpAddr, ip: IpAddr) -> bool {
    listen.to_canonical().is_ipv4() == ip.to_canonical().is_ipv4() || serves_both_families(listen)
}

/// Whether a socket bound to `listen` can exchange packets over both IPv4 and IPv6.
pub(crate) fn serves_both_families(listen: IpAddr) -> bool {
    listen.is_ipv6() && listen.is_unspecified()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_ipv6_wildcard_serves_both_families() {
        for (listen, expected) in [
            ("0.0.0.0", [true, false]),
            ("10.0.0.1", [true, false]),
            ("fd00::1", [false, true]),
            ("::", [true, true]),
        ] {
            let serves = |ip: &str| serves_family(listen.parse().unwrap(), ip.parse().unwrap());
            assert_eq!(["10.0.0.2", "fd00::2"].map(serves), expected, "{listen}");
        }
    }
}
