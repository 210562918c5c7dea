//! The keys that recent joins have replaced, so that a command can say how to restore them.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use convoke_core::services::Record;

use super::handle::Handle;
use crate::storage::kv_backup::Backup;

const REMEMBERED_MAX: usize = 8;

/// Oldest first.
#[derive(Debug, Default)]
pub(super) struct Replacements(VecDeque<Replacement>);

#[derive(Debug)]
struct Replacement {
    /// The number of replacements so far, including this one.
    join: u32,
    keys: usize,
    path: Arc<OnceLock<PathBuf>>,
}

impl Replacements {
    /// Records that a join has dropped `state`, and returns the backup to write.
    pub(super) fn push(&mut self, join: u32, state: Record) -> Backup {
        // Node-owned keys stay with their owners.
        let keys = state
            .values()
            .filter(|entry| entry.key().owner.is_none())
            .count();
        let cause = "the key-value state was replaced by that of another cluster";
        let backup = Backup::new(state, cause);
        let path = backup.path.clone();
        if self.0.len() == REMEMBERED_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Replacement { join, keys, path });
        backup
    }

    /// A join that follows its target moves twice, and only the first move drops the node's own keys.
    fn first_after(&self, joins: u32) -> Option<(usize, Option<PathBuf>)> {
        let first = self.0.iter().find(|it| it.join > joins && it.keys > 0)?;
        Some((first.keys, first.path.get().cloned()))
    }
}

impl Handle {
    /// See [`Node::keys_replaced_since`](crate::Node::keys_replaced_since).
    pub(crate) async fn keys_replaced_after(&self, joins: u32) -> Option<(usize, Option<PathBuf>)> {
        let found = self.run(move |task| task.replacements.first_after(joins));
        found.await.ok()?
    }
}
