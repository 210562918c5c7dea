//! Reads and writes `tags.json`: the tags that were set or deleted at run time.
//!
//! Only the differences from the configured tags are stored, so a later change to the configuration
//! still applies to the other tags.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use convoke_core::member::{TAGS_BYTES_MAX, tags_fit};

use super::health::DataFile;
use super::{damaged, data_dir, whole_file};
use crate::error::StoreError;
use crate::host::excerpt;
use crate::host::warning::Warning;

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
    /// The keys that [`Self::trim`] left out, and that have not been set or deleted since.
    left_out: Vec<String>,
}

impl StoredTags {
    /// Reads the stored changes. A damaged file is set aside, and a warning is returned. Blocks.
    pub(crate) fn open(
        dir: Option<&Path>,
        configured: Tags,
    ) -> Result<(Self, Option<Warning>), StoreError> {
        let (mut changes, mut warning) = (Changes::new(), None);
        if let Some(dir) = dir
            && let Some(bytes) = whole_file::read(&dir.join(FILE), FILE_BYTES_MAX)?
        {
            match serde_json::from_slice(&bytes) {
                Ok(stored) => changes = stored,
                Err(cause) => {
                    let cause = cause.to_string();
                    let then = "the node has only its configured tags. Set any others again";
                    warning = Some(damaged::set_aside(dir, FILE, &bytes, &cause, then)?);
                }
            }
        }
        let tags = Self {
            dir: dir.map(Path::to_owned),
            configured,
            changes,
            left_out: Vec::new(),
        };
        Ok((tags, warning))
    }

    /// The tags that the node has after a start.
    pub(crate) fn tags(&self) -> Tags {
        apply(self.configured.clone(), &self.changes)
    }

    /// The warning that a start with these configured tags would give about their size. Changes
    /// nothing, and leaves an unusable file to the start. Blocks.
    pub(crate) fn check(dir: &Path, configured: Tags) -> Option<String> {
        let bytes = whole_file::read(&dir.join(FILE), FILE_BYTES_MAX).ok()??;
        let mut tags = Self {
            dir: None,
            configured,
            changes: serde_json::from_slice(&bytes).ok()?,
            left_out: Vec::new(),
        };
        tags.trim()
    }

    /// Leaves out the stored values that do not fit beside the configured tags, and returns a warning
    /// that names them. No key returns to its configured value, because that could undo a drain.
    pub(crate) fn trim(&mut self) -> Option<String> {
        let mut values = Vec::new();
        for (key, value) in &mut self.changes {
            values.extend(value.take().map(|value| (key.clone(), value)));
        }
        // A replaced tag matters more than an added one.
        values.sort_by_key(|(key, _)| !self.configured.contains_key(key));
        let (mut tags, mut left_out) = (self.tags(), Vec::new());
        for (key, value) in values {
            tags.insert(key.clone(), value.clone());
            if tags_fit(&tags) {
                self.changes.insert(key, Some(value));
                continue;
            }
            tags.remove(&key);
            if !self.configured.contains_key(&key) {
                self.changes.remove(&key);
            }
            left_out.push(key);
        }
        self.left_out = left_out;
        self.left_out_warning()
    }

    /// Names the tags that are still left out.
    pub(crate) fn left_out_warning(&self) -> Option<String> {
        (!self.left_out.is_empty()).then(|| {
            format!(
                "these tags in {FILE} are left out, because with the configured tags they exceed the limit of {TAGS_BYTES_MAX} bytes: {}. Shorten or delete other tags, and set them again",
                excerpt::quoted(&self.left_out.join(", "))
            )
        })
    }

    /// A key that is changed to its configured state follows the configuration again. The other keys
    /// keep their changes, even those that the configuration matches for now.
    #[must_use]
    pub(crate) fn with(&self, changes: &Changes) -> Self {
        let mut next = self.clone();
        next.left_out.retain(|key| !changes.contains_key(key));
        for (key, value) in changes {
            match self.configured.get(key) == value.as_ref() {
                true => next.changes.remove(key),
                false => next.changes.insert(key.clone(), value.clone()),
            };
        }
        next
    }

    /// Applies the stored changes to new configured tags. Also returns the resulting differences in
    /// [`Self::tags`].
    pub(crate) fn reconfigured(&self, configured: Tags) -> (Self, Changes) {
        let mut next = Self {
            configured,
            ..self.clone()
        };
        let (old, new) = (self.tags(), next.tags());
        next.left_out.retain(|key| !new.contains_key(key));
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
        data_dir::require_claimed(dir)?;
        whole_file::replace(dir, FILE, [&self.to_bytes()[..], b"\n"]).map(drop)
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
        left_out: Vec::new(),
    };
    let read = stored(serde_json::from_slice(input).ok()?);
    let written = stored(Changes::new()).with(&read.changes).to_bytes();
    let again = stored(serde_json::from_slice(&written).expect("a written file is valid"));
    assert_eq!(again.tags(), read.tags());
    let mut trimmed = read.clone();
    assert_eq!(trimmed.trim().is_none(), tags_fit(&read.tags()));
    let (kept, wanted) = (trimmed.tags(), read.tags());
    assert!(tags_fit(&kept) && kept.iter().all(|it| wanted.get(it.0) == Some(it.1)));
    Some(wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tags(pairs: &[(&str, &str)]) -> Tags {
        let pairs = pairs.iter().map(|it| (it.0.into(), it.1.into()));
        pairs.collect()
    }

    fn change(key: &str, value: Option<&str>) -> Changes {
        [(key.into(), value.map(Into::into))].into()
    }

    #[test]
    fn a_value_that_does_not_fit_is_left_out_and_never_reverts() {
        let (long, pad) = ("v".repeat(100), "p".repeat(450));
        let configured = tags(&[
            ("pad", &pad),
            ("role", "web"),
            ("state", "up"),
            ("zone", "a"),
        ]);
        let (mut stored, _) = StoredTags::open(None, configured).unwrap();
        for (key, value) in [
            ("build", Some(&*long)),
            ("note", Some("1")),
            ("role", None),
            ("state", Some(&long)),
            ("zone", Some("b")),
        ] {
            stored = stored.with(&change(key, value));
        }
        assert!(stored.trim().unwrap().contains("state, build"));
        let rest = stored.with(&change("state", None));
        assert!(!rest.left_out_warning().unwrap().contains("state"));
        let set_again = rest.with(&change("build", Some("1")));
        let (configured_now, _) = rest.reconfigured(tags(&[("build", "1")]));
        assert_eq!(set_again.left_out_warning(), None);
        assert_eq!(configured_now.left_out_warning(), None);
        let expected = tags(&[("note", "1"), ("pad", &pad), ("zone", "b")]);
        assert_eq!((stored.tags(), stored.trim()), (expected, None));
    }

    #[test]
    fn a_deletion_outlasts_a_configuration_without_its_key() {
        let web = tags(&[("role", "web")]);
        let (stored, _) = StoredTags::open(None, web.clone()).unwrap();
        let (stored, _) = stored.with(&change("role", None)).reconfigured(tags(&[]));
        let (stored, _) = stored.with(&change("a", Some("1"))).reconfigured(web);
        assert_eq!(stored.tags(), tags(&[("a", "1")]));
        let restored = stored.with(&change("role", Some("web")));
        assert_eq!(restored.changes, change("a", Some("1")));
    }
}
