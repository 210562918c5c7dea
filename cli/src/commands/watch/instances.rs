//! The instances that a watch delivers.
//!
//! Held tags end with their agent, so the lists of a restarted agent lack servers that have kept running.
//! The watch therefore keeps the last instances of each member that its node calls pending. Changes of other
//! members are not delayed.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::client::{Client, Url};
use crate::exit::problem;
use crate::model::instances::{Instance, PendingMembers};

/// How long the first list waits for pending members. In a large fleet, some agent may always be restarting.
const FIRST_WAIT: Duration = Duration::from_secs(15);

pub(super) struct Instances {
    url: Url,
    /// The last list, sorted by node and port.
    last: Option<Vec<Instance>>,
    /// When the node first answered.
    answered_at: Option<Instant>,
    /// Whether the last list has instances that the node's had not. No event says when that should end.
    pub(super) has_kept: bool,
}

impl Instances {
    pub(super) fn new(url: Url) -> Self {
        Self {
            url,
            last: None,
            answered_at: None,
            has_kept: false,
        }
    }

    /// `None` while the first list would be incomplete.
    pub(super) async fn read(&mut self, client: &Client) -> anyhow::Result<Option<&[Instance]>> {
        let mut listed: Vec<Instance> = client.get(self.url.as_str()).await?;
        let answered_at = *self.answered_at.get_or_insert_with(Instant::now);
        let last = self.last.as_ref();
        let is_complete = last.is_some_and(|last| last.iter().all(|it| contains(&listed, it)));
        self.has_kept = false;
        if !is_complete {
            // A member may begin or cease to be pending while the list is read.
            let before = pending(client).await?;
            listed = client.get(self.url.as_str()).await?;
            let after = pending(client).await?;
            let Some(last) = last else {
                let expects_some = before.expects_some() || after.expects_some();
                if expects_some && answered_at.elapsed() < FIRST_WAIT {
                    return Ok(None);
                }
                return Ok(Some(self.last.insert(listed)));
            };
            let is_pending = |it: &&Instance| before.includes(&it.node) || after.includes(&it.node);
            let kept = last.iter().filter(is_pending);
            let kept: Vec<_> = kept.filter(|it| !contains(&listed, it)).cloned().collect();
            self.has_kept = !kept.is_empty();
            let all = listed.into_iter().chain(kept);
            let all: BTreeMap<_, _> = all.map(|it| ((it.node.clone(), it.port), it)).collect();
            listed = all.into_values().collect();
        }
        Ok(Some(self.last.insert(listed)))
    }
}

fn contains(sorted: &[Instance], instance: &Instance) -> bool {
    let place = (&instance.node, instance.port);
    let found = sorted.binary_search_by(|it| (&it.node, it.port).cmp(&place));
    found.is_ok_and(|index| sorted[index] == *instance)
}

async fn pending(client: &Client) -> anyhow::Result<PendingMembers> {
    match client.get(PendingMembers::PATH).await {
        // An agent of 0.2.0 has no such route.
        Err(error) if problem(&error) == Some("no-such-path") => Ok(PendingMembers::default()),
        answer => answer,
    }
}
