//! References to other nodes, by node name or by address.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use convoke_core::name::NameError;
use convoke_core::{Contact, NodeName, Target};
use futures_util::future::select_ok;
use thiserror::Error;

use crate::address::{lookup, serves_family};
use crate::port_map::{PortError, PortMap};

/// The target of a join, a proposal or a diagnosis.
///
/// Parses from a node name, such as `app2@10.0.0.7`, or from an IP address with a port, such as
/// `10.0.0.7:4372`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Peer {
    /// The node with exactly this name. Its address is the host in the name, with the port from
    /// [`Options::port_map`](crate::Options::port_map).
    Name(NodeName),
    /// Any node with valid credentials that listens at this gossip address.
    Address(SocketAddr),
}

/// Why a string is not a valid [`Peer`].
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum PeerError {
    /// The string contains `@`, but is not a valid node name.
    #[error(transparent)]
    Name(#[from] NameError),
    /// The string is neither a node name nor an IP address with a port.
    #[error(
        "invalid peer {0:?}: expected a node name such as convoke2@10.0.0.7, or an address such as 10.0.0.7:4999 or [::1]:4999"
    )]
    Neither(String),
}

/// Why a peer's address could not be determined.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ResolveError {
    /// The [`PortMap`] has no port for the name.
    #[error("{0}; or use the peer's address instead of its name")]
    Port(#[from] PortError),
    /// The host in the name does not resolve.
    #[error(
        "cannot resolve the host of {name} ({cause}): {}",
        crate::shortage::lookup_remedy_or(.cause, "check the name, or use the peer's address")
    )]
    Host {
        /// The peer's name.
        name: NodeName,
        /// The resolver's error.
        cause: String,
    },
}

impl Peer {
    /// The first usable address of the peer. A dial also tries the others.
    pub(crate) async fn resolve(
        &self,
        listen: IpAddr,
        ports: &dyn PortMap,
    ) -> Result<Target, ResolveError> {
        let name = match self {
            Self::Address(address) => return Ok(Target::Address(*address)),
            Self::Name(name) => name,
        };
        let with_port = |host| {
            Box::pin(async move {
                let port = ports.look_up(name, host).await?;
                Ok::<_, PortError>(SocketAddr::new(host, port))
            })
        };
        let hosts = resolve_host(name, listen).await?;
        let (address, _) = select_ok(hosts.into_iter().map(with_port)).await?;
        let name = name.clone();
        Ok(Target::Node(Contact { name, address }))
    }
}

/// The addresses of a node name's host. There is at least one, and those that `listen` can reach
/// come first.
pub(crate) async fn resolve_host(
    name: &NodeName,
    listen: IpAddr,
) -> Result<Vec<IpAddr>, ResolveError> {
    let mut hosts = lookup(name).await.map_err(|cause| ResolveError::Host {
        name: name.clone(),
        cause,
    })?;
    hosts.sort_by_key(|host| !serves_family(listen, *host));
    Ok(hosts)
}

impl FromStr for Peer {
    type Err = PeerError;

    fn from_str(text: &str) -> Result<Self, PeerError> {
        if text.contains('@') {
            return Ok(Self::Name(text.parse()?));
        }
        let address = text.parse();
        address.map(Self::Address).map_err(|_| {
            PeerError::Neither(
                text.chars()
                    .take(convoke_core::name::NAME_BYTES_MAX)
                    .collect(),
            )
        })
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => name.fmt(f),
            Self::Address(address) => address.fmt(f),
        }
    }
}

impl From<NodeName> for Peer {
    fn from(name: NodeName) -> Self {
        Self::Name(name)
    }
}

impl From<SocketAddr> for Peer {
    fn from(address: SocketAddr) -> Self {
        Self::Address(address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::port_map::PortRule;

    const V4: &str = "127.0.0.1";

    async fn resolve(text: &str) -> Result<Target, ResolveError> {
        text.parse::<Peer>()
            .unwrap()
            .resolve(V4.parse().unwrap(), &PortRule)
            .await
    }

    #[test]
    fn names_and_addresses_are_told_apart_and_shown_as_they_were_given() {
        for text in [
            "convoke2@10.0.0.7",
            "a@::1",
            "a@n1.example.org",
            "10.0.0.7:4999",
            "[::1]:4999",
        ] {
            assert_eq!(text.parse::<Peer>().unwrap().to_string(), text);
        }
        assert!(matches!("10.0.0.7:4999".parse(), Ok(Peer::Address(_))));
        assert!(matches!("a@10.0.0.7".parse(), Ok(Peer::Name(_))));
    }

    #[test]
    fn an_invalid_peer_is_refused_with_examples() {
        for text in ["", "convoke2", "10.0.0.7", "host:4999", "::1:4999:x"] {
            let error = text.parse::<Peer>().unwrap_err().to_string();
            assert!(
                error.contains("convoke2@10.0.0.7") && error.contains("10.0.0.7:4999"),
                "{error}"
            );
        }
        assert!(matches!("a@b@c".parse::<Peer>(), Err(PeerError::Name(_))));
        let long = "x".repeat(1 << 20).parse::<Peer>().unwrap_err().to_string();
        assert!(long.len() < 1000);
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
        assert!(matches!(
            resolve("a1000@10.0.0.7").await,
            Err(ResolveError::Port(PortError::Offset(_)))
        ));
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
