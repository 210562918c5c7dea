//! Valid settings of discovery that are likely to go wrong. `config import` and `config check` name them.

use convoke::Host;

use super::Settings;
use super::choice::{Discovery, RecordType};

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
