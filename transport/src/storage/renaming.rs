//! A node that has only run alone may change its cluster name. It then starts in a new cluster, and its
//! keys go to a backup.

use std::path::Path;

use convoke_core::NodeName;
use convoke_core::remedy::{Source, Step};

use super::kv_backup;
use super::kv_log::KvLog;
use crate::setting_names::Setting;

const CLUSTER_NAME: Setting = Setting("cluster.name");

/// Says which keys the next start would set aside, if any. Takes no lock and changes nothing. Blocks.
pub(super) fn warning(dir: &Path, node: &NodeName, former: &str, next: &str) -> Option<String> {
    if former == next {
        return None;
    }
    // A node takes the keys that it owns along.
    let stored = KvLog::peek(dir)?;
    let keys = stored
        .values()
        .filter(|entry| entry.key().owner.is_none())
        .count();
    if keys == 0 {
        return None;
    }
    let backup = std::path::absolute(kv_backup::next_file(dir).ok()?).ok()?;
    let import = Step::Import {
        source: Source::File(&backup),
        node: Some(node),
    };
    Some(format!(
        "{CLUSTER_NAME} changes from {former:?} to {next:?}, so the next start sets this node's keys aside \
         ({keys} in all). To carry them over once the node is ready, {import}"
    ))
}
