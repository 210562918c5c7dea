//! The holders of an agent's tags: its configured checks, and the clients of `POST /v1/holds`.
//!
//! Each has a [`HeldTags`] guard, and reports the checks that its tags depend on. The agent never
//! runs a client's check, so the API cannot make it start a program or open a connection.

mod crashes;
mod entry;
mod lost;
mod refusals;
mod returning;
mod upkeep;

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use convoke::{HeldTags, Node, ServiceError};
use futures_util::future::{FutureExt as _, OptionFuture};
use tokio::sync::{Notify, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use self::crashes::Crashes;
use self::entry::Entry;
use self::lost::{Lost, ports};
use self::refusals::Refusals;
pub(crate) use self::returning::Returning;
use self::returning::{Record, Recorded};
pub(crate) use self::upkeep::Upkeep;
use crate::model::holds::{CheckStatus, EXPIRY_GRACE, HoldUpdate, show_tags};

/// How long after its start the node's readiness waits for the first results of its checks.
const FIRST_RESULTS_WAIT: Duration = Duration::from_secs(60);
/// While a service keeps crashing, how often the node tests whether it has recovered.
const RECOVERY_INTERVAL: Duration = Duration::from_millis(250);

type Tags = BTreeMap<String, String>;

/// The set of holders, shared by all clones. Its size is bounded by the limits on checks and on
/// event streams.
#[derive(Clone)]
pub(crate) struct Holders {
    node: Node,
    /// Never locked by the protocol task.
    entries: Arc<Mutex<BTreeMap<String, Entry>>>,
    started: Instant,
    /// Has a receiver for each check whose first result the readiness waits for.
    first_results: watch::Sender<()>,
    returning: Arc<Mutex<Returning>>,
    refusals: Arc<Mutex<Refusals>>,
    crashes: Arc<Mutex<Crashes>>,
    /// The task that tells the other members while a service keeps crashing.
    crash_mark: Arc<Mutex<Option<AbortHandle>>>,
    lost: Arc<Mutex<Lost>>,
    /// Tells the [`Upkeep`] that a holder may have changed.
    changed: watch::Sender<()>,
}

/// A handle to one holder. Dropping it withdraws the holder's tags, and removes its checks from the status.
pub(crate) struct Holder {
    pub(crate) id: String,
    holders: Holders,
    updated: Arc<Notify>,
}

impl Holders {
    pub(crate) fn new(node: &Node) -> Self {
        Self {
            node: node.clone(),
            entries: Arc::default(),
            started: Instant::now(),
            first_results: watch::Sender::new(()),
            returning: Arc::default(),
            refusals: Arc::default(),
            crashes: Arc::default(),
            crash_mark: Arc::default(),
            lost: Arc::default(),
            changed: watch::Sender::new(()),
        }
    }

    /// Makes [`Self::awaited`] wait for the clients that the previous process has recorded.
    pub(crate) fn expect_clients(&self, returning: Returning) {
        *self.returning() = returning;
    }

    /// Starts the time that recorded clients have to reconnect, and lists the recorded crashes.
    fn on_listening(&self) {
        let now = Instant::now();
        let mut returning = self.returning();
        returning.on_listening(now);
        self.edit_lost(|lost| returning.restore(now, SystemTime::now(), lost));
    }

    /// The clients that hold tags or have a failing instance now, and the lost holders.
    fn record(&self) -> Record {
        let entries = self.lock();
        let is_recorded = |it: &&Entry| {
            let has_instance = it.is_listed() && ports(&it.tags).next().is_some();
            has_instance || (it.is_active && !it.tags.is_empty())
        };
        let recorded = entries.values().filter(is_recorded);
        Record {
            clients: recorded.filter_map(|it| it.client.clone()).collect(),
            lost: lock(&self.lost).all(),
        }
    }

    /// Makes [`Self::awaited`] wait for a check, until the result is dropped.
    pub(crate) fn expect_first_result(&self) -> watch::Receiver<()> {
        self.first_results.subscribe()
    }

    /// The time since the node's start.
    pub(crate) fn age(&self) -> Duration {
        self.started.elapsed()
    }

    /// Why a node that has just started may lack tags that it had before. `with_clients` also allows
    /// for the clients of the API.
    pub(crate) fn awaited(&self, with_clients: bool) -> Option<String> {
        if self.age() < FIRST_RESULTS_WAIT && !self.first_results.is_closed() {
            return Some("its health checks have no result yet".into());
        }
        (self.returning().awaited(Instant::now())).filter(|_| with_clients)
    }

    /// Adds an inactive holder for a client, or fails if the tags cannot be held.
    pub(crate) fn try_open(
        &self,
        tags: Tags,
        ttl: Option<Duration>,
    ) -> Result<Holder, ServiceError> {
        let held = self.node.reserve_tags(tags.clone());
        lock(&self.refusals).on_attempt(Instant::now(), &tags, held.as_ref().err());
        Ok(self.insert(tags.clone(), Ok(held?), Some(Recorded { tags, ttl })))
    }

    /// The holds that [`Self::try_open`] has refused lately, each with its reason.
    pub(crate) fn refused(&self) -> Vec<String> {
        lock(&self.refusals).current(Instant::now())
    }

    /// Adds an inactive holder. Its checks are blocked for as long as the tags cannot be held.
    pub(crate) fn open(&self, tags: Tags) -> Holder {
        self.insert(tags.clone(), self.node.reserve_tags(tags), None)
    }

    /// Runs a change of the plain tags. A check that it unblocks takes over its tags in the same
    /// update, so a tag moves from `convoke tags set` into a check without a gap.
    pub(crate) async fn unblocking<T>(&self, change: impl Future<Output = T>) -> T {
        if self.lock().values().all(|it| it.held.is_ok()) {
            return change.await;
        }
        let changes = async {
            let output = change.await;
            let mut entries = self.lock();
            for entry in entries.values_mut().filter(|it| it.held.is_err()) {
                entry.held = self.node.reserve_tags(entry.tags.clone());
                entry.derive_checks();
                entry.publish(&self.node);
            }
            output
        };
        self.node.batch_tag_changes(changes).await
    }

    /// Applies the update at once, and returns a future that waits until the node's view shows it.
    /// The future need not be awaited. Returns `None` if there is no such holder.
    pub(crate) fn update(
        &self,
        id: &str,
        update: HoldUpdate,
    ) -> Option<impl Future<Output = ()> + use<>> {
        let mut entries = self.lock();
        let Some(entry) = entries.get_mut(id) else {
            // This is how `run` ends its hold through a proxy that refuses `DELETE`.
            if update.active == Some(false) && update.checks.is_none() && !update.crashed {
                self.on_ended(id);
            }
            return None;
        };
        entry.updated.notify_one();
        entry.must_be_ended = entry.client.is_some() && update.checks.is_some();
        if update.crashed && !std::mem::replace(&mut entry.has_crashed, true) {
            self.on_crash(entry);
        }
        if entry.held.is_err() {
            entry.held = self.node.reserve_tags(entry.tags.clone());
        }
        let was_active = entry.is_active;
        entry.is_active = update.active.unwrap_or(was_active);
        if let Some(reports) = update.checks {
            entry.reports = reports;
            if !was_active || self.node.maintenance().is_some() {
                entry.end_grace();
            }
            entry.derive_checks();
        }
        entry.publish(&self.node);
        if !update.crashed && entry.is_listed() {
            self.edit_lost(|lost| lost.forget(&entry.tags));
        }
        self.changed.send_replace(());
        let held = entry.held.as_ref().ok();
        if !entry.is_starting() {
            entry.inherited = None;
            if entry.client.is_some() && (entry.is_active || !entry.checks.is_empty()) {
                self.returning().on_returned(&entry.tags);
            }
        }
        let applied = held.filter(|_| entry.is_active != was_active);
        let applied = applied.map(HeldTags::applied);
        Some(async {
            if let Some(applied) = applied {
                applied.await;
            }
        })
    }

    /// Call it before maintenance ends, so that only the tags whose last probes passed return.
    pub(crate) fn end_grace(&self) {
        for entry in self.lock().values_mut() {
            if entry.reports.iter().any(|it| it.probe_failed) {
                entry.inherited = None;
            }
            entry.end_grace();
            entry.derive_checks();
            entry.publish(&self.node);
        }
    }

    /// Ends a holder. Otherwise like [`Self::update`].
    pub(crate) fn end(&self, id: &str) -> Option<impl Future<Output = ()> + use<>> {
        self.on_ended(id);
        let entry = self.remove(id, true)?;
        entry.updated.notify_one();
        let applied = OptionFuture::from(entry.held.ok().map(|held| held.applied()));
        Some(applied.map(drop))
    }

    /// All checks, sorted by name.
    pub(crate) fn checks(&self) -> Vec<CheckStatus> {
        let mut checks = Vec::from_iter(self.lock().values().flat_map(|it| it.checks.clone()));
        checks.extend(lock(&self.crashes).checks(Instant::now()));
        checks.sort_by(|a, b| a.name.cmp(&b.name));
        checks
    }

    /// `is_ended` says that its client has asked for this.
    fn remove(&self, id: &str, is_ended: bool) -> Option<Entry> {
        let entry = self.lock().remove(id)?;
        if entry.is_active || !entry.has_crashed {
            self.edit_lost(|lost| {
                if entry.must_be_ended && !is_ended {
                    lost.on_disconnected(Instant::now(), id, &entry.tags);
                } else {
                    lost.forget(&entry.tags);
                }
            });
        }
        self.changed.send_replace(());
        Some(entry)
    }

    /// The hold may have disconnected before, and so be in the record as lost.
    fn on_ended(&self, id: &str) {
        self.edit_lost(|lost| lost.on_ended(id));
        self.changed.send_replace(());
    }

    fn edit_lost(&self, edit: impl FnOnce(&mut Lost)) {
        let mut lost = lock(&self.lost);
        edit(&mut lost);
        self.node.set_crashed_tags(lost.review(Instant::now()));
    }

    fn on_crash(&self, entry: &Entry) {
        let now = Instant::now();
        self.edit_lost(|lost| lost.on_crash(now, &entry.tags));
        let uptime = now - entry.active_since.unwrap_or(now);
        let is_repeated = lock(&self.crashes).record(now, entry.opened, uptime, entry.tags.clone());
        let guard = is_repeated.then(|| self.node.reserve_tags(Tags::new()));
        let Some(Ok(guard)) = guard else { return };
        guard.set_failing();
        let holders = self.clone();
        let marking = tokio::spawn(async move {
            while holders.review_crashes(Instant::now()) {
                sleep(RECOVERY_INTERVAL).await;
            }
            drop(guard);
        });
        if let Some(earlier) = lock(&self.crash_mark).replace(marking.abort_handle()) {
            earlier.abort();
        }
    }

    /// Notes which services have recovered, and returns whether any keeps crashing.
    fn review_crashes(&self, now: Instant) -> bool {
        let (entries, mut crashes) = (self.lock(), lock(&self.crashes));
        for entry in entries.values() {
            if let Some(since) = entry.active_since {
                crashes.on_active(now, since, &entry.tags);
            }
        }
        crashes.is_failing(now)
    }

    fn insert(
        &self,
        tags: Tags,
        held: Result<HeldTags, ServiceError>,
        client: Option<Recorded>,
    ) -> Holder {
        // The id is random, so that an update from before a restart finds no holder.
        let id = format!("{:016x}", RandomState::new().hash_one(()));
        let updated = Arc::<Notify>::default();
        let entry = Entry {
            tags,
            held,
            inherited: None,
            blocked: None,
            is_active: false,
            active_since: None,
            opened: Instant::now(),
            has_crashed: false,
            must_be_ended: false,
            client,
            reports: Vec::new(),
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

    fn returning(&self) -> MutexGuard<'_, Returning> {
        lock(&self.returning)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Entry>> {
        lock(&self.entries)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Holder {
    /// The first step in changing the tags of several holders at once. Replaces this holder's tags
    /// if possible. Otherwise releases those of its tags that are not in `tags`, to make room for
    /// the other holders. Call [`Self::replace`] once all of them are prepared.
    pub(crate) fn prepare(&self, tags: &Tags) {
        let mut entries = self.holders.lock();
        let Some(entry) = entries.get_mut(&self.id) else {
            return;
        };
        entry.inherited = None;
        if let Ok(held) = &entry.held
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

    /// Holds `tags` for as long as the holder's check is starting, if there is room for them.
    pub(crate) fn inherit(&self, tags: Tags) {
        if let Some(entry) = self.holders.lock().get_mut(&self.id)
            && entry.is_starting()
        {
            let held = self.holders.node.reserve_tags(tags).ok();
            entry.inherited = held.inspect(|held| held.set_active(true));
        }
    }

    /// Waits until the node drains, the client ends the hold or `ttl` passes without an update, and
    /// returns the reason.
    pub(crate) async fn ended(self, ttl: Option<Duration>) -> String {
        let held = |entry: &Entry| entry.held.as_ref().ok().map(HeldTags::revoked);
        let revoked = self.holders.lock().get(&self.id).and_then(held);
        let expired = async {
            let ttl = ttl.unwrap_or(Duration::MAX);
            let is_updated = async |limit| timeout(limit, self.updated.notified()).await.is_ok();
            loop {
                let tags = (self.holders.lock().get(&self.id)).map(|it| show_tags(&it.tags));
                let Some(tags) = tags else {
                    return "the client ended the hold".into();
                };
                if !is_updated(ttl).await && !is_updated(EXPIRY_GRACE).await {
                    warn!(
                        tags,
                        "a hold expired: its client sent no update for {ttl:?}"
                    );
                    if let Some(entry) = self.holders.lock().get_mut(&self.id) {
                        entry.must_be_ended |= entry.is_active;
                    }
                    return format!("the node received no update for {ttl:?}");
                }
            }
        };
        tokio::select! {
            reason = expired => reason,
            Some(()) = OptionFuture::from(revoked) => "the node is stopping".into(),
        }
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        self.holders.remove(&self.id, false);
    }
}
