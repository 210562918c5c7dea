//! The instances that a watch delivers.
//!
//! Held tags end with their agent, so the lists of a restarted agent lack servers that have kept running.
//! The watch therefore keeps the last instances of each member that its node calls pending, until they have
//! been listed again. Changes of other members are not delayed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use convoke_core::NodeName;
use tokio::time::Instant;

use crate::client::{Client, Url};
use crate::model::instances::{Instance, PendingMembers};

/// How long the first list waits for pending members. In a large fleet, some agent may always be restarting.
const FIRST_WAIT: Duration = Duration::from_secs(15);

pub(super) struct Instances {
    service: String,
    url: Url,
    /// The last list, sorted by node and port.
    last: Option<Vec<Instance>>,
    /// When the node first answered.
    answered_at: Option<Instant>,
    /// Whether the last list has instances that the node's had not.
    has_kept: bool,
    /// The members of the last list that the node has not heard of since the watch reconnected.
    unseen: BTreeSet<NodeName>,
    /// The instances that are back although their member still waits for others.
    returned: BTreeSet<(NodeName, u16)>,
}

impl Instances {
    pub(super) fn new(service: &str, url: Url) -> Self {
        Self {
            service: service.to_owned(),
            url,
            last: None,
            answered_at: None,
            has_kept: false,
            unseen: BTreeSet::new(),
            returned: BTreeSet::new(),
        }
    }

    pub(super) fn service(&self) -> &str {
        &self.service
    }

    /// Whether the last list has an instance on this member.
    pub(super) fn lists(&self, node: &NodeName) -> bool {
        self.last
            .as_ref()
            .is_some_and(|last| has_member(last, node))
    }

    /// The watch has a new stream, so its agent may have restarted.
    pub(super) fn on_connected(&mut self) {
        self.unseen = (self.last.iter().flatten().map(|it| it.node.clone())).collect();
        self.returned.clear();
    }

    /// Whether the list depends on pending members. No event says when that ends.
    pub(super) fn needs_polling(&self) -> bool {
        self.has_kept || !self.returned.is_empty()
    }

    /// `None` while the first list would be incomplete.
    pub(super) async fn read(&mut self, client: &Client) -> anyhow::Result<Option<&[Instance]>> {
        // A member may begin or cease to be pending while the list is read.
        let before: PendingMembers = client.get(PendingMembers::PATH).await?;
        let listed: Vec<Instance> = client.get(self.url.as_str()).await?;
        let after: PendingMembers = client.get(PendingMembers::PATH).await?;
        let answered_at = *self.answered_at.get_or_insert_with(Instant::now);
        let is_restoring = |node: &NodeName| before.restoring.contains(node);
        self.returned.retain(|(node, _)| is_restoring(node));
        let back = listed.iter().filter(|it| is_restoring(&it.node));
        self.returned.extend(back.map(place));
        let Some(last) = &self.last else {
            let expects_some = before.expects_some() || after.expects_some();
            if expects_some && answered_at.elapsed() < FIRST_WAIT {
                return Ok(None);
            }
            return Ok(Some(self.last.insert(listed)));
        };
        let may_return = |it: &&Instance| {
            let has_ended = self.returned.contains(&place(it)) && find(&listed, it).is_none();
            let is_pending = |members: &PendingMembers| {
                (members.restoring.contains(&it.node) && !has_ended)
                    || (members.is_unheard(&it.node) && self.unseen.contains(&it.node))
            };
            is_pending(&before) || is_pending(&after)
        };
        let missing = last.iter().filter(|it| !contains(&listed, it));
        let kept: Vec<_> = missing.filter(may_return).cloned().collect();
        self.unseen
            .retain(|node| after.is_unheard(node) && !has_member(&listed, node));
        self.has_kept = !kept.is_empty();
        let all = listed.into_iter().chain(kept);
        let all: BTreeMap<_, _> = all.map(|it| (place(&it), it)).collect();
        Ok(Some(self.last.insert(all.into_values().collect())))
    }
}

fn has_member(sorted: &[Instance], node: &NodeName) -> bool {
    sorted.binary_search_by_key(&node, |it| &it.node).is_ok()
}

fn place(instance: &Instance) -> (NodeName, u16) {
    (instance.node.clone(), instance.port)
}

/// The instance with the same member and port, whose tags may differ.
fn find<'a>(sorted: &'a [Instance], instance: &Instance) -> Option<&'a Instance> {
    let place = (&instance.node, instance.port);
    let found = sorted.binary_search_by(|it| (&it.node, it.port).cmp(&place));
    found.ok().map(|index| &sorted[index])
}

fn contains(sorted: &[Instance], instance: &Instance) -> bool {
    find(sorted, instance) == Some(instance)
}
