//! Why a node has no usable address.

use std::net::IpAddr;

use convoke_core::NodeName;
use thiserror::Error;

use super::{Interface, LookupError};
use crate::setting_names::Setting;

const ADVERTISE: Setting = Setting("node.advertise");
const INTERFACE: Setting = Setting("node.interface");
const LISTEN: Setting = Setting("node.listen");
const NAME: Setting = Setting("node.name");

/// Why no address could be chosen.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum AddressError {
    /// The host in the node name does not resolve.
    #[error("cannot resolve the host of {name} ({cause}): {}", lookup_remedy(.cause))]
    Unresolved {
        /// The node name.
        name: NodeName,
        /// The resolver's error.
        cause: LookupError,
    },
    /// The host in the node name resolves only to other machines.
    #[error(
        "{host} resolves to {address}, which is not an address of this machine: if the configuration was copied from another host, give this node its own {NAME}. Otherwise correct the record, or set {INTERFACE}. Behind NAT, set {LISTEN}"
    )]
    NotAssigned {
        /// The host name.
        host: String,
        /// Its first address.
        address: IpAddr,
    },
    /// The socket cannot receive packets in the family of the address to advertise.
    #[error(
        "cannot advertise {advertise} while listening on {listen}, which is in the other address family: unset {LISTEN}, or set it to \"::\" for both families"
    )]
    Family {
        /// The bind address.
        listen: IpAddr,
        /// The address to advertise.
        advertise: IpAddr,
    },
    /// The selected interface has no usable address.
    #[error("{INTERFACE} \"{interface}\" matches no usable address; this machine has {available}")]
    NoMatch {
        /// The selection.
        interface: Interface,
        /// The machine's addresses with their interfaces.
        available: String,
    },
    /// The name resolves to loopback, and several interfaces could be advertised instead.
    #[error(
        "{host} resolves to the loopback address {address}, and no default route selects one of {available}: correct /etc/hosts, or set {INTERFACE} or {ADVERTISE}"
    )]
    Ambiguous {
        /// The host name.
        host: String,
        /// Its loopback address.
        address: IpAddr,
        /// The machine's addresses with their interfaces.
        available: String,
    },
}

impl AddressError {
    /// Whether a late DNS record, DHCP lease or route could be the cause.
    pub fn is_temporary(&self) -> bool {
        !matches!(self, Self::Family { .. })
    }
}

fn lookup_remedy(cause: &LookupError) -> String {
    let usual = format!("add it to DNS or /etc/hosts, or set {INTERFACE}, {LISTEN} or {ADVERTISE}");
    cause.remedy_or(&usual).to_owned()
}
