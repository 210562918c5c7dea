//! The holders of an agent's tags: its configured checks, and the clients of `POST /v1/holds`.
//!
//! Each has a [`HeldTags`] guard, and reports the checks that its tags depend on. The agent never
//! runs a client's check, so the API cannot make it start a program or open a connection.

use std::collections::BTreeMap;
use std::future::pending;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use convoke::{HeldTags, Node, ServiceError};
use tokio::sync::Notify;
use tokio::time::timeout;
use tracing::{info, warn};

use crate::model::holds::{CheckReport, CheckState, CheckStatus, HoldUpdate, bounded, show_tags};
use crate::model::rfc3339;

/// Extra wait after a hold's time to live has run out. If the agent was paused, this lets it read
/// the pending updates before the hold expires.
const EXPIRY_GRACE: Duration = Duration::from_millis(250);

type Tags = BTreeMap<String, String>;

/// The set of holders, shared by all clones. Its size is bounded by the limits on checks and on
/// event streams.
#[derive(Clone)]
pub(crate) struct Holders {
    node: Node,
    /// Never locked by the protocol task.
    entries: Arc<Mutex<BTreeMap<String, Entry>>>,
}

/// A handle to one holder. Dropping it withdraws the holder's tags, and removes its checks from the status.
pub(crate) struct Holder {
    pub(crate) id: String,
    holders: Holders,
    updated: Arc<Notify>,
}

struct Entry {
    tags: Tags,
    /// The reserved tags, or why they could not be reserved. A failed reservation is retried at
    /// each update.
    held: Result<HeldTags, ServiceError>,
    is_active: bool,
    checks: Vec<CheckStatus>,
    updated: Arc<Notify>,
}

impl Holders {
    pub(crate) fn new(node: &Node) -> Self {
        let (node, entries) = (node.clone(), Arc::default());
        Self { node, entries }
    }

    /// Adds an inactive holder, or fails if the tags cannot be held.
    pub(crate) fn try_open(&self, tags: Tags) -> Result<Holder, ServiceError> {
        let held = self.node.reserve_tags(tags.clone())?;
        Ok(self.insert(tags, Ok(held)))
    }

    /// Adds an inactive holder. Its checks are blocked for as long as the tags cannot be held.
    pub(crate) fn open(&self, tags: Tags) -> Holder {
        self.insert(tags.clone(), self.node.reserve_tags(tags))
    }

    /// Applies the update at once, and returns a future that waits until the node's view shows it.
    /// The future need not be awaited. Returns `None` if there is no such holder.
    pub(crate) fn update(
        &self,
        id: &str,
        update: HoldUpdate,
    ) -> Option<impl Future<Output = ()> + use<>> {
        let mut entries = self.lock();
        let entry = entries.get_mut(id)?;
        entry.updated.notify_one();
        if entry.held.is_err() {
            entry.held = self.node.reserve_tags(entry.tags.clone());
        }
        if let Some(reports) = update.checks {
            entry.checks = reports.into_iter().map(|it| entry.status(it)).collect();
        }
        let was_active = entry.is_active;
        entry.is_active = update.active.unwrap_or(was_active);
        let held = entry.held.as_ref().ok();
        held.inspect(|held| held.set_active(entry.is_active));
        let applied = held.filter(|_| entry.is_active != was_active);
        let applied = applied.map(HeldTags::applied);
        Some(async {
            if let Some(applied) = applied {
                applied.await;
            }
        })
    }

    /// All checks, sorted by name.
    pub(crate) fn checks(&self) -> Vec<CheckStatus> {
        let mut checks = Vec::from_iter(self.lock().values().flat_map(|it| it.checks.clone()));
        checks.sort_by(|a, b| a.name.cmp(&b.name));
        checks
    }

    fn insert(&self, tags: Tags, held: Result<HeldTags, ServiceError>) -> Holder {
        // The id is random, so that an update from before a restart finds no holder.
        let id = format!("{:016x}", RandomState::new().hash_one(()));
        let updated = Arc::<Notify>::default();
        let entry = Entry {
            tags,
            held,
            is_active: false,
            checks: Vec::new(),
            updated: updated.clone(),
        };
        self.lock().insert(id.clone(), entry);
        Holder {
            id,
            holders: self.clone(),
            updated,
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Holder {
    /// The first step in changing the tags of several holders at once. Replaces this holder's tags
    /// if possible. Otherwise releases those of its tags that are not in `tags`, to make room for
    /// the other holders. Call [`Self::replace`] once all of them are prepared.
    pub(crate) fn prepare(&self, tags: &Tags) {
        if let Some(entry) = self.holders.lock().get(&self.id)
            && let Ok(held) = &entry.held
            && held.replace(tags.clone()).is_err()
        {
            let mut kept = entry.tags.clone();
            kept.retain(|key, value| tags.get(key) == Some(value));
            // This fails only while the node stops.
            let _ = held.replace(kept);
        }
    }

    /// Replaces the holder's tags in one step. If the new tags cannot be held, it holds no tags at all.
    pub(crate) fn replace(&self, tags: Tags) {
        if let Some(entry) = self.holders.lock().get_mut(&self.id) {
            if let Ok(Err(error)) = entry.held.as_ref().map(|it| it.replace(tags.clone())) {
                entry.held = Err(error);
            }
            entry.tags = tags;
        }
    }

    /// Waits until the node drains or `ttl` passes without an update, and returns the reason.
    pub(crate) async fn ended(self, ttl: Option<Duration>) -> String {
        let (revoked, tags) = {
            let entry = &self.holders.lock()[&self.id];
            (
                entry.held.as_ref().ok().map(HeldTags::revoked),
                show_tags(&entry.tags),
            )
        };
        let expired = async {
            let Some(ttl) = ttl else {
                return pending().await;
            };
            let is_updated = async |limit| timeout(limit, self.updated.notified()).await.is_ok();
            while is_updated(ttl).await || is_updated(EXPIRY_GRACE).await {}
            warn!(
                tags,
                "a hold expired: its client sent no update for {ttl:?}"
            );
            format!("the node received no update for {ttl:?}")
        };
        tokio::select! {
            reason = expired => reason,
            Some(()) = futures_util::future::OptionFuture::from(revoked) => "the node is stopping".into(),
        }
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        self.holders.lock().remove(&self.id);
    }
}

impl Entry {
    /// Turns a report into a status, carrying over `since` and `falls` from the previous status of
    /// the same check. Logs a change of state.
    fn status(&self, mut report: CheckReport) -> CheckStatus {
        if let Err(error) = &self.held {
            (report.state, report.output) = (CheckState::Blocked, error.to_string());
        }
        report.output = bounded(&report.output);
        let before = self.checks.iter().find(|it| it.name == report.name);
        let unchanged = before.filter(|it| it.state == report.state.as_str());
        match (unchanged, report.state) {
            (Some(_), _) | (_, CheckState::Starting) => {}
            (None, CheckState::Passing) => info!("{report}"),
            (None, _) => warn!("{report}"),
        }
        let falls =
            |it: &CheckStatus| it.falls + u64::from(it.is_passing() && !report.is_passing());
        CheckStatus {
            since: unchanged.map_or_else(|| rfc3339(SystemTime::now()), |it| it.since.clone()),
            falls: before.map_or(0, falls),
            state: report.state.as_str().into(),
            tags: self.tags.clone(),
            name: report.name,
            output: report.output,
        }
    }
}
