//! Valid settings of discovery that are likely to go wrong. `config import` and `config check` name them.

use convoke::{Bootstrap, Host};

use super::Settings;
use super::choice::{Discovery, RecordType};

/// A remark on `cluster.expect`, if a new node that discovers nobody would form a cluster of its own.
pub(super) fn founds_alone(settings: &Settings) -> Option<String> {
    let discovery = settings.cluster.discovery;
    (discovery != Discovery::Manual && settings.bootstrap() == Bootstrap::Alone).then(|| {
        format!(
            "is not set, so a new node becomes ready alone and empty if {discovery} discovery finds no \
             running member, and a rollout can lose every key: set it to the number of nodes that vote"
        )
    })
}

/// A remark on `node.name`, if DNS discovery would look for this node under another name. Nobody needs to
/// find a worker. A running node also gives it, in its log and as a remedy.
pub(crate) fn unfindable_name(settings: &Settings) -> Option<String> {
    let name = &settings.node.name;
    let cluster = &settings.cluster;
    let records = match cluster.dns.record_type {
        RecordType::A => "A",
        RecordType::Aaaa => "AAAA",
        RecordType::Srv => return None,
    };
    let domain = cluster.dns.name.as_deref()?;
    let app = cluster.dns.app.as_deref().unwrap_or(name.local_part());
    let is_sought = cluster.discovery == Discovery::Dns && cluster.voter;
    (is_sought && matches!(name.host(), Host::Domain(_))).then(|| {
        format!(
            "discovery by {records} records cannot find {name}, because it looks for {app}@<IP address>: \
             name each node after its address, use SRV records, or set cluster.discovery = \"static\" \
             and cluster.static.seeds = [{domain:?}]"
        )
    })
}
