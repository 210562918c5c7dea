//! Reads and writes `kv.log.notes`: what a node knows about its keys that `kv.log` does not show.
//!
//! It is a file of its own because a rollback erases the unknown fields of `state.json`. It exists only
//! while there is something to note.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::missing_keys::{KeyFile, MissingKeys};
use super::{damaged, data_dir, whole_file};
use crate::error::{StoreError, failed};
use crate::host::filesystem;
use crate::host::warning::Warning;

const FILE: &str = "kv.log.notes";
const FILE_BYTES_MAX: u64 = 16 << 20;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Notes {
    pub(crate) missing: MissingKeys,
    /// See [`Services::receipt`](convoke_core::services::Services::receipt).
    pub(crate) receipt: Option<u64>,
}

impl Notes {
    /// `dir` must be absolute. A damaged file is set aside, and a warning is returned. Blocks.
    pub(super) fn read(dir: &Path) -> Result<(Self, Option<Warning>), StoreError> {
        let Some(bytes) = whole_file::read(&dir.join(FILE), FILE_BYTES_MAX)? else {
            return Ok(Default::default());
        };
        match serde_json::from_slice::<Self>(&bytes) {
            Ok(notes) => Ok((notes.with_paths(|path| dir.join(path)), None)),
            Err(cause) => {
                let then = "the node no longer knows whether it lacks keys";
                let warning = damaged::set_aside(dir, FILE, &bytes, &cause.to_string(), then)?;
                Ok((Self::default(), Some(warning)))
            }
        }
    }

    /// Blocks.
    pub(super) fn write(&self, dir: &Path) -> Result<(), StoreError> {
        data_dir::require_claimed(dir)?;
        if *self == Self::default() {
            let path = dir.join(FILE);
            return match fs::remove_file(&path) {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
                removed => removed
                    .and_then(|()| filesystem::sync_directory(dir))
                    .map_err(failed("delete", &path)),
            };
        }
        let relative = |path: &Path| path.strip_prefix(dir).unwrap_or(path).to_owned();
        let text = serde_json::to_vec(&self.clone().with_paths(relative));
        let text = text.map_err(|cause| failed("write", &dir.join(FILE))(cause.into()))?;
        whole_file::replace(dir, FILE, [&text[..], b"\n"]).map(drop)
    }

    fn with_paths(mut self, change: impl Fn(&Path) -> PathBuf) -> Self {
        let changed = self.missing.files.into_iter().map(|file| KeyFile {
            path: change(&file.path),
            ..file
        });
        self.missing.files = changed.collect();
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::missing_keys::Kind;

    /// Every later version must read this.
    const STORED: &str = concat!(
        r#"{"missing":{"holders":["b@10.0.0.2"],"files":["#,
        r#"{"path":"/volume/a@old","kind":{"directory":{"node":"a@old","cluster":"shop"}}},"#,
        r#"{"path":"kv-backup-1.json","kind":"backup"},"#,
        r#"{"path":"kv.log.damaged","kind":"damaged_log"}]},"#,
        r#""receipt":18446744073709551615}"#,
        "\n"
    );

    #[test]
    fn the_stored_format_is_read_and_written_and_follows_its_directory() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let _lock = data_dir::lock(dir).unwrap();
        fs::write(dir.join(FILE), STORED).unwrap();
        let former = Kind::Directory {
            node: "a@old".parse().unwrap(),
            cluster: "shop".into(),
        };
        let files = [
            ("/volume/a@old".into(), former),
            (dir.join("kv-backup-1.json"), Kind::Backup),
            (dir.join("kv.log.damaged"), Kind::DamagedLog),
        ];
        let notes = Notes {
            missing: MissingKeys {
                holders: ["b@10.0.0.2".parse().unwrap()].into(),
                files: files.map(|(path, kind)| KeyFile { path, kind }).into(),
                waiting_member: None,
            },
            receipt: Some(u64::MAX),
        };
        assert_eq!(Notes::read(dir).unwrap(), (notes.clone(), None));

        Notes::default().write(dir).unwrap();
        assert!(!dir.join(FILE).exists());
        notes.write(dir).unwrap();
        assert_eq!(fs::read_to_string(dir.join(FILE)).unwrap(), STORED);
    }
}
