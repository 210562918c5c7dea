//! The addresses of an application's other listeners, which members fetch by RPC.

use std::net::SocketAddr;
use std::time::Duration;

use super::Node;
use crate::error::RpcError;
use crate::view::MemberView;

impl Node {
    /// Publishes the address of a named service for [`Node::service_address`]; `None` withdraws it.
    /// Unlike a tag, it is not gossiped and does not count towards the tag size limit.
    ///
    /// A wildcard IP address stands for this node's gossip IP address: `[::]` for an IPv4 or IPv6
    /// address, and `0.0.0.0` only for an IPv4 address.
    #[doc(hidden)]
    pub fn advertise_service(&self, service: &str, address: Option<SocketAddr>) {
        let services = &self.0.started.published.services;
        if let Some(address) = address {
            services.insert(service.to_owned(), address);
        } else {
            services.remove(service);
        }
    }

    /// Asks a member, which may be this node, for the address of a service. Returns `None` if the
    /// member advertises no such service. Cancel safe.
    ///
    /// # Errors
    /// If the member does not answer within `limit`, or is in another cluster.
    #[doc(hidden)]
    pub async fn service_address(
        &self,
        member: &MemberView,
        service: &str,
        limit: Duration,
    ) -> Result<Option<SocketAddr>, RpcError> {
        let advertised = if member.name == *self.name() {
            self.0
                .started
                .published
                .services
                .get(service)
                .map(|entry| *entry)
        } else {
            self.0
                .rpc
                .service(&self.view(), member, service, limit)
                .await?
        };
        Ok(advertised.and_then(|address| replace_wildcard(address, member.address)))
    }
}

fn replace_wildcard(advertised: SocketAddr, gossip: SocketAddr) -> Option<SocketAddr> {
    if !advertised.ip().is_unspecified() {
        return Some(advertised);
    }
    (advertised.is_ipv6() || gossip.is_ipv4()).then(|| (gossip.ip(), advertised.port()).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_becomes_the_gossip_address_if_it_covers_that_family() {
        for (advertised, gossip, expected) in [
            ("10.9.9.9:80", "10.0.0.1:1", Some("10.9.9.9:80")),
            ("0.0.0.0:80", "10.0.0.1:1", Some("10.0.0.1:80")),
            ("[::]:80", "10.0.0.1:1", Some("10.0.0.1:80")),
            ("[::]:80", "[fd00::1]:1", Some("[fd00::1]:80")),
            ("0.0.0.0:80", "[fd00::1]:1", None),
        ] {
            let found = replace_wildcard(advertised.parse().unwrap(), gossip.parse().unwrap());
            assert_eq!(found.map(|found| found.to_string()).as_deref(), expected);
        }
    }
}
