//! Keeps a list of EndpointSlices current with a watch.
//!
//! `kube::runtime::watcher` does not say whether its watch is open, so its list cannot be known to be
//! current. It waits for the answer to a watch request as long as for an event, and then repeats the watch
//! without a new list. It also repeats a watch that ends at once, without a delay or an error. In each of
//! these cases, this informer falls back to polling.

use std::mem::DropGuard;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::StreamExt;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::WatchEvent;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout_at};
use tracing::{debug, warn};

use super::api::{Events, SliceApi, WATCH_DURATION};
use super::slices::Slices;
use crate::backoff;

/// The connection counts as lost if a watch is silent for `WATCH_DURATION` plus this time.
const WATCH_GRACE: Duration = Duration::from_secs(15);
/// A watch that ends in less than this time counts as failed.
const WATCH_MIN: Duration = Duration::from_secs(1);
/// Changes within this time of the first are reported with it. With a pass for each, the list would fall
/// ever further behind during a rollout.
const BATCH_TIME: Duration = Duration::from_millis(50);

#[derive(Default)]
pub(super) struct Informer {
    state: Mutex<State>,
    /// Restarts the watch from a new list.
    listed: Notify,
}

#[derive(Default)]
struct State {
    list: Option<(Arc<SliceApi>, Slices)>,
    /// Incremented on each reset. A watch may update only the list that it started from.
    generation: u64,
    /// Whether an open watch keeps the list current.
    watched: bool,
    /// The open watch, between two calls of `changed`.
    parked: Option<Events>,
    /// Consecutive failed watches.
    failures: u32,
    retry_at: Option<Instant>,
}

/// Why reading from a watch stopped.
enum Outcome {
    Changed,
    /// The server ended the watch, which can be resumed.
    Ended,
    Failed,
}

impl Informer {
    /// Reads the list, if it is current.
    pub(super) fn cached<T>(&self, read: impl FnOnce(&SliceApi, &Slices) -> T) -> Option<T> {
        let state = self.state();
        let (api, slices) = state.list.as_ref().filter(|_| state.watched)?;
        Some(read(api, slices))
    }

    /// Replaces or discards the list, and ends its watch.
    pub(super) fn reset(&self, list: Option<(Arc<SliceApi>, Slices)>) {
        let mut state = self.state();
        state.list = list;
        state.generation += 1;
        state.watched = false;
        state.parked = None;
        self.listed.notify_waiters();
    }

    /// Returns when the slices have changed, or the watch has broken. Cancel safe.
    pub(super) async fn changed(&self) {
        // If this is canceled, the list is no longer watched.
        let _guard = DropGuard::new(self, |informer| {
            let mut state = informer.state();
            state.watched = state.parked.is_some();
        });
        loop {
            let retry_at = self.state().retry_at;
            if let Some(retry_at) = retry_at {
                sleep_until(retry_at).await;
            }
            let listed = self.listed.notified();
            if self.state().list.is_none() {
                listed.await;
                continue;
            }
            let Some((events, generation)) = self.open().await else {
                continue;
            };
            let outcome = tokio::select! {
                biased;
                () = listed => continue,
                outcome = self.read(events, generation) => outcome,
            };
            match outcome {
                Outcome::Changed => return,
                Outcome::Ended => {}
                Outcome::Failed => {
                    self.state().fail();
                    return self.reset(None);
                }
            }
        }
    }

    /// The parked watch or a new one, with the generation of its list.
    async fn open(&self) -> Option<(Events, u64)> {
        let (api, version, generation) = {
            let mut state = self.state();
            if let Some(events) = state.parked.take() {
                return Some((events, state.generation));
            }
            state.watched = false;
            let (api, slices) = state.list.as_ref()?;
            (api.clone(), slices.version.clone(), state.generation)
        };
        let opened = api.watch(&version).await;
        let mut state = self.state();
        match opened {
            Ok(events) => {
                state.watched = state.generation == generation;
                Some((events, generation))
            }
            Err(error) => {
                if state.failures == 0 {
                    warn!(%error, "cannot watch EndpointSlices; falling back to polling");
                }
                state.fail();
                None
            }
        }
    }

    async fn read(&self, mut events: Events, generation: u64) -> Outcome {
        let (began, mut report_at) = (Instant::now(), None::<Instant>);
        while report_at.is_none_or(|at| Instant::now() < at) {
            let deadline = report_at.unwrap_or(Instant::now() + WATCH_DURATION + WATCH_GRACE);
            let event = match timeout_at(deadline, events.next()).await {
                Ok(Some(Ok(event))) => event,
                Ok(Some(Err(error))) => {
                    debug!(%error, "EndpointSlice watch interrupted");
                    return Outcome::Failed;
                }
                Err(_) if report_at.is_some() => break,
                Ok(None) if report_at.is_some() => return Outcome::Changed,
                Ok(None) if began.elapsed() >= WATCH_MIN => return Outcome::Ended,
                Ok(None) | Err(_) => return Outcome::Failed,
            };
            let mut state = self.state();
            if state.generation != generation {
                return Outcome::Ended;
            }
            match state.apply(event) {
                Some(Outcome::Changed) => {
                    report_at.get_or_insert(Instant::now() + BATCH_TIME);
                }
                Some(outcome) => return outcome,
                None => {}
            }
        }
        let mut state = self.state();
        state.parked = (state.generation == generation).then_some(events);
        Outcome::Changed
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Applies a watch event to the list. Returns `None` if the event changes no slice.
    fn apply(&mut self, event: WatchEvent<EndpointSlice>) -> Option<Outcome> {
        let (_, slices) = self.list.as_mut()?;
        let (version, outcome) = match event {
            WatchEvent::Bookmark(bookmark) => (Some(bookmark.metadata.resource_version), None),
            WatchEvent::Added(slice) | WatchEvent::Modified(slice) => {
                slices.put(&slice);
                (slice.metadata.resource_version, Some(Outcome::Changed))
            }
            WatchEvent::Deleted(slice) => {
                slices.remove(&slice);
                (slice.metadata.resource_version, Some(Outcome::Changed))
            }
            // Usually 410: the version is too old, and a new list is needed.
            WatchEvent::Error(status) => {
                debug!(
                    status.code,
                    status.message, "the API server closed the watch"
                );
                return Some(Outcome::Failed);
            }
        };
        slices.version = version.unwrap_or_default();
        self.failures = 0;
        outcome
    }

    /// Falls back to polling. After repeated failures, the next watch is delayed.
    fn fail(&mut self) {
        let mut rng = fastrand::Rng::with_seed(backoff::jitter_seed());
        self.retry_at = (self.failures > 0)
            .then(|| Instant::now() + backoff::after_failure(self.failures, &mut rng));
        self.failures = self.failures.saturating_add(1);
        self.watched = false;
    }
}
