//! Changes to single tags that survive a restart.

use std::collections::BTreeMap;

use convoke_core::member::TAGS_BYTES_MAX;
use convoke_core::services::Rejected;
use tokio::sync::oneshot;

use super::{Node, WeakNode, answer_or_end};
use crate::command::Command;
use crate::error::TagsError;
use crate::services::ServiceError;
use crate::storage::health::DataFile;
use crate::storage::tags::{Changes, StoredTags, apply};
use crate::storage::writer::RETRY_INTERVAL;

type Tags = BTreeMap<String, String>;

impl Node {
    /// This node's tags.
    pub fn tags(&self) -> BTreeMap<String, String> {
        let view = self.view();
        let own = view.member(self.name());
        own.map(|member| member.tags().clone()).unwrap_or_default()
    }

    /// Replaces all of this node's tags and gossips them. The change is lost at a restart;
    /// [`Node::update_tags`] makes changes that persist.
    ///
    /// Dropping the future does not undo the change.
    ///
    /// # Errors
    /// If the tags exceed 512 bytes, counting the key, the value and 2 bytes for each, or the node
    /// has stopped.
    pub async fn set_tags(&self, tags: BTreeMap<String, String>) -> Result<(), TagsError> {
        let set = self.command(|reply| Command::SetTags(tags, reply)).await;
        set.ok_or(TagsError::Stopped)?.map_err(TagsError::Cluster)
    }

    /// Sets each tag that is paired with a value, deletes each that is paired with `None`, and
    /// returns all tags. The changes are stored in the data directory, and override
    /// [`Options::tags`] after a restart. Dropping the future does not undo them.
    ///
    /// # Errors
    /// If a key is empty or contains `=`, the tags would exceed 512 bytes, the disk fails, or the
    /// node has stopped.
    ///
    /// [`Options::tags`]: crate::Options::tags
    pub async fn update_tags<K: Into<String>, V: Into<String>>(
        &self,
        changes: impl IntoIterator<Item = (K, Option<V>)>,
    ) -> Result<BTreeMap<String, String>, ServiceError> {
        let changes = changes.into_iter();
        let changes = changes.map(|(key, value)| (key.into(), value.map(Into::into)));
        let (node, changes) = (self.clone(), changes.collect());
        let (reply, outcome) = oneshot::channel();
        // In a task, so that the file and the engine agree even if the caller gives up.
        self.0.started.shared.tasks.spawn(async move {
            let _ = reply.send(node.store_and_set_tags(&changes).await);
        });
        let outcome = answer_or_end(outcome, self.closed()).await;
        outcome.unwrap_or(Err(ServiceError::Stopped))
    }

    async fn store_and_set_tags(&self, changes: &Changes) -> Result<Tags, ServiceError> {
        let is_invalid = |key: &String| key.is_empty() || key.contains('=');
        if (changes.iter()).any(|(key, value)| value.is_some() && is_invalid(key)) {
            return Err(ServiceError::InvalidTag);
        }
        let mut stored = self.0.started.tags.lock().await;
        let (tags, next) = (apply(self.tags(), changes), stored.with(changes));
        check_size(&tags)?;
        check_size(&next.tags())?;
        let shared = &self.0.started.shared;
        let is_retrying = shared.disk.problem_of(DataFile::Tags).is_some();
        let written = self.write_tags(next.clone()).await;
        if written.is_err() && !is_retrying {
            shared.tasks.spawn(rewrite(self.downgrade()));
        }
        written?;
        *stored = next;
        if tags != self.tags() {
            let set = self.set_tags(tags.clone()).await;
            set.or(Err(ServiceError::Stopped))?;
        }
        Ok(tags)
    }

    /// The caller holds the lock of the stored tags.
    async fn write_tags(&self, tags: StoredTags) -> Result<(), ServiceError> {
        let shared = &self.0.started.shared;
        let write = shared.disk.begin(&shared.tasks, DataFile::Tags);
        let written = shared.tasks.spawn_blocking(move || tags.write()).await;
        let written = written.or(Err(ServiceError::Stopped))?;
        write.end(&written);
        written.map_err(|error| ServiceError::Storage(error.to_string()))
    }
}

/// Writes the current tags until that succeeds. This ends the storage problem, and undoes a refused
/// change that reached the file.
async fn rewrite(node: WeakNode) {
    loop {
        tokio::time::sleep(RETRY_INTERVAL).await;
        let Some(node) = node.upgrade() else { return };
        let stored = node.0.started.tags.lock().await;
        if node.write_tags(stored.clone()).await.is_ok() {
            return;
        }
    }
}

fn check_size(tags: &Tags) -> Result<(), Rejected> {
    let bytes = tags.iter().map(|(key, value)| key.len() + value.len() + 2);
    let (what, bytes, limit) = ("set of tags", bytes.sum(), TAGS_BYTES_MAX);
    if bytes > limit {
        return Err(Rejected::TooLarge { what, bytes, limit });
    }
    Ok(())
}
