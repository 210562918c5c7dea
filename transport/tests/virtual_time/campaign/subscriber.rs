//! A client that follows a node's events and its watch of the owners, as the embedding guide describes.

use std::collections::{BTreeMap, BTreeSet};

use convoke::{Event, Node, NodeName, Received, View};
use tokio::time::timeout;

use super::clients::takes_work;
use super::facts::Shared;
use super::findings::Promise;
use crate::common::ms;

/// Checks that the follower has caught up with the node's view whenever nothing has arrived for a while.
pub(super) async fn follow(node: Node, facts: Shared) {
    let mut events = node.subscribe();
    let mut changes = node.watch_owners(&BTreeMap::new());
    let mut running: BTreeSet<_> = node.view().running().cloned().collect();
    let mut known = None;
    while takes_work(&node) {
        let view = node.view();
        let next = async {
            tokio::select! {
                Some(received) = events.next() => apply(&mut running, &received, &node),
                Some(view) = changes.next() => known = owners(&view),
                else => std::future::pending().await,
            }
        };
        // The view is the one from before the silence, so all of its events are due.
        let is_silent = timeout(ms(2000), next).await.is_err();
        if is_silent && !(running.iter().eq(view.running()) && known == owners(&view)) {
            let details = format!(
                "a follower of {node:?} has {running:?} and the owners {known:?} in {view:?}"
            );
            facts.lock().find(Promise::Lookups, details);
        }
    }
}

fn apply(running: &mut BTreeSet<NodeName>, received: &Received, node: &Node) {
    let Received::Notice(notice) = received else {
        *running = node.view().running().cloned().collect();
        return;
    };
    match &notice.event {
        Event::MemberJoined(member) => running.insert(member.name.clone()),
        Event::MemberFailed { member, .. }
        | Event::MemberLeft(member)
        | Event::MemberRemoved(member)
        | Event::MemberForgotten(member) => running.remove(&member.name),
        _ => false,
    };
}

/// The owner of each of a few shards. `None` if the view cannot tell.
fn owners(view: &View) -> Option<Vec<NodeName>> {
    let owner = |shard: u8| {
        Some(
            view.try_owners([shard], 1, &BTreeMap::new())
                .ok()?
                .pop()?
                .name
                .clone(),
        )
    };
    (0..8).map(owner).collect()
}
