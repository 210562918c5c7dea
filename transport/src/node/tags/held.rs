//! Tags that last only as long as a guard.

use std::collections::BTreeMap;
use std::time::Duration;

use super::table::HolderId;
use crate::node::{Node, WeakNode};
use crate::services::ServiceError;
use crate::view::health::Health;

/// How long a drain waits for the engine to apply the withdrawal of the held tags.
const WITHDRAW_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest time for which a node announces that its held tags are about to return.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(30);

/// Holds tags of the local node. Dropping it withdraws them, and so does a [drain](Node::drain).
/// They are never stored. The guard does not keep its node running.
///
/// Several guards may hold the same tag, which then lasts while any of them is active. They may also
/// hold different [ports](crate::ports) under one key `NAME_port`: the oldest active guard has that
/// key, and the others get keys of their own. During [maintenance](Node::enable_maintenance), the
/// node has no held tags. After a start, they appear when it is [ready](Node::ready), or has been a
/// member without quorum for 2 s.
///
/// ```no_run
/// # async fn example(node: &convoke::Node) -> Result<(), convoke::ServiceError> {
/// # async fn serve() {}
/// let _held = node.hold_tags([("role", "web"), ("http_port", "8080")]).await?;
/// serve().await;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "dropping the guard withdraws the tags"]
pub struct HeldTags {
    node: WeakNode,
    id: HolderId,
}

impl Node {
    /// Adds tags to this node until the guard is dropped. Cancel safe.
    ///
    /// # Errors
    /// The same as for [`Node::reserve_tags`].
    pub async fn hold_tags<K: Into<String>, V: Into<String>>(
        &self,
        tags: impl IntoIterator<Item = (K, V)>,
    ) -> Result<HeldTags, ServiceError> {
        let held = self.reserve_tags(tags)?;
        held.set_active(true);
        self.publish_tags().await.ok_or(ServiceError::Stopped)?;
        Ok(held)
    }

    /// Like [`Node::hold_tags`], but the guard begins inactive. It reserves the keys and their share
    /// of the 512 bytes, so that [`HeldTags::set_active`] cannot fail.
    ///
    /// Prefer [`Node::hold_tags`], unless the tags follow a condition such as a health check.
    ///
    /// # Errors
    /// If a key is empty or contains `=`, is set as a plain tag, or is held with another value that
    /// is not a port; if all plain and reserved tags would exceed 512 bytes; or if the node is draining
    /// or has stopped.
    pub fn reserve_tags<K: Into<String>, V: Into<String>>(
        &self,
        tags: impl IntoIterator<Item = (K, V)>,
    ) -> Result<HeldTags, ServiceError> {
        if matches!(self.health(), Health::Stopped | Health::Panicked) {
            return Err(ServiceError::Stopped);
        }
        let tags = (tags.into_iter()).map(|(key, value)| (key.into(), value.into()));
        let tags = tags.collect();
        let id = self.tag_table().reserve(tags)?;
        let node = self.downgrade();
        Ok(HeldTags { node, id })
    }

    /// Those of this node's tags that an active [`HeldTags`] holds.
    pub fn held_tags(&self) -> BTreeMap<String, String> {
        self.tag_table().held()
    }

    /// Replaces the tags of the holders whose servers have crashed. [`View::all_instances`](crate::View::all_instances)
    /// has their instances, unless a guard holds the same port. Never waits.
    #[doc(hidden)]
    pub fn set_crashed_tags(&self, crashed: Vec<BTreeMap<String, String>>) {
        if self.edit_holders(|_, it| std::mem::replace(&mut it.crashed, crashed) != it.crashed) {
            self.publish_tags_soon();
        }
    }

    /// Ends the announcement of [`Options::restores_tags`](crate::Options::restores_tags) once the holders
    /// have `returned` and their tags may be published, or after 30 s.
    #[doc(hidden)]
    pub async fn restore_tags(&self, returned: impl Future<Output = ()>) {
        if !self.edit_holders(|_, withdrawal| withdrawal.is_restoring) {
            return;
        }
        let restored = async {
            returned.await;
            let is_early = self.tag_table().is_early();
            if is_early && self.0.started.services.may_serve().await {
                self.tag_table().set_early(false);
            }
        };
        let _ = tokio::time::timeout(RESTORE_TIMEOUT, restored).await;
        self.edit_holders(|_, withdrawal| withdrawal.is_restoring = false);
        self.publish_tags_soon();
    }

