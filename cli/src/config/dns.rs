//! The `[dns]` table, which configures the DNS interface.

use std::net::SocketAddr;
use std::time::Duration;

use convoke_core::NodeName;

use super::http::{HostName, Listen};
use super::key::{DAY, Key, key};
use super::value::{Parse, Raw};

/// The default port of a node whose port offset is 0.
const PORT_BASE: u16 = 8600;
/// Maximum length of `dns.domain`. It leaves room for a member's name in front of the domain, and
/// ensures that no label of the domain is too long for DNS.
const DOMAIN_BYTES_MAX: usize = 63;

#[derive(Clone, Debug)]
pub(crate) struct Dns {
    pub(crate) listen: Listen<PORT_BASE>,
    pub(crate) domain: Domain,
    pub(crate) ttl: Duration,
}

pub(super) fn keys() -> Vec<Key> {
    vec![
        key("dns.listen", |s| &mut s.dns.listen, "UDP and TCP bind address for the DNS interface, which lists the running members to anyone who can reach it. Without a port, 8600 + offset is used."),
        key("dns.domain", |s| &mut s.dns.domain, "Domain that the DNS interface answers for."),
        key("dns.ttl", |s| &mut s.dns.ttl, "How long clients may cache answers, including negative ones. Rounded down to whole seconds.")
            .within(0, DAY),
    ]
}

impl Default for Dns {
    fn default() -> Self {
        Self {
            listen: Listen::Off,
            domain: Domain("convoke".into()),
            ttl: Duration::ZERO,
        }
    }
}

impl Dns {
    /// The address to bind for this node, or `None` if the interface is off.
    pub(crate) fn address(&self, name: &NodeName) -> Option<SocketAddr> {
        match self.listen {
            Listen::Off => None,
            Listen::Ip(ip) => Some((ip, PORT_BASE + name.port_offset().unwrap_or(0)).into()),
            Listen::Address(address) => Some(address),
        }
    }
}

/// A DNS name in lower case, without a trailing dot.
#[derive(Clone, Debug)]
pub(crate) struct Domain(pub(crate) String);

impl Parse for Domain {
    fn expects() -> String {
        format!("a domain of up to {DOMAIN_BYTES_MAX} characters, such as \"prod.internal\"")
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let HostName(name) = HostName::parse(raw)?;
        if name.len() > DOMAIN_BYTES_MAX {
            return Err(format!("it has {} characters", name.len()));
        }
        if name.split('.').any(str::is_empty) {
            return Err("it has an empty label".into());
        }
        Ok(Self(name))
    }

    fn print(&self) -> String {
        self.0.print()
    }
}
