//! The stored form of a replica: one complete record, followed by records of changes.

use std::collections::BTreeSet;
use std::sync::Arc;

use postcard::DecodeError::Pop;
use postcard::DeserializerError::Decode;
use postcard::UnexpectedEnd;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::clock::Stamp;
use super::entry::{Entry, Key};
use super::store::{Progress, Store};
use crate::services::context::RunId;
use crate::services::wire::Malformed;

/// A list of changes is replaced by a snapshot once it has this many more items than the state itself.
const CHANGES_SLACK: usize = 1024;
/// A chunk of an encoded record ends with the entry that takes it to this size.
const CHUNK_BYTES: usize = 32 << 10;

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
    /// A record that is only for a backup.
    pub(super) fn of_values(entries: Vec<Arc<Entry>>) -> Self {
        Self {
            entries,
            ..Store::default().snapshot()
        }
    }

    /// Whether it holds the whole state, so that earlier records can be discarded.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Whether it lists any write, even one whose entry is gone.
    pub fn has_writes(&self) -> bool {
        !self.runs.is_empty()
    }

    /// The entries that have a value, sorted by key.
    pub fn values(&self) -> impl Iterator<Item = &Arc<Entry>> {
        self.entries.iter().filter(|entry| !entry.is_deletion())
    }

    /// Encodes the record for storage.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("a record is plain data")
    }

    /// The bytes of [`Record::encode`] in chunks, so that a large state is not held twice.
    pub fn encode_chunks(&self) -> impl Iterator<Item = Vec<u8>> {
        let mut entries = self.entries.iter();
        let body = std::iter::from_fn(move || {
            let mut chunk = append(Vec::new(), entries.next()?);
            while chunk.len() < CHUNK_BYTES
                && let Some(entry) = entries.next()
            {
                chunk = append(chunk, entry);
            }
            Some(chunk)
        });
        let head = append(Vec::new(), &(self.is_complete, self.entries.len()));
        let tail = append(Vec::new(), &(&self.removed, &self.runs, self.floor));
        [head].into_iter().chain(body).chain([tail])
    }

    /// Reads what [`Record::encode`] wrote.
    ///
    /// # Errors
    /// If the bytes are not a record, or hold an entry that other members would refuse.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        Self::decode_chunks(bytes.chunks(CHUNK_BYTES))
    }

    /// Like [`Record::decode`], for bytes that are split anywhere. Chunks after the end of the record
    /// may stay unread.
    ///
    /// # Errors
    /// The same as for [`Record::decode`].
    pub fn decode_chunks(
        chunks: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result<Self, Malformed> {
        let mut input = Window {
            chunks: chunks.into_iter(),
            bytes: Vec::new(),
            taken: 0,
        };
        let (is_complete, count): (bool, usize) = input.take()?;
        let entries = (0..count).map(|_| {
            let entry: Entry = input.take()?;
            entry.is_valid().then(|| Arc::new(entry)).ok_or(Malformed)
        });
        let entries = entries.collect::<Result<_, _>>()?;
        let (removed, runs, floor) = input.take()?;
        Ok(Self {
            is_complete,
            entries,
            removed,
            runs,
            floor,
        })
    }

    /// One complete record with the state that `records` leave. A replaced value is freed before
    /// the next record is taken.
    pub fn compact(records: impl IntoIterator<Item = Self>) -> Self {
        Store::restore(records).snapshot()
    }
}

fn append(bytes: Vec<u8>, part: &impl Serialize) -> Vec<u8> {
    postcard::serialize_with_flavor(part, bytes).expect("a record is plain data")
}

/// The part of an encoded record that is being decoded.
struct Window<I> {
    chunks: I,
    bytes: Vec<u8>,
    taken: usize,
}

impl<I: Iterator<Item: AsRef<[u8]>>> Window<I> {
    fn take<T: DeserializeOwned>(&mut self) -> Result<T, Malformed> {
        loop {
            match postcard::take_from_bytes(&self.bytes[self.taken..]) {
                Ok((part, rest)) => {
                    self.taken = self.bytes.len() - rest.len();
                    return Ok(part);
                }
                Err(Decode(Pop(UnexpectedEnd))) => {}
                Err(_) => return Err(Malformed),
            }
            self.widen()?;
        }
    }

    /// At least doubles the undecoded bytes, so that the attempts on a large part take linear time.
    /// Fails at the end of the input.
    fn widen(&mut self) -> Result<(), Malformed> {
        self.bytes.drain(..std::mem::take(&mut self.taken));
        let before = self.bytes.len();
        while self.bytes.len() <= 2 * before
            && let Some(chunk) = self.chunks.next()
        {
            self.bytes.extend_from_slice(chunk.as_ref());
        }
        (self.bytes.len() > before).ok_or(Malformed)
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
