//! The local node's tags: plain ones, whose changes may survive a restart, and [held](HeldTags) ones.

mod confirm;
mod held;
mod table;
mod withdrawal;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};

use convoke_core::output;
use convoke_core::release::Instances;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

pub use self::confirm::Unconfirmed;
pub use self::held::HeldTags;
use self::table::{Table, Tags, check_keys, check_size};
use self::withdrawal::Withdrawal;
use super::{Node, WeakNode, answer_or_end};
use crate::error::TagsError;
use crate::links::shared::command::Command;
use crate::services::{ServiceError, lock};
use crate::storage::health::DataFile;
use crate::storage::tags::{Changes, StoredTags};
use crate::storage::writer::{RETRY_INTERVAL, attempt};
use crate::view::ports;

/// The state behind a node's tags.
pub(crate) struct LocalTags {
    table: Mutex<Table>,
    /// Locked only while `table` is, so that both are published as one change.
    withdrawal: Mutex<Withdrawal>,
    /// Locked during a disk write. It is separate from `table`, so that a slow write does not delay the
    /// withdrawal of a held tag.
    stored: tokio::sync::Mutex<StoredTags>,
    /// A copy of the stored tags' warning, which can be read during a disk write.
    left_out: Mutex<Option<String>>,
    /// Locked from reading the table until the engine has received the tags, so that the engine
    /// ends up with the latest tags. It holds whether scopes were left out of them.
    publishing: tokio::sync::Mutex<bool>,
    /// The logged warnings about the port tags that the node still has.
    mistaken_ports: Mutex<BTreeSet<String>>,
    draining: CancellationToken,
}

impl LocalTags {
    pub(super) fn new(stored: StoredTags, word: Instances) -> Self {
        Self {
            table: Table::new(stored.tags()).into(),
            withdrawal: Withdrawal::new(word).into(),
            mistaken_ports: Mutex::default(),
            left_out: stored.left_out_warning().into(),
            stored: stored.into(),
            publishing: false.into(),
            draining: CancellationToken::new(),
        }
    }

    pub(super) fn left_out_warning(&self) -> Option<String> {
        lock(&self.left_out).clone()
    }

    pub(super) fn scopes_warning(&self) -> Option<String> {
        let keys = lock(&self.table).scopes_left_out();
        let more = match keys.len() {
            0 => return None,
            1 => String::new(),
            count => format!(" and {} more", count - 1),
        };
        Some(format!(
            "the node's other tags leave no room for {:?}{more} of the tags that tell its instances \
             apart, so a query by tag may also list the ports of its other services",
            keys[0]
        ))
    }
}

impl Node {
    /// This node's tags, including the held ones.
    pub fn tags(&self) -> BTreeMap<String, String> {
        let view = self.view();
        let own = view.member(self.name());
        own.map(|member| member.tags().to_map()).unwrap_or_default()
    }

    /// Replaces all of this node's tags and gossips them. The change is lost at a restart. Keys
    /// that a [`HeldTags`] has reserved are not affected.
    ///
    /// Prefer [`Node::hold_tags`] for a service, and [`Node::update_tags`] for a label.
    ///
    /// Dropping the future does not undo the change.
    ///
    /// # Errors
    /// If the tags exceed 512 bytes, counting each tag as its key, its value and 2 bytes, or the node
    /// has stopped.
    pub async fn set_tags(&self, tags: BTreeMap<String, String>) -> Result<(), TagsError> {
        let set = self.tag_table().set_plain(tags);
        set.or(Err(output::TagsError))?;
        self.publish_tags_soon();
        self.publish_tags().await.ok_or(TagsError::Stopped)?;
        Ok(())
    }

    /// Sets each tag that is paired with a value, deletes each that is paired with `None`, and
    /// returns all tags. The changes are stored in the data directory, and override
    /// [`Options::tags`] after a restart. Dropping the future does not undo them.
    ///
    /// For a service, prefer [`Node::hold_tags`], whose tags end with it.
    ///
    /// # Errors
    /// If a key is empty, contains `=` or is held, the tags would exceed 512 bytes, the disk fails, or the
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

