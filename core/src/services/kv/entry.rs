//! One write to a key, and the order of writes.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::clock::Stamp;
use super::names;
use crate::model::name::NodeName;
use crate::services::context::RunId;
use crate::services::output::Rejected;
use crate::services::payload::{KEY_BYTES_MAX, Payload, VALUE_BYTES_MAX, check_text};

/// Bytes added to the size of an entry's key and value when the entry is counted towards limits.
const OVERHEAD_BYTES: usize = 128;
/// Maximum number of a key's earlier writers that an entry lists.
const ANCESTORS_MAX: usize = 4;

/// A key. Cluster-wide keys and the keys of each node are separate namespaces.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Key {
    /// The key's text.
    pub name: Arc<str>,
    /// The node that owns it, or `None` for a cluster-wide key.
    #[serde(default, deserialize_with = "names::owner")]
    pub owner: Option<NodeName>,
}

impl Key {
    /// A key that only `owner` can write, and that is visible while `owner` is a running member.
    pub fn owned(owner: &NodeName, name: &str) -> Self {
        Self {
            name: name.into(),
            owner: Some(owner.clone()),
        }
    }

    pub(super) fn check(&self) -> Result<(), Rejected> {
        check_text("key", &self.name, KEY_BYTES_MAX)
    }

    pub(super) fn bytes_with(&self, value: Option<&Payload>) -> usize {
        OVERHEAD_BYTES + self.name.len() + value.map_or(0, |value| value.len())
    }
}

/// A cluster-wide key.
impl From<&str> for Key {
    fn from(name: &str) -> Self {
        Self {
            name: name.into(),
            owner: None,
        }
    }
}

/// A cluster-wide key.
impl From<String> for Key {
    fn from(name: String) -> Self {
        name.as_str().into()
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.owner {
            Some(owner) => write!(f, "{} ({owner})", self.name),
            None => f.write_str(&self.name),
        }
    }
}

/// Identifies a write: a run, and a position in it counted from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Dot {
    pub(crate) run: RunId,
    pub(crate) sequence: u64,
}

/// A write to a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub(super) key: Key,
    /// `None` in a tombstone.
    pub(super) value: Option<Payload>,
    pub(super) stamp: Stamp,
    #[serde(deserialize_with = "names::writer")]
    pub(super) writer: NodeName,
    pub(super) dot: Dot,
    /// The earlier writes to this key that this write replaces: the last one from each other run, most
    /// recent first.
    pub(super) ancestors: Box<[Dot]>,
}

impl Entry {
    /// The key.
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// The value. Empty for a deletion.
    pub fn value(&self) -> &[u8] {
        self.value.as_deref().unwrap_or_default()
    }

    /// Whether this write deleted the key. Only [`Conflict::kept`](super::Conflict::kept) can be a
    /// deletion.
    pub fn is_deletion(&self) -> bool {
        self.value.is_none()
    }

    /// The write's hybrid logical timestamp.
    pub fn stamp(&self) -> Stamp {
        self.stamp
    }

    /// The node that made the write.
    pub fn writer(&self) -> &NodeName {
        &self.writer
    }

    /// The number of bytes that the entry counts towards the size limit: its key, its value and
    /// 128.
    pub fn bytes(&self) -> usize {
        self.key.bytes_with(self.value.as_ref())
    }

    /// Like [`Entry::bytes`], but 0 for a tombstone, because tombstones are limited by number.
    pub(super) fn live_bytes(&self) -> usize {
        if self.is_deletion() { 0 } else { self.bytes() }
    }

    /// The total order of writes: the last writer wins.
    pub(super) fn rank(&self) -> (Stamp, Dot) {
        (self.stamp, self.dot)
    }

    /// The ancestors of a write by `run` that replaces this one.
    pub(super) fn lineage(&self, run: RunId) -> impl Iterator<Item = Dot> {
        let all = std::iter::once(&self.dot).chain(&self.ancestors).copied();
        all.filter(move |dot| dot.run != run).take(ANCESTORS_MAX)
    }

    /// Whether this write is known to have been made without seeing `other`.
    pub(super) fn is_unaware_of(&self, other: &Self) -> bool {
        let mut known = std::iter::once(&self.dot).chain(&self.ancestors);
        match known.find(|dot| dot.run == other.dot.run) {
            Some(dot) => dot.sequence < other.dot.sequence,
            None => self.ancestors.len() < ANCESTORS_MAX,
        }
    }

    pub(crate) fn is_valid(&self) -> bool {
        self.key.check().is_ok()
            && self.value().len() <= VALUE_BYTES_MAX
            && self.dot.sequence > 0
            && self.ancestors.len() <= ANCESTORS_MAX
    }
}
