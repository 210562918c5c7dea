//! Writes the state file from a background task.
//!
//! A newer state replaces one that is still waiting. A failed write is retried while the node
//! keeps running.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use crate::error::{StoreError, WriteFault, failed};
use crate::host::runtime::tasks::Tasks;
use crate::storage::file::{Store, StoredState};
use crate::storage::health::{DataFile, DiskHealth};

/// Time between retries of a failed write.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Submits states for writing. Without a store, it discards them.
#[derive(Clone, Debug)]
pub(crate) struct StateWriter(Option<Open>);

#[derive(Clone, Debug)]
struct Open {
    newest: watch::Sender<Entry>,
    progress: watch::Receiver<Progress>,
}

/// A state to write.
#[derive(Clone, Debug, Default)]
struct Entry {
    number: u64,
    /// Emptied once it is written, because it holds a copy of the member list.
    state: Arc<ArcSwapOption<StoredState>>,
    /// The revision of its vote record, if the engine waits for it.
    votes: Option<u64>,
}

/// The numbers of the last entries that were written and attempted.
#[derive(Debug, Default)]
struct Progress {
    written: u64,
    attempted: u64,
    error: Option<StoreError>,
}

impl StateWriter {
    /// A writer that discards every state, for a node without a data directory.
    pub(crate) fn none() -> Self {
        Self(None)
    }

    /// Sends `votes_stored(revision)` to `inputs` whenever a new vote record is durable.
    pub(crate) fn start<T: Send + 'static>(
        store: Store,
        tasks: &Tasks,
        health: DiskHealth,
        inputs: mpsc::Sender<T>,
        votes_stored: fn(u64) -> T,
    ) -> Self {
        let (newest, entries) = watch::channel(Entry::default());
        let (report, progress) = watch::channel(Progress::default());
        let task = WriteTask {
            store: Arc::new(store),
            tasks: tasks.clone(),
            health,
            progress: report,
            inputs,
            votes_stored,
        };
        tasks.spawn_lasting("state.json", task.run(entries));
        Self(Some(Open { newest, progress }))
    }

    pub(crate) fn is_kept(&self) -> bool {
        self.0.is_some()
    }

    /// Queues a state for writing. `votes` is the revision of its vote record, if that revision is
    /// not yet stored.
    pub(crate) fn write(&self, remembered: StoredState, votes: Option<u64>) {
        if let Some(open) = &self.0 {
            open.newest.send_modify(|newest| {
                *newest = Entry {
                    number: newest.number + 1,
                    state: Arc::new(ArcSwapOption::from_pointee(remembered)),
                    votes,
                };
            });
        }
    }

    /// The number of the last state that was submitted.
    pub(crate) fn submitted(&self) -> u64 {
        (self.0.as_ref()).map_or(0, |open| open.newest.borrow().number)
    }

    /// The result of writing that state or a later one. `None` until the first attempt has ended.
    pub(crate) fn result(&self, number: u64) -> Option<Result<(), StoreError>> {
        let Some(open) = &self.0 else {
            return Some(Ok(()));
        };
        let progress = open.progress.borrow();
        (progress.attempted >= number).then(|| progress.result(number))
    }

    /// Waits for the write of the last state that was submitted before this call, and returns the
    /// result. Cancel safe.
    pub(crate) fn written(&self) -> impl Future<Output = Result<(), StoreError>> + use<> {
        let awaited = self
            .0
            .as_ref()
            .map(|open| (open.newest.borrow().number, open.progress.clone()));
        async move {
            let Some((number, mut progress)) = awaited else {
                return Ok(());
            };
            let attempted = progress.wait_for(|progress| progress.attempted >= number);
            let progress = attempted.await.map_err(|_| StoreError::Stopped)?;
            progress.result(number)
        }
    }
}

impl Progress {
    fn result(&self, number: u64) -> Result<(), StoreError> {
        match &self.error {
            Some(error) if self.written < number => Err(duplicate(error)),
            _ => Ok(()),
        }
    }
}

/// The writer's task.
struct WriteTask<T> {
    store: Arc<Store>,
    tasks: Tasks,
    health: DiskHealth,
    progress: watch::Sender<Progress>,
    inputs: mpsc::Sender<T>,
    votes_stored: fn(u64) -> T,
}

impl<T> WriteTask<T> {
    async fn run(self, mut entries: watch::Receiver<Entry>) {
        loop {
            // A newer state is tried without waiting for the retry, since its write may succeed.
            let next = match self.is_failing() {
                true => timeout(RETRY_INTERVAL, entries.changed())
                    .await
                    .unwrap_or(Ok(())),
                false => entries.changed().await,
            };
            let entry = entries.borrow_and_update().clone();
            let (Ok(()), Some(state)) = (next, entry.state.load_full()) else {
                return;
            };
            let store = self.store.clone();
            let write = self.health.begin(&self.tasks, DataFile::State);
            let result = attempt(&self.tasks, store.file(), move || store.write(&state)).await;
            write.end(&result);
            if result.is_ok() {
                entry.state.store(None);
            }
            let stored = entry.votes.filter(|_| result.is_ok());
            self.report(entry.number, result);
            if let Some(revision) = stored {
                let _ = self.inputs.send((self.votes_stored)(revision)).await;
            }
        }
    }

