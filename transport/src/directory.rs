//! Creates directories that survive a power loss.
//!
//! A directory's name is stored in its parent. Until the parent is synced, a power loss can remove
//! the directory together with the files that were synced inside it.

use std::fs::{DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Creates a directory and its missing ancestors with `mode`, and syncs the parent of each. The
/// parent of an existing directory is synced too, because its creator may not have done so. Blocks.
pub(crate) fn create(dir: &Path, mode: u32) -> io::Result<()> {
    let dir = std::path::absolute(dir)?;
    let missing = dir.ancestors().take_while(|path| !path.exists()).count();
    DirBuilder::new().recursive(true).mode(mode).create(&dir)?;
    let mut parents = dir.ancestors().skip(1).take(missing.max(1));
    parents.try_for_each(sync)
}

/// Skips a parent that this user may not read or whose file system has nothing to sync, such as the
/// read-only root around a container's volume.
fn sync(parent: &Path) -> io::Result<()> {
    let synced = File::open(parent).and_then(|parent| parent.sync_all());
    synced.or_else(|error| match error.kind() {
        ErrorKind::PermissionDenied
        | ErrorKind::InvalidInput
        | ErrorKind::Unsupported
        | ErrorKind::ReadOnlyFilesystem => Ok(()),
        _ => Err(error),
    })
}
