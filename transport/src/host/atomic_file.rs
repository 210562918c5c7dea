//! Writes a file so that a reader, or a crash, finds either the old content or the new.
//!
//! This module is shared with the agent, and is not part of the API.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use tempfile::NamedTempFile;

pub use super::filesystem::sync_directory;

/// Replaces the file at `path` by a new one with mode 0600, which `fill` writes. Blocks.
///
/// # Errors
/// If a step fails. No draft remains.
pub fn replace(path: &Path, fill: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
    write(path, fill, |draft| Ok(draft.persist(path)?))
}

/// Like [`replace`], but fails with [`io::ErrorKind::AlreadyExists`] if there is a file. The file system
/// must have hard links or `RENAME_NOREPLACE`.
///
/// # Errors
/// Also if a step fails.
pub(crate) fn create(
    path: &Path,
    fill: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    write(path, fill, |draft| Ok(draft.persist_noclobber(path)?))
}

fn write(
    path: &Path,
    fill: impl FnOnce(&mut File) -> io::Result<()>,
    persist: impl FnOnce(NamedTempFile) -> io::Result<File>,
) -> io::Result<()> {
    let directory = directory_of(path);
    // Unlike `tempfile_in`, this keeps the error's number, by which a shortage is recognized.
    let mut draft = tempfile::Builder::new()
        .prefix(".convoke-")
        .make_in(directory, |path| {
            let mut options = OpenOptions::new();
            options.write(true).create_new(true).mode(0o600).open(path)
        })?;
    fill(draft.as_file_mut())?;
    draft.as_file().sync_all()?;
    // The file is closed first, so that one descriptor suffices.
    drop(persist(draft)?);
    sync_directory(directory)
}

pub(crate) fn directory_of(path: &Path) -> &Path {
    let parent = path.parent();
    let parent = parent.filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}
