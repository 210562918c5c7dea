//! Follows the owners of keys.
//!
//! The owners depend on the serving members that have the tags, on their zones, and on whether the view
//! is certain. The fingerprint covers only the first, and also changes with every refutation.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::{Profile, Uncertainty};
use tokio::time::timeout;

use super::Node;
use crate::view::changes::MemberChange;
use crate::view::{View, serves, zone_of};

/// A stalled engine publishes no view, so its stall is noticed only by looking this often.
const STALL_POLL: Duration = Duration::from_secs(1);

/// The changes of ownership among the members with some tags. See [`Node::watch_owners`].
///
/// It keeps its node running, like a clone of [`Node`].
#[derive(Debug)]
pub struct OwnerWatch {
    node: Node,
    tags: BTreeMap<String, String>,
    /// The last view that was reported, or found to change nothing.
    seen: Option<Position>,
}

/// How far the changes had come in a view.
#[derive(Clone, Copy, Debug)]
struct Position {
    changes: u64,
    upsets: u64,
    uncertainty: Option<Uncertainty>,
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
            seen: None,
        }
    }
}

impl OwnerWatch {
    /// The first call returns the current view. Each later one waits for a view whose owners may differ
    /// from those of the last.
    ///
    /// The owners may differ when a member with the tags joins, stops or changes its zone, when one gains
    /// or loses the tags or begins or ceases to [serve](crate::MemberView::is_serving), and when [`View::try_owners`] begins or ceases to fail. The restart of such a
    /// member is reported too, because its data may be gone. So is the return of this node after other
    /// owners have declared it failed, because they have owned its keys meanwhile.
    ///
    /// Changes between two calls are reported as one, even if they cancel out.
    ///
    /// Returns `None` once the node has stopped. Cancel safe.
    pub async fn next(&mut self) -> Option<Arc<View>> {
        loop {
            let (seen, tags, mut reported) = (&mut self.seen, &self.tags, None);
            let has_changed = |view: &View| {
                let has_changed = seen.is_none_or(|it| it.precedes_change(view, tags));
                *(if has_changed {
                    &mut reported
                } else {
                    &mut *seen
                }) = Some(Position::of(view));
                has_changed
            };
            let changed = async {
                tokio::select! {
                    biased;
                    () = self.node.closed() => None,
                    view = self.node.wait_for(has_changed) => view,
                }
            };
            if let Ok(view) = timeout(STALL_POLL, changed).await {
                self.seen = reported;
                return view;
            }
        }
    }
}

impl Position {
    fn of(view: &View) -> Self {
        Self {
            changes: view.changes.count,
            upsets: view.changes.upsets,
            uncertainty: view.certain().err(),
        }
    }

    /// Whether the owners among the members with these tags may have changed on the way to `view`.
    fn precedes_change(self, view: &View, tags: &BTreeMap<String, String>) -> bool {
        let is_owner = |it: &&Arc<Profile>| {
            serves(it)
                && tags
                    .iter()
                    .all(|(key, value)| it.tags.get(key) == Some(value))
        };
        let matters = |MemberChange { before, after }: &MemberChange| {
            let both = [before, after].map(Option::as_ref);
            let [before, after] =
                both.map(|it| it.filter(is_owner).map(|it| (it.instance, zone_of(it))));
            let has_moved = matches!(both, [Some(a), Some(b)] if a.name == *view.local() && zone_of(a) != zone_of(b));
            before != after || has_moved
        };
        let has_new_owners =
            || (view.changes.after(self.changes)).is_none_or(|mut it| it.any(matters));
        (self.upsets, self.uncertainty) != (view.changes.upsets, view.certain().err())
            || (self.uncertainty.is_none() && has_new_owners())
    }
}