    fn is_failing(&self) -> bool {
        self.progress.borrow().error.is_some()
    }

    fn report(&self, number: u64, result: Result<(), StoreError>) {
        self.progress.send_modify(|progress| {
            if result.is_ok() {
                progress.written = number;
            }
            progress.attempted = number;
            progress.error = result.err();
        });
    }
}

/// Runs a blocking write. One that panics or is cancelled has failed.
pub(crate) async fn attempt(
    tasks: &Tasks,
    file: PathBuf,
    write: impl FnOnce() -> Result<(), StoreError> + Send + 'static,
) -> Result<(), StoreError> {
    let refused = file.clone();
    let write = move |admitted: io::Result<()>| {
        admitted.map_err(failed("write", &refused))?;
        write()
    };
    let ended = tasks.spawn_write(write).await;
    ended.map_err(|error| {
        if error.is_panic() {
            WriteFault::Panicked.at(&file)
        } else {
            failed("write", &file)(io::Error::other(error.to_string()))
        }
    })?
}

/// Copies a write error for one of its waiters; `io::Error` is not `Clone`.
fn duplicate(error: &StoreError) -> StoreError {
    let StoreError::Io {
        action,
        path,
        cause,
    } = error
    else {
        unreachable!("a write fails only with an I/O error")
    };
    if let Some(fault) = WriteFault::of(cause) {
        return fault.at(path);
    }
    let copy = match cause.raw_os_error() {
        Some(number) => io::Error::from_raw_os_error(number),
        None => io::Error::new(cause.kind(), cause.to_string()),
    };
    failed(action, path)(copy)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use convoke_core::{Admission, ClusterId, Incarnation, Membership};

    use super::*;

    #[test]
    fn a_copied_error_keeps_the_remedy_of_its_shortage() {
        let error = failed("write", "state.json".as_ref())(rustix::io::Errno::IO.into());
        assert_eq!(duplicate(&error).to_string(), error.to_string());
    }

    fn remembered(incarnation: u64) -> StoredState {
        StoredState {
            node: "a@10.0.0.1".parse().unwrap(),
            cluster_name: "convoke".to_owned(),
            address: None,
            membership: Membership {
                cluster: ClusterId(1),
                admission: Admission(1),
                admitted: false,
                incarnation: Incarnation(incarnation),
                discovery: false,
                withdrawn: false,
                withdrawal: None,
                down: false,
            },
            discovery_stopped: false,
            contacts: Vec::new(),
            place: crate::storage::address_book::Place::Inline,
            tombstones: Vec::new(),
            votes: None,
            secrets: Vec::new(),
            secret_file: None,
            pending_keys: Default::default(),
        }
    }

    #[tokio::test]
    async fn a_write_that_panics_has_failed() {
        let result = attempt(&Tasks::new(true), "state.json".into(), || {
            panic!("in a write")
        })
        .await;
        assert!(result.unwrap_err().to_string().contains("panicked"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_write_is_retried_until_it_succeeds() {
        let scratch = tempfile::tempdir().unwrap();
        let (dir, away) = (scratch.path().join("data"), scratch.path().join("away"));
        let name = "a@10.0.0.1".parse().unwrap();
        let (store, _) = Store::open(&dir, &name, "convoke").unwrap();
        let tasks = Tasks::new(true);
        let (sender, mut inputs) = mpsc::channel(1);
        let writer = StateWriter::start(store, &tasks, DiskHealth::default(), sender, |revision| {
            revision
        });
        writer.write(remembered(1), None);
        writer.written().await.unwrap();
        let newest = &writer.0.as_ref().unwrap().newest;
        assert!(
            newest.borrow().state.load().is_none(),
            "the written state is freed"
        );
        std::fs::rename(&dir, &away).unwrap();
        writer.write(remembered(2), Some(7));
        assert_matches!(writer.written().await, Err(StoreError::Io { .. }));
        let released = timeout(2 * RETRY_INTERVAL + RETRY_INTERVAL / 2, inputs.recv()).await;
        assert!(released.is_err(), "votes wait for a successful write");
        std::fs::rename(&away, &dir).unwrap();
        assert_eq!(inputs.recv().await, Some(7));
        writer.written().await.unwrap();
        tasks.abort();
        tasks.ended().await;
        // Dropping the store has released the lock, so the newest state can be read.
        let (_, found) = Store::open(&dir, &name, "convoke").unwrap();
        assert_eq!(found, Some(remembered(2)));
    }
}
