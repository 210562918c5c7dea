//! Refuses a new node that has the default name, and so listens on loopback, if all of its seeds
//! are on other hosts. It could never join them.

use std::net::IpAddr;
use std::path::Path;

use convoke::{Bootstrap, Host};

use crate::agent::discovery::other_hosts::{are_remote, name_flag};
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
    let name = &node.name;
    let flag = name_flag(name, &seeds);
    let message = format!(
        "this node could never join {}: with the default name {name}, it listens only on \
         loopback. Add {flag}, or set node.name",
        seeds[0]
    );
    Err(Exit::new(Code::Configuration, message))
}

fn ip_of(seed: &Target) -> Option<IpAddr> {
    match seed.host() {
        Host::Ip(ip) => Some(ip.to_canonical()),
        Host::Domain(_) => None,
    }
}
