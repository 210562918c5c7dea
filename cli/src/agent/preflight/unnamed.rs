//! Refuses a new node that has the default name, and so listens on loopback, if all of its seeds
//! are on other hosts. It could never join them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::path::Path;

use convoke::{Bootstrap, BootstrapSeed, Host};
use convoke_core::name::GOSSIP_PORT_BASE;
use nix::ifaddrs::getifaddrs;

use crate::agent::stored_state;
use crate::config::{Discovery, Effective, Origin};
use crate::exit::{Code, Exit};
use crate::text::target::Target;

/// # Errors
/// If the node could never join. A node that has had a peer or data passes, because another name would
/// leave those behind. So does a seed with a host name, which may resolve to this host later.
pub(crate) fn refuse_remote_seeds(effective: &Effective, data_dir: &Path) -> Result<(), Exit> {
    let (node, cluster) = (&effective.settings.node, &effective.settings.cluster);
    let is_placed = effective.origin("node.name") != Origin::Default
        || node.listen.is_some()
        || node.advertise.is_some()
        || node.interface.is_some();
    let serves_alone = effective.settings.bootstrap() == Bootstrap::Expect(1);
    if is_placed || serves_alone || cluster.discovery != Discovery::Static {
        return Ok(());
    }
    let seeds: Option<Vec<_>> = cluster.seeds.iter().map(ip_of).collect();
    let seeds = seeds.unwrap_or_default();
    if seeds.is_empty() || !are_remote(&seeds) || !stored_state::is_new_or_blank(data_dir) {
        return Ok(());
    }
    let (name, local_part) = (&node.name, node.name.local_part());
    let flag = match seeds.iter().copied().find_map(source_towards) {
        Some(own) => format!("`--node-name {local_part}@{own}`"),
        None => format!("`--node-name {local_part}@ADDRESS` with this host's address"),
    };
    let message = format!(
        "this node could never join {}: with the default name {name}, it listens only on \
         loopback. Add {flag}, or set node.name",
        seeds[0]
    );
    Err(Exit::new(Code::Configuration, message))
}

fn ip_of(seed: &Target) -> Option<IpAddr> {
    let host = match seed.bootstrap_seed() {
        BootstrapSeed::Address(address) => Host::Ip(address.ip()),
        BootstrapSeed::Name(name) => name.host(),
        _ => return None,
    };
    match host {
        Host::Ip(ip) => Some(ip.to_canonical()),
        Host::Domain(_) => None,
    }
}

/// False if this host's addresses are unknown.
fn are_remote(seeds: &[IpAddr]) -> bool {
    let Ok(interfaces) = getifaddrs() else {
        return false;
    };
    let mut own = interfaces.filter_map(|interface| {
        let address = interface.address?;
        let four = address.as_sockaddr_in().map(|it| IpAddr::from(it.ip()));
        four.or_else(|| address.as_sockaddr_in6().map(|it| it.ip().into()))
    });
    !own.any(|ip| seeds.contains(&ip))
        && !seeds
            .iter()
            .any(|ip| ip.is_loopback() || ip.is_unspecified())
}

/// This host's address on the route to a seed. Connecting a UDP socket sends nothing.
fn source_towards(seed: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = match seed {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((seed, GOSSIP_PORT_BASE)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}