    /// Keeps held tags back until the node is first ready, or cannot become so for lack of quorum. They
    /// stay when quorum returns, or all members that then fetch the keys would drop out of lookups at once.
    pub(in crate::node) fn withhold_tags_until_ready(&self) {
        let services = self.0.started.services.clone();
        if services.lifecycle().is_synchronized {
            return;
        }
        self.tag_table().set_early(true);
        let node = self.downgrade();
        self.0.started.shared.tasks.spawn(async move {
            if services.may_serve().await
                && let Some(node) = node.upgrade()
            {
                node.release_held_tags().await;
            }
        });
    }

    pub(in crate::node) async fn release_held_tags(&self) {
        self.tag_table().set_early(false);
        self.publish_tags().await;
    }

    /// Withdraws all held tags, and refuses new ones for good.
    pub(in crate::node) async fn withdraw_held_tags(&self) {
        self.edit_holders(|table, withdrawal| {
            table.drain();
            withdrawal.drain();
        });
        self.0.started.tags.draining.cancel();
        self.publish_tags_soon();
        let _ = tokio::time::timeout(WITHDRAW_TIMEOUT, self.publish_tags()).await;
    }
}

impl HeldTags {
    /// Publishes the tags, or withdraws them and keeps them reserved. Never waits.
    ///
    /// Every change is gossiped to the whole cluster, so damp a condition that can flap.
    pub fn set_active(&self, is_active: bool) {
        self.set(is_active, false);
    }

    /// Withdraws the tags like `set_active(false)`, because their health check fails. Until the next
    /// [`HeldTags::set_active`], the other members see this node as
    /// [`NotServing::CheckFailing`](crate::NotServing::CheckFailing). Never waits.
    pub fn set_failing(&self) {
        self.set(false, true);
    }

    fn set(&self, is_active: bool, is_failing: bool) {
        let Some(node) = self.node.upgrade() else {
            return;
        };
        let has_changed = node.edit_holders(|table, withdrawal| {
            let is_news = match is_failing {
                true => withdrawal.failing.insert(self.id),
                false => withdrawal.failing.remove(&self.id),
            };
            table.set_active(self.id, is_active) || is_news
        });
        if has_changed {
            node.publish_tags_soon();
        }
    }

    /// Replaces the guard's tags in a single update. Never waits.
    ///
    /// # Errors
    /// The same as for [`Node::reserve_tags`]. The guard then keeps its tags.
    pub fn replace(&self, tags: BTreeMap<String, String>) -> Result<(), ServiceError> {
        let node = self.node.upgrade().ok_or(ServiceError::Stopped)?;
        node.tag_table().replace(self.id, tags)?;
        node.publish_tags_soon();
        Ok(())
    }

    /// Waits until the node's own [view](Node::view) shows the changes so far, or the node has stopped.
    /// If the future is awaited after the guard was dropped, it also waits for the withdrawal of the
    /// tags. Cancel safe.
    pub fn applied(&self) -> impl Future<Output = ()> + Send + use<> {
        let node = self.node.clone();
        async move {
            if let Some(node) = node.upgrade() {
                node.publish_tags().await;
            }
        }
    }

    /// Waits until the node has withdrawn the tags for good, because it drains or has stopped. Cancel
    /// safe.
    pub fn revoked(&self) -> impl Future<Output = ()> + Send + use<> {
        let ends = self.node.upgrade().map(|node| {
            let started = &node.0.started;
            (started.tags.draining.clone(), started.shared.tasks.clone())
        });
        async move {
            if let Some((draining, tasks)) = ends {
                draining.run_until_cancelled(tasks.ended()).await;
            }
        }
    }
}

impl Drop for HeldTags {
    fn drop(&mut self) {
        if let Some(node) = self.node.upgrade() {
            node.edit_holders(|table, withdrawal| {
                table.remove(self.id);
                withdrawal.failing.remove(&self.id);
            });
            node.publish_tags_soon();
        }
    }
}