    /// Replaces [`Options::tags`], as a restart with these tags would: the changes of
    /// [`Node::update_tags`] still override them. Returns all tags. Cancel safe.
    ///
    /// Prefer [`Node::update_tags`], unless you are reloading a configuration.
    ///
    /// # Errors
    /// If a changed key is held, the tags would exceed 512 bytes, or the node has stopped.
    ///
    /// [`Options::tags`]: crate::Options::tags
    #[doc(hidden)]
    pub async fn set_configured_tags(
        &self,
        tags: BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, String>, ServiceError> {
        let mut stored = self.0.started.tags.stored.lock().await;
        let (next, changes) = stored.reconfigured(tags);
        check_size(&next.tags())?;
        self.tag_table().begin_changes(&changes)?;
        self.tag_table().finish_changes(true);
        *lock(&self.0.started.tags.left_out) = next.left_out_warning();
        *stored = next;
        self.publish_tags_soon();
        self.publish_tags().await.ok_or(ServiceError::Stopped)
    }

    /// Runs `changes`, and gossips what it does to this node's tags as one update. So a tag that
    /// moves between [`Options::tags`] and a [`HeldTags`], or between two guards, is never missing.
    ///
    /// Until `changes` completes or is dropped, the node keeps its earlier tags. That also delays
    /// withdrawals from elsewhere, except those of a drain or of maintenance, so keep it short.
    ///
    /// [`Options::tags`]: crate::Options::tags
    #[doc(hidden)]
    pub async fn batch_tag_changes<T>(&self, changes: impl Future<Output = T>) -> T {
        struct Batch<'a>(&'a Node);
        impl Drop for Batch<'_> {
            fn drop(&mut self) {
                self.0.tag_table().end_batch();
                self.0.publish_tags_soon();
            }
        }
        self.tag_table().begin_batch();
        let batch = Batch(self);
        let output = changes.await;
        drop(batch);
        self.publish_tags().await;
        output
    }

    /// Withdraws the held tags, or lets them return. The caller publishes the change.
    pub(super) fn suspend_held_tags(&self, is_suspended: bool) {
        self.edit_holders(|table, withdrawal| {
            table.suspend(is_suspended);
            withdrawal.is_in_maintenance = is_suspended;
        });
    }

    fn edit_holders<T>(&self, edit: impl FnOnce(&mut Table, &mut Withdrawal) -> T) -> T {
        let mut table = self.tag_table();
        edit(&mut table, &mut lock(&self.0.started.tags.withdrawal))
    }

    fn tag_table(&self) -> MutexGuard<'_, Table> {
        lock(&self.0.started.tags.table)
    }

    /// Hands the current tags to the engine, which gossips them if they have changed. Returns them,
    /// or `None` if the node has stopped.
    pub(super) async fn publish_tags(&self) -> Option<Tags> {
        let mut has_warned = self.0.started.tags.publishing.lock().await;
        let warning = self.0.started.tags.scopes_warning();
        if let Some(warning) = warning.as_ref().filter(|_| !*has_warned) {
            tracing::warn!(node = %self.name(), "{warning}");
        }
        *has_warned = warning.is_some();
        self.warn_of_mistaken_ports();
        let (tags, reason, (word, held)) =
            self.edit_holders(|table, it| (table.published(), it.reason(), it.instances(table)));
        self.0.started.published.held.store(held);
        let set = self.command(|reply| Command::SetTags(tags.clone(), reason, word, reply));
        set.await?.expect("the table's tags fit");
        Some(tags)
    }

    /// Logs each tag once that looks like a port and declares no service.
    pub(super) fn warn_of_mistaken_ports(&self) {
        let table = self.tag_table();
        let warnings = table.all().filter_map(|it| ports::warning(it.0, it.1));
        let warnings: BTreeSet<_> = warnings.collect();
        drop(table);
        let mut logged = lock(&self.0.started.tags.mistaken_ports);
        for warning in warnings.difference(&logged) {
            tracing::warn!(node = %self.name(), "{warning}");
        }
        *logged = warnings;
    }

    /// Publishes in a task of the node, so that it happens even if the caller or its runtime goes away.
    pub(super) fn publish_tags_soon(&self) {
        let node = self.downgrade();
        self.0.started.shared.tasks.spawn(async move {
            if let Some(node) = node.upgrade() {
                node.publish_tags().await;
            }
        });
    }

    async fn store_and_set_tags(&self, changes: &Changes) -> Result<Tags, ServiceError> {
        check_keys((changes.iter()).filter_map(|(key, value)| value.as_ref().and(Some(key))))?;
        let mut stored = self.0.started.tags.stored.lock().await;
        let next = stored.with(changes);
        check_size(&next.tags())?;
        self.tag_table().begin_changes(changes)?;
        let shared = &self.0.started.shared;
        let is_retrying = shared.disk.problem_of(DataFile::Tags).is_some();
        let written = self.write_tags(next.clone()).await;
        if written.is_err() && !is_retrying {
            shared.tasks.spawn(rewrite(self.downgrade()));
        }
        self.tag_table().finish_changes(written.is_ok());
        written?;
        *lock(&self.0.started.tags.left_out) = next.left_out_warning();
        *stored = next;
        self.publish_tags().await.ok_or(ServiceError::Stopped)
    }

    /// The caller holds the lock of the stored tags.
    async fn write_tags(&self, tags: StoredTags) -> Result<(), ServiceError> {
        let shared = &self.0.started.shared;
        let write = shared.disk.begin(&shared.tasks, DataFile::Tags);
        let file = DataFile::Tags.name().into();
        let written = attempt(&shared.tasks, file, move || tags.write()).await;
        write.end(&written);
        written.map_err(|error| ServiceError::Storage(error.to_string()))
    }
}

/// Retries writing the current tags until it succeeds. This clears the storage problem, and undoes
/// any change that reached the file although its write reported a failure.
async fn rewrite(node: WeakNode) {
    loop {
        tokio::time::sleep(RETRY_INTERVAL).await;
        let Some(node) = node.upgrade() else { return };
        let stored = node.0.started.tags.stored.lock().await;
        if node.write_tags(stored.clone()).await.is_ok() {
            return;
        }
    }
}
