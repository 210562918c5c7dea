//! Follows the owners of keys.
//!
//! The owners depend on the running members that have the tags, on their zones, and on whether the view
//! is certain. The fingerprint covers only the first, and also changes with every refutation.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use convoke_core::Uncertainty;
use tokio::time::timeout;

use super::Node;
use crate::view::{MemberView, View};

/// A stalled engine publishes no view, so its stall is noticed only by looking this often.
const STALL_POLL: Duration = Duration::from_secs(1);

/// The changes of ownership among the members with some tags. See [`Node::watch_owners`].
///
/// It keeps its node running, like a clone of [`Node`].
#[derive(Debug)]
pub struct OwnerWatch {
    node: Node,
    tags: BTreeMap<String, String>,
    reported: Option<Result<u64, Uncertainty>>,
}

impl Node {
    /// Follows the result of [`View::try_owners`] with these tags, for all keys at once.
    ///
    /// ```no_run
    /// # async fn example(node: &convoke::Node) {
    /// let tags = [("role".into(), "worker".into())].into();
    /// let mut changes = node.watch_owners(&tags);
    /// while let Some(view) = changes.next().await {
    ///     println!("{:?}", view.try_owners("shard 7", 1, &tags));
    /// }
    /// # }
    /// ```
    #[doc(alias("rebalance", "shards"))]
    pub fn watch_owners(&self, tags: &BTreeMap<String, String>) -> OwnerWatch {
        OwnerWatch {
            node: self.clone(),
            tags: tags.clone(),
            reported: None,
        }
    }
}

impl OwnerWatch {
    /// The first call returns the current view. Each later one waits for a view whose owners may differ
    /// from those of the last.
    ///
    /// The owners may differ when a member with the tags joins, stops or changes its zone, when one gains
    /// or loses the tags, and when [uncertainty](View::uncertainty) begins or ends. The restart of such a
    /// member is reported too, because its data may be gone. Changes between two calls are reported as one.
    ///
    /// Returns `None` once the node has stopped. Cancel safe.
    pub async fn next(&mut self) -> Option<Arc<View>> {
        loop {
            let mut state = None;
            let has_changed = |view: &View| {
                state = Some(summary(view, &self.tags));
                state != self.reported
            };
            let changed = async {
                tokio::select! {
                    biased;
                    () = self.node.closed() => None,
                    view = self.node.wait_for(has_changed) => view,
                }
            };
            if let Ok(view) = timeout(STALL_POLL, changed).await {
                self.reported = state;
                return view;
            }
        }
    }
}

/// A digest of all that the owners depend on, whatever the order of the members.
fn summary(view: &View, tags: &BTreeMap<String, String>) -> Result<u64, Uncertainty> {
    view.uncertainty().map_or(Ok(()), Err)?;
    let digest = |member: &MemberView| {
        let mut hasher = DefaultHasher::new();
        let instance = member.profile().instance;
        (member.name.id(), instance, member.zone(), view.local_zone()).hash(&mut hasher);
        hasher.finish()
    };
    Ok(view
        .running_with(tags)
        .map(digest)
        .fold(0, u64::wrapping_add))
}
