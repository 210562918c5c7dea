//! Another node as an operator writes it, in a seed list or on the command line.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use convoke_core::name::GOSSIP_PORT_BASE;
use convoke_core::{Host, NodeName};

use crate::host::excerpt;
use crate::net::peer::{Peer, ResolveError};
use crate::net::port_map::PortError;

/// A seed or the target of a join. Parse it from a string.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Target {
    /// `name@host`, or an IP address with an optional port (default 4370).
    Peer(Peer),
    /// A domain name with an optional port: whichever node answers there.
    #[non_exhaustive]
    Domain(String, u16),
    /// `name@host:port`: only that node, at that port.
    NameAt(NodeName, u16),
    /// A single word: the node `word@127.0.0.1` if it runs, otherwise the host `word`.
    Word(NodeName),
}

/// Why a [`Target`] is invalid or cannot be found, as a message for an operator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct TargetError {
    pub(super) text: String,
    /// Nothing has said that the node is absent, so it may be running.
    pub(crate) is_silent: bool,
}

impl TargetError {
    pub(super) fn new(text: String) -> Self {
        Self {
            text,
            is_silent: false,
        }
    }

    /// A host name that does not resolve. An unknown name may be the work of a failing name server.
    pub(crate) fn of_host(text: String) -> Self {
        Self {
            text,
            is_silent: true,
        }
    }

    pub(crate) fn of_peer(error: &ResolveError) -> Self {
        let is_silent = match error {
            ResolveError::Port(cause) => matches!(cause, PortError::Silent(_)),
            ResolveError::Host { .. } => true,
        };
        let text = error.to_string();
        Self { text, is_silent }
    }
}

impl Target {
    /// The accepted forms, worded to follow "expected" in an error message.
    #[doc(hidden)]
    pub const EXPECTED: &str = "a node name such as \"convoke1@10.0.0.1\", a host, or an address such as \"10.0.0.1:4370\"";

    /// The peer that can be dialed without a lookup, if any.
    pub(crate) fn literal(&self) -> Option<Peer> {
        match self {
            Self::Peer(peer) => Some(peer.clone()),
            Self::Word(name) => Some(Peer::Name(name.clone())),
            Self::Domain(..) | Self::NameAt(..) => None,
        }
    }

    /// The host to look up, with the gossip port.
    pub(crate) fn endpoint(&self) -> Option<(Host, u16)> {
        match self {
            Self::Peer(_) => None,
            Self::Domain(domain, port) => Some((Host::Domain(domain.clone()), *port)),
            Self::NameAt(name, port) => Some((name.host(), *port)),
            Self::Word(name) => Some((parse_host(name.local_part())?, GOSSIP_PORT_BASE)),
        }
    }

    /// The host as it is written. That of a single word is the loopback address.
    #[doc(hidden)]
    pub fn host(&self) -> Host {
        match self {
            Self::Peer(Peer::Address(address)) => Host::Ip(address.ip()),
            Self::Peer(Peer::Name(name)) | Self::NameAt(name, _) | Self::Word(name) => name.host(),
            Self::Domain(domain, _) => Host::Domain(domain.clone()),
        }
    }

    /// What this seed stands for before any lookup: a peer, or a domain at which no node is known.
    pub(crate) fn as_written(&self) -> Self {
        match self {
            Self::NameAt(name, _) | Self::Word(name) => Self::Peer(name.clone().into()),
            Self::Peer(_) | Self::Domain(..) => self.clone(),
        }
    }

    /// Like [`Target::as_written`], but a single word stands for its host.
    pub(crate) fn as_host(&self) -> Self {
        match (self, self.endpoint()) {
            (Self::Word(_), Some((host, port))) => Self::Domain(host.to_string(), port),
            _ => self.as_written(),
        }
    }

    fn read(text: &str) -> Result<Self, String> {
        if let Ok(peer) = text.parse() {
            return Ok(Self::Peer(peer));
        }
        if let Ok(name) = format!("{text}@127.0.0.1").parse() {
            return Ok(Self::Word(name));
        }
        if text.contains("://") {
            return Err("a URL does not name a node: remove the scheme".into());
        }
        let (rest, port) = match text.rsplit_once(':').filter(|_| parse_host(text).is_none()) {
            Some((rest, port)) => (rest, parse_port(port)?),
            None => (text, GOSSIP_PORT_BASE),
        };
        if rest.contains('@') {
            let name = rest
                .parse::<NodeName>()
                .map_err(|error| error.to_string())?;
            return Ok(Self::NameAt(name, port));
        }
        match parse_host(rest) {
            Some(Host::Ip(ip)) => Ok(Self::Peer(SocketAddr::new(ip, port).into())),
            Some(Host::Domain(domain)) => Ok(Self::Domain(domain, port)),
            None => Err(format!("expected {}", Self::EXPECTED)),
        }
    }
}

impl FromStr for Target {
    type Err = TargetError;

    fn from_str(text: &str) -> Result<Self, TargetError> {
        Self::read(text.trim()).map_err(TargetError::new)
    }
}

fn parse_host(text: &str) -> Option<Host> {
    let name: NodeName = format!("node@{text}").parse().ok()?;
    Some(name.host())
}

fn parse_port(text: &str) -> Result<u16, String> {
    text.parse().ok().filter(|port| *port != 0).ok_or_else(|| {
        let text = excerpt::quoted(text);
        format!("{text} is not a valid port: use a number from 1 to 65535")
    })
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Peer(peer) => peer.fmt(f),
            Self::Domain(domain, port) => write!(f, "{domain}:{port}"),
            Self::NameAt(name, port) => match name.host() {
                Host::Ip(ip) => write!(f, "{}@{}", name.local_part(), SocketAddr::new(ip, *port)),
                Host::Domain(_) => write!(f, "{name}:{port}"),
            },
            Self::Word(name) => f.write_str(name.local_part()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_counts_as_a_seed_but_not_as_a_node() {
        let targets = ["late.invalid:4371", "a2@late.invalid:4999", "10.0.0.1"];
        let bootstrap = crate::seeds::bootstrap(&targets.map(|it| it.parse().unwrap()));
        let seeds = ["a2@late.invalid", "10.0.0.1:4370"].map(|it| it.parse::<Peer>().unwrap());
        assert_eq!(bootstrap.seeds(), seeds);
        assert_eq!(bootstrap.hosts(), [("late.invalid".to_owned(), 4371)]);
    }

    #[test]
    fn every_form_is_read_and_survives_printing() {
        for (text, printed) in [
            ("a2@10.0.0.1", "a2@10.0.0.1"),
            (" 10.0.0.1 ", "10.0.0.1:4370"),
            ("fd00::1", "[fd00::1]:4370"),
            ("[fd00::1]", "[fd00::1]:4370"),
            ("One.Example.org", "one.example.org:4370"),
            ("web01:4999", "web01:4999"),
            ("web01", "web01"),
            ("a@h.example:4999", "a@h.example:4999"),
            ("a@[fd00::1]:4999", "a@[fd00::1]:4999"),
        ] {
            let target: Target = text.parse().expect(text);
            assert_eq!(target.to_string(), printed);
            assert_eq!(printed.parse(), Ok(target));
        }
    }

    #[test]
    fn malformed_targets_are_refused_with_the_reason() {
        for (text, reason) in [
            ("", "expected a node name"),
            ("10.0.0.256", "expected a node name"),
            ("h:0", "not a valid port"),
            ("a@h:99999", "not a valid port"),
            ("a@b@c", "invalid node name"),
            ("udp://h:4370", "remove the scheme"),
        ] {
            let error = text.parse::<Target>().expect_err(text).to_string();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }
}
