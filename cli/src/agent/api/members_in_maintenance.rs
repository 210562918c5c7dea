//! Remembers which members are in maintenance, so that a host that is switched off still shows it.
//!
//! Gossip carries only the word `maintenance`. The member list keeps that until the member is reaped, and a
//! restart of this node loses it. So the agent asks for the reason while the member runs, keeps both until
//! it returns, and after its own start copies the record of a voter.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use convoke::{MemberState, MemberView, Node, View};
use convoke_core::voting::VOTERS_MAX;
use convoke_core::{MemberTags, NodeName};
use futures_util::future::{OptionFuture, join_all};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};

use super::service::Service;
use super::{peer_calls, peer_reports};
use crate::config::Tag;

const HANDLER: &str = "convoke:members-in-maintenance";
/// The shortest time between two looks at the view.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// The members that are asked for their reason at each look.
const ASKED_MAX: usize = 16;
/// A change of the reason is not gossiped, so each member is asked again after this time.
const REASON_AGE_MAX: Duration = Duration::from_secs(60);
/// The same for a member that has not answered.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How long gossip may lag behind a member's answer.
const GOSSIP_WAIT: Duration = Duration::from_secs(10);
/// How long a reaped member is kept, and how many are.
const UNLISTED_AGE_MAX: Duration = Duration::from_hours(24);
const UNLISTED_MAX: usize = 4096;
/// A node copies the record if it misses members this soon after it has gained quorum.
const COPY_WITHIN: Duration = Duration::from_secs(60);
const COPY_TIMEOUT: Duration = Duration::from_secs(5);
const COPY_SOURCES_MAX: usize = 3;
/// These fit into the response to a call.
const COPIED_MAX: usize = 512;
/// How long the engine may take to list the absent members.
const ABSENT_WAIT: Duration = Duration::from_secs(1);

/// Clones share the record. Requests and two tasks of the agent take the lock, but the protocol task never does.
#[derive(Clone, Default)]
pub(super) struct MembersInMaintenance(Arc<Mutex<BTreeMap<NodeName, Entry>>>);

#[derive(Clone, Default, Serialize, Deserialize)]
struct Entry {
    /// Empty if there is none, or it is unknown.
    reason: String,
    tags: MemberTags,
    #[serde(skip)]
    is_running: bool,
    /// When to ask the running member for its reason again. `None` is at once.
    #[serde(skip)]
    due: Option<Instant>,
    /// Until when the member's own answer counts, although gossip has not confirmed it.
    #[serde(skip)]
    vouched: Option<Instant>,
    /// Since when the view lacks the member.
    #[serde(skip)]
    unlisted: Option<Instant>,
}

impl MembersInMaintenance {
    /// The members in maintenance, with their reasons.
    pub(super) async fn reasons(&self, node: &Node) -> BTreeMap<NodeName, String> {
        self.forget_removed(node).await;
        let reason = |(name, entry): (&NodeName, &Entry)| (name.clone(), entry.reason.clone());
        self.lock().iter().map(reason).collect()
    }

    /// The members in maintenance that have all of these tags, but are no longer in the view.
    pub(super) async fn reaped_with(&self, node: &Node, tags: &[Tag]) -> Vec<NodeName> {
        self.forget_removed(node).await;
        let entries = self.lock();
        let found = entries.iter().filter(|(_, entry)| {
            let has = |tag: &Tag| entry.tags.get(&tag.key) == Some(tag.value.as_str());
            entry.unlisted.is_some() && tags.iter().all(has)
        });
        found.map(|(name, _)| name.clone()).collect()
    }

    /// Records what members in maintenance have just said.
    pub(super) fn set_reasons(&self, reasons: impl Iterator<Item = (NodeName, String)>) {
        let now = Instant::now();
        let mut entries = self.lock();
        for (name, reason) in reasons {
            let entry = entries.entry(name).or_default();
            entry.reason = reason;
            entry.due = Some(now + REASON_AGE_MAX);
            entry.vouched = Some(now + GOSSIP_WAIT);
        }
    }

    /// Only the engine can tell a removed member from a reaped one. Without quorum, it may be busy.
    async fn forget_removed(&self, node: &Node) {
        let has_unlisted = self.updated(node).values().any(|it| it.unlisted.is_some());
        if has_unlisted
            && node.view().quorum()
            && let Ok(absent) = timeout(ABSENT_WAIT, node.absent_members()).await
        {
            let mut entries = self.lock();
            entries.retain(|name, it| it.unlisted.is_none() || absent.binary_search(name).is_ok());
        }
    }

