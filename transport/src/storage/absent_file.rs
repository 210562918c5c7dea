//! Reads and writes `absent.json`: the record of reaped members.
//!
//! It is a file of its own because a rollback erases the unknown fields of `state.json`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use convoke_core::ClusterId;
use convoke_core::absentees::Absentees;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::timeout;

use super::health::{DataFile, DiskHealth};
use super::writer::{RETRY_INTERVAL, attempt};
use super::{damaged, data_dir, whole_file};
use crate::error::StoreError;
use crate::host::runtime::tasks::Tasks;
use crate::host::warning::Warning;

const FILE: &str = DataFile::Absent.name();
/// A full record takes less than 2 MiB.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Absent members, as they are stored and sent by RPC.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AbsentList {
    pub(crate) members: Absentees,
    /// Set if a full record dropped members. The value is the fingerprint of the secret that those
    /// members may hold, and has no meaning once that secret is retired.
    pub(crate) overflow: Option<String>,
}

impl AbsentList {
    pub(crate) fn merge(&mut self, other: Self) {
        self.members.merge(other.members);
        self.overflow = other.overflow.or(self.overflow.take());
    }
}

/// What a node keeps about the members that are no longer listed.
#[derive(Debug, Default)]
pub(crate) struct Record {
    pub(crate) absent: AbsentList,
    /// The members that may vote, in a cluster with workers.
    pub(crate) voters: Option<Absentees>,
    pub(crate) stopped: StopTimes,
}

/// When the members that this node has reaped had failed or left, in seconds since 1970, by their ids.
pub(crate) type StopTimes = BTreeMap<u64, u64>;

/// The content of the file.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct StoredAbsentees {
    cluster_id: String,
    absent: AbsentList,
    /// The members that may vote, in a cluster with workers. Absent in a file from before 0.1.7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    voters: Option<AbsentList>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    stopped: StopTimes,
}

impl StoredAbsentees {
    /// Reads the record. A damaged file is set aside, and a warning is returned. Blocks.
    pub(crate) fn read(dir: &Path) -> Result<(Self, Option<Warning>), StoreError> {
        let Some(bytes) = whole_file::read(&dir.join(FILE), FILE_BYTES_MAX)? else {
            return Ok(Default::default());
        };
        match serde_json::from_slice(&bytes) {
            Ok(stored) => Ok((stored, None)),
            Err(cause) => {
                let then = "the node fetches the record from other members";
                let warning = damaged::set_aside(dir, FILE, &bytes, &cause.to_string(), then)?;
                Ok((Self::default(), Some(warning)))
            }
        }
    }

    /// The record, unless it belongs to another cluster.
    pub(crate) fn of(self, cluster: ClusterId) -> Record {
        if self.cluster_id != cluster.to_string() {
            return Record::default();
        }
        Record {
            absent: self.absent,
            voters: self.voters.map(|it| it.members),
            stopped: self.stopped,
        }
    }
}

/// Writes the newest record in the background. Records are numbered from 1.
pub(crate) struct AbsentWriter {
    newest: watch::Sender<(u64, Arc<StoredAbsentees>)>,
    attempted: watch::Receiver<u64>,
}

impl AbsentWriter {
    pub(crate) fn start(dir: PathBuf, tasks: &Tasks, health: DiskHealth) -> Self {
        let (newest, records) = watch::channel(Default::default());
        let (progress, attempted) = watch::channel(0);
        tasks.spawn_lasting(
            "absent.json",
            run(dir, tasks.clone(), health, records, progress),
        );
        Self { newest, attempted }
    }

    pub(crate) fn write(&self, cluster: ClusterId, record: Record) {
        let record = Arc::new(StoredAbsentees {
            cluster_id: cluster.to_string(),
            absent: record.absent,
            stopped: record.stopped,
            voters: record.voters.map(|members| AbsentList {
                members,
                overflow: None,
            }),
        });
        self.newest
            .send_modify(|newest| *newest = (newest.0 + 1, record));
    }

    /// Waits until the write of the last record has ended. [`DiskHealth`] reports a failure. Cancel safe.
    pub(crate) fn attempted(&self) -> impl Future<Output = ()> + use<> {
        let (number, mut attempted) = (self.newest.borrow().0, self.attempted.clone());
        async move {
            // An error means that the node has ended.
            let _ = attempted.wait_for(|&last| last >= number).await;
        }
    }
}

async fn run(
    dir: PathBuf,
    tasks: Tasks,
    health: DiskHealth,
    mut records: watch::Receiver<(u64, Arc<StoredAbsentees>)>,
    progress: watch::Sender<u64>,
) {
    let mut next = records.changed().await;
    while next.is_ok() {
        let ((number, record), target) = (records.borrow_and_update().clone(), dir.clone());
        let write = health.begin(&tasks, DataFile::Absent);
        let replace = move || {
            data_dir::require_claimed(&target)?;
            let text = serde_json::to_vec(&*record).expect("a record is plain data");
            whole_file::replace(&target, FILE, [&text[..], b"\n"]).map(drop)
        };
        let result = attempt(&tasks, dir.join(FILE), replace).await;
        write.end(&result);
        progress.send_replace(number);
        next = match result {
            Ok(()) => records.changed().await,
            Err(_) => timeout(RETRY_INTERVAL, records.changed())
                .await
                .unwrap_or(Ok(())),
        };
    }
}
