//! References to other nodes, by node name or by address.

use std::net::{IpAddr, SocketAddr};

#[doc(inline)]
pub use convoke_core::Seed as Peer;
use convoke_core::{Contact, NodeName, Target};
use futures_util::future::select_ok;
use thiserror::Error;

use crate::net::address::{LookupError, lookup, serves_family};
use crate::net::network::Network;
use crate::net::port_map::{PortError, PortMap};

/// Why a peer's address could not be determined.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ResolveError {
    /// The [`PortMap`] has no port for the name.
    #[error("{0}; or use the peer's address instead of its name")]
    Port(#[from] PortError),
    /// The host in the name does not resolve.
    #[error(
        "cannot resolve the host of {name} ({cause}): {}",
        .cause.remedy_or("check the name, or use the peer's address")
    )]
    Host {
        /// The peer's name.
        name: NodeName,
        /// The resolver's error.
        cause: LookupError,
    },
}

/// The first usable address of the peer. A dial also tries the others.
pub(crate) async fn resolve(
    network: &dyn Network,
    peer: &Peer,
    listen: IpAddr,
    ports: &dyn PortMap,
) -> Result<Target, ResolveError> {
    let name = match peer {
        Peer::Address(address) => return Ok(Target::Address(*address)),
        Peer::Name(name) => name,
    };
    let with_port = |host| {
        Box::pin(async move {
            let port = ports.look_up(name, host).await?;
            Ok::<_, PortError>(SocketAddr::new(host, port))
        })
    };
    let hosts = resolve_host(network, name, listen).await?;
    let (address, _) = select_ok(hosts.into_iter().map(with_port)).await?;
    let name = name.clone();
    Ok(Target::Node(Contact { name, address }))
}

/// The addresses of a node name's host. There is at least one, and those that `listen` can reach
/// come first.
pub(crate) async fn resolve_host(
    network: &dyn Network,
    name: &NodeName,
    listen: IpAddr,
) -> Result<Vec<IpAddr>, ResolveError> {
    let mut hosts = lookup(network, name)
        .await
        .map_err(|cause| ResolveError::Host {
            name: name.clone(),
            cause,
        })?;
    hosts.sort_by_key(|host| !serves_family(listen, *host));
    Ok(hosts)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::net::network::Udp;
    use crate::net::port_map::PortRule;

    const V4: &str = "127.0.0.1";

    async fn resolve(text: &str) -> Result<Target, ResolveError> {
        super::resolve(&Udp, &text.parse().unwrap(), V4.parse().unwrap(), &PortRule).await
    }

    #[tokio::test]
    async fn a_name_alone_gives_host_and_port() {
        let contact = |name: &str, address: &str| {
            let (name, address) = (name.parse().unwrap(), address.parse().unwrap());
            Ok(Target::Node(Contact { name, address }))
        };
        assert_eq!(
            resolve("a@10.0.0.7").await,
            contact("a@10.0.0.7", "10.0.0.7:4370")
        );
        assert_eq!(resolve("a-12@::1").await, contact("a-12@::1", "[::1]:4382"));
        assert_eq!(
            resolve("a1@localhost").await,
            contact("a1@localhost", "127.0.0.1:4371")
        );
        assert_matches!(
            resolve("a1000@10.0.0.7").await,
            Err(ResolveError::Port(PortError::Offset(_)))
        );
    }

    #[tokio::test]
    async fn an_unknown_host_is_named() {
        let error = resolve("a@no-such-host.invalid").await.unwrap_err();
        assert!(
            error.to_string().contains("a@no-such-host.invalid"),
            "{error}"
        );
    }
}
