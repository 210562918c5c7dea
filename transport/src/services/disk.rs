//! Schedules writes to the key-value log, one at a time and off the runtime's threads.
//!
//! Local writes that arrive during an fsync share the next one. Replicated writes have no caller
//! waiting for them, and are stored in larger batches.
//!
//! After a change of cluster, the log waits for the state file. A crash could otherwise return the node to
//! its former cluster with the keys of the new one.

use std::future::pending;
use std::time::Duration;

use convoke_core::services::Services;
use convoke_core::{ClusterId, Instant};
use tokio::sync::watch;
use tokio::task::{JoinError, JoinHandle};

use super::error::ServiceError;
use crate::error::{StoreError, WriteFault};
use crate::links::shared::Shared;
use crate::setting_names::Setting;
use crate::storage::health::DataFile;
use crate::storage::kv_backup::Backup;
use crate::storage::kv_log::KvLog;
use crate::storage::kv_notes::Notes;
use crate::storage::writer::StateWriter;

/// Minimum time between two disk writes, unless a caller is waiting for the second.
const BATCH_INTERVAL: Duration = Duration::from_millis(200);
/// Time between two attempts while the disk fails.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Time between two looks at a write of the state file that the log waits for.
const STATE_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long a caller waits for the disk.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Default)]
struct Outcome {
    /// The number of the last finished round. A round is one attempt to store the pending changes.
    round: u64,
    failure: Option<String>,
}

#[derive(Debug)]
enum State {
    /// The node has no data directory.
    Absent,
    Idle(KvLog),
    Writing(JoinHandle<(KvLog, Result<(), StoreError>)>),
}

#[derive(Debug)]
pub(super) struct Disk {
    /// Each round stores them if they have changed.
    pub(super) notes: Notes,
    state: State,
    state_file: StateWriter,
    /// The number of the state that has the node's latest change of cluster.
    moved_in: u64,
    /// Former states that must be stored before the log is overwritten.
    backups: Vec<Backup>,
    is_awaited: bool,
    /// Whether the state machine may have changed since the last round began.
    is_stale: bool,
    not_before: Instant,
    started: u64,
    outcome: watch::Sender<Outcome>,
}

/// Waits until all changes made before the call to [`Disk::flush`] are on disk.
pub(super) struct Flush(Option<(u64, watch::Receiver<Outcome>)>);

impl Disk {
    pub(super) fn new(log: Option<KvLog>, state_file: StateWriter) -> Self {
        Self {
            notes: log.as_ref().map(KvLog::notes).cloned().unwrap_or_default(),
            state: log.map_or(State::Absent, State::Idle),
            state_file,
            moved_in: 0,
            backups: Vec::new(),
            is_awaited: false,
            is_stale: false,
            not_before: Instant::ORIGIN,
            started: 0,
            outcome: watch::Sender::default(),
        }
    }

    pub(super) fn is_failing(&self) -> bool {
        self.outcome.borrow().failure.is_some()
    }

    /// Call when the view shows a change of cluster. The driver has submitted its state by then.
    pub(super) fn on_moved(&mut self) {
        self.moved_in = self.state_file.submitted();
    }

    pub(super) fn back_up(&mut self, former: Backup) {
        if !matches!(self.state, State::Absent) {
            self.backups.push(former);
        }
    }

    pub(super) fn flush(&mut self) -> Flush {
        self.is_awaited = !matches!(self.state, State::Absent);
        let round = (self.started + 1, self.outcome.subscribe());
        Flush(self.is_awaited.then_some(round))
    }

    /// When to call [`Disk::drive`] again if nothing else happens.
    pub(super) fn deadline(&self) -> Option<Instant> {
        (self.is_stale && matches!(self.state, State::Idle(_))).then_some(self.not_before)
    }

