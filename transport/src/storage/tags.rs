//! Reads and writes `tags.json`: the tags that were set or deleted at run time.
//!
//! Only the differences from the configured tags are stored, so a later change to the configuration
//! still applies to the other tags.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::health::DataFile;
use super::{damaged, whole_file};
use crate::error::StoreError;

const FILE: &str = DataFile::Tags.name();
const FILE_BYTES_MAX: u64 = 1 << 20;

type Tags = BTreeMap<String, String>;
/// A new value for each key, or `None` to delete it.
pub(crate) type Changes = BTreeMap<String, Option<String>>;

#[derive(Clone, Debug)]
pub(crate) struct StoredTags {
    dir: Option<PathBuf>,
    configured: Tags,
    changes: Changes,
}

impl StoredTags {
    /// Reads the stored changes. A damaged file is set aside, and a warning is returned. Blocks.
    pub(crate) fn open(
        dir: Option<&Path>,
        configured: Tags,
    ) -> Result<(Self, Option<String>), StoreError> {
        let (mut changes, mut warning) = (Changes::new(), None);
        if let Some(dir) = dir
            && let Some(bytes) = whole_file::read(&dir.join(FILE), FILE_BYTES_MAX)?
        {
            match serde_json::from_slice(&bytes) {
                Ok(stored) => changes = stored,
                Err(cause) => {
                    let done = damaged::set_aside(dir, FILE, &bytes, &cause.to_string())?;
                    warning = Some(format!(
                        "{done}: the node has only its configured tags. Set any others again"
                    ));
                }
            }
        }
        let tags = Self {
            dir: dir.map(Path::to_owned),
            configured,
            changes,
        };
        Ok((tags, warning))
    }

    /// The tags that the node has after a start.
    pub(crate) fn tags(&self) -> Tags {
        apply(self.configured.clone(), &self.changes)
    }

    /// Ignores the stored changes, and returns a warning that says why.
    pub(crate) fn discard_as_too_large(&mut self) -> String {
        self.changes.clear();
        format!(
            "the tags in {FILE} are ignored, because together with the configured tags they exceed the size limit: set them again"
        )
    }

    #[must_use]
    pub(crate) fn with(&self, changes: &Changes) -> Self {
        let mut next = self.clone();
        next.changes.extend(changes.clone());
        next.changes
            .retain(|key, value| self.configured.get(key) != value.as_ref());
        next
    }

    /// Applies the stored changes to new configured tags. Also returns the resulting differences in
    /// [`Self::tags`].
    pub(crate) fn reconfigured(&self, configured: Tags) -> (Self, Changes) {
        let next = Self {
            configured,
            ..self.clone()
        };
        let (old, new) = (self.tags(), next.tags());
        let keys = old.keys().chain(new.keys());
        let changed = keys.filter(|key| old.get(*key) != new.get(*key));
        let changes = changed.map(|key| (key.clone(), new.get(key).cloned()));
        (next, changes.collect())
    }

    /// Blocks.
    pub(crate) fn write(&self) -> Result<(), StoreError> {
        let Some(dir) = &self.dir else {
            return Ok(());
        };
        whole_file::replace(dir, FILE, &[&self.to_bytes(), b"\n"]).map(drop)
    }

    fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(&self.changes).expect("tags are plain data")
    }
}

pub(crate) fn apply(mut tags: Tags, changes: &Changes) -> Tags {
    for (key, value) in changes {
        match value {
            Some(value) => tags.insert(key.clone(), value.clone()),
            None => tags.remove(key),
        };
    }
    tags
}

/// Returns the tags that a node has with this file. Checks that they survive being written.
pub(crate) fn fuzz(input: &[u8]) -> Option<Tags> {
    let stored = |changes| StoredTags {
        dir: None,
        configured: [("role".into(), "web".into()), ("zone".into(), "a".into())].into(),
        changes,
    };
    let read = stored(serde_json::from_slice(input).ok()?);
    let written = stored(Changes::new()).with(&read.changes).to_bytes();
    let again = stored(serde_json::from_slice(&written).expect("a written file is valid"));
    assert_eq!(again.tags(), read.tags());
    Some(read.tags())
}
