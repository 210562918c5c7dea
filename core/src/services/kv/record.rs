//! The stored form of a replica: one complete record, followed by records of changes.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::clock::Stamp;
use super::entry::{Entry, Key};
use super::store::Progress;
use crate::services::context::RunId;
use crate::services::wire::Malformed;

/// A list of changes is replaced by a snapshot once it has this many more items than the state itself.
const CHANGES_SLACK: usize = 1024;

/// An atomic update to the stored key-value state. Any prefix of the records is a valid state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Record {
    pub(super) is_complete: bool,
    pub(super) entries: Vec<Arc<Entry>>,
    pub(super) removed: Vec<Key>,
    pub(super) runs: Vec<(RunId, Progress)>,
    pub(super) floor: Stamp,
}

impl Record {
    /// Whether it holds the whole state, so that earlier records can be discarded.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// The entries that have a value, sorted by key.
    pub fn values(&self) -> impl Iterator<Item = &Arc<Entry>> {
        self.entries.iter().filter(|entry| !entry.is_deletion())
    }

    /// Encodes the record for storage.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_stdvec(self).expect("a record is plain data")
    }

    /// Reads what [`Record::encode`] wrote.
    ///
    /// # Errors
    /// If the bytes are not a record, or hold an entry that other members would refuse.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let record: Self = postcard::from_bytes(bytes).map_err(|_| Malformed)?;
        let is_valid = record.entries.iter().all(|entry| entry.is_valid());
        is_valid.then_some(record).ok_or(Malformed)
    }
}

/// What changed since the last record was taken.
#[derive(Debug, Default)]
pub(super) enum Changes {
    /// Nothing, and no record was taken yet.
    #[default]
    Untracked,
    Listed {
        keys: BTreeSet<Key>,
        runs: BTreeSet<RunId>,
    },
    /// The next record is a snapshot.
    All,
}

impl Changes {
    pub(super) fn note_key(&mut self, key: &Key, held: usize) {
        match self {
            Self::Listed { keys, .. } if keys.len() < held + CHANGES_SLACK => {
                keys.insert(key.clone());
            }
            _ => *self = Self::All,
        }
    }

    pub(super) fn note_run(&mut self, run: RunId, held: usize) {
        match self {
            Self::Listed { runs, .. } if runs.len() < held + CHANGES_SLACK => {
                runs.insert(run);
            }
            _ => *self = Self::All,
        }
    }

    /// The changes, if there are any. Tracking starts again from here.
    pub(super) fn take(&mut self) -> Option<Self> {
        match self {
            Self::Untracked => None,
            Self::Listed { keys, runs } if keys.is_empty() && runs.is_empty() => None,
            _ => {
                let (keys, runs) = Default::default();
                Some(std::mem::replace(self, Self::Listed { keys, runs }))
            }
        }
    }
}
