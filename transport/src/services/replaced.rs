//! The keys that recent joins have replaced, so that a command can say how to restore them.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use convoke_core::services::Record;

use super::handle::Handle;
use crate::storage::kv_backup::Backup;

const REMEMBERED_MAX: usize = 8;

/// The cluster-wide keys that a join has replaced.
#[derive(Clone, Debug)]
pub struct ReplacedKeys {
    /// Their number.
    pub count: usize,
    backup: Arc<OnceLock<PathBuf>>,
}

impl ReplacedKeys {
    /// The file that has them, once it is on the disk.
    pub fn backup(&self) -> Option<&Path> {
        self.backup.get().map(PathBuf::as_path)
    }
}

/// Oldest first.
#[derive(Debug, Default)]
pub(super) struct Replacements(VecDeque<Replacement>);

#[derive(Debug)]
struct Replacement {
    /// The number of replacements so far, including this one.
    join: u32,
    keys: ReplacedKeys,
}

impl Replacements {
    /// Records that a join has dropped `state`, and returns the backup to write.
    pub(super) fn push(&mut self, join: u32, state: Record) -> Backup {
        // Node-owned keys stay with their owners.
        let count = state
            .values()
            .filter(|entry| entry.key().owner.is_none())
            .count();
        let cause = "the key-value state was replaced by that of another cluster";
        let backup = Backup::new(state, cause);
        let keys = ReplacedKeys {
            count,
            backup: backup.path.clone(),
        };
        if self.0.len() == REMEMBERED_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Replacement { join, keys });
        backup
    }

    /// A join that follows its target moves twice, and only the first move drops the node's own keys.
    fn first_after(&self, joins: u32) -> Option<ReplacedKeys> {
        let later = self.0.iter().filter(|it| it.join > joins);
        later
            .map(|it| &it.keys)
            .find(|keys| keys.count > 0)
            .cloned()
    }
}

impl Handle {
    /// The keys that a join has replaced after the node's first `joins` replacements.
    pub(crate) async fn keys_replaced_after(&self, joins: u32) -> Option<ReplacedKeys> {
        let found = self.run(move |task| task.replacements.first_after(joins));
        found.await.ok()?
    }
}
