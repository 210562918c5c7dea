//! The multicast strategy's settings and their validation.

use std::net::IpAddr;

use thiserror::Error;

use super::iface::Iface;

/// The maximum length of [`McastOptions::ports`].
pub const PORTS_MAX: usize = 16;

/// The settings of [`Mcast`](crate::Mcast). All nodes of a cluster need the same group and ports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct McastOptions {
    /// The multicast group, IPv4 or IPv6. The `convoke` agent defaults to 239.192.0.1.
    pub group: IpAddr,
    /// The UDP ports: at least one, and at most [`PORTS_MAX`]. A node queries all of them, and
    /// listens on the first that no other program uses; nodes on one host share a port. The agent
    /// defaults to 4369 and 4370.
    pub ports: Vec<u16>,
    /// The network interface. The agent defaults to [`Iface::Any`].
    pub iface: Iface,
    /// The TTL (hop limit) of queries; 0 keeps them on this host. It does not apply to replies. The
    /// agent defaults to 255.
    pub ttl: u8,
    /// Whether other nodes on this host receive the queries. The agent defaults to `true`.
    pub loopback: bool,
}

/// Why [`McastOptions`] are invalid.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum McastOptionsError {
    /// The group is not a multicast address.
    #[error(
        "{0} is not a multicast address: use an address in 239.0.0.0/8 (239.192.0.1) or ff00::/8 (ff15::4370)"
    )]
    Group(IpAddr),
    /// The list of ports is empty, contains 0, or is longer than [`PORTS_MAX`].
    #[error("expected 1 to {PORTS_MAX} ports, each from 1 to 65535")]
    Ports,
    /// The group is an IPv6 link-local or interface-local address, which needs an explicit
    /// interface.
    #[error(
        "the group {0} is link-local: specify an interface, such as \"eth0\", or use a site-local group (ff15::4370)"
    )]
    Link(IpAddr),
    /// The interface's address and the group are in different address families.
    #[error(
        "the interface {iface} and the group {group} have different address families: use an address of the same family, or the interface's name"
    )]
    Family {
        /// The interface's address.
        iface: IpAddr,
        /// The multicast group.
        group: IpAddr,
    },
}

impl McastOptions {
    /// Validates the options without using the network.
    ///
    /// # Errors
    /// If the group or the ports are invalid, or the interface does not suit the group.
    pub fn check(&self) -> Result<(), McastOptionsError> {
        if !self.group.is_multicast() {
            return Err(McastOptionsError::Group(self.group));
        }
        if self.ports.is_empty() || self.ports.len() > PORTS_MAX || self.ports.contains(&0) {
            return Err(McastOptionsError::Ports);
        }
        match self.iface {
            Iface::Address(iface) if iface.is_ipv4() != self.group.is_ipv4() => {
                let group = self.group;
                Err(McastOptionsError::Family { iface, group })
            }
            Iface::Any if is_of_a_link(self.group) => Err(McastOptionsError::Link(self.group)),
            _ => Ok(()),
        }
    }
}

/// Whether the group is scoped to one link, so that it needs an explicit interface.
fn is_of_a_link(group: IpAddr) -> bool {
    match group {
        IpAddr::V4(_) => false,
        // The interface-local and link-local scopes (RFC 4291 §2.7).
        IpAddr::V6(group) => matches!(group.segments()[0] & 0x000f, 0x1 | 0x2),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn options(group: &str, iface: Iface) -> McastOptions {
        McastOptions {
            group: group.parse().expect(group),
            ports: vec![4369],
            iface,
            ttl: 1,
            loopback: true,
        }
    }

    #[test]
    fn a_link_local_group_needs_an_interface() {
        for group in ["ff02::4370", "ff12::1", "ff01::1"] {
            let error = options(group, Iface::Any).check().unwrap_err();
            assert_matches!(error, McastOptionsError::Link(_), "{group}");
            assert_eq!(options(group, Iface::Name("eth0".into())).check(), Ok(()));
        }
        for group in ["239.192.0.1", "224.0.0.1", "ff15::4370", "ff0e::1"] {
            assert_eq!(options(group, Iface::Any).check(), Ok(()), "{group}");
        }
    }
}