    /// The record, after it has caught up with the view.
    fn updated(&self, node: &Node) -> MutexGuard<'_, BTreeMap<NodeName, Entry>> {
        // The view is taken under the lock, so that no older one follows it.
        let mut entries = self.lock();
        let view = node.view();
        for member in view.members_in_maintenance() {
            entries.entry(member.name.clone()).or_default();
        }
        let now = Instant::now();
        let mut unlisted = 0;
        entries.retain(|name, entry| {
            let is_kept = name != view.local() && entry.follow(view.member(name), now);
            unlisted += usize::from(is_kept && entry.unlisted.is_some());
            is_kept && (entry.unlisted.is_none() || unlisted <= UNLISTED_MAX)
        });
        entries
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeName, Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Entry {
    /// Returns whether the entry is still needed.
    fn follow(&mut self, member: Option<&MemberView>, now: Instant) -> bool {
        self.is_running = member.is_some_and(|it| it.state.is_running());
        self.due.take_if(|_| !self.is_running);
        let Some(member) = member else {
            return now - *self.unlisted.get_or_insert(now) < UNLISTED_AGE_MAX;
        };
        self.unlisted = None;
        // A member that is known only from before this node's restart has no profile.
        if member.version.is_empty() {
            return true;
        }
        if self.tags != *member.tags() {
            self.tags.clone_from(member.tags());
        }
        member.is_in_maintenance() || (self.is_running && self.vouched > Some(now))
    }
}

/// Keeps the service's record up to date, and shares it, until the node stops.
pub(super) fn follow(service: &Service) {
    peer_calls::serve(service, HANDLER, async |service: Service, _, (): ()| {
        let entries = service.in_maintenance.updated(&service.node);
        let stopped = entries.iter().filter(|(_, entry)| !entry.is_running);
        let copies = stopped.map(|(name, entry)| (name.clone(), entry.clone()));
        Ok(copies.take(COPIED_MAX).collect::<Vec<_>>())
    });
    tokio::spawn(copy_from_a_voter(service.clone()));
    tokio::spawn(ask_for_reasons(service.clone()));
}

async fn copy_from_a_voter(service: Service) -> Option<()> {
    let node = &service.node;
    node.wait_for(|view| view.quorum() && view.size() > 1)
        .await?;
    // Members that went before this node's restart are not in its view, and need not have had a seat.
    if !node.view().has_unseen_members() && node.absent_members().await.is_empty() {
        let missed = timeout(COPY_WITHIN, wait_for_unexplained_absence(node));
        missed.await.ok()??;
    }
    let view = node.view();
    // A voter in maintenance may have just returned too.
    let is_fit = |name: &&NodeName| {
        *name != view.local() && view.member(name).is_some_and(MemberView::is_serving)
    };
    let sources: Vec<_> = view
        .quorum_status()
        .voters()
        .filter(is_fit)
        .cloned()
        .collect();
    for source in sources.into_iter().take(COPY_SOURCES_MAX) {
        let mut answers =
            peer_calls::ask_each(node, vec![source], HANDLER, &(), COPY_TIMEOUT).await;
        let copies: Vec<(NodeName, Entry)> = match answers.pop() {
            Some((_, Ok(copies))) => copies,
            _ => continue,
        };
        let mut entries = service.in_maintenance.lock();
        for (name, copy) in copies {
            let entry = entries.entry(name).or_default();
            if entry.reason.is_empty() {
                *entry = copy;
            }
        }
        break;
    }
    Some(())
}

/// Waits until the node misses a member of whose maintenance, or of whose reason, it cannot know by itself.
async fn wait_for_unexplained_absence(node: &Node) -> Option<()> {
    let misses_members = |view: &View| {
        let stopped = view.count(MemberState::Failed) + view.count(MemberState::Left);
        stopped > 0 || !view.quorum_status().missing().is_empty()
    };
    loop {
        let view = node.wait_for(misses_members).await?;
        let is_unexplained = |it: &MemberView| {
            !it.state.is_running() && (it.version.is_empty() || it.is_in_maintenance())
        };
        let is_unlisted = |name: &NodeName| view.member(name).is_none();
        if view.troubled_members().any(is_unexplained)
            || view.quorum_status().missing().iter().any(is_unlisted)
        {
            return Some(());
        }
        sleep(LOOK_INTERVAL).await;
    }
}

/// Sleeps while the view does not change, and no running member is in maintenance.
async fn ask_for_reasons(service: Service) {
    let Service {
        node,
        in_maintenance,
        ..
    } = &service;
    loop {
        let view = node.view();
        let (due, next) = take_due(&mut in_maintenance.updated(node), &view);
        let ask = async |name: NodeName| {
            let report = peer_reports::fetch(&service, &name, false).await.ok()?;
            Some((name, report.maintenance?.reason))
        };
        if !due.is_empty() {
            let reasons = join_all(due.into_iter().map(ask)).await;
            in_maintenance.set_reasons(reasons.into_iter().flatten());
        }
        sleep(LOOK_INTERVAL).await;
        tokio::select! {
            biased;
            changed = node.wait_for(|latest| !std::ptr::eq(latest, &*view)) => {
                if changed.is_none() {
                    return;
                }
            }
            Some(()) = OptionFuture::from(next.map(tokio::time::sleep_until)) => {}
        }
    }
}

/// The members to ask now, and when the next one is due. In a large cluster only the voters ask, so that a
/// member is not dialed by thousands.
fn take_due(
    entries: &mut BTreeMap<NodeName, Entry>,
    view: &View,
) -> (Vec<NodeName>, Option<Instant>) {
    let is_voter = view.quorum_status().voters().any(|it| it == view.local());
    if view.size() > VOTERS_MAX && !is_voter {
        return (Vec::new(), None);
    }
    let now = Instant::now();
    let mut running: Vec<_> = entries.iter_mut().filter(|(_, it)| it.is_running).collect();
    running.sort_by_key(|(_, entry)| entry.due);
    let mut due = Vec::new();
    for (name, entry) in running.iter_mut().take(ASKED_MAX) {
        if entry.due <= Some(now) {
            entry.due = Some(now + RETRY_INTERVAL);
            due.push(NodeName::clone(name));
        }
    }
    (
        due,
        running.iter().map(|(_, it)| it.due.unwrap_or(now)).min(),
    )
}