    /// Starts a round if one is due.
    pub(super) fn drive(&mut self, shared: &Shared, machine: &mut Services, cluster: ClusterId) {
        let now = shared.now();
        self.is_stale = true;
        if machine.is_merging() || (now < self.not_before && !self.is_awaited) {
            return;
        }
        let Some(moved) = self.state_file.result(self.moved_in) else {
            return self.not_before = now + STATE_POLL_INTERVAL;
        };
        let mut log = match std::mem::replace(&mut self.state, State::Absent) {
            State::Idle(log) => log,
            other => return self.state = other,
        };
        (self.is_stale, self.is_awaited) = (false, false);
        self.started += 1;
        if let Err(error) = moved {
            self.state = State::Idle(log);
            self.is_stale = true;
            self.not_before = now + RETRY_INTERVAL;
            return self.finish(Some(error.to_string()));
        }
        if log.needs_snapshot(cluster) {
            machine.request_snapshot();
        }
        let record = machine.take_record();
        if record.is_none() && *log.notes() == self.notes {
            self.state = State::Idle(log);
            return self.finish(None);
        }
        let notes = self.notes.clone();
        self.not_before = now + BATCH_INTERVAL;
        let backups = std::mem::take(&mut self.backups);
        let write = shared.disk.begin(&shared.tasks, DataFile::Keys);
        self.state = State::Writing(shared.tasks.spawn_write(move |admitted| {
            let result = match admitted {
                Ok(()) => log.write(cluster, backups, record.as_ref(), notes),
                Err(cause) => Err(log.on_refused(backups, record.as_ref(), cause)),
            };
            write.end(&result);
            (log, result)
        }));
    }

    /// Completes when the running round has ended, and returns whether it succeeded. Cancel safe.
    pub(super) async fn written(&mut self, shared: &Shared) -> bool {
        let State::Writing(writing) = &mut self.state else {
            return pending().await;
        };
        let ended = writing.await;
        let (log, result) = match ended {
            Ok(written) => written,
            Err(ended) => return self.on_log_lost(ended),
        };
        self.state = State::Idle(log);
        if result.is_err() {
            self.not_before = shared.now() + RETRY_INTERVAL;
        }
        self.finish(result.err().map(|error| error.to_string()));
        !self.is_failing()
    }

    /// The log is lost with its write, so no round can follow. A panic is passed on, which ends the node.
    fn on_log_lost(&mut self, ended: JoinError) -> bool {
        if let Ok(panic) = ended.try_into_panic() {
            let error = WriteFault::Panicked.at(DataFile::Keys.name().as_ref());
            self.outcome.send_replace(Outcome {
                round: u64::MAX,
                failure: Some(error.to_string()),
            });
            std::panic::resume_unwind(panic);
        }
        // The runtime is ending.
        self.state = State::Writing(tokio::spawn(pending()));
        false
    }

    fn finish(&mut self, failure: Option<String>) {
        let round = self.started;
        self.outcome.send_replace(Outcome { round, failure });
    }
}

impl Flush {
    /// Whether the changes are on disk, perhaps after failed attempts.
    pub(super) fn has_succeeded(&self) -> bool {
        self.0.as_ref().is_none_or(|(round, outcome)| {
            let outcome = outcome.borrow();
            outcome.round >= *round && outcome.failure.is_none()
        })
    }

    pub(super) async fn done(self) -> Result<(), ServiceError> {
        let Some((round, mut outcome)) = self.0 else {
            return Ok(());
        };
        let ended = outcome.wait_for(|outcome| outcome.round >= round);
        let failure = match tokio::time::timeout(FLUSH_TIMEOUT, ended).await {
            Ok(Ok(outcome)) => outcome.failure.clone(),
            Ok(Err(_)) => return Err(ServiceError::Stopped),
            Err(_) => Some(format!(
                "the disk did not respond within {FLUSH_TIMEOUT:?}: check the disk that holds {}",
                Setting("node.data_dir")
            )),
        };
        failure.map_or(Ok(()), |reason| Err(ServiceError::NotDurable(reason)))
    }
}
